//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// loginCheckedAfter is longer than Artemis remembers a login by default (security-invalidation-interval).
const loginCheckedAfter = 11 * time.Second

// TestPasswordChangesAtArtemis follows the advice of docs/connecting.md. Artemis checks the login of an open connection again.
//
// After a password change, Artemis refuses sends and new consumers with AMQ229031. From 2.58 it then closes the connection
// (ARTEMIS-6380), often before it has sent the refusal. A Client with Credentials reconnects either way. Calls in flight can
// fail, and later calls and all consumers wait until Credentials returns a working password. If a handler sends through the
// Client that delivered its message, these failures do not count toward Attempts.
//
// Before 2.58, a Client with a pre-settled consumer or a non-durable subscriber keeps the old login, and its Status.Err stays
// nil unless the consumer stalls. It cannot send to DeadLetter, which can stall the consumer. From 2.58, such a send costs the
// consumer its connection. So the handler should Resend dead letters with a second Client. Each send that fails or times out
// on that second Client counts toward the consumer's Attempts, so leave Attempts at 0, or high enough to outlast the change.
func TestPasswordChangesAtArtemis(t *testing.T) {
	t.Parallel()
	users := &userFiles{site: startSecured(t, artemis())}
	var rows sync.WaitGroup // they mostly wait, so they need not count toward -parallel
	for name, run := range map[string]func(*login, *testing.T){
		"at the broker first":   func(l *login, t *testing.T) { l.changeDuringWork(t, l.changeAtBrokerFirst) },
		"in the function first": func(l *login, t *testing.T) { l.changeDuringWork(t, l.changeInFunctionFirst) },
		"first call":            (*login).changeBeforeFirstCall,
		"missing user":          (*login).goMissing,
	} {
		rows.Go(func() { t.Run(name, func(t *testing.T) { run(users.add(t), t) }) })
	}
	rows.Wait()
}

// closesRefusedLogin reports whether Artemis closes a connection whose login has stopped working.
func (f *userFiles) closesRefusedLogin() bool { return f.site.isAtLeast(2, 58) }

// userFiles changes the users of a running broker.
type userFiles struct {
	site *securedSite

	mu     sync.Mutex
	owners []string
}

// A login is a user with all rights to the addresses own.#.
type login struct {
	*userFiles
	user  string
	known atomic.Pointer[string] // the password that Credentials returns
}

func (f *userFiles) add(t *testing.T) *login {
	l := &login{userFiles: f, user: rand.Text()}
	l.known.Store(new("old"))
	l.setAtBroker(t, "old")
	f.mu.Lock()
	defer f.mu.Unlock()
	f.owners = append(f.owners, l.user)
	f.put(t, "roles", "owner", strings.Join(f.owners, ","))
	return l
}

// put sets an entry of a file, or removes it for "". f.mu is held.
func (f *userFiles) put(t *testing.T, file, key, value string) {
	time.Sleep(10 * time.Millisecond) // the broker notices a change only by the file's time
	path := filepath.Join(f.site.dir, file)
	lines := slices.DeleteFunc(strings.Fields(string(must(os.ReadFile(path)))), func(line string) bool { return strings.HasPrefix(line, key+"=") })
	if value != "" {
		lines = append(lines, key+"="+value)
	}
	f.site.write(t, "next", []byte(strings.Join(lines, "\n")))
	require.NoError(t, os.Rename(filepath.Join(f.site.dir, "next"), path))
}

// setAtBroker changes the password, or removes the user for "".
func (l *login) setAtBroker(t *testing.T, password string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.put(t, "users", l.user, password)
}

func (l *login) dial(t *testing.T) service {
	o := l.site.options()
	o.Credentials = func(context.Context) (user, password string, _ error) { return l.user, *l.known.Load(), nil }
	return dialService(t, "amqps://127.0.0.1:"+l.site.passwordPort, o)
}

func (l *login) queue(name string) node { return declaredQueue("own." + l.user + "." + name) }

func (l *login) topic(name string) node {
	return node{destination: amqpjms.Topic.Named(l.queue(name).destination.Name)}
}

func (l *login) changeAtBrokerFirst(t *testing.T, c service) {
	l.setAtBroker(t, "new")
	require.Eventually(t, func() bool { return errors.Is(c.Status().Err, amqpjms.ErrUnauthorized) }, 2*loginCheckedAfter, 10*time.Millisecond)
	l.known.Store(new("new"))
}

func (l *login) changeInFunctionFirst(t *testing.T, _ service) {
	l.known.Store(new("new"))
	time.Sleep(time.Second)
	l.setAtBroker(t, "new")
}

// keepSending sends numbers to each node until stop, which returns them.
func (s service) keepSending(t *testing.T, to ...node) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var sent []string
	var sending sync.WaitGroup
	sending.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			text := strconv.Itoa(len(sent))
			sent = append(sent, text)
			for _, n := range to {
				_, err := s.Send(context.Background(), n.producer(), amqpjms.NewText(text))
				assert.NoError(t, err)
			}
		}
	})
	stop = func() []string {
		cancel()
		sending.Wait()
		return sent
	}
	t.Cleanup(func() { stop() })
	return stop
}

// changeDuringWork changes the password while Consume and ConsumeTx pass messages on, each with one attempt.
func (l *login) changeDuringWork(t *testing.T, change func(*testing.T, service)) {
	admin, c := l.site.as(t, "admin"), l.dial(t)
	in, out, txIn, txOut := l.queue("in"), l.queue("out"), l.queue("txIn"), l.queue("txOut")
	o := amqpjms.ConsumeOptions{Handlers: 4, Attempts: 1}
	c.start(t, in.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
		_, err := c.Send(ctx, out.producer(), amqpjms.NewText(textIn(v)))
		return err
	})
	var transacting sync.WaitGroup
	t.Cleanup(transacting.Wait)
	transacting.Go(func() {
		assert.NoError(t, c.ConsumeTx(t.Context(), txIn.consumer(), &o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			_, err := tx.Send(txOut.producer(), amqpjms.NewText(textIn(v)))
			return err
		}))
	})
	outputs, txOutputs := admin.mailbox(t, out.consumer()), admin.mailbox(t, txOut.consumer())
	stop := admin.keepSending(t, in, txIn)
	require.Eventually(t, func() bool { return len(outputs.views) > 0 && len(txOutputs.views) > 0 }, patience, 10*time.Millisecond)

	change(t, c)
	require.Eventually(t, func() bool { return c.Status().Reconnects > 0 }, 3*loginCheckedAfter, 10*time.Millisecond, "a reconnect")
	for name, call := range l.calls(t, admin) {
		assert.NoError(t, call(c), name)
	}
	sent := stop()
	for missing := slices.Clone(sent); len(missing) > 0; { // a send that was under way can be repeated
		text := textIn(outputs.next(t))
		missing = slices.DeleteFunc(missing, func(s string) bool { return s == text })
	}
	var committed []string
	for range sent {
		committed = append(committed, textIn(txOutputs.next(t)))
	}
	assert.ElementsMatch(t, sent, committed)
	assert.False(t, c.log.contains("given up"))
	assert.NoError(t, c.Status().Err)
	assert.EqualValues(t, 1, c.Status().Reconnects)
}

// calls returns each kind of call that needs a right. Each has an address of its own, since Artemis remembers a
// user's right to an address for all connections.
func (l *login) calls(t *testing.T, admin service) map[string]func(service) error {
	admin.respond(t, l.queue("requests"))
	send := func(queue string, size int) func(service) error {
		return func(c service) error {
			_, err := c.Send(patiently(t), l.queue(queue).producer(), amqpjms.NewText(strings.Repeat("x", size)))
			return err
		}
	}
	consume := func(from amqpjms.Consumer) func(service) error {
		return func(c service) error {
			return c.Consume(patiently(t), from, &amqpjms.ConsumeOptions{UntilEmpty: true}, acceptAll)
		}
	}
	return map[string]func(service) error{
		"Send":       send("small", 1),
		"large Send": send("large", 300_000),
		"Request": func(c service) error {
			_, err := c.Request(patiently(t), l.queue("requests").producer(), amqpjms.NewText("?"))
			return err
		},
		"Transact": func(c service) error {
			return c.Transact(patiently(t), func(tx *amqpjms.Tx) error {
				_, err := tx.Send(l.queue("tx").producer(), amqpjms.NewText("x"))
				return err
			})
		},
		"Consume":            consume(l.queue("queue").consumer()),
		"browser":            consume(amqpjms.Consumer{Destination: l.queue("browsed").destination, Browse: true}),
		"subscriber":         consume(l.topic("plain").consumer()),
		"durable subscriber": consume(amqpjms.Consumer{Destination: l.topic("durable").destination, Subscription: "durable", Durable: true}),
		"shared subscriber":  consume(amqpjms.Consumer{Destination: l.topic("shared").destination, Subscription: "shared", Shared: true}),
	}
}

// changeBeforeFirstCall has each kind of call meet the refusal, on a Client that has made that call before and on one that has not.
func (l *login) changeBeforeFirstCall(t *testing.T) {
	admin := l.site.as(t, "admin")
	clients, calls := map[string]service{}, map[string]func(service) error{}
	logins := map[string]*login{"again": l, "new": l.add(t)}
	for age, l := range logins {
		for kind, call := range l.calls(t, admin) {
			name := kind + ", " + age
			clients[name], calls[name] = l.dial(t), call
			if age == "again" {
				require.NoError(t, call(clients[name]), name)
			}
		}
	}
	for _, l := range logins {
		l.known.Store(new("new"))
		l.setAtBroker(t, "new")
	}
	time.Sleep(loginCheckedAfter)
	for name, c := range clients {
		if err := calls[name](c); err != nil {
			l.assertRefused(t, err, name)
			assert.NoError(t, calls[name](c), name)
		}
		assert.EqualValues(t, 1, c.Status().Reconnects, name)
	}
}

// assertRefused checks the error of a call that has met a refused login. The Client cannot know the outcome if the broker
// closed the connection without answering.
func (l *login) assertRefused(t *testing.T, err error, name string) {
	if !l.closesRefusedLogin() || !errors.Is(err, amqpjms.ErrOutcomeUnknown) {
		assert.ErrorIs(t, err, amqpjms.ErrNotSent, name)
	}
}

// goMissing removes the user for 15 s, as an outage of the broker's store of users does. A consumer that would lose messages
// keeps its connection. Before 2.58 it does so although a send is refused on it, and later only if it has a Client of its own.
func (l *login) goMissing(t *testing.T) {
	topic, queue := l.topic("news"), l.queue("quick")
	clients := []service{l.dial(t), l.dial(t), l.dial(t)}
	mailboxes := []*mailbox{
		clients[0].mailbox(t, topic.consumer()),
		clients[1].mailbox(t, amqpjms.Consumer{Destination: topic.destination, Subscription: "shared", Shared: true}),
		clients[2].mailbox(t, amqpjms.Consumer{Destination: queue.destination, PreSettled: true}),
	}
	exposed := l.dial(t) // it has a subscriber, and sends too
	exposed.mailbox(t, topic.consumer())
	fixed := dialService(t, "amqps://"+l.user+":old@127.0.0.1:"+l.site.passwordPort, l.site.options()) // it has no Credentials
	stop := l.site.as(t, "admin").keepSending(t, topic, queue)
	l.setAtBroker(t, "")
	back := time.After(15 * time.Second)
	time.Sleep(loginCheckedAfter)
	if l.closesRefusedLogin() {
		for _, c := range []service{exposed, fixed} {
			_, err := c.Send(limitedTo(t, 2*time.Second), l.queue("out").producer(), amqpjms.NewText("refused")) // it can wait for a new connection
			l.assertRefused(t, err, "Send")
			require.Eventually(t, func() bool { return errors.Is(c.Status().Err, amqpjms.ErrUnauthorized) }, patience, 10*time.Millisecond, "a refused reconnect")
		}
	} else {
		for _, c := range clients {
			_, err := c.Send(patiently(t), l.queue("out").producer(), amqpjms.NewText("refused"))
			assert.ErrorIs(t, err, amqpjms.ErrNotSent)
			assert.ErrorContains(t, err, "AMQ229031")
		}
	}
	<-back
	l.setAtBroker(t, "old")
	exposed.sendTexts(t, l.queue("out"), "accepted")
	if l.closesRefusedLogin() {
		assert.EqualValues(t, 1, exposed.Status().Reconnects)
		_, err := fixed.Send(patiently(t), l.queue("out").producer(), amqpjms.NewText("too late"))
		assert.ErrorIs(t, err, amqpjms.ErrUnauthorized)
	}
	sent := stop()
	for i, in := range mailboxes {
		in.expect(t, sent...)
		assert.Zero(t, clients[i].Status().Reconnects)
	}
}
