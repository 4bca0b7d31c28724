package doccheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each file uses only declarations of its layer and those above it in CONTRIBUTING.md's list.
func TestFilesUseThoseAbove(t *testing.T) {
	t.Chdir(root)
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
		for longer := range layerOf { // a part of a family can have a layer of its own
			if strings.HasPrefix(name, longer) && strings.Contains(longer, "_") {
				family = longer
			}
		}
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

func TestInternalReadmeSaysWhatShips(t *testing.T) {
	t.Chdir(root)
	listed := map[string][]string{} // packages by heading
	var all []string
	for _, section := range strings.Split(filesMatching(t, "internal/README.md")["internal/README.md"], "\n## ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		for _, firstCell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(section, -1) {
			for _, name := range markdownCode.FindAllString(firstCell, -1) {
				listed[heading] = append(listed[heading], strings.Trim(name, "`"))
			}
		}
		all = append(all, listed[heading]...)
	}
	library, forTests := listed["Shipped with amqpjms"], listed["Shipped only with amqpjmstest"]
	assert.ElementsMatch(t, internalImports(t, "."), library, "go list (A) and internal/README.md (B)")
	assert.ElementsMatch(t, internalImports(t, "./amqpjmstest"), slices.Concat(library, forTests), "go list (A) and internal/README.md (B)")
	assert.Len(t, slices.Compact(slices.Sorted(slices.Values(all))), len(all), "a package is listed twice")

	entries, err := os.ReadDir("internal")
	require.NoError(t, err)
	for _, entry := range entries {
		if entry.IsDir() {
			isListed := func(name string) bool { return name == entry.Name() || strings.HasPrefix(name, entry.Name()+"/") }
			assert.True(t, slices.ContainsFunc(all, isListed), "internal/README.md lists %s", entry.Name())
		}
	}
}

// internalImports returns the packages below internal/ that a package imports, directly or not.
func internalImports(t *testing.T, pkg string) (names []string) {
	filesMatching(t, "*.go", "amqpjmstest/*.go", "internal/*/*.go", "internal/*/*/*.go") // go test's cache does not see what go list reads
	out, err := exec.Command("go", "list", "-deps", pkg).Output()
	require.NoError(t, err)
	for path := range strings.FieldsSeq(string(out)) {
		if _, name, ok := strings.Cut(path, "/amqpjms/internal/"); ok {
			names = append(names, name)
		}
	}
	return names
}
