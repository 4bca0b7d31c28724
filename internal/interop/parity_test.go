//go:build interop

package interop

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/parity"
	"github.com/stretchr/testify/require"
)

// TestParity runs on Artemis the table that amqpjmstest passes in its own tests.
func TestParity(t *testing.T) {
	t.Parallel()
	b := installedArtemis()
	hostPort := b.start(t)
	for _, s := range parity.Scenarios() {
		t.Run(s.Name, func(t *testing.T) {
			network, admin := &failingNetwork{proxy: startFaultProxy(t, hostPort, withoutTaps)}, administerArtemis(t, b.connect(t, hostPort))
			got := s.Run(t, parity.Broker{
				URL: b.urlAt("amqp", network.proxy.hostPort), Options: network.options, Cut: network.cut, Outage: network.outage,
				Missing: admin.remove, Refusing: admin.refuse, Full: admin.block, SetDeliveryLimit: admin.setDeliveryLimit,
			})
			require.Equal(t, cmp.Or(s.OnArtemis, s.Want), got)
		})
	}
}

// A failingNetwork connects Clients through a proxy, and remembers their sockets.
type failingNetwork struct {
	proxy *faultProxy

	mu      sync.Mutex
	sockets []net.Conn
	down    bool
}

func (n *failingNetwork) options() *amqpjms.ClientOptions {
	return &amqpjms.ClientOptions{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.down {
			return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("the network is down")}
		}
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			n.sockets = append(n.sockets, socket)
		}
		return socket, err
	}}
}

// cut closes the Clients' own ends, so they know of it at once.
func (n *failingNetwork) cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, socket := range n.sockets {
		socket.Close()
	}
}

func (n *failingNetwork) outage() (end func()) {
	set := func(down bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.down = down
	}
	set(true)
	n.proxy.cut()
	return func() { set(false) }
}

// An artemisAdmin changes single addresses of a running Artemis, through its management address.
type artemisAdmin struct {
	t        *testing.T
	requests *amqp.Sender
	answers  *amqp.Receiver
}

func administerArtemis(t *testing.T, c *client) artemisAdmin {
	requests, err := c.session.NewSender(patiently(t), "activemq.management", nil)
	require.NoError(t, err)
	answers, err := c.session.NewReceiver(patiently(t), "", &amqp.ReceiverOptions{DynamicAddress: true})
	require.NoError(t, err)
	return artemisAdmin{t, requests, answers}
}

// call runs an operation, and returns its result as JSON.
func (a artemisAdmin) call(resource, operation string, arguments ...any) any {
	a.t.Helper()
	ctx, replyTo := patiently(a.t), a.answers.Address()
	require.NoError(a.t, a.requests.Send(ctx, &amqp.Message{
		Properties:            &amqp.MessageProperties{ReplyTo: &replyTo},
		ApplicationProperties: map[string]any{"_AMQ_ResourceName": resource, "_AMQ_OperationName": operation},
		Value:                 string(must(json.Marshal(append([]any{}, arguments...)))),
	}, nil))
	answer, err := a.answers.Receive(ctx, nil)
	require.NoError(a.t, err)
	require.NoError(a.t, a.answers.AcceptMessage(ctx, answer))
	require.Equal(a.t, true, answer.ApplicationProperties["_AMQ_OperationSucceeded"], "%s: %v", operation, answer.Value)
	return answer.Value
}

// configure gives an address settings of its own, in JSON.
func (a artemisAdmin) configure(d amqpjms.Destination, settings string) (undo func()) {
	a.call("broker", "addAddressSettings", d.Name, settings)
	return func() { a.call("broker", "removeAddressSettings", d.Name) }
}

// remove deletes an address, and keeps it from being created on demand.
func (a artemisAdmin) remove(d amqpjms.Destination) (mend func()) {
	mend = a.configure(d, `{"autoCreateQueues": false, "autoCreateAddresses": false}`)
	if strings.Contains(a.call("broker", "getAddressNames").(string), strconv.Quote(d.Name)) {
		const force = true
		a.call("broker", "deleteAddress", d.Name, force)
	}
	return mend
}

// refuse has a queue reject messages while it holds any.
func (a artemisAdmin) refuse(d amqpjms.Destination) (mend func()) {
	const settings = `{"addressFullMessagePolicy": "BLOCK", "maxSizeBytesRejectThreshold": %d}`
	a.configure(d, fmt.Sprintf(settings, 1))
	return func() { a.configure(d, fmt.Sprintf(settings, -1)) }
}

// block creates a queue that gives no credit, as if it were full.
func (a artemisAdmin) block(d amqpjms.Destination) (mend func()) {
	a.call("broker", "createQueue", fmt.Sprintf(`{"name": %q, "routing-type": "ANYCAST"}`, d.Name))
	a.call("address."+d.Name, "block")
	return func() { a.call("address."+d.Name, "unblock") }
}

func (a artemisAdmin) setDeliveryLimit(queue amqpjms.Destination, n int) {
	const none = -1
	a.configure(queue, fmt.Sprintf(`{"maxDeliveryAttempts": %d}`, cmp.Or(n, none)))
}
