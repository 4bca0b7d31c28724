// Compare runs the consuming programs of internal/compatible/programs on releases and on the working tree, and fails
// if one fares worse in the working tree. Call it in the project's root:
//
//	go run ./internal/compatible/compare RELEASE...
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
)

const (
	programsDir = "./internal/compatible/programs"

	// Some programs vary from run to run, so a suspect is run this often. With five runs, about one check in a hundred
	// fails by chance.
	rounds = 10
)

func main() {
	if err := compare(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func compare(releases []string) error {
	if len(releases) == 0 {
		return errors.New("name at least one release")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	scratch, err := os.MkdirTemp("", "amqpjms-compare")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)

	now := &side{name: "the working tree", tree: ".", prefix: filepath.Join(scratch, "now"), runs: runs{}}
	sides := []*side{now}
	for i, release := range releases {
		tree := filepath.Join(scratch, strconv.Itoa(i))
		if err := unpack(ctx, release, tree); err != nil {
			return fmt.Errorf("release %s: %w", release, err)
		}
		sides = append(sides, &side{name: release, tree: tree, prefix: tree, runs: runs{}})
	}
	if err := onEach(sides, func(s *side) error { return s.build(ctx) }); err != nil {
		return err
	}

	var worse []difference
	var suspects map[string]bool // nil for all programs
	for range rounds {
		if err := onEach(sides, func(s *side) error { return s.run(ctx, suspects) }); err != nil {
			return err
		}
		worse, suspects = nil, map[string]bool{}
		for _, release := range sides[1:] {
			worse = append(worse, differences(release.name, release.runs, now.runs, intended())...)
		}
		if len(worse) == 0 {
			for _, release := range releases {
				fmt.Printf("%d consuming programs beside %s: passed\n", len(now.runs), release)
			}
			return nil
		}
		for _, d := range worse {
			suspects[d.program] = true
		}
	}
	for _, d := range worse {
		fmt.Println(d)
	}
	return fmt.Errorf("%d of %d programs fared worse in each of %d runs; see internal/compatible/README.md", len(suspects), len(now.runs), rounds)
}

// unpack writes the source of a release to a new directory, with the programs of the working tree.
func unpack(ctx context.Context, release, tree string) error {
	if err := os.CopyFS(filepath.Join(tree, programsDir), os.DirFS(programsDir)); err != nil {
		return err
	}
	if err := execute(ctx, "git", "archive", "-o", tree+".tar", "--end-of-options", release); err != nil {
		return err
	}
	return execute(ctx, "tar", "-xf", tree+".tar", "-C", tree, "--exclude", filepath.Clean(programsDir))
}

// A side is a release or the working tree.
type side struct {
	name, tree string
	prefix     string // of its temporary files
	runs       runs
}

func (s *side) build(ctx context.Context) error {
	return execute(ctx, "go", "test", "-C", s.tree, "-c", "-o", s.prefix+".test", "-tags", "programs", "-trimpath", "-vet", "off", programsDir)
}

// run runs programs once. They get one processor, on which they vary least.
func (s *side) run(ctx context.Context, only map[string]bool) error {
	names, _ := json.Marshal(only) // which cannot fail
	onlyFile, figuresFile := s.prefix+".only", s.prefix+".figures"
	if err := os.WriteFile(onlyFile, names, 0o600); err != nil {
		return err
	}
	if err := execute(ctx, s.prefix+".test", "-test.cpu=1", "-test.failfast", "-test.timeout=10m", "-only", onlyFile, "-figures", figuresFile); err != nil {
		return err
	}
	encoded, err := os.ReadFile(figuresFile)
	if err != nil {
		return fmt.Errorf("no program has run: %w", err)
	}
	var results map[string]map[string]int
	if err := json.Unmarshal(encoded, &results); err != nil {
		return err
	}
	if len(results) == 0 {
		return errors.New("no program has run")
	}
	for program, figures := range results {
		s.runs[program] = append(s.runs[program], figures)
	}
	return nil
}

// onEach calls f for all sides at once, so that they meet the same load.
func onEach(sides []*side, f func(*side) error) error {
	errs := make([]error, len(sides))
	var running sync.WaitGroup
	for i, s := range sides {
		running.Go(func() {
			if err := f(s); err != nil {
				errs[i] = fmt.Errorf("%s: %w", s.name, err)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func execute(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "GOWORK=off") // a workspace would not include the release
	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", filepath.Base(name), err, output)
	}
	return nil
}
