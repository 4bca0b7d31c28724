package recipes

import (
	"fmt"
	"go/ast"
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
// No package can import those functions. So withCopies runs the same test again, with a generated file in place of
// this one. That file's withCopies passes the copies to the test.
func withCopies(t *testing.T, names []string, _ func(copies map[string]func(*scene))) {
	dir := t.TempDir()
	copies, overlay := filepath.Join(dir, "copies.go"), filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(copies, []byte(sourceOfCopies(t, names)), 0o600))
	require.NoError(t, os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {"outage_copy_test.go": %q}}`, copies), 0o600))
	out, err := exec.Command("go", "test", "-v", "-vet=off", "-overlay", overlay, "-run", "^"+t.Name()+"$").CombinedOutput()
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
		"signal.NotifyContext(", "s.NotifyContext(", "ctx := context.Background()", "ctx := s.running",
		"defer client.Close(ctx)", "", "fmt.Printf(", "s.Log.Printf(",
		"fmt.Println(", "s.Store(", "log.Fatal(", "s.Exit(", "log.Print", "s.Log.Print",
	)
	playedParts := regexp.MustCompile(`(?m)^\t(send[A-Z]\w+|failDeliveries|go publishOrders|go stopAfter|printQueues|printReplies)\(.*$` +
		`|^\torder := amqpjms.NewText.*\n\tif .*\n.*\n\t}|\bLimit:\s+\d+,?`)
	helper := regexp.MustCompile(`^(type |func \(\w+ \*)(resequencer|groupState|warehouse)\b`)
	var copies, helpers, imports string
	for _, file := range copiedFiles(t) {
		var used string
		for _, declaration := range file.Decls {
			if source := file.source(declaration); helper.MatchString(source) {
				helpers += source + "\n"
				used += source
			}
			f, ok := declaration.(*ast.FuncDecl)
			if !ok || !slices.Contains(names, f.Name.Name) {
				continue
			}
			body := inScene.Replace(playedParts.ReplaceAllString(file.source(f.Body), ""))
			if f.Type.Results != nil {
				body = "{ s.Exit(func() error " + body + "()) }"
			}
			copies += fmt.Sprintf("%q: func(s *scene) %s,\n", f.Name.Name, body)
			used += body
		}
		for _, spec := range file.Imports {
			pkg := strings.TrimPrefix(path.Base(strings.Trim(spec.Path.Value, `"`)), "go-")
			if strings.Contains(used, pkg+".") && !strings.Contains(imports, spec.Path.Value) {
				imports += spec.Path.Value + "\n"
			}
		}
	}
	return `package recipes
import ("testing"; ` + imports + `)
` + helpers + `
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
