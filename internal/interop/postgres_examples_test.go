//go:build interop

package interop

import (
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// An sqlDriver is a package, and the name under which it registers with database/sql.
type sqlDriver struct{ path, version, name string }

// databaseExamples are the programs of example_database_test.go, and the tables that their comments show.
//
// Even a graceful shutdown of the outbox relay can repeat up to 1,000 rows, each with a new message id.
type databaseExamples struct{ relay, sink, tables string }

// buildDatabaseExamples compiles the examples as pkg.go.dev shows them, in a module of their own. It adds the driver,
// and makes them read their addresses from the environment.
func buildDatabaseExamples(t *testing.T, driver sqlDriver) databaseExamples {
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, filepath.Join(root, "example_database_test.go"), nil, parser.ParseComments)
	require.NoError(t, err)

	dir := t.TempDir()
	runGo := func(args ...string) { outputOf(t, exec.Command("go", append([]string{"-C", dir}, args...)...)) }
	runGo("mod", "init", "shop")
	runGo("get", driver.path+"@"+driver.version)
	runGo("work", "init", ".", root)

	built := databaseExamples{relay: filepath.Join(dir, "Client_SendAll"), sink: filepath.Join(dir, "Client_ConsumeBatches")}
	for _, example := range doc.Examples(file) {
		var shown strings.Builder
		require.NoError(t, format.Node(&shown, files, example.Play))
		source := strings.NewReplacer(`"events"`, `os.Getenv("QUEUE")`, `"receipts"`, `os.Getenv("QUEUE")`, `"dead.receipts"`, `os.Getenv("DEAD")`).Replace(shown.String())
		source = replacedIn(t, source, map[string]string{
			`"database/sql"`:            `"database/sql"; _ "` + driver.path + `"`,
			`"postgres", "dbname=shop"`: `"` + driver.name + `", os.Getenv("DATABASE")`,
			`"amqp://127.0.0.1"`:        `os.Getenv("BROKER")`,
		})
		require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600))
		runGo("build", "-o", example.Name, "main.go")

		_, table, found := strings.Cut(example.Doc, "CREATE TABLE")
		require.True(t, found, "the comment of %s shows no table", example.Name)
		built.tables += "CREATE TABLE" + table
	}
	return built
}

// replacedIn returns the source of an example with changes, each of which must apply.
func replacedIn(t *testing.T, source string, changes map[string]string) string {
	for old, changed := range changes {
		require.Contains(t, source, old, "the example must use only the test's servers")
		source = strings.ReplaceAll(source, old, changed)
	}
	return source
}
