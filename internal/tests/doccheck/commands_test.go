package doccheck

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const module = "github.com/amqpjms/amqpjms"

// A goCommand is a command of the manual that needs only Go.
type goCommand struct {
	line    string
	inClone bool   // otherwise it runs in a user's module, whose neighbor is a clone
	then    string // a second command, which shows the effect of the first
	want    string // a regular expression for the output of both
}

// goCommands returns the commands in the order in which TestGoCommandsRunAsPrinted runs them.
func goCommands() []goCommand {
	return []goCommand{
		{line: "go get " + module, then: "go list -deps " + module, want: `(?m)^github.com/Azure/go-amqp$`},
		{line: "go list -m " + module, want: `amqpjms v0\.0\.1\n`},
		{line: "go doc " + module + " Groups", want: `A Groups decides`},
		{line: "go install " + module + "/internal/cmd/jmswire@latest", then: "jmswire -version", want: `(?m)^jmswire.* v0\.0\.1`},
		{line: "go work init . ../amqpjms", then: "go list -f {{.Module.Main}} " + module, want: `(?m)^true$`},
		{line: "go install ./internal/cmd/jmswire", inClone: true, then: "jmswire help", want: `jmswire dead list`},
		{line: "go doc -all", inClone: true, want: `func Dial\(`},
		{line: "go test -v -run TestIDPrefixes", inClone: true, want: `--- PASS: TestIDPrefixes/`},
	}
}

// The user's module downloads this source as version v0.0.1 from a directory, so the test needs no network.
func TestGoCommandsRunAsPrinted(t *testing.T) {
	if testing.Short() {
		t.Skip("builds programs")
	}
	t.Chdir(root)
	clone, err := os.Getwd()
	require.NoError(t, err)
	downloads, err := exec.Command("go", "env", "GOMODCACHE").Output()
	require.NoError(t, err)

	dir := t.TempDir()
	user, bin := filepath.Join(dir, "shop"), filepath.Join(dir, "bin")
	require.NoError(t, os.Symlink(clone, filepath.Join(dir, "amqpjms")))
	require.NoError(t, os.Mkdir(user, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(user, "go.mod"), []byte("module example.com/shop\n\ngo 1.27\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(user, "shop.go"), []byte(`package shop; import _ "`+module+`"`), 0o600))
	userEnv := []string{
		"GOPROXY=file://" + publish(t) + ",file://" + strings.TrimSpace(string(downloads)) + "/cache/download",
		"GOMODCACHE=" + filepath.Join(dir, "modules"), // keeps the invented version out of the real cache
		"GOFLAGS=-modcacherw -trimpath", "GOSUMDB=off", "GONOPROXY=none", "GOWORK=auto",
	}

	for _, c := range goCommands() {
		var output []byte
		for line := range strings.Lines(c.line + "\n" + c.then) {
			args := strings.Fields(line)
			if args[0] == "jmswire" {
				args[0] = filepath.Join(bin, args[0])
			}
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			if !c.inClone {
				cmd.Dir = user
				cmd.Env = append(cmd.Environ(), userEnv...)
			}
			cmd.Env = append(cmd.Environ(), "GOBIN="+bin)
			printed, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s\n%s", line, printed)
			output = append(output, printed...)
		}
		assert.Regexp(t, c.want, string(output), c.line)
		require.NoError(t, os.RemoveAll(bin))
	}
}

// publish returns a directory that serves the module in the current directory as a module proxy does.
func publish(t *testing.T) string {
	var archive bytes.Buffer
	files := zip.NewWriter(&archive)
	require.NoError(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if entry.IsDir() {
			_, errModule := os.Stat(filepath.Join(path, "go.mod"))
			if name := entry.Name(); errModule == nil || name[0] == '.' || name == "target" || name == "testdata" {
				return filepath.SkipDir
			}
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		file, err := files.Create(module + "@v0.0.1/" + filepath.ToSlash(path))
		require.NoError(t, err)
		_, err = file.Write(content)
		return err
	}))
	require.NoError(t, files.Close())

	proxy := t.TempDir()
	versions := filepath.Join(proxy, module, "@v")
	require.NoError(t, os.MkdirAll(versions, 0o700))
	for name, content := range map[string]string{
		"list": "v0.0.1\n", "v0.0.1.info": `{"Version": "v0.0.1"}`, "v0.0.1.mod": filesMatching(t, "go.mod")["go.mod"], "v0.0.1.zip": archive.String(),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(versions, name), []byte(content), 0o600))
	}
	return proxy
}

// isBenchmark reports whether a command of the manual prints figures. CI compiles the benchmarks, but has no time to run them.
func isBenchmark(command string) bool { return strings.HasPrefix(command, "make bench") }

// go test succeeds even if -bench selects nothing, so a renamed benchmark would leave a command that prints no table.
func TestBenchmarkCommandsSelectABenchmark(t *testing.T) {
	t.Chdir(root)
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	declared := declaredTests(t)
	selects := regexp.MustCompile(`-bench '([^'/]*)`)
	selections := 0
	for _, s := range snippetsOf(manualPages(t)) {
		if !isBenchmark(s.text) {
			continue
		}
		recipe, err := exec.Command("make", append([]string{"-n"}, strings.Fields(s.text)[1:]...)...).CombinedOutput()
		require.NoError(t, err, "%s: %s\n%s", s.page, s.text, recipe)
		for _, selection := range selects.FindAllSubmatch(recipe, -1) {
			selections++
			name, found := regexp.MustCompile(string(selection[1])), false
			for _, function := range declared {
				found = found || strings.HasPrefix(function, "Benchmark") && name.MatchString(function)
			}
			assert.True(t, found, "%s: %s selects no benchmark", s.page, s.text)
		}
	}
	require.NotZero(t, selections)
}
