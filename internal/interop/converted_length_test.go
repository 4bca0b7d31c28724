//go:build interop

package interop

import (
	"strconv"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestConvertedContentLength(t *testing.T) {
	test := func(t *testing.T, s *site, hostPort, prefix, header string) {
		from := s.node(t, "in")
		in := s.service(t).mailbox(t, from.consumer())
		dialSTOMP(t, hostPort).frame(t, "SEND", "hello", "destination:"+prefix+from.destination.Name, header, "content-length:5")
		v := in.next(t)
		require.True(t, v.Property("content-length").Exists())

		for _, version := range []string{"1.0", "1.2"} {
			to := s.node(t, "out"+version)
			require.NoError(t, s.service(t).Forward(patiently(t), to.destination, v))
			out := dialSTOMPVersion(t, hostPort, version)
			// It asks for no receipt, which the waiting message could overtake.
			out.frame(t, "SUBSCRIBE", "", "id:1", "subscription-type:ANYCAST", "destination:"+prefix+to.destination.Name)
			assert.Equal(t, "hello", out.next(t, "MESSAGE").body, "after Forward")
			for way, send := range waysToSendAnew(t, s, v, to) {
				for _, content := range []string{"HELLO", "a longer body"} {
					send(must(amqpjms.TextBody(content)))
					assert.Equal(t, content, out.next(t, "MESSAGE").body, "text by %s to STOMP %s", way, version)
					send(amqpjms.BytesBody([]byte(content)))
					assert.Equal(t, content, out.next(t, "MESSAGE").body, "bytes by %s to STOMP %s", way, version)
				}
			}
		}
	}
	t.Run("ART", func(t *testing.T) {
		s := polyglotArtemis().site(t)
		test(t, s, s.hostPort, "", "destination-type:ANYCAST")
	})
	t.Run("AMQ", func(t *testing.T) {
		b, port := activeMQ(), strconv.Itoa(freePort(t))
		b.configure = func(t testing.TB) *server { return embeddedActiveMQ(t, "stomp="+port) }
		s := &site{client: b.dial(t, b.own(t).hostPort), name: "length"}
		test(t, s, "127.0.0.1:"+port, "/queue/", "amq-msg-type:text")
	})
}
