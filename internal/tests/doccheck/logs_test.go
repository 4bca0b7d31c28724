package doccheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Log handlers give these keys a meaning of their own. With one of them, a line has the key twice, or a ReplaceAttr panics
// on the value's type. Handlers for Google Cloud and ECS rename slog's "msg" to "message".
var reservedLogKeys = []string{slog.TimeKey, slog.LevelKey, slog.MessageKey, slog.SourceKey, "message"}

// takesLogKeys matches the names of slog's functions and methods that take keys.
var takesLogKeys = regexp.MustCompile(`^((Debug|Info|Warn|Error)(Context)?|Log|LogAttrs|With|WithGroup|` +
	`Any|Bool|Duration|Float64|Group|Int|Int64|String|Time|Uint64)$`)

func TestLogsUseNoReservedKey(t *testing.T) {
	t.Chdir(root)
	fset, literals := token.NewFileSet(), 0
	for path, text := range filesMatching(t, "*.go", "internal/recipes/*.go", "internal/cmd/replier/*.go") {
		if strings.HasSuffix(path, "_test.go") && !strings.HasPrefix(path, "example_") {
			continue
		}
		file, err := parser.ParseFile(fset, path, text, parser.SkipObjectResolution)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			for _, key := range logLiterals(node) {
				literals++
				assert.NotContains(t, reservedLogKeys, key, "%v", fset.Position(node.Pos()))
			}
		}
	}
	require.Greater(t, literals, 100)

	reserved := regexp.MustCompile(`slog\.\w+\(.*, "(` + strings.Join(reservedLogKeys, "|") + `)",`)
	for path, text := range manualPages(t) {
		assert.Empty(t, reserved.FindString(text), path)
	}
}

// logLiterals returns the string literals among node's arguments, if node is a call that takes log keys.
func logLiterals(node ast.Node) (literals []string) {
	call, ok := node.(*ast.CallExpr)
	if !ok {
		return nil
	}
	if f, ok := call.Fun.(*ast.SelectorExpr); !ok || !takesLogKeys.MatchString(f.Sel.Name) {
		return nil
	}
	for _, arg := range call.Args {
		if literal, ok := arg.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has checked it
			literals = append(literals, text)
		}
	}
	return literals
}
