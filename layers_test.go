package amqpjms

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
