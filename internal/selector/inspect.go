package selector

import "strings"

// An Outline holds what the tokens of a selector show, even if it has a broker's own syntax.
type Outline struct {
	Names []string // unquoted names, each once, in order of the text
	Or    bool     // an OR stands outside all brackets
}

// OutlineOf returns the outline of any text. It skips the brokers' comments and quoted names.
func OutlineOf(text string) Outline {
	var o Outline
	seen, depth := map[string]bool{}, 0
	for t := scan(text, 0); t.end > t.at; t = scan(text, t.end) {
		switch word, skip := text[t.at:t.end], extensionLen(text[t.at:]); {
		case skip > 0:
			t.end = t.at + skip
		case t.kind == tokenLeft:
			depth++
		case t.kind == tokenRight:
			depth--
		case t.kind == tokenOr && depth == 0:
			o.Or = true
		case t.kind == tokenName && !seen[word]:
			seen[word] = true
			o.Names = append(o.Names, word)
		}
	}
	return o
}

// extensionLen returns the length of the quoted name or comment that text starts with, or 0.
func extensionLen(text string) int {
	for _, pair := range [][2]string{{`"`, `"`}, {"/*", "*/"}, {"--", "\n"}} {
		if inside, ok := strings.CutPrefix(text, pair[0]); ok {
			_, rest, _ := strings.Cut(inside, pair[1])
			return len(text) - len(rest)
		}
	}
	return 0
}

// A Comparison describes a condition with =, <>, an order, BETWEEN, IN, LIKE or IS NULL.
type Comparison struct {
	Text     string
	Operands []Operand // for IN, the name and each string
	BareNot  bool      // it follows a NOT without brackets
}

// An Operand describes a side of a [Comparison].
type Operand struct {
	Type       string // "a number", "a string", "a condition", or "" if the message decides
	Name       Name   // if it is only a name
	IsLiteral  bool   // it is a string literal, and not a pattern
	Literal    string // the value of that literal
	Hyphenated string // its text, if it is a subtraction that looks like one name
}

// MayBeBoolean reports whether the operand is a boolean for some message.
func (o Operand) MayBeBoolean() bool { return o.Type == "" || o.Type == conditionType.String() }

// Comparisons returns the comparisons that AND, OR and NOT join, from left to right. It leaves out
// chains such as a = b = c.
func (e *Expr) Comparisons() []Comparison {
	var list []Comparison
	for _, n := range appendConditions(nil, e.root) {
		if operands := e.operands(n); operands != nil {
			list = append(list, Comparison{e.text[n.from:n.to], operands, e.afterNot(n)})
		}
	}
	return list
}

// afterNot reports whether the token before a condition is NOT, and not AND, OR or a bracket.
func (e *Expr) afterNot(n *node) bool {
	end := int(n.from)
	for end > 0 && isSpace(e.text[end-1]) {
		end--
	}
	return keyword(e.text[max(0, end-len("NOT")):end]) == tokenNot
}

// operands returns the operands of a comparison, and nil for other conditions.
func (e *Expr) operands(n *node) []Operand {
	switch n.kind {
	case nodeTest, nodeCompare:
		if n.first.next.next == nil {
			return []Operand{e.operand(n.first), e.operand(n.first.next)}
		}
	case nodeAnd, nodeOr: // BETWEEN
		return append(e.operands(n.first), e.operand(n.first.next.first.next))
	case nodeNull:
		return []Operand{e.operand(n.first)}
	case nodeLike:
		return []Operand{e.operand(n.first), {Type: stringType.String()}}
	case nodeIn:
		operands := []Operand{e.operand(n.first)}
		for _, s := range n.set.list {
			operands = append(operands, stringOperand(s))
		}
		return operands
	}
	return nil
}

func stringOperand(s string) Operand {
	return Operand{Type: stringType.String(), IsLiteral: true, Literal: s}
}

func (e *Expr) operand(n *node) Operand {
	switch {
	case n.kind == nodeName:
		name := e.names[n.name]
		if t := fields[name.Field].typ; t != anyType {
			return Operand{Name: name, Type: t.String()}
		}
		return Operand{Name: name}
	case n.typ == stringType:
		return stringOperand(n.value.str)
	case concatenates(n):
		return Operand{}
	}
	return Operand{Type: n.typ.String(), Hyphenated: e.hyphenated(n)}
}

// concatenates reports whether n is a name with only + applied to it, which brokers allow for strings.
func concatenates(n *node) bool {
	switch n.kind {
	case nodeSign:
		return n.op == '+' && concatenates(n.first)
	case nodeArith:
		for x := n.first.next; x != nil; x = x.next {
			if x.link != '+' {
				return false
			}
		}
		return concatenates(n.first)
	}
	return n.kind == nodeName
}

// hyphenated returns the text of a subtraction from a name that has no spaces or brackets, or "".
func (e *Expr) hyphenated(n *node) string {
	if n.kind != nodeArith || n.first.kind != nodeName {
		return ""
	}
	end := scan(e.text, int(n.at)).end
	for x := n.first.next; x != nil; x = x.next {
		if x.link != '-' || int(x.at) != end+1 || x.first != nil {
			return ""
		}
		end = scan(e.text, int(x.at)).end
	}
	return e.text[n.at:end]
}
