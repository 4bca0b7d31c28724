// Package golden reads the fixtures in testdata, and converts their typed values from and to text,
// JSON, Go values and AMQP. testdata/README.md describes the format.
//
// [Parse] and [Load] return errors; [Read] fails a test instead. Every error names the file and the
// line.
package golden

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A Section is one section of an encoded message. Name is its AMQP name, [Unknown] or [Garbage].
type Section struct {
	Name  string
	Bytes []byte
}

// Labels of invalid parts of a message.
const (
	Unknown = "unknown" // a complete described value with an unknown descriptor
	Garbage = "garbage" // the rest of a message that cannot be split
)

// SectionNames lists the sections of a message in order [amqp 3.2].
func SectionNames() []string {
	return []string{"header", "delivery-annotations", "message-annotations", "properties", "application-properties",
		"data", "amqp-sequence", "amqp-value", "footer"}
}

// A Case is one record of a fixture file.
//
// Methods panic if a key is not among those that the file was read with, because a misspelled key
// would compare nothing. A key with a name is written as in the file, `property "p"`; [Named] makes
// one.
type Case struct {
	Name string // unique for each peer
	Peer string // program that wrote the bytes, with its version
	File string
	Line int // line of the name

	keys   map[string]Key
	fields []field
}

// A field is a line of a record, with its block if it has one.
type field struct {
	key      string // as returned by [Named], without the prefix "ours."
	base     string
	name     string
	ours     bool
	slug     string // deviation of an ours line
	line     int
	value    Value
	sections []Section
}

// A Deviation is a value of this package that differs from the peer's.
type Deviation struct {
	Slug string
	Key  string
}

// A NamedValue is a value whose key has a name. Name is also "" if the file has null, which means
// that the application passed null as the name.
type NamedValue struct {
	Name  string
	Value Value
}

// Named returns a key with a name, as written in a fixture: `property "p"`.
func Named(base, name string) string { return base + " " + quote(name) }

// At returns the position of the case: file:line: name.
func (c Case) At() string { return fmt.Sprintf("%s:%d: %s", c.File, c.Line, c.Name) }

// Wire returns the encoded message: nil if the peer sent none, empty if it sent zero bytes.
func (c Case) Wire() []byte {
	if v, ok := c.Value("wire"); ok {
		return v.V.([]byte)
	}
	return nil
}

// Sections returns the sections of Wire.
func (c Case) Sections() []Section { return c.SectionsOf("wire") }

// SectionsOf returns the sections of another block, such as set.receivedWire.
func (c Case) SectionsOf(key string) []Section {
	c.check(key)
	for _, f := range c.fields {
		if f.key == key && !f.ours {
			return f.sections
		}
	}
	return nil
}

// Value returns the recorded value of a key, or else its default (testdata/README.md), and false if
// it has neither. A block has type "wire", plain text type "text".
func (c Case) Value(key string) (Value, bool) {
	c.check(key)
	return c.lookup(key, false)
}

// Want returns the value that amqpjms must have: that of the ours line, or else that of Value.
func (c Case) Want(key string) (Value, bool) {
	c.check(key)
	return c.lookup(key, true)
}

// Ours returns the value of an ours line and the slug of its deviation.
func (c Case) Ours(key string) (v Value, slug string, ok bool) {
	c.check(key)
	for _, f := range c.fields {
		if f.key == key && f.ours {
			return f.value, f.slug, true
		}
	}
	return Value{}, "", false
}

// Text returns the plain text of a key, or "".
func (c Case) Text(key string) string {
	if v, ok := c.Value(key); ok && v.Type == "text" {
		return v.V.(string)
	}
	return ""
}

// All returns the recorded values of a key that can repeat, in file order.
func (c Case) All(base string) []NamedValue {
	c.check(base)
	var vs []NamedValue
	for _, f := range c.fields {
		if f.base == base && !f.ours {
			vs = append(vs, NamedValue{f.name, f.value})
		}
	}
	return vs
}

// Stated returns the recorded keys in file order.
func (c Case) Stated() []string {
	var ks []string
	for _, f := range c.fields {
		if !f.ours {
			ks = append(ks, f.key)
		}
	}
	return ks
}

// Deviations returns the ours lines in file order.
func (c Case) Deviations() []Deviation {
	var ds []Deviation
	for _, f := range c.fields {
		if f.ours {
			ds = append(ds, Deviation{f.slug, f.key})
		}
	}
	return ds
}

// Representable reports whether Go strings can hold every string of the case. They cannot hold
// unpaired UTF-16 surrogates.
func (c Case) Representable() bool {
	return !slices.ContainsFunc(c.fields, func(f field) bool { return !f.value.Representable() })
}

func (c Case) check(key string) {
	base, _, _ := strings.Cut(key, " ")
	if _, ok := c.keys[base]; !ok {
		panic(fmt.Sprintf("golden: %s: key %q is not among the keys of the file", c.At(), key))
	}
}

// stated returns the recorded value of a key, or with ours that of its ours line if there is one.
func (c Case) stated(key string, ours bool) (v Value, ok bool) {
	for _, f := range c.fields {
		if f.key != key || f.ours && !ours {
			continue
		}
		if f.ours {
			return f.value, true
		}
		if !ok {
			v, ok = f.value, true
		}
	}
	return v, ok
}

func (c Case) lookup(key string, ours bool) (Value, bool) {
	if v, ok := c.stated(key, ours); ok {
		return v, true
	}
	if name, ok := strings.CutPrefix(key, "wire."); ok {
		return c.section(name)
	}
	return c.defaultOf(key, ours)
}

// section returns the bytes of all sections with a name, or null.
func (c Case) section(name string) (Value, bool) {
	if c.Wire() == nil {
		return Value{}, false
	}
	b := join(slices.DeleteFunc(slices.Clone(c.Sections()), func(s Section) bool { return s.Name != name }))
	if len(b) == 0 {
		return Value{Type: "null"}, true
	}
	return Value{Type: "binary", V: b}, true
}

func join(ss []Section) []byte {
	b := []byte{}
	for _, s := range ss {
		b = append(b, s.Bytes...)
	}
	return b
}

// A TB is the part of testing.TB that [Read] needs. It lets commands import this package.
type TB interface {
	Helper()
	Fatal(args ...any)
}

// Read is like [Load], but fails the test on error.
func Read(t TB, pattern string, keys ...Key) []Case {
	t.Helper()
	cs, err := Load(pattern, keys...)
	if err != nil {
		t.Fatal(err)
	}
	return cs
}

// Load parses all files that match a [filepath.Glob] pattern, in the order of their names. It
// returns an error if there is none, or if a peer has two cases with the same name.
func Load(pattern string, keys ...Key) ([]Case, error) {
	files, err := filepath.Glob(pattern)
	if err != nil {
		return nil, fmt.Errorf("golden: %s: %w", pattern, err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("golden: %s: no such file", pattern)
	}
	var all []Case
	seen := map[[2]string]Case{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("golden: %w", err)
		}
		cs, err := Parse(filepath.ToSlash(file), data, keys...)
		if err != nil {
			return nil, err
		}
		for _, c := range cs {
			if old, ok := seen[[2]string{c.Peer, c.Name}]; ok {
				return nil, errAt(c.File, c.Line, "duplicate name %s, first at %s:%d", c.Name, old.File, old.Line)
			}
			seen[[2]string{c.Peer, c.Name}] = c
		}
		all = append(all, cs...)
	}
	return all, nil
}

// Parse returns the cases of a file. The file must start with a peer, have a case, and use only the
// given keys. The file name is used in errors and in [Case].
func Parse(file string, data []byte, keys ...Key) ([]Case, error) {
	p := parser{file: file, keys: map[string]Key{}}
	for _, k := range keys {
		p.keys[k.Name] = k
	}
	for text := range strings.SplitSeq(strings.TrimSuffix(string(data), "\n"), "\n") {
		p.line++
		if err := p.take(text); err != nil {
			return nil, err
		}
	}
	if err := p.endRecord(); err != nil {
		return nil, err
	}
	if p.peer == "" {
		return nil, p.errorf("file does not start with a peer")
	}
	if len(p.cases) == 0 {
		return nil, p.errorf("missing case")
	}
	return p.cases, nil
}

type parser struct {
	file  string
	line  int
	keys  map[string]Key
	peer  string
	cases []Case
	names map[string]int // name to line

	inRecord bool // not after a blank line
	cur      Case
	block    bool // the last key may have a block
}

func errAt(file string, line int, format string, args ...any) error {
	return fmt.Errorf("golden: %s:%d: %w", file, line, fmt.Errorf(format, args...))
}

func (p *parser) errorf(format string, args ...any) error {
	return errAt(p.file, p.line, format, args...)
}

func (p *parser) take(text string) error {
	switch {
	case strings.HasPrefix(text, "#"):
		return nil
	case text == "":
		return p.endRecord()
	case strings.TrimRight(text, " \t\r") != text:
		return p.errorf("trailing space")
	case strings.HasPrefix(text, " "):
		return p.takeBlock(text)
	}
	p.endBlock()
	key, rest, err := cutKey(text)
	if err != nil {
		return p.errorf("%w", err)
	}
	if !p.inRecord {
		p.inRecord = true
		return p.startRecord(key, rest)
	}
	if p.cur.Name == "" {
		return p.takeHeader(key)
	}
	return p.takeField(key, rest)
}

// startRecord parses the first line of a record: peer in the first record, name in the others.
func (p *parser) startRecord(key, text string) error {
	if p.peer == "" {
		if key != "peer" || text == "" {
			return p.errorf("file does not start with a peer")
		}
		p.peer, p.names = text, map[string]int{}
		return nil
	}
	if key != "name" || text == "" {
		return p.errorf("record does not start with a name")
	}
	if at, ok := p.names[text]; ok {
		return p.errorf("duplicate name %s, first at line %d", text, at)
	}
	p.names[text] = p.line
	p.cur = Case{Name: text, Peer: p.peer, File: p.file, Line: p.line, keys: p.keys}
	return nil
}

// takeHeader parses any other line of the first record.
func (p *parser) takeHeader(key string) error {
	if key != "note" {
		return p.errorf("unexpected key %q after peer", key)
	}
	return nil
}

func (p *parser) takeField(key, text string) error {
	if key == "deviation" {
		return p.takeDeviation(text)
	}
	f := field{line: p.line}
	rest, ours := strings.CutPrefix(key, "ours.")
	f.ours = ours
	base, name, named := strings.Cut(rest, " ")
	f.key, f.base = rest, base
	k, ok := p.keys[base]
	switch {
	case !ok:
		return p.errorf("unknown key %q", key)
	case k.Named != named:
		return p.errorf("key %q: unexpected or missing name in quotes", key)
	case k.Ours && !ours:
		return p.errorf("key %q is valid only as ours.%s", key, key)
	}
	if named && name != "null" {
		n, err := parseText(name)
		if err != nil {
			return p.errorf("key %q: %w", key, err)
		}
		f.name = n.V.(string)
	}
	for _, old := range p.cur.fields {
		if old.key == f.key && old.ours == f.ours && !k.Repeat {
			return p.errorf("duplicate key %q, first at line %d", key, old.line)
		}
	}
	switch k.Kind {
	case Wire:
		if text != "" {
			return p.errorf("key %q: want a block of indented lines", key)
		}
		p.block = true
	case Text:
		if text == "" {
			return p.errorf("key %q: missing value", key)
		}
		f.value = Value{Type: "text", V: text}
	default:
		v, err := ParseValue(text)
		if err != nil {
			return p.errorf("key %q: %w", key, err)
		}
		f.value = v
	}
	p.cur.fields = append(p.cur.fields, f)
	return nil
}

// takeDeviation sets the slug of the preceding ours lines.
func (p *parser) takeDeviation(slug string) error {
	if slug == "" {
		return p.errorf("deviation: missing slug")
	}
	n := 0
	for i := range p.cur.fields {
		if f := &p.cur.fields[i]; f.ours && f.slug == "" {
			f.slug = slug
			n++
		}
	}
	if n == 0 {
		return p.errorf("deviation %s: missing ours line", slug)
	}
	return nil
}

// takeBlock parses a line of a block: groups of hex digits, and a section name where a section
// starts.
func (p *parser) takeBlock(text string) error {
	body, ok := strings.CutPrefix(text, "  ")
	if !ok || !p.block || strings.HasPrefix(body, " ") {
		return p.errorf("indented line outside a block, or not indented by two spaces")
	}
	digits, label, labelled := strings.Cut(body, " ; ")
	b, err := parseHex(digits)
	if err != nil || len(b) == 0 {
		return p.errorf("invalid hex bytes %q", digits)
	}
	f := &p.cur.fields[len(p.cur.fields)-1]
	if labelled {
		if label != Unknown && label != Garbage && !slices.Contains(SectionNames(), label) {
			return p.errorf("unknown section %q", label)
		}
		f.sections = append(f.sections, Section{Name: label})
	}
	if len(f.sections) == 0 {
		return p.errorf("missing section name")
	}
	last := &f.sections[len(f.sections)-1]
	last.Bytes = append(last.Bytes, b...)
	return nil
}

func (p *parser) endBlock() {
	if !p.block {
		return
	}
	p.block = false
	f := &p.cur.fields[len(p.cur.fields)-1]
	f.value = Value{Type: "wire", V: join(f.sections)}
}

func (p *parser) endRecord() error {
	p.endBlock()
	if !p.inRecord || p.cur.Name == "" {
		p.inRecord = false
		return nil
	}
	c := p.cur
	p.cur, p.inRecord = Case{}, false
	for _, f := range c.fields {
		if !f.ours {
			continue
		}
		if f.slug == "" {
			return errAt(p.file, f.line, "ours.%s: missing deviation", f.key)
		}
		if v, ok := c.lookup(f.key, false); ok && v.Equal(f.value) {
			return errAt(p.file, f.line, "ours.%s: same as recorded", f.key)
		}
	}
	p.cases = append(p.cases, c)
	return nil
}

// cutKey splits a line into key, including a name, and text.
func cutKey(line string) (key, text string, err error) {
	i := strings.IndexAny(line, ": ")
	if i > 0 && line[i] == ' ' { // a name can contain colons
		if n := scanName(line[i+1:]); n > 0 {
			i += 1 + n
		}
	}
	if i <= 0 || i >= len(line) || line[i] != ':' {
		return "", "", fmt.Errorf("%q is not a key and a value", line)
	}
	key, text = line[:i], line[i+1:]
	if text == "" {
		return key, "", nil
	}
	text, ok := strings.CutPrefix(text, " ")
	if !ok || text == "" || text[0] == ' ' {
		return "", "", fmt.Errorf("%q: want one space after the colon", line)
	}
	return key, text, nil
}
