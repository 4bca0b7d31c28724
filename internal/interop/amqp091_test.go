//go:build interop

package interop

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// RabbitMQ 4.0 passes a reply-to on unchanged, and accepts it as an address if it has no slash. RabbitMQ 4.3 passes on
// /queues/NAME, and does not accept a name alone. Both reject /queues/NAME unless NAME is fully percent-encoded.
//
// RabbitMQ's own JMS client 3.4.0, with an RMQDestination whose amqp is true, reads a TextMessage only from text that is
// sent as data. It sends its id, type, timestamp and group as application properties. It throws on a reply to its temporary
// queue, but its direct reply-to works.
//
// On RabbitMQ 4.2.5, a 0-9-1 message's type arrives as the annotation x-basic-type, and app_id is the group in both
// directions. A 0-9-1 consumer sees the numeric headers x-opt-jms-dest and x-opt-jms-msg-type, and a uuid id as urn:uuid:….
// Its reply-to is a queue name, so Reply works, and direct reply-to works on 4.2 and 4.3, but not on 4.0. A Request to a
// 0-9-1 responder can time out if its id is a ulong, a binary, over 255 bytes, or a string that starts with urn:uuid:, so it
// should keep the default id.
//
// Watermill's default marshaler keeps refusing a message with those numeric headers, unless a wrapper drops all headers that
// are not strings. Reply drops a reply to Spring AMQP's reply-to EXCHANGE/KEY, but a responder can Send it to the topic
// /exchanges/EXCHANGE/KEY instead. No test runs either workaround.
//
// In one trial on Broker-J, a message from an AMQP 0-9-1 sender silently stayed in its queue if a header was a list or
// table. A decimal header froze the consumer's connection.
func amqp091Features() []feature {
	fs := []feature{
		{name: "AMQP 0-9-1 asks with its own queue, Go replies", run: func(t *testing.T, s *site) (d diff) {
			// One that the broker names, and one whose name cannot stand in an address as it is.
			for _, queue := range []string{"", "replies/é d=="} {
				goReplies091(t, s, queue, true, &d)
			}
			return d
		}},
		{name: "AMQP 0-9-1 asks with direct reply-to, Go replies", run: func(t *testing.T, s *site) (d diff) {
			goReplies091(t, s, "amq.rabbitmq.reply-to", true, &d)
			return d
		}},
		{name: "text not sent as data: Go to AMQP 0-9-1", run: func(t *testing.T, s *site) (d diff) {
			goReplies091(t, s, "", false, &d)
			return d
		}},
	}
	for i := range fs {
		fs[i].only = rabbit
	}
	return fs
}

// goReplies091 replies from Go to a text request of an AMQP 0-9-1 client.
func goReplies091(t *testing.T, s *site, replyTo string, asData bool, d *diff) {
	questions := s.node(t, "questions")
	asking := ask091(t, s, questions, replyTo)
	request := s.client.receive(t, questions)
	got, err := request.view.Text()
	require.NoError(t, err)
	d.want("the request", "a request, é", got)
	reply, to, err := request.view.Reply(amqpjms.CorrelationIDFirst)
	require.NoError(t, err)

	w := s.writer()
	w.Peer.TextAsData = asData
	require.NoError(t, w.SetText(reply, "a reply, é"))
	prepare(t, s.producer(node{destination: to}), reply)
	sendErr := s.try(t, to, reply)
	if sendErr != nil {
		d.refused("the reply", sendErr)
	}
	asked := asking()
	require.Contains(t, asked.ReplyTo, replyTo)
	if replyTo != "amq.rabbitmq.reply-to" { // whose name is another in each request
		d.want("where the reply goes", "/queues/"+percentEncoded(asked.ReplyTo), s.broker.address(t, to))
	}
	if sendErr != nil {
		require.Nil(t, asked.Reply)
		return
	}
	require.NotNil(t, asked.Reply, "the AMQP 0-9-1 client received no reply")
	body, err := hex.DecodeString(asked.Reply.Body)
	require.NoError(t, err)
	d.want("the body", fmt.Sprintf("%q", "a reply, é"), fmt.Sprintf("%q", body))
	d.want("the correlation id", "order 1", asked.Reply.CorrelationID)
}

// percentEncoded encodes a queue name for RabbitMQ's addresses: all but unreserved characters [rfc
// 3986 2.3].
func percentEncoded(name string) string {
	var b strings.Builder
	for _, c := range []byte(name) {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("-._~", c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// asked is the output of the AMQP 0-9-1 client.
type asked struct {
	ReplyTo string
	Reply   *struct{ Body, ContentType, CorrelationID string } // nil if none arrived
}

// ask091 sends a request from an AMQP 0-9-1 client. The returned function waits for its result.
func ask091(t *testing.T, s *site, questions node, replyTo string) func() asked {
	t.Helper()
	_, port, err := net.SplitHostPort(s.hostPort)
	require.NoError(t, err)
	var out bytes.Buffer
	cmd := exec.Command(pika(t), filepath.Join("python", "ask.py"), port, questions.destination.Name, replyTo)
	cmd.Stdout = &out
	client := startPeer(t, "the AMQP 0-9-1 client", cmd)
	return func() (a asked) {
		t.Helper()
		require.NoError(t, client.finish(30*time.Second))
		require.NoError(t, json.Unmarshal(out.Bytes(), &a), "%q", out.String())
		return a
	}
}

const pikaVersion = "1.5.2"

// pika returns a Python interpreter with pika, an AMQP 0-9-1 client. The first call creates its
// environment.
func pika(t testing.TB) string {
	t.Helper()
	environment := filepath.Join(cache(t), "pika-"+pikaVersion)
	python := filepath.Join(environment, "bin", "python")
	if _, err := os.Stat(environment); err == nil {
		return python
	}
	// Under its own name only when it is whole.
	unfinished := environment + ".new"
	require.NoError(t, os.RemoveAll(unfinished))
	for _, args := range [][]string{
		{"python3", "-m", "venv", unfinished},
		{filepath.Join(unfinished, "bin", "python"), "-m", "pip", "install", "--quiet", "pika==" + pikaVersion},
	} {
		if err := startPeer(t, args[0], exec.Command(args[0], args[1:]...)).finish(5 * time.Minute); err != nil {
			t.Fatalf("the AMQP 0-9-1 client needs Python 3 with venv: install python3-venv (%v: %v)", args, err)
		}
	}
	require.NoError(t, os.Rename(unfinished, environment))
	return python
}
