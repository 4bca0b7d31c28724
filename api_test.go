package amqpjms

import (
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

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
