package recipes

import (
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// withCopies runs a test on copies of the named functions, which are examples or belong to the replier.
//
// No package can import those functions. So withCopies builds a temporary package from the recipes, the test and the
// copies, and runs the same test there. In that package, a generated withCopies passes the copies to the test.
func withCopies(t *testing.T, names []string, _ func(copies map[string]func(*scene))) {
	sources := map[string][]byte{"copies_test.go": []byte(sourceOfCopies(t, names))}
	for _, name := range []string{"recipes.go", "outage_test.go", "outage_scene_test.go"} {
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		sources[name] = source
	}
	dir, args := t.TempDir(), []string{"test", "-v", "-vet=off"}
	for name, source := range sources {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), source, 0o600))
		args = append(args, filepath.Join(dir, name))
	}
	out, err := exec.Command("go", args...).CombinedOutput()
	require.NoError(t, err, "%s", regexp.MustCompile(`(?m)^ *(===|--- PASS).*\n`).ReplaceAll(out, nil))
	require.Contains(t, string(out), "--- PASS: "+t.Name()+"/")
	t.Logf("%s", out)
}

// sourceOfCopies returns the generated file. A copy has its original's options, handler and loops. It gets its broker,
// its messages and its signals from a scene, and writes to the scene's database where the original prints.
func sourceOfCopies(t *testing.T, names []string) string {
	inScene := strings.NewReplacer(
		"amqpjmstest.NewBroker()", "s.broker", "defer broker.Close()", "",
		"amqpjms.Dial(", "s.Dial(", "amqp.Dial(", "s.DialConn(", "ctx, url,", `ctx, "",`,
		"signal.NotifyContext(", "s.NotifyContext(",
		"fmt.Println(", "s.Store(", "log.Fatal(", "s.Exit(", "log.Print", "s.Log.Print",
	)
	playedParts := regexp.MustCompile(`(?m)^\t(sendTexts|sendRequests|failDeliveries|go publishOrders|go stopAfter|printQueues|printReplies)\(.*$`)
	var copies, imports string
	for _, name := range []string{"../../example_service_test.go", "../cmd/replier/main.go"} {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, nil, 0)
		require.NoError(t, err)
		for _, declaration := range file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			if !ok || !slices.Contains(names, f.Name.Name) {
				continue
			}
			var original strings.Builder
			require.NoError(t, format.Node(&original, files, f.Body))
			body := inScene.Replace(playedParts.ReplaceAllString(original.String(), ""))
			if f.Type.Results != nil {
				body = "{ s.Exit(func() error " + body + "()) }"
			}
			copies += fmt.Sprintf("%q: func(s *scene) %s,\n", f.Name.Name, body)
		}
		for _, spec := range file.Imports {
			pkg := strings.TrimPrefix(path.Base(strings.Trim(spec.Path.Value, `"`)), "go-")
			if strings.Contains(copies, pkg+".") && !strings.Contains(imports, spec.Path.Value) {
				imports += spec.Path.Value + "\n"
			}
		}
	}
	return `package recipes
import ("testing"; ` + imports + `)
func withCopies(_ *testing.T, _ []string, test func(map[string]func(*scene))) {
	test(map[string]func(*scene){` + copies + `})
}`
}

// TestOutage cannot run every example, but none may limit its retries.
func TestOutageMeetsNoLimitInAnyExample(t *testing.T) {
	names, err := filepath.Glob("../../example_*_test.go")
	require.NoError(t, err)
	require.NotEmpty(t, names)
	for _, name := range append(names, "../../amqpjmstest/example_test.go") {
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Empty(t, regexp.MustCompile(`\b(Attempts|Retries)(:| =) +[1-9].*`).FindString(string(source)), name)
	}
}
