package selector

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limits of a selector.
const (
	MaxLength = 64 << 10 // in bytes
	MaxDepth  = 256      // nested parentheses, NOTs and signs
	MaxWild   = 256      // characters that LIKE searches for at once, if a _ is among them
)

// An Error is a syntax error.
type Error struct {
	Offset int // in bytes
	Reason string
}

func (e *Error) Error() string { return "at byte " + strconv.Itoa(e.Offset) + ": " + e.Reason }

type nodeKind uint8

const (
	nodeName     nodeKind = iota // name
	nodeConstant                 // value
	nodeSign                     // op, first
	nodeArith                    // operands from first on
	nodeCompare                  // operands from first on
	nodeTest                     // name, op, value: a name compared with a constant
	nodeIn                       // name, not, set
	nodeLike                     // name, not, pattern
	nodeNull                     // name, not
	nodeNot                      // first
	nodeAnd                      // operands from first on
	nodeOr                       // operands from first on
)

// A typ is the type of an expression as far as the parser knows it.
type typ uint8

const (
	anyType typ = iota // type of a name
	numberType
	stringType
	conditionType
)

func (t typ) String() string {
	return [...]string{"any", "a number", "a string", "a condition"}[t]
}

// A node is an expression.
type node struct {
	kind     nodeKind
	typ      typ
	not      bool
	op       byte  // a sign, or the relation of nodeTest
	link     byte  // the operator before it: + - * / or a relation
	name     int32 // its number in tree.names
	at       int32 // offset of its first token, without parentheses
	from, to int32 // the text of a condition
	first    *node // its operand, or the first of several
	next     *node // the next operand of the same operators
	value    Value
	set      *set
	pattern  *pattern
}

// A tree is a parsed selector.
type tree struct {
	text  string
	root  *node // nil if the selector is blank
	names []Name
}

type parser struct {
	tree
	nodes []node // replaced when full, so that pointers to them stay valid
	tok   token  // next token
	end   int    // end of the previous token
	depth int
	err   *Error           // first error; the parser then sees the end of the text
	index map[string]int32 // indexes of names, if there are many
}

// Parse parses a selector. The error is an *[Error]. The application properties in separate are
// never taken from [OfProperties] or a [Cache].
func Parse(text string, separate ...string) (*Expr, error) {
	if len(text) > MaxLength {
		return nil, &Error{len(text), fmt.Sprintf("selector has %d bytes, more than %d", len(text), MaxLength)}
	}
	if !utf8.ValidString(text) {
		return nil, &Error{invalidAt(text), "invalid UTF-8"}
	}
	p := parser{tree: tree{text: text}}
	p.advance()
	if p.tok.kind != tokenEnd {
		p.root = p.or()
		p.want(p.root, conditionType)
		p.expect(tokenEnd)
	}
	if p.err != nil {
		return nil, p.err
	}
	for i, name := range p.names {
		if slices.Contains(separate, name.Text) {
			p.names[i].Field = Separate
		}
	}
	e := &Expr{tree: p.tree}
	e.findProperties()
	return e, nil
}

func invalidAt(text string) int {
	for i := 0; ; {
		r, n := utf8.DecodeRuneInString(text[i:])
		if r == utf8.RuneError && n < 2 {
			return i
		}
		i += n
	}
}

// fail keeps the first error and ends the text, so no caller has to check for it.
func (p *parser) fail(at int, format string, args ...any) {
	if p.err == nil {
		p.err = &Error{at, fmt.Sprintf(format, args...)}
	}
	p.tok = token{kind: tokenEnd, at: len(p.text), end: len(p.text)}
}

// unexpected reports the next token as an error.
func (p *parser) unexpected() {
	t := p.tok
	s := p.text[t.at:max(t.at, t.end)]
	switch {
	case p.err != nil:
	case t.kind == tokenEnd:
		p.fail(t.at, "unexpected end")
	case t.kind == tokenBad && p.text[t.at] == '\'':
		p.fail(t.at, "string without closing quote")
	case t.kind == tokenBad && s == `"`:
		p.fail(t.at, `unexpected "\"": JMS has no quoted names, and a string has single quotes`)
	case t.kind == tokenBad && s == "!":
		p.fail(t.at, `unexpected "!": not equal is <>`)
	case s == "*" && t.at > 0 && p.text[t.at-1] == '/':
		p.fail(t.at, `unexpected "*": there are no comments`)
	case t.kind >= tokenNull:
		p.fail(t.at, "unexpected keyword %s", strings.ToUpper(s))
	case t.kind == tokenName:
		p.fail(t.at, "unexpected name %s", quote(s))
	case t.kind == tokenNumber:
		p.fail(t.at, "unexpected number %s", cut(s))
	case t.kind == tokenString:
		p.fail(t.at, "unexpected string %s", printable(s))
	default:
		p.fail(t.at, "unexpected %s", quote(s))
	}
}

func quote(s string) string { return strconv.Quote(cut(s)) }

// printable is like quote, but leaves text bare if that is safe for a terminal.
func printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return quote(s)
	}
	return cut(s)
}

// cut truncates a long text for an error.
func cut(s string) string {
	const most = 40
	if len(s) <= most {
		return s
	}
	n := most
	for !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n] + "…"
}

func (p *parser) advance() {
	p.end = p.tok.end
	p.tok = scan(p.text, p.tok.end)
}

// accept consumes the next token if it is of a kind.
func (p *parser) accept(kind tokenKind) bool {
	if p.tok.kind != kind {
		return false
	}
	p.advance()
	return true
}

// expect consumes a token of a kind, or fails.
func (p *parser) expect(kind tokenKind) {
	if !p.accept(kind) {
		p.unexpected()
	}
}

func (p *parser) add(n node) *node {
	if len(p.nodes) == cap(p.nodes) {
		p.nodes = make([]node, 0, 4+len(p.text)/12)
	}
	p.nodes = append(p.nodes, n)
	return &p.nodes[len(p.nodes)-1]
}

// want fails unless an expression can have a type.
func (p *parser) want(n *node, want typ) {
	if got := n.typ; got != want && got != anyType && want != anyType {
		p.fail(int(n.at), "got %v, want %v or a name", got, want)
	}
}

// enter consumes a token that starts a nested level.
func (p *parser) enter() {
	if p.depth++; p.depth > MaxDepth {
		p.fail(p.tok.at, "more than %d brackets, NOT and signs inside one another", MaxDepth)
	}
	p.advance()
}

// chain parses any number of operators of a kind after an operand, each followed by another. It returns
// a node of all operands, which must have the type of, or the first operand if there is no operator.
func (p *parser) chain(first *node, operator tokenKind, of typ, result node, operand func() *node) *node {
	if p.tok.kind != operator {
		return first
	}
	p.want(first, of)
	result.at, result.first = first.at, first
	for last := first; p.tok.kind == operator; {
		last = p.follow(last, operand)
		p.want(last, of)
	}
	return p.add(result)
}

// follow takes an operator, parses its right operand and links it to the left one.
func (p *parser) follow(last *node, operand func() *node) *node {
	link := p.tok.op
	p.advance()
	n := operand()
	n.link, last.next = link, n
	return n
}

func (p *parser) or() *node {
	return p.chain(p.and(), tokenOr, conditionType, node{kind: nodeOr, typ: conditionType}, p.and)
}

func (p *parser) and() *node {
	return p.chain(p.not(), tokenAnd, conditionType, node{kind: nodeAnd, typ: conditionType}, p.not)
}

func (p *parser) not() *node {
	from := p.tok.at
	if p.tok.kind != tokenNot {
		n := p.equality()
		if n.to == 0 && n.kind < nodeNot { // not in parentheses
			n.from, n.to = int32(from), int32(p.end)
		}
		return n
	}
	p.enter()
	n := p.not()
	p.want(n, conditionType)
	p.depth--
	return p.add(node{kind: nodeNot, typ: conditionType, at: int32(from), first: n})
}

func (p *parser) equality() *node {
	return test(p.chain(p.relation(), tokenEqual, anyType, node{kind: nodeCompare, typ: conditionType}, p.relation))
}

// test turns a node into a nodeTest if it compares a name with a constant, as most comparisons do.
func test(n *node) *node {
	if a := n.first; n.kind == nodeCompare && a.kind == nodeName && a.next != nil {
		if b := a.next; b.kind == nodeConstant && b.next == nil {
			n.kind, n.op, n.name, n.value = nodeTest, b.link, a.name, b.value
		}
	}
	return n
}

func (p *parser) relation() *node {
	from := p.tok.at
	n := p.sum()
	result := node{typ: conditionType, at: n.at, first: n}
	if before := p.tok; before.kind == tokenNot {
		p.advance()
		switch p.tok.kind {
		case tokenBetween, tokenIn, tokenLike:
			result.not = true
		default:
			p.tok = before
			p.unexpected()
		}
	}
	switch p.tok.kind {
	case tokenOrder:
		result.kind = nodeCompare
		p.want(n, numberType)
		p.want(p.follow(n, p.sum), numberType)
	case tokenBetween: // a >= b AND a <= c, or a < b OR a > c
		p.want(n, numberType)
		again := p.add(*n)
		low := p.follow(n, p.sum)
		p.want(low, numberType)
		if p.tok.kind != tokenAnd {
			p.unexpected()
		}
		high := p.follow(again, p.sum)
		p.want(high, numberType)
		if result.not {
			result.kind, low.link, high.link = nodeOr, less, greater
		} else {
			result.kind, low.link, high.link = nodeAnd, greaterEqual, lessEqual
		}
		result.first = test(p.add(node{kind: nodeCompare, first: n}))
		result.first.next = test(p.add(node{kind: nodeCompare, first: again}))
	case tokenIn:
		result.kind, result.name = nodeIn, p.nameLeft(n)
		p.expect(tokenLeft)
		list := []string{p.string()}
		for p.accept(tokenComma) {
			list = append(list, p.string())
		}
		p.expect(tokenRight)
		result.set = newSet(list)
	case tokenLike:
		result.kind, result.name = nodeLike, p.nameLeft(n)
		result.pattern = p.pattern()
	case tokenIs:
		result.kind, result.name = nodeNull, p.nameLeft(n)
		result.not = p.accept(tokenNot)
		p.expect(tokenNull)
	default:
		return n
	}
	result.from, result.to = int32(from), int32(p.end)
	return test(p.add(result))
}

// nameLeft takes a keyword and returns the name on its left. Anything else there is an error.
func (p *parser) nameLeft(n *node) int32 {
	if n.kind != nodeName {
		p.fail(int(n.at), "only a name stands left of %s", strings.ToUpper(p.text[p.tok.at:p.tok.end]))
	}
	p.advance()
	return n.name
}

// pattern parses what follows LIKE.
func (p *parser) pattern() *pattern {
	at := p.tok.at
	text := p.string()
	escape := rune(-1)
	if p.accept(tokenEscape) {
		at := p.tok.at
		s := p.string()
		r, n := utf8.DecodeRuneInString(s)
		if n == 0 || n != len(s) {
			p.fail(at, "ESCAPE takes one character")
		}
		escape = r
	}
	pattern, err := newPattern(text, escape)
	if err != nil {
		p.fail(at, "%v", err)
	}
	return pattern
}

// Quote returns s as a string literal [jms 3.8.1.1].
func Quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// string takes a string.
func (p *parser) string() string {
	if p.tok.kind != tokenString {
		p.unexpected()
		return ""
	}
	s := p.text[p.tok.at+1 : p.tok.end-1]
	if strings.Contains(s, "''") {
		s = strings.ReplaceAll(s, "''", "'")
	}
	p.advance()
	return s
}

func (p *parser) sum() *node {
	return p.chain(p.product(), tokenSign, numberType, node{kind: nodeArith, typ: numberType}, p.product)
}

func (p *parser) product() *node {
	return p.chain(p.factor(), tokenTimes, numberType, node{kind: nodeArith, typ: numberType}, p.factor)
}

func (p *parser) factor() *node { return p.unary(false) }

func (p *parser) unary(afterMinus bool) *node {
	if p.tok.kind != tokenSign {
		return p.primary(afterMinus)
	}
	sign := node{kind: nodeSign, typ: numberType, op: p.tok.op, at: int32(p.tok.at)}
	p.enter()
	sign.first = p.unary(sign.op == '-')
	p.want(sign.first, numberType)
	p.depth--
	return p.add(sign)
}

func (p *parser) primary(afterMinus bool) *node {
	t := p.tok
	at, text := int32(t.at), p.text[t.at:max(t.at, t.end)]
	switch t.kind {
	case tokenLeft:
		p.enter()
		n := p.or()
		p.expect(tokenRight)
		p.depth--
		return n
	case tokenName:
		n := p.name(text)
		p.advance()
		return p.add(node{kind: nodeName, at: at, name: n})
	case tokenNumber:
		v, wrong := number(text, afterMinus)
		if wrong != "" {
			p.fail(t.at, "number %s: %s", cut(text), wrong)
		}
		p.advance()
		return p.constant(at, numberType, v)
	case tokenString:
		return p.constant(at, stringType, OfString(p.string()))
	case tokenTrue, tokenFalse:
		p.advance()
		return p.constant(at, conditionType, OfBool(t.kind == tokenTrue))
	}
	p.unexpected()
	return p.add(node{at: at})
}

func (p *parser) constant(at int32, is typ, v Value) *node {
	return p.add(node{kind: nodeConstant, typ: is, at: at, value: v})
}

// name returns the number of a name.
func (p *parser) name(text string) int32 {
	field := FieldOf(text)
	if IsHeader(text) && fields[field].typ == anyType {
		p.fail(p.tok.at, "%s cannot be selected on", printable(text))
	}
	const few = 8 // search these one by one
	if p.index == nil {
		if i := slices.IndexFunc(p.names, func(n Name) bool { return n.Text == text }); i >= 0 {
			return int32(i)
		}
		if len(p.names) == few {
			p.index = make(map[string]int32)
			for i, n := range p.names {
				p.index[n.Text] = int32(i)
			}
		}
	} else if i, ok := p.index[text]; ok {
		return i
	}
	n := int32(len(p.names))
	if p.index != nil {
		p.index[text] = n
	}
	p.names = append(p.names, Name{text, field, keyOf(text)})
	return n
}

// Conditions returns the conditions that AND, OR and NOT join, from left to right.
func (e *Expr) Conditions() []string {
	var texts []string
	for _, n := range appendConditions(nil, e.root) {
		texts = append(texts, e.text[n.from:n.to])
	}
	return texts
}

// appendConditions appends the conditions of n, which can be nil.
func appendConditions(dst []*node, n *node) []*node {
	switch {
	case n == nil:
		return dst
	case n.to > 0:
		return append(dst, n)
	}
	for n := n.first; n != nil; n = n.next {
		dst = appendConditions(dst, n)
	}
	return dst
}
