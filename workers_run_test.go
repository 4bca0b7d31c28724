package amqpjms

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// workOn runs w for a time on a queue with a message for each group, and returns the broker.
func workOn(t *testing.T, w *Workers, span time.Duration, groups []string, handle func(n int64) (Outcome, error)) *amqptest.Broker {
	b := new(amqptest.Broker)
	for i, group := range groups {
		b.Publish("q", must(groupMessage1(i, group).MarshalBinary()))
	}
	ctx, conn := connect(t, b, "")
	o := must(Consumer{Destination: Destination{Kind: Queue, Name: "q"}}.Open(ctx, conn, 1, -1))
	ctx, cancel := context.WithTimeout(ctx, span)
	defer cancel()
	err := w.Run(ctx, o.Receiver, func(_ context.Context, v View) (Outcome, error) {
		time.Sleep(time.Millisecond)
		return handle(v.Message.Value.(int64))
	})
	require.Equal(t, context.DeadlineExceeded, err)
	return b
}

func TestWorkersKeepGroupWhereReleasesCount(t *testing.T) {
	for _, o := range []Outcome{Released, ModifiedFailed} {
		synctest.Test(t, func(t *testing.T) {
			var got []int64
			w := &Workers{Consumer: Consumer{Peer: RabbitMQ()}, Handlers: 2, Held: 3}
			b := workOn(t, w, time.Second, []string{"a", "a", "a", "a"}, func(n int64) (Outcome, error) {
				if got = append(got, n); len(got) < 4 {
					return o, nil
				}
				return Accepted, nil
			})
			require.Equal(t, []int64{0, 0, 0, 0, 1, 2, 3}, got)
			require.Equal(t, len(got), performatives(t, b)["disposition"], "no other message returns")
		})
	}
}

func TestWorkersStopWaitingForDroppedMessage(t *testing.T) {
	for span, want := range map[time.Duration]string{2 * time.Second: "released 1", 4 * time.Second: "accepted 1"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSource("a", "a")
			stop := runWorkers(&Workers{Consumer: Consumer{Peer: RabbitMQ()}, Handlers: 1, Held: 2}, f, func(_ context.Context, v View) (Outcome, error) {
				return []Outcome{ModifiedFailed, Accepted}[v.Message.Value.(int64)], nil
			})
			time.Sleep(span)
			require.Equal(t, context.Canceled, stop())
			require.Equal(t, []string{"modified 0", want}, f.log())
		})
	}
}

func TestWorkersPaceReturningMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := map[int64]int{}
		workOn(t, &Workers{Handlers: 1, Held: 3}, 2*time.Second, []string{"a", "", ""}, func(n int64) (Outcome, error) {
			calls[n]++
			return []Outcome{ModifiedFailed, Released, Accepted}[n], nil
		})
		// Before call 14 come pauses of 25 ms × (1 + … + 12) = 1.95 s.
		require.Equal(t, map[int64]int{0: 14, 1: 14, 2: 1}, calls)
	})
}

func TestWorkersLogAndExplainRejection(t *testing.T) {
	for _, peer := range []Peer{Artemis(), ServiceBus()} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			w := &Workers{Consumer: Consumer{Peer: peer}, Handlers: 1, Held: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))}
			frames := workOn(t, w, time.Second, []string{""}, func(int64) (Outcome, error) { panic("out of \xffstock") }).Frames()
			require.Contains(t, log.String(), "outcome=rejected")
			sent := frames[slices.IndexFunc(frames, func(f amqptest.Frame) bool { return f.Name == "disposition" })].Body
			require.Contains(t, string(sent), "out of ?stock")
			require.NotContains(t, string(sent), "goroutine")
			require.Equal(t, peer == ServiceBus(), bytes.Contains(sent, []byte("DeadLetterReason")))
		})
	}
}

func TestWorkersHandlePreSettledBeforeTheyEnd(t *testing.T) {
	for grace, want := range map[time.Duration]int{0: 5, 2500 * time.Millisecond: 2} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSource("a", "a", "a", "", "", "beyond the credit")
			w := &Workers{Consumer: Consumer{PreSettled: true}, Handlers: 1, Held: 5, Grace: grace}
			stop := runWorkers(w, f, func(context.Context, View) (Outcome, error) {
				time.Sleep(time.Second)
				return ModifiedFailed, nil // must not drop the rest of the group
			})
			synctest.Wait()
			err := stop()
			require.ErrorIs(t, err, context.Canceled)
			require.Equal(t, grace > 0, errors.Is(err, ErrGraceOverrun))
			require.Equal(t, want, strings.Count(strings.Join(f.log(), " "), "modified"))
			time.Sleep(time.Minute)
		})
	}
}

// A modifySource records the options of the last modified outcome.
type modifySource struct {
	*fakeSource
	options amqp.ModifyMessageOptions
}

func (s *modifySource) ModifyMessage(ctx context.Context, m *amqp.Message, o *amqp.ModifyMessageOptions) error {
	s.options = *o
	return s.fakeSource.ModifyMessage(ctx, m, o)
}

func TestWorkersSkipExpired(t *testing.T) {
	for _, row := range []struct {
		peer    Peer
		skip    bool
		want    string
		options amqp.ModifyMessageOptions
	}{
		{Artemis(), false, "accepted 1", amqp.ModifyMessageOptions{}},
		{Artemis(), true, "modified 1", amqp.ModifyMessageOptions{DeliveryFailed: true, UndeliverableHere: true}},
		{ServiceBus(), true, "modified 1", amqp.ModifyMessageOptions{DeliveryFailed: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &modifySource{fakeSource: newFakeSource("a", "a", "a")}
			s.queue[1].Header = &amqp.MessageHeader{TTL: time.Second}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			w := &Workers{Consumer: Consumer{Peer: row.peer}, Handlers: 1, Held: 3, SkipExpired: row.skip}
			require.Equal(t, context.DeadlineExceeded, w.run(ctx, s, func(context.Context, View) (Outcome, error) {
				time.Sleep(2 * time.Second)
				return Accepted, nil
			}))
			require.Equal(t, []string{"accepted 0", row.want, "accepted 2"}, s.log())
			require.Equal(t, row.options, s.options)
		})
	}
}

func TestWorkersRecognizeEditedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []int64
		w := &Workers{Consumer: Consumer{Peer: RabbitMQ()}, Handlers: 1, Held: 5, Failed: func(v View, _ error) Outcome {
			must(Producer{}.Prepare(v.Message, time.Now()))
			return ModifiedFailed
		}}
		workOn(t, w, time.Second, []string{"a", "a", "a"}, func(n int64) (Outcome, error) {
			if got = append(got, n); len(got) == 1 {
				return 0, errors.New("no")
			}
			return Accepted, nil
		})
		require.Equal(t, []int64{0, 0, 1, 2}, got)
	})
}
