package clienttest

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// mostDuplicates is the number that the comment of Replay gives.
const mostDuplicates = 64

// A replay that waits for each letter's outcome needs 64 s here.
func TestReplaySendsLettersTogetherWhereThatIsSafe(t *testing.T) {
	type row struct {
		serve    func(*rig) (dead, target string)
		together bool
	}
	onRabbitMQ := func(kind string) func(*rig) (string, string) {
		return func(g *rig) (string, string) { return g.serveLetters("4.2.0", kind, 64).address, "/queues/q" }
	}
	withRigs(t, map[string]row{
		"Artemis":         {func(*rig) (string, string) { return "dead", "q" }, true},
		"a classic queue": {onRabbitMQ("classic"), true},
		"a quorum queue":  {onRabbitMQ("quorum"), false},
		"Classic": {func(g *rig) (string, string) {
			g.broker.Product = namedClassic
			return "queue://dead?consumer.exclusive=true", "queue://q"
		}, false},
	}, func(t *testing.T, g *rig, row row) {
		dead, target := row.serve(g)
		g.broker.Lag = func(address string) (lag time.Duration) {
			if address == target {
				lag = time.Second
			}
			return lag
		}
		g.dial()
		g.storeLetters(dead, numbered("", 64)...)
		began := time.Now()
		n, _ := g.Replay(t.Context(), deadQueue(), nil) // on Classic, the marker stays away
		require.Equal(t, 64, n)
		if row.together {
			require.Less(t, time.Since(began), 10*time.Second)
		} else {
			require.GreaterOrEqual(t, time.Since(began), 64*time.Second)
		}
	})
}

func TestRefusalsInABatchLeaveTheOthersInOrder(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{MaxMessage: 1000})
		g.broker.Outcome = func(_ string, message []byte) []byte {
			if bytes.Contains(message, []byte("rejected")) {
				return amqptest.Rejected()
			}
			return amqptest.Accepted()
		}
		g.dial()
		want := map[string][]string{}
		add := func(source, text, endsIn string) {
			g.store("dead", letterFrom(source, "queue", text))
			want[endsIn] = append(want[endsIn], text)
		}
		for _, i := range numbered("", 10) {
			add("q", "a"+i, "q")
			add("q", "rejected"+i, "dead")
			add("other", "b"+i, "other")
			add("", "unchosen"+i, "dead")
			add("q", "c"+i, "q")
			add("q", strings.Repeat("x", 1000)+i, "dead")
			add("q", "d"+i, "q")
		}
		sent := g.Status().Sent
		n, err := g.replay(nil)
		require.Equal(t, 40, n)
		require.EqualValues(t, 40, g.Status().Sent-sent)
		require.ErrorContains(t, err, "replayed 40 of the 60 chosen letters")
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		for address, texts := range want {
			require.Equal(t, texts, strings.Fields(g.storedTexts(address)))
		}
	})
}

func TestCutInABatchLosesNoLetter(t *testing.T) {
	rows := map[string]int64{}
	for cutAt := range int64(40) {
		rows[strconv.FormatInt(cutAt+1, 10)] = cutAt + 1
	}
	withRigs(t, rows, func(t *testing.T, g *rig, cutAt int64) {
		var copies atomic.Int64
		g.broker.CutsAfter = func(f amqptest.Frame, fromClient bool) bool {
			return fromClient && f.Name == "transfer" && bytes.Contains(f.Body, []byte("letter-")) && copies.Add(1) == cutAt
		}
		g.dial()
		texts := numbered("letter-", 50)
		g.storeLetters("dead", texts...)
		n, err := g.replay(nil)
		require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		moved, left := strings.Fields(g.storedTexts("q")), strings.Fields(g.storedTexts("dead"))
		require.Equal(t, texts[:cutAt], moved)
		require.Equal(t, texts[len(texts)-len(left):], left)
		require.Less(t, n, len(moved))
		require.GreaterOrEqual(t, len(left), len(texts)-n)
		require.LessOrEqual(t, len(moved)+len(left)-len(texts), mostDuplicates)
	})
}

// The target takes five letters, and then no more.
func TestReplayToAQueueThatStopsInABatch(t *testing.T) {
	withRigs(t, map[string]bool{"it stays full": false, "its link ends": true}, func(t *testing.T, g *rig, detaches bool) {
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Blocked: a.Address == "q" && !g.down.Load()}
		}
		g.dial()
		texts := numbered("", 30)
		g.storeLetters("dead", texts...)
		var n int
		done := inBackground(func() (err error) {
			n, err = g.replay(nil)
			return err
		})
		time.Sleep(10 * time.Second)
		g.broker.Grant("q", 5)
		time.Sleep(time.Second)
		want := 5
		if detaches {
			want = len(texts)
			g.down.Store(true)
			g.broker.Detach("q")
			require.NoError(t, <-done)
		} else {
			require.ErrorIs(t, <-done, amqpjms.ErrNotSent)
		}
		require.Equal(t, want, n)
		require.Equal(t, strings.Join(texts[:want], " "), g.storedTexts("q"))
		require.Equal(t, strings.Join(texts[want:], " "), g.storedTexts("dead"))
	})
}

func TestReplayThatWaitsForItsTargetSaysWhyItEnded(t *testing.T) {
	withRigs(t, map[string]func(*rig) string{
		"cut":          func(g *rig) string { g.broker.Cut(); return "the connection was lost" },
		"Client.Close": func(g *rig) string { _ = g.Close(g.t.Context()); return "closed" },
	}, func(t *testing.T, g *rig, interrupt func(*rig) string) {
		g.answer("q", amqptest.Answer{Blocked: true})
		g.dial()
		g.storeLetters("dead", "a", "b")
		done := inBackground(func() error { _, err := g.replay(nil); return err })
		time.Sleep(10 * time.Second)
		want := interrupt(g)
		err := <-done
		require.ErrorContains(t, err, want)
		require.NotErrorIs(t, err, context.Canceled)
		require.Equal(t, "a b", g.storedTexts("dead"))
	})
}

func TestUnansweredLettersStayAndEndTheReplay(t *testing.T) {
	for name, letter := range map[string]struct{ size, most int }{"small": {1, mostDuplicates}, "large": {600_000, 3}} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, g *rig) {
				var copies atomic.Int64
				g.broker.Lag = func(address string) (lag time.Duration) {
					if address == "q" && copies.Add(1) > 1 {
						lag = 2 * time.Minute
					}
					return lag
				}
				g.dial()
				g.storeLetters("dead", slices.Repeat([]string{strings.Repeat("x", letter.size)}, letter.most+4)...)
				n, err := g.replay(nil)
				require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
				require.Equal(t, 1, n)
				require.Len(t, g.stored("dead"), letter.most+3)
				require.EqualValues(t, 1+letter.most, copies.Load())
				time.Sleep(2 * time.Minute)
			})
		})
	}
}

func TestStoppedReplayLeavesNoDuplicates(t *testing.T) {
	withRigs(t, map[string]bool{"cancel": false, "Close": true}, func(t *testing.T, g *rig, closes bool) {
		g.broker.Lag = func(address string) (lag time.Duration) {
			if address == "q" {
				lag = 20 * time.Millisecond
			}
			return lag
		}
		g.dial()
		g.storeLetters("dead", numbered("", 300)...)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := inBackground(func() error { _, err := g.Replay(ctx, deadQueue(), nil); return err })
		for len(g.stored("q")) < 20 {
			time.Sleep(7 * time.Millisecond)
		}
		if closes {
			require.NoError(t, g.Close(g.within(time.Minute)))
		} else {
			cancel()
		}
		require.Error(t, <-done)
		time.Sleep(time.Second)
		require.Equal(t, 300, len(g.stored("q"))+len(g.stored("dead")))
	})
}

func TestReplayReportsItsDeadline(t *testing.T) {
	withRigs(t, map[string]func(*rig){
		"a slow queue": func(g *rig) {
			g.broker.Lag = func(address string) time.Duration { return map[string]time.Duration{"q": time.Minute}[address] }
		},
		"a full queue": func(g *rig) { g.answer("q", amqptest.Answer{Blocked: true}) },
	}, func(t *testing.T, g *rig, serve func(*rig)) {
		serve(g)
		g.dial()
		g.storeLetters("dead", "a")
		_, err := g.Replay(g.within(10*time.Second), deadQueue(), nil)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, "a", g.storedTexts("dead"))
		time.Sleep(2 * time.Minute) // for the broker's late answer
	})
}

func TestCloseDoesNotWaitForAReplayWithNothingInFlight(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{Blocked: true})
		g.dial()
		g.storeLetters("dead", "a", "b")
		done := inBackground(func() error { _, err := g.Replay(t.Context(), deadQueue(), nil); return err })
		time.Sleep(10 * time.Second)
		require.NoError(t, g.Close(g.within(time.Second)))
		require.Error(t, <-done)
		require.Equal(t, "a b", g.storedTexts("dead"))
	})
}
