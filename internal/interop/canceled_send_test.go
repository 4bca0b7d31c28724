//go:build interop

package interop

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A send of 3 MiB is canceled when its first bytes have passed the proxy. After go-amqp's own Send, the next message would fail on
// RabbitMQ and hang on Classic.
func TestCanceledSendLeavesTheNextWhole(t *testing.T) {
	const size = 3 << 20
	type sendFunc func(ctx context.Context, body []byte) error
	for name, connect := range map[string]func(t *testing.T, s *site, hostPort string, q node) sendFunc{
		"Client": func(t *testing.T, s *site, hostPort string, q node) sendFunc {
			c := dialService(t, s.broker.urlAt("amqp", hostPort), amqpjms.ClientOptions{})
			return func(ctx context.Context, body []byte) error {
				_, err := c.Send(ctx, q.producer(), &amqpjms.Message{Body: amqpjms.BytesBody(body)})
				return err
			}
		},
		"own connection": func(t *testing.T, s *site, hostPort string, q node) sendFunc {
			sender := s.broker.connect(t, hostPort).senderTo(t, q, false)
			return func(ctx context.Context, body []byte) error { return amqpjms.Send(ctx, sender, amqp.NewMessage(body)) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			on(t, func(t *testing.T, s *site) {
				ctx, cancel := context.WithCancel(patiently(t))
				defer cancel()
				returned := make(chan struct{})
				var passed atomic.Int64
				proxy := startFaultProxy(t, s.hostPort, func() proxyTaps {
					return proxyTaps{toBroker: func(b []byte) {
						if passed.Add(int64(len(b))) > size/16 {
							cancel()
							<-returned
						}
					}}
				})
				q := s.node(t, "queue")
				send := connect(t, s, proxy.hostPort, q)
				canceled, next := bytes.Repeat([]byte("a"), size), bytes.Repeat([]byte("next"), size/4)
				err := send(ctx, canceled)
				close(returned)
				require.ErrorIs(t, err, context.Canceled)
				require.NoError(t, send(patiently(t), next))

				in := s.service(t).mailbox(t, q.consumer())
				got := must(in.next(t).Payload())
				if bytes.Equal(got, canceled) {
					require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
					got = must(in.next(t).Payload())
				}
				require.True(t, bytes.Equal(got, next), "got %d bytes, which begin with %.8q", len(got), got)
			}, installed()...)
		})
	}
}
