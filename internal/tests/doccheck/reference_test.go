package doccheck

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const manualURL = "https://github.com/amqpjms/amqpjms/blob/HEAD/"

var pageMention = regexp.MustCompile(`(\[|` + regexp.QuoteMeta(manualURL) + `)?(docs/[\w/-]+\.md)(?:#([\w-]+))?`)

// publicComments returns the comments of a file that pkg.go.dev shows. For a field, it links only URLs.
func publicComments(t *testing.T, path, source string) (ofDeclarations, ofFields []string) {
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.ParseComments)
	require.NoError(t, err)
	ofDeclarations = append(ofDeclarations, file.Doc.Text())
	ast.FileExports(file)
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			ofDeclarations = append(ofDeclarations, node.Doc.Text())
		case *ast.GenDecl:
			ofDeclarations = append(ofDeclarations, node.Doc.Text())
		case *ast.Field:
			ofFields = append(ofFields, node.Doc.Text(), node.Comment.Text())
		}
	}
	return ofDeclarations, ofFields
}

func TestReferenceLinksToManual(t *testing.T) {
	t.Chdir(root)
	unlinked := []string{"message.go", "peer.go", "view.go", "workers.go"} // files of 4e56a4a
	pages, links := manualPages(t), 0
	for path, source := range filesMatching(t, "*.go", "amqpjmstest/*.go") {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		ofDeclarations, ofFields := publicComments(t, path, source)
		for i, comment := range slices.Concat(ofDeclarations, ofFields) {
			for _, mention := range pageMention.FindAllStringSubmatch(comment, -1) {
				isURL, page, anchor := mention[1] == manualURL, mention[2], mention[3]
				isDefined := mention[1] == "[" && i < len(ofDeclarations) && strings.Contains(comment, "\n["+page+"]: "+manualURL+page)
				assert.True(t, isURL || isDefined || slices.Contains(unlinked, path), "%s: %s is not a link", path, page)
				assert.NotEmpty(t, pages[page], "%s: %s", path, page)
				if anchor != "" {
					links++
					assert.Contains(t, anchorsOf(pages[page]), anchor, "%s: %s", path, page)
				}
			}
		}
	}
	require.NotZero(t, links)
}

// If any struct embeds error, go/doc takes error for a type of the package. A function that returns a value and an error
// then belongs to neither type.
func TestReferenceListsConstructorsWithTheirTypes(t *testing.T) {
	t.Chdir(root)
	fset := token.NewFileSet()
	var files []*ast.File
	for path, source := range filesMatching(t, "*.go") {
		if !strings.HasSuffix(path, "_test.go") {
			file, err := parser.ParseFile(fset, path, source, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, file)
		}
	}
	reference, err := doc.NewFromFiles(fset, files, "amqpjms", doc.AllDecls) // as go doc does
	require.NoError(t, err)
	typeOf := map[string]string{}
	for _, typ := range reference.Types {
		for _, f := range typ.Funcs {
			typeOf[f.Name] = typ.Name
		}
	}
	for constructor, typ := range map[string]string{"Dial": "Client", "ParseID": "ID", "ParseSelector": "Selector", "MapBody": "Body"} {
		assert.Equal(t, typ, typeOf[constructor], "go doc does not list %s with its type: does a struct embed error?", constructor)
	}
}
