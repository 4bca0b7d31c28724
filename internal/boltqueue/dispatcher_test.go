package boltqueue_test

import (
	"io"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/boltqueue"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A broker is the example's dispatcher in virtual time, with one queue of shared groups.
type broker struct {
	*dispatcher
	t *testing.T
	q *boltqueue.Queue
}

// withBroker stores messages, whose ids count from 1, and then starts a broker on their file.
func withBroker(t *testing.T, stored []amqp.Message, test func(*testing.T, broker)) {
	synctest.Test(t, func(t *testing.T) {
		var o boltqueue.Options
		o.Groups, o.NodeDefault = amqpjms.GroupArguments{Header: amqpjms.GroupIDHeader, Shared: true}, amqpjms.Persistent
		o.Ungrouped = true
		path := filepath.Join(t.TempDir(), "queues.db")
		config := boltqueue.Config{Options: func(string) boltqueue.Options { return o }, Damaged: func(e *boltqueue.DamageError) { t.Error(e) }}
		s, err := boltqueue.Open(path, config)
		require.NoError(t, err)
		broker{t: t, q: s.Queue("q")}.send(stored...)
		require.NoError(t, s.Close())

		d, err := openDispatcher(path, config)
		require.NoError(t, err)
		go func() {
			assert.NoError(t, d.run(t.Context()))
			assert.NoError(t, d.store.Close())
		}()
		t.Cleanup(synctest.Wait)
		test(t, broker{d, t, d.store.Queue("q")})
	})
}

func (b broker) send(messages ...amqp.Message) {
	for _, m := range messages {
		m.Value = "x"
		encoded, err := m.MarshalBinary()
		require.NoError(b.t, err)
		require.NoError(b.t, b.q.Send(encoded, time.Now()))
		synctest.Wait()
	}
}

func (b broker) consumer(asked amqpjms.Link, credit uint32) (*link, channels) {
	out := newChannels()
	l, err := b.attach(b.q, asked, out)
	require.NoError(b.t, err)
	b.flow(l, 0, credit, false)
	synctest.Wait()
	return l, out
}

// ids takes the transfers so far.
func (c channels) ids() (ids []uint64) {
	synctest.Wait()
	for len(c.transfers) > 0 {
		ids = append(ids, (<-c.transfers).ID)
	}
	return ids
}

func TestDispatcherExpiresMessagesWithoutAConsumer(t *testing.T) {
	withBroker(t, []amqp.Message{{Header: &amqp.MessageHeader{Durable: true, TTL: time.Second}}}, func(t *testing.T, b broker) {
		require.Equal(t, 1, b.q.Len())
		synctest.Sleep(time.Second)
		require.Zero(t, b.q.Len())
		require.Empty(t, b.queues)
	})
}

func TestDispatcherDeliversWhenADelayEnds(t *testing.T) {
	withBroker(t, []amqp.Message{{Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryDelay: 1000}}}, func(t *testing.T, b broker) {
		_, out := b.consumer(amqpjms.Link{}, 10)
		time.Sleep(999 * time.Millisecond)
		require.Empty(t, out.ids())
		time.Sleep(time.Millisecond)
		require.Equal(t, []uint64{1}, out.ids())
	})
}

func TestDispatcherKeepsToTheCredit(t *testing.T) {
	withBroker(t, make([]amqp.Message, 4), func(t *testing.T, b broker) {
		l, out := b.consumer(amqpjms.Link{}, 2)
		b.flow(l, 0, 1, false) // it has crossed both messages
		require.Equal(t, []uint64{1, 2}, out.ids())
		b.flow(l, 1, 2, false)
		require.Equal(t, []uint64{3}, out.ids())
		b.flow(l, 3, 5, true)
		require.EqualValues(t, 8, <-out.drains)
		b.send(amqp.Message{})
		require.Equal(t, []uint64{4}, out.ids())
	})
}

func TestDispatcherServesConsumersInTurn(t *testing.T) {
	withBroker(t, nil, func(t *testing.T, b broker) {
		l, first := b.consumer(amqpjms.Link{}, 10)
		_, second := b.consumer(amqpjms.Link{}, 10)
		b.send(make([]amqp.Message, 4)...)
		held := first.ids()
		require.Len(t, held, 2)
		require.Len(t, second.ids(), 2)
		b.detach(l)
		require.Equal(t, held, second.ids())
	})
}

func TestDispatcherAsksAgainAfterAPreSettledDelivery(t *testing.T) {
	var stored []amqp.Message
	for _, reader := range []string{"b", "a", "b", "a"} {
		group := "one"
		stored = append(stored, amqp.Message{Properties: &amqp.MessageProperties{GroupID: &group, Subject: &reader}})
	}
	withBroker(t, stored, func(t *testing.T, b broker) {
		_, first := b.consumer(amqpjms.Link{PreSettled: true, Selector: "JMSType = 'a'"}, 10)
		require.Empty(t, first.ids(), "the group's first message is for another consumer")
		_, second := b.consumer(amqpjms.Link{PreSettled: true, Selector: "JMSType = 'b'"}, 10)
		require.Equal(t, []uint64{2, 4}, first.ids())
		require.Equal(t, []uint64{1, 3}, second.ids())
	})
}

func TestDispatcherRedeliversAfterAReleaseOrRollback(t *testing.T) {
	withBroker(t, make([]amqp.Message, 1), func(t *testing.T, b broker) {
		l, out := b.consumer(amqpjms.Link{}, 10)
		b.settle(l, (<-out.transfers).Ref, amqpjms.Released)
		synctest.Wait()
		require.Len(t, out.transfers, 1)
		tx := b.store.Begin()
		require.True(t, tx.Accept(l.consumer, (<-out.transfers).Ref))
		require.NoError(t, b.discharge(tx, true, l))
		require.Equal(t, []uint64{1}, out.ids())
	})
}

func TestDispatcherAnswersADrainOnlyAfterTheWholeBacklog(t *testing.T) {
	withBroker(t, make([]amqp.Message, burst+10), func(t *testing.T, b broker) {
		l, out := b.consumer(amqpjms.Link{}, 0)
		b.flow(l, 0, 1000, true)
		require.EqualValues(t, 1000, <-out.drains)
		require.Len(t, out.ids(), burst+10)
	})
}

func TestDispatcherDeliversDuringABackup(t *testing.T) {
	withBroker(t, make([]amqp.Message, 2), func(t *testing.T, b broker) {
		r, w := io.Pipe()
		defer r.Close()
		go b.store.Backup(w)
		synctest.Wait()
		l, out := b.consumer(amqpjms.Link{}, 1)
		b.flow(l, 1, 1, false)
		require.Equal(t, []uint64{1, 2}, out.ids())
	})
}

func TestIdleDispatcherEndsWithItsStore(t *testing.T) {
	d, err := openDispatcher(filepath.Join(t.TempDir(), "queues.db"), boltqueue.Config{Damaged: func(*boltqueue.DamageError) {}})
	require.NoError(t, err)
	require.NoError(t, d.store.Close())
	require.ErrorIs(t, d.run(t.Context()), boltqueue.ErrStopped)
}
