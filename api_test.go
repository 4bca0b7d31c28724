package amqpjms

import (
	"encoding/json"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestAPI compares the package's exported names with testdata/api.txt. After an intended change,
// run it with UPDATE_API=1.
func TestAPI(t *testing.T) {
	exported := exportedAPI(t)
	if os.Getenv("UPDATE_API") != "" {
		require.NoError(t, os.WriteFile(filepath.Join("testdata", "api.txt"), []byte(strings.Join(exported, "\n")+"\n"), 0o644))
	}
	b, err := os.ReadFile(filepath.Join("testdata", "api.txt"))
	require.NoError(t, err)
	listed := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	require.Empty(t, without(exported, listed), "exported and not listed")
	require.Empty(t, without(listed, exported), "listed and not exported")
	require.Equal(t, exported, listed, "sorted, without duplicates")
}

func without(lines, others []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(s string) bool { return slices.Contains(others, s) }), "\n")
}

// Each file uses only declarations of its layer and those above it in CONTRIBUTING.md's list.
func TestFilesUseThoseAbove(t *testing.T) {
	b, err := os.ReadFile("CONTRIBUTING.md")
	require.NoError(t, err)
	_, table, found := strings.Cut(string(b), "| layer | families |")
	require.True(t, found, "CONTRIBUTING.md has a table of layers")
	table, _, _ = strings.Cut(table, "\n\n")
	layerOf := map[string]int{} // by family
	for layer, row := range strings.Split(table, "\n")[2:] {
		for family := range strings.FieldsSeq(strings.ReplaceAll(strings.Split(row, "|")[2], "`", "")) {
			require.FileExists(t, family+".go")
			layerOf[family] = layer
		}
	}

	sources, err := filepath.Glob("*.go")
	require.NoError(t, err)
	place := map[string]int{}
	var files []*ast.File
	fset := token.NewFileSet()
	for _, name := range sources {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		family, _, _ := strings.Cut(strings.TrimSuffix(name, ".go"), "_")
		require.Contains(t, layerOf, family, "CONTRIBUTING.md lists the family of %s", name)
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		place[name], files = layerOf[family], append(files, file)
	}

	uses := map[*ast.Ident]types.Object{}
	conf := types.Config{Importer: emptyPackages{}, Error: func(error) {}} // imports do not matter
	pkg, _ := conf.Check("amqpjms", fset, files, &types.Info{Uses: uses})
	n := 0
	for id, used := range uses {
		if f, ok := used.(*types.Func); used.Pkg() != pkg || used.Parent() != pkg.Scope() && (!ok || f.Signature().Recv() == nil) {
			continue
		}
		n++
		from, to := fset.Position(id.Pos()), fset.Position(used.Pos())
		assert.GreaterOrEqual(t, place[from.Filename], place[to.Filename], "%v uses %s of %s, which is below it", from, id.Name, to.Filename)
	}
	require.Greater(t, n, 1000)
}

type emptyPackages struct{}

func (emptyPackages) Import(path string) (*types.Package, error) {
	p := types.NewPackage(path, strings.TrimPrefix(filepath.Base(path), "go-"))
	p.MarkComplete()
	return p, nil
}

// exportedAPI returns a sorted line for each exported constant, variable, function, type, field and
// method.
func exportedAPI(t *testing.T) []string {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var lines []string
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, name, nil, 0)
		require.NoError(t, err)
		source := func(node any) string {
			var b strings.Builder
			require.NoError(t, format.Node(&b, fset, node))
			return strings.Join(strings.Fields(b.String()), " ")
		}
		for _, decl := range file.Decls {
			switch decl := decl.(type) {
			case *ast.FuncDecl:
				if decl.Name.IsExported() && (decl.Recv == nil || ast.IsExported(receiver(decl))) {
					decl.Body = nil
					lines = append(lines, source(decl))
				}
			case *ast.GenDecl:
				lines = append(lines, exportedSpecs(decl, source)...)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// receiver returns the type name of a method's receiver.
func receiver(method *ast.FuncDecl) string {
	name := ""
	ast.Inspect(method.Recv.List[0].Type, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && name == "" {
			name = id.Name
		}
		return name == ""
	})
	return name
}

func exportedSpecs(decl *ast.GenDecl, source func(any) string) (lines []string) {
	var is string // constants without type and value repeat the previous ones
	for i, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.ValueSpec:
			if spec.Type != nil || len(spec.Values) > 0 {
				is = source(&ast.ValueSpec{Names: []*ast.Ident{ast.NewIdent("")}, Type: spec.Type, Values: spec.Values})
			}
			for _, name := range spec.Names {
				if name.IsExported() {
					lines = append(lines, decl.Tok.String()+" "+name.Name+" "+strings.Replace(is, "iota", strconv.Itoa(i), 1))
				}
			}
		case *ast.TypeSpec:
			if !spec.Name.IsExported() {
				continue
			}
			if fields, ok := spec.Type.(*ast.StructType); ok {
				for _, field := range fields.Fields.List {
					if len(field.Names) == 0 {
						lines = append(lines, "field "+spec.Name.Name+", embedded "+source(field.Type))
					}
					for _, id := range field.Names {
						if id.IsExported() {
							lines = append(lines, "field "+spec.Name.Name+"."+id.Name+" "+source(field.Type))
						}
					}
				}
				spec.Type = &ast.StructType{Fields: &ast.FieldList{}}
			}
			lines = append(lines, "type "+source(spec))
		}
	}
	return lines
}

var (
	markdownBlock   = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	markdownCode    = regexp.MustCompile("`[^`\n]*`")
	markdownLink    = regexp.MustCompile(`\]\(([^)]*)\)`)
	markdownHeading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor     = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// filesMatching returns the text of files by their paths. Each pattern must match a file.
func filesMatching(t *testing.T, patterns ...string) map[string]string {
	files := map[string]string{}
	for _, pattern := range patterns {
		paths, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, paths, pattern)
		for _, path := range paths {
			b, err := os.ReadFile(path)
			require.NoError(t, err)
			files[path] = strings.ReplaceAll(string(b), "\r\n", "\n")
		}
	}
	return files
}

// unindented returns the lines of code without indentation, each between two newlines.
func unindented(code string) string {
	var b strings.Builder
	for line := range strings.Lines(code) {
		b.WriteString("\n" + strings.TrimSpace(line))
	}
	return b.String() + "\n"
}

// Each Go block of the manual consists of consecutive lines of an example, the replier or the
// reference queue.
func TestManualShowsCompiledCode(t *testing.T) {
	var compiled string
	for _, source := range filesMatching(t, "example_*_test.go", "internal/cmd/replier/main.go", "internal/refqueue/*.go") {
		compiled += unindented(source)
	}
	blocks := 0
	for path, page := range filesMatching(t, "README.md", "docs/*.md") {
		for _, block := range markdownBlock.FindAllStringSubmatch(page, -1) {
			if language, code := block[1], block[2]; language == "go" {
				blocks++
				assert.True(t, strings.Contains(compiled, unindented(code)), "%s: no example has these lines:\n%s", path, code)
			}
		}
	}
	require.NotZero(t, blocks)
}

// anchorsOf returns the anchors that GitHub gives to the headings of a page.
func anchorsOf(page string) (anchors []string) {
	for _, heading := range markdownHeading.FindAllStringSubmatch(markdownBlock.ReplaceAllString(page, ""), -1) {
		words := notInAnchor.ReplaceAllString(strings.ToLower(heading[1]), "")
		anchors = append(anchors, strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}

func TestManualLinksResolve(t *testing.T) {
	pages := filesMatching(t, "*.md", "*/*.md", "*/*/*.md")
	for path, page := range pages {
		if filepath.Dir(path) == "docs" {
			assert.True(t, strings.Contains(pages["README.md"], "]("+filepath.ToSlash(path)+")"), "README.md has no link to %s", path)
		}
		prose := markdownCode.ReplaceAllString(markdownBlock.ReplaceAllString(page, ""), "")
		for _, link := range markdownLink.FindAllStringSubmatch(prose, -1) {
			file, anchor, hasAnchor := strings.Cut(link[1], "#")
			if strings.Contains(file, "://") {
				continue
			}
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
			}
			_, err := os.Stat(target)
			if assert.NoError(t, err, "%s: link to %s", path, link[1]) && hasAnchor {
				assert.Contains(t, anchorsOf(pages[target]), anchor, "%s: link to %s", path, link[1])
			}
		}
	}
}

// The expected values for the deprecated names come from the tests and documentation of release e201a01.

func TestDeprecatedValues(t *testing.T) {
	id, err := IDFrom("order 7")
	require.NoError(t, err)
	at := time.UnixMilli(sent)
	for _, row := range []struct {
		call      string
		got, want any
	}{
		{"Unstated", Unstated, DeliveryMode(0)},
		{"DelayNotChosen", DelayNotChosen, DelayForm(0)},
		{"MessageID", id.MessageID(), "ID:AMQP_NO_PREFIX:order 7"},
		{"CorrelationID", id.CorrelationID(), "order 7"},
		{"JMSXGroupSeq(2^31)", JMSXGroupSeq(1 << 31), int32(math.MinInt32)},
		{"GroupSequence(-1)", GroupSequence(-1), uint32(math.MaxUint32)},
		{"ReachesSubscription, earlier", ReachesSubscription(at, at.Add(-time.Hour)), true},
		{"ReachesSubscription, same millisecond", ReachesSubscription(at, at.Add(999_999)), true},
		{"ReachesSubscription, later", ReachesSubscription(at, at.Add(time.Millisecond)), false},
		{"Refusal", DelayRequest{Form: DelayRelative, Time: 1}.Refusal(), &amqp.Error{
			Condition:   "amqp:not-implemented",
			Description: "delayed delivery is not supported, and the message asks for it by x-opt-delivery-delay",
		}},
	} {
		require.Equal(t, row.want, row.got, row.call)
	}
}

func TestDeprecatedProposePeer(t *testing.T) {
	p, known := ProposePeer(map[string]any{"product": "ActiveMQ", "version": "6.2.2"})
	require.True(t, known)
	require.Equal(t, ActiveMQ(), p)
	p, known = ProposePeer(nil, "DELAYED_DELIVERY")
	require.False(t, known)
	require.Equal(t, Peer{Delay: DelayAbsolute}, p)
}

func TestDeprecatedJMSXUserID(t *testing.T) {
	for _, want := range []string{"", "guest"} {
		got, err := JMSXUserID([]byte(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	got, err := JMSXUserID([]byte{0xff})
	require.ErrorAs(t, err, new(*ValueError))
	require.Empty(t, got)
}

func TestDeprecatedReceiver(t *testing.T) {
	r := Receiver{Peer{Delay: DelayProperty}, Destination{Kind: Topic, Name: "news"}, Persistent}
	at := time.UnixMilli(sent)
	require.Equal(t, Persistent, r.Read(&amqp.Message{}, at).DeliveryMode())

	v := r.Read(&amqp.Message{
		Header:                &amqp.MessageHeader{TTL: time.Minute},
		Properties:            &amqp.MessageProperties{CreationTime: &at},
		ApplicationProperties: map[string]any{"AMQ_SCHEDULED_DELAY": int64(5000)},
	}, at.Add(7*time.Millisecond))
	d, err := v.Destination()
	require.NoError(t, err)
	require.Equal(t, r.Destination, d)
	ms, err := v.DeliveryTime()
	require.NoError(t, err)
	require.Equal(t, int64(sent+5000), ms)
	ms, err = v.Expiration()
	require.NoError(t, err)
	require.Equal(t, int64(sent+60007), ms)
}

func TestDeprecatedSerialized(t *testing.T) {
	var m amqp.Message
	Writer{}.SetSerialized(&m, []byte{1})
	require.Equal(t, [][]byte{{1}}, m.Data)
	require.Equal(t, "application/x-java-serialized-object", *m.Properties.ContentType)
	object, err := SerializedBody(Serialized{1}).Object()
	require.NoError(t, err)
	require.Equal(t, Serialized{1}, object)
}

func TestDeprecatedToSend(t *testing.T) {
	null := amqp.Null{}
	for _, row := range []struct {
		rule    string
		b, want Body
	}{
		{"no section and no kind", Body{}, Body{Annotation: int8(3), Value: null}},
		{"no section", Body{Annotation: int8(2)}, Body{Annotation: int8(2), Value: null}},
		{"null", Body{Value: null}, Body{Annotation: int8(5), Value: null}},
		{"kind of another type", Body{Annotation: uint8(1), Value: "a"}, Body{Annotation: int8(1), Value: "a"}},
		{"invalid kind", Body{Annotation: "text", Data: [][]byte{{}}}, Body{Annotation: int8(3), Data: [][]byte{{}}}},
		{"sequence", Body{Sequences: [][]any{{}}}, Body{Annotation: int8(1), Sequences: [][]any{{}}}},
	} {
		require.Equal(t, row.want, row.b.ToSend(), row.rule)
	}
}

func TestDeprecatedRawMessage(t *testing.T) {
	var m RawMessage
	require.NoError(t, m.Parse(encoded(t, `00 53 70 c0 05 03 41 40 52 c8
		00 53 73 c0 13 0a 40 40 40 40 40 40 40 40 40 83 000001a22d1b6481
		00 53 74 c1 1b 02 a1 13 "AMQ_SCHEDULED_DELAY" 71 00001388 00 53 77 40`)))
	for _, row := range []struct {
		call string
		read func() (int64, error)
		want int64
	}{
		{"Timestamp", m.Timestamp, sent},
		{"DeliveryTime", m.DeliveryTime, sent},
		{"DeliveryTimeFrom", func() (int64, error) { return m.DeliveryTimeFrom(Peer{Delay: DelayProperty}) }, sent + 5000},
		{"Expiration", func() (int64, error) { return m.Expiration(time.UnixMilli(sent + 7)) }, sent + 207},
	} {
		got, err := row.read()
		require.NoError(t, err, row.call)
		require.Equal(t, row.want, got, row.call)
		allocs(t, 0, row.call, func() { _, _ = row.read() })
	}
	kind, err := m.Kind()
	require.NoError(t, err)
	require.Equal(t, TextMessage, kind)

	require.NoError(t, m.Parse(encoded(t, `00 53 72 c1 18 02 a3 13 "x-opt-delivery-time" 55 01
		00 53 73 c0 0b 0a 40 40 40 40 40 40 40 40 40 83`)))
	ms, err := m.DeliveryTime()
	require.NoError(t, err)
	require.Equal(t, int64(1), ms)
	_, err = m.Timestamp()
	require.EqualError(t, err, "amqpjms: creation-time at byte 45: unexpected EOF")

	require.NoError(t, m.Parse(encoded(t, `00 53 72 c1 17 02 a3 12 "x-opt-jms-msg-type" 51 05 00 53 77 a1 05`)))
	_, err = m.Kind()
	require.ErrorAs(t, err, new(*WireError), "a truncated body is an error even if the kind is annotated")
}

func TestDeprecatedGroups(t *testing.T) {
	a, err := RawValue{0xa1, 1, 'A'}.GroupKey()
	require.NoError(t, err)
	require.Equal(t, groupKey(t, "A"), a)
	_, err = RawValue{0x41, 0x41}.GroupKey()
	require.ErrorAs(t, err, new(*ValueError))

	g := NewAssigned(GroupOptions[int]{})
	c, d := g.Open(nil), g.Open(nil)
	g.Add(1, a)
	waiting, _ := g.Add(2, a)
	_, held, _ := c.Next()
	require.Equal(t, map[Ref]int{waiting: 2}, maps.Collect(g.All()))
	require.True(t, g.Pend(held))
	require.False(t, g.Pend(held), "already marked")
	require.True(t, g.Assign(a, d))
	require.Same(t, d, slices.Collect(g.ByGroup())[0].Heir)
	require.True(t, g.Unassign(a))
	require.Nil(t, slices.Collect(g.ByGroup())[0].Heir)
}

func TestDeprecatedServed(t *testing.T) {
	const (
		header   = `00 53 70 c0 02 01 42`
		other    = `a3 05 "x-opt" 41`
		absolute = `a3 13 "x-opt-delivery-time" 81 000001a22d1b7809`
		relative = `a3 14 "x-opt-delivery-delay" 71 00001388`
		enqueue  = `a3 1c "x-opt-scheduled-enqueue-time" 83 000001a22d1b7809`
	)
	f := Forwarder{From: ActiveMQ(), To: RabbitMQ(), Served: true}
	early := time.UnixMilli(sent + 4999)
	for _, row := range []struct{ rule, msg, want string }{
		{"delays that are not due", `00 53 72 c1 69 08` + enqueue + relative + other + absolute, header + `00 53 72 c1 09 02` + other},
		{"unreadable delay", `00 53 72 c1 18 02 a3 13 "x-opt-delivery-time" 56 02`, header},
		{"relative delay without a creation-time", `00 53 72 c1 1c 02` + relative, header},
	} {
		got, err := f.Append(nil, encoded(t, row.msg), early)
		require.NoError(t, err, row.rule)
		require.Equal(t, encoded(t, row.want), got, row.rule)
	}
	out, err := f.Forward(&amqp.Message{Annotations: amqp.Annotations{"x-opt": true, "x-opt-delivery-time": int64(sent + 5000)}}, early)
	require.NoError(t, err)
	require.Equal(t, amqp.Annotations{"x-opt": true}, out.Annotations)
}

func TestDeprecatedStampDelayForm(t *testing.T) {
	for _, peer := range []Peer{{}, {Delay: DelayNone}, {Delay: DelayAbsolute}, {Delay: DelayProperty}} {
		for _, row := range []struct {
			form                         DelayForm
			absolute, relative, property any
		}{
			{DelayAbsolute, int64(sent + 5000), nil, nil},
			{DelayRelative, nil, int64(5000), nil},
			{DelayProperty, nil, nil, int64(5000)},
		} {
			s := Stamp{Peer: peer, DelayForm: row.form, Timestamp: sent, DeliveryDelay: 5000, DeliveryTime: sent + 5000}
			var applied, appended amqp.Message
			require.NoError(t, s.Apply(&applied))
			b, err := Editor{}.Append(nil, s, &Message{})
			require.NoError(t, err)
			require.NoError(t, appended.UnmarshalBinary(b))
			iterated := amqp.Message{Annotations: amqp.Annotations{}, ApplicationProperties: maps.Collect(s.ApplicationProperties())}
			for name, value := range s.Annotations() {
				iterated.Annotations[name] = value
			}
			for how, m := range map[string]*amqp.Message{"applied": &applied, "appended": &appended, "iterated": &iterated} {
				got := []any{m.Annotations["x-opt-delivery-time"], m.Annotations["x-opt-delivery-delay"], m.ApplicationProperties["AMQ_SCHEDULED_DELAY"]}
				require.Equal(t, []any{row.absolute, row.relative, row.property}, got, "%v over %v, %s", row.form, peer.Delay, how)
			}
		}
		err := Stamp{Peer: peer, DelayForm: DelayNone, Timestamp: 1, DeliveryDelay: 5000}.Apply(&amqp.Message{})
		require.ErrorContains(t, err, "the peer cannot delay")
	}
}

// A program that does not set the deprecated fields writes the JSON that release 4e56a4a wrote.
func TestDeprecatedFieldsInJSON(t *testing.T) {
	stamp, err := Producer{Peer: Artemis(), DeliveryDelay: time.Second}.Stamp(time.UnixMilli(sent), ID{})
	require.NoError(t, err)
	for _, row := range []struct {
		v           any
		field, want string
	}{
		{stamp, "DelayForm", ""},
		{Stamp{DelayForm: 2}, "DelayForm", "2"},
		{Forwarder{}, "Served", ""},
		{Forwarder{Served: true}, "Served", "true"},
		{GroupStatus[int]{Heir: new(GroupConsumer[int])}, "Heir", ""},
	} {
		b, err := json.Marshal(row.v)
		require.NoError(t, err)
		var fields map[string]json.RawMessage
		require.NoError(t, json.Unmarshal(b, &fields))
		require.Equal(t, row.want, string(fields[row.field]), "%s in %s", row.field, b)
	}
}
