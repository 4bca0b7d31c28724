package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/amqpjms/amqpjms"
)

// A deadRun has what dead list, dead replay and dead drop share. They have no flag -peer, for the same reason as browse.
type deadRun struct {
	streams
	flags    *flag.FlagSet
	queue    *target
	selected *selection
	asJSON   bool
	read     atomic.Int64 // letters, selected or not
}

func newDeadRun(s streams, command, aboutJSON string) *deadRun {
	r := &deadRun{streams: s, flags: s.flags(command)}
	r.queue, r.selected = targetFlags(r.flags), selectionFlags(r.flags)
	r.flags.BoolVar(&r.asJSON, "json", false, aboutJSON)
	return r
}

// parse reads the command line. If ok is false, the command must exit with code.
func (r *deadRun) parse(args []string) (code int, ok bool) {
	if code, ok := parse(r.flags, args); !ok {
		return code, false
	}
	if r.flags.NArg() != 2 {
		return r.fail(exitUsage, errors.New("the command takes flags, then a URL and a dead-letter queue")), false
	}
	switch err := r.queue.set(r.flags.Arg(0), r.flags.Arg(1)); {
	case !r.selected.before.IsZero() && !r.selected.since.Before(r.selected.before):
		return r.fail(exitUsage, errors.New("-since must be earlier than -before")), false
	case err != nil:
		return r.fail(exitUsage, err), false
	case r.queue.destination.Kind != amqpjms.Queue:
		return r.fail(exitUsage, errors.New("only a queue can hold dead letters")), false
	}
	return exitOK, true
}

// use calls f with a connected Client, and shows its progress. A signal cancels f, and a closed pipe fails its write.
// Neither kills the process, because a lost link costs the letters in a quorum queue a delivery.
func (r *deadRun) use(progress func() string, f func(context.Context, *amqpjms.Client) error) error {
	r.queue.options.Logger = slog.New(&warnings{to: r.streams})
	return r.queue.use(func(c *amqpjms.Client) error {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // so a second signal kills the process
		closedPipe := make(chan os.Signal, 1)
		signal.Notify(closedPipe, syscall.SIGPIPE)
		defer signal.Stop(closedPipe)
		defer r.watch(progress)()
		err := f(ctx, c)
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("interrupted: %w", err)
		}
		return err
	})
}

const progressInterval = 2 * time.Second

// watch prints each change of a text on a terminal, until stop is called. It prints whole lines, so that they cannot
// garble a letter or a warning.
func (s streams) watch(text func() string) (stop func()) {
	if !s.showsProgress {
		return func() {}
	}
	done := make(chan struct{})
	var printing sync.WaitGroup
	printing.Go(func() {
		for last := ""; ; {
			select {
			case <-done:
				return
			case <-time.After(progressInterval):
			}
			if next := text(); next != last {
				s.errorf("%s", next)
				last = next
			}
		}
	})
	return func() { close(done); printing.Wait() }
}

// finish prints err, or else what the flags could not select. It returns the exit code.
func (r *deadRun) finish(err error) int {
	if err != nil { // some letters may be unread
		return r.fail(exitInput, err)
	}
	if n := r.selected.withoutReason; n > 0 {
		r.errorf("-reason cannot select %s that %s no reason", letters(n), have(n))
	}
	if n := r.selected.withoutTime; n > 0 {
		r.errorf("-since and -before cannot select %s that %s no time", letters(n), have(n))
	}
	code := exitOK
	for _, flags := range r.selected.unmatched() {
		code = r.fail(exitInput, fmt.Errorf("no letter in %v matches %s", r.queue.destination, flags))
	}
	return code
}

func (r *deadRun) lettersRead() string { return letters(int(r.read.Load())) + " read" }

func have(n int) string {
	if n == 1 {
		return "has"
	}
	return "have"
}

// letters returns a number with its noun.
func letters(n int) string {
	if n == 1 {
		return "1 letter"
	}
	return fmt.Sprintf("%d letters", n)
}
