package boltqueue

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue/crashtest"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// A life is what one process of the workload starts from.
type life struct {
	Path  string
	Seed  uint64
	Model crashtest.Model
}

const (
	childVariable = "BOLTQUEUE_WORKLOAD"
	confirmed     = "confirmed"
)

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	fmt.Fprintln(os.Stderr, work())
	os.Exit(1)
}

// work runs the workload until it is killed. It prints the model before each batch, and a line once that is confirmed.
func work() error {
	var l life
	if err := json.NewDecoder(os.Stdin).Decode(&l); err != nil {
		return err
	}
	b, err := l.open(l.Path)
	if err != nil {
		return err
	}
	out := json.NewEncoder(os.Stdout)
	return crashtest.Run(b, l.Model, l.Seed, func(m crashtest.Model) { _ = out.Encode(m) }, func() bool {
		_, err := fmt.Println(confirmed)
		return err == nil
	})
}

func (l life) open(path string) (workBroker, error) {
	s, err := Open(path, Config{
		Options: func(queue string) Options {
			return Options{crashtest.Options(queue, l.Seed%2 == 1), crashtest.Dead, false}
		},
		Damaged: func(e *DamageError) { panic(e) },
	})
	return workBroker{s}, err
}

type workBroker struct{ *Store }

func (b workBroker) Advance(now time.Time) time.Time { return b.Queue(crashtest.Work).Advance(now) }

func (b workBroker) Attach(queue string, link amqpjms.Link) (crashtest.Consumer, error) {
	return b.Queue(queue).Attach(link)
}

func (b workBroker) Begin() crashtest.Transaction {
	return workTransaction{b.Store.Begin(), b.Queue(crashtest.Work)}
}

type workTransaction struct {
	*Transaction
	to *Queue
}

func (t workTransaction) Send(encoded []byte, now time.Time) error {
	return t.Transaction.Send(t.to, encoded, now)
}

func (t workTransaction) Accept(c crashtest.Consumer, ref amqpjms.Ref) bool {
	return t.Transaction.Accept(c.(*Consumer), ref)
}

// runAndKill kills the workload a moment after a number of lines. It returns the model of the last confirmed batch,
// and that of a batch which may have been written after it.
func (l life) runAndKill(t *testing.T, lines int, moment time.Duration) (candidates []crashtest.Model) {
	var stderr bytes.Buffer
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env, child.Stderr = append(os.Environ(), childVariable+"=1"), &stderr
	child.Stdin = bytes.NewReader(must(json.Marshal(l)))
	out := bufio.NewReader(must(child.StdoutPipe()))
	require.NoError(t, child.Start())
	candidates = []crashtest.Model{l.Model}
	for n := 0; ; n++ {
		if n == lines {
			time.AfterFunc(moment, func() { _ = child.Process.Kill() })
		}
		line, err := out.ReadString('\n')
		if err != nil { // a line that is cut announces a batch that has not begun
			break
		}
		if line == confirmed+"\n" {
			candidates = candidates[1:]
			continue
		}
		var m crashtest.Model
		require.NoError(t, json.Unmarshal([]byte(line), &m))
		candidates = append(candidates, m)
	}
	require.Error(t, child.Wait())
	require.Empty(t, stderr.String())
	return candidates
}

// verify compares a copy of the file with a model.
func (l life) verify(m crashtest.Model) error {
	path := l.Path + ".copy"
	if err := os.WriteFile(path, must(os.ReadFile(l.Path)), 0o600); err != nil {
		return err
	}
	b, err := l.open(path)
	if err != nil {
		return err
	}
	return errors.Join(m.Verify(b), b.Close())
}

func TestKilledAtRandomMoments(t *testing.T) {
	for seed := range uint64(testsize.Pick(4, 20)) {
		l, random := life{Path: filepath.Join(t.TempDir(), "queues.db"), Seed: seed}, rand.New(rand.NewPCG(seed, 0))
		require.NoError(t, must(l.open(l.Path)).Close())
		unconfirmed := 0
		for kill := range testsize.Pick(50, 200) {
			candidates := l.runAndKill(t, 1+random.IntN(60), time.Duration(random.IntN(3000))*time.Microsecond)
			l.Model = candidates[0]
			if err := l.verify(l.Model); err != nil {
				require.Len(t, candidates, 2, "seed %d, kill %d: %v", seed, kill, err)
				l.Model = candidates[1]
				require.NoError(t, l.verify(l.Model), "seed %d, kill %d; compared with the confirmed batch: %v", seed, kill, err)
				unconfirmed++
			}
		}
		t.Logf("seed %d: %d messages; %d kills came between a write and its confirmation", seed, l.Model.Sent, unconfirmed)
	}
}
