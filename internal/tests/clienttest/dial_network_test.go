package clienttest

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const secondAddress = "127.0.0.1:2"

// secondBroker adds a broker at secondAddress.
func (g *rig) secondBroker() *amqptest.Broker {
	first, second := g.options.DialContext, &amqptest.Broker{Password: rigPassword}
	g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == secondAddress {
			return second.Dial(), nil
		}
		return first(ctx, network, address)
	}
	return second
}

func greetAll(with amqptest.Greeting) func(amqptest.Login) amqptest.Greeting {
	return func(amqptest.Login) amqptest.Greeting { return with }
}

// namingBackup is the greeting of Artemis with a backup at secondAddress, without TLS.
func namingBackup() amqptest.Greeting { return namingBackupAt(2) }

func namingBackupAt(port int32) amqptest.Greeting {
	backup := amqptest.Fields(map[string][]byte{
		"network-host": wire.AppendString(nil, "127.0.0.1"), "port": wire.AppendInt(nil, port), "scheme": wire.AppendString(nil, "amqp"),
	})
	return amqptest.Greeting{Properties: map[string][]byte{"failover-server-list": wire.End(append(wire.Begin(nil), backup...), 0, wire.List, 1)}}
}

func TestClientTakesLists(t *testing.T) {
	withRigs(t, map[string]string{
		"hosts":    rigURL + "," + secondAddress + "/shop?jms.clientID=till",
		"URLs":     rigURL + "/shop?jms.clientID=till, amqp://" + secondAddress,
		"failover": "failover:(amqp://127.0.0.1,amqp://127.0.0.1:2)?jms.clientID=till&amqp.vhost=shop&jms.username=user&jms.password=hunter2",
	}, func(t *testing.T, g *rig, url string) {
		second := g.secondBroker()
		g.options.ClientID = ""
		require.NoError(t, g.dialURL(url))
		require.NotZero(t, g.frames("open", "till"))
		g.crash()
		require.NoError(t, g.sendText("q", "1"))
		require.Equal(t, []amqptest.Login{{User: "user", Password: rigPassword, Hostname: "shop"}}, second.Logins())
	})
}

func TestClientTakesConnectionString(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.broker.Password = "", "ab+c/d="
		g.options.Conn.TLSConfig = g.serveTLS()
		require.NoError(t, g.dialURL("Endpoint=sb://127.0.0.1/;SharedAccessKeyName=app;SharedAccessKey=ab+c/d="))
		require.Equal(t, amqpjms.ServiceBus(), g.Peer())
		require.Equal(t, "127.0.0.1:5671", g.Status().Address)
	})
}

// hostNames returns the host name of each login, joined with spaces.
func (g *rig) hostNames() string {
	var names []string
	for _, login := range g.broker.Logins() {
		names = append(names, login.Hostname)
	}
	return strings.Join(names, " ")
}

func TestClientNamesVirtualHost(t *testing.T) {
	type row struct {
		product, suffix string
		want            string // the host names of Dial and of one reconnect
	}
	withRigs(t, map[string]row{
		"RabbitMQ":      {"RabbitMQ", "/shop", "vhost:shop vhost:shop"},
		"prefix given":  {"RabbitMQ", "/vhost:shop", "vhost:shop vhost:shop"},
		"no prefix":     {"RabbitMQ", "?amqp.vhost=%2F", "/ /"},
		"DNS name":      {"RabbitMQ", "?amqp.vhost=mq.example.com", "mq.example.com mq.example.com"},
		"no path":       {"RabbitMQ", "/", "127.0.0.1 127.0.0.1"},
		"other product": {"qpid", "/shop", "vhost:shop shop shop"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.broker.UniqueIDs = row.product, true
		g.broker.Greet = greetAll(amqptest.Greeting{Properties: map[string][]byte{"version": wire.AppendString(nil, "4.2.0")}})
		require.NoError(t, g.dialURL(rigURL+row.suffix))
		g.broker.Cut()
		time.Sleep(time.Second)
		require.Equal(t, row.want, g.hostNames())
	})
}

func TestClientSendsHostNameOfItsOptions(t *testing.T) {
	type row struct{ suffix, name string }
	withRigs(t, map[string]row{
		"alone":                   {"", "shop"},
		"with the same option":    {"?amqp.vhost=shop", "shop"},
		"with the same path":      {"/shop", "shop"},
		"prefixed, with its path": {"/shop", "vhost:shop"},
	}, func(t *testing.T, g *rig, row row) {
		g.options.Conn.HostName = row.name
		if strings.HasPrefix(row.name, "vhost:") {
			g.announce(namedRabbit, "4.2.0")
		}
		require.NoError(t, g.dialURL(rigURL+row.suffix))
		logins := g.broker.Logins()
		require.Equal(t, row.name, logins[len(logins)-1].Hostname)
	})
}

// A path is tried with RabbitMQ's prefix and without. A refusal of the wrong form says nothing of the credentials.
func TestDialWeighsBothRefusalsOfVirtualHost(t *testing.T) {
	const forbidden, missing, broken = "amqp:unauthorized-access", "amqp:not-found", "amqp:internal-error"
	type row struct {
		prefixed, plain string // the conditions of the refusals
		named           int    // how many of the refusals name the product
		unauthorized    bool
	}
	withRigs(t, map[string]row{
		"both forbidden":               {prefixed: forbidden, plain: forbidden, unauthorized: true},
		"only the prefixed forbidden":  {prefixed: forbidden, plain: missing},
		"only the plain forbidden":     {prefixed: missing, plain: forbidden},
		"neither forbidden":            {prefixed: broken, plain: missing},
		"a product without prefixes":   {named: 2, prefixed: missing, plain: forbidden, unauthorized: true},
		"a product that is named once": {named: 1, prefixed: missing, plain: forbidden, unauthorized: true},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Greet = func(l amqptest.Login) amqptest.Greeting {
			condition := row.plain
			if l.Hostname == "vhost:shop" {
				condition = row.prefixed
			}
			refusal := protocol.Refusal(condition, nil)
			if l.Connection < row.named {
				refusal.Properties["product"] = wire.AppendString(nil, artemisProduct)
			}
			return refusal
		}
		err := g.dialURL(rigURL + "/shop")
		var remote *amqp.Error
		require.ErrorAs(t, err, &remote)
		require.EqualValues(t, row.plain, remote.Condition)
		require.Equal(t, row.named == 0, strings.Contains(err.Error(), row.prefixed), "%v", err)
		require.Equal(t, row.unauthorized, errors.Is(err, amqpjms.ErrUnauthorized), "%v", err)
		require.Equal(t, "vhost:shop shop", g.hostNames())
	})
}

func TestDialFailsIfEachFormOfVirtualHostReachesTheWrongProduct(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = ""
		g.broker.Greet = func(l amqptest.Login) amqptest.Greeting {
			product := "RabbitMQ"
			if l.Hostname == "vhost:shop" {
				product = artemisProduct
			}
			return amqptest.Greeting{Properties: map[string][]byte{"product": wire.AppendString(nil, product)}}
		}
		err := g.dialURL(rigURL + "/shop")
		require.ErrorContains(t, err, "127.0.0.1:5672")
		require.ErrorContains(t, err, "different products")
	})
}

// Broker-J refuses a host name that is neither its own nor that of a virtual host, such as the name of a load balancer.
func TestDialAdvisesToNameVirtualHost(t *testing.T) {
	type row struct {
		suffix, condition string
		logins            string
		advises           bool
	}
	withRigs(t, map[string]row{
		"no path":                {"", "amqp:not-found", "127.0.0.1", true},
		"a path":                 {"/shop", "amqp:not-found", "vhost:shop shop", false},
		"the URL's option":       {"?amqp.vhost=shop", "amqp:not-found", "shop", false},
		"another kind of reason": {"", "amqp:internal-error", "127.0.0.1", false},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.broker.Greet = "", greetAll(amqptest.Greeting{Close: amqptest.Failure(row.condition, nil)})
		err := g.dialURL(rigURL + row.suffix)
		var remote *amqp.Error
		require.ErrorAs(t, err, &remote)
		require.EqualValues(t, row.condition, remote.Condition)
		require.Equal(t, row.advises, strings.Contains(err.Error(), "such as /default"), "%v", err)
		require.Equal(t, row.logins, g.hostNames(), "another name could reach the wrong virtual host")
	})
}

func TestClientNamesVirtualHostAtUndetectedRabbitMQ(t *testing.T) {
	type row struct {
		product, version string
		peer             amqpjms.Peer
	}
	withRigs(t, map[string]row{
		"no product":            {peer: amqpjms.RabbitMQ()},
		"no version":            {"RabbitMQ", "", amqpjms.RabbitMQ()},
		"version 5":             {"RabbitMQ", "5.0.0", amqpjms.RabbitMQ()},
		"version 5 and no Peer": {product: "RabbitMQ", version: "5.0.0"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.Peer = row.product, row.peer
		g.broker.Greet = greetAll(amqptest.Greeting{Properties: map[string][]byte{"version": wire.AppendString(nil, row.version)}})
		require.NoError(t, g.dialURL(rigURL+"/shop"))
		g.broker.Cut()
		time.Sleep(time.Second)
		require.Equal(t, "vhost:shop vhost:shop", g.hostNames())

		require.NoError(t, g.Close(t.Context()))
		require.ErrorContains(t, g.dialURL(rigURL+"?amqp.vhost=shop"), "default virtual host")
	})
}

func TestDialReportsThatRabbitMQRefusesAHostName(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Peer, g.broker.Greet = amqpjms.RabbitMQ(), greetAll(protocol.Refusal("amqp:unauthorized-access", nil))
		require.ErrorIs(t, g.dialURL(rigURL+"?amqp.vhost=shop"), amqpjms.ErrUnauthorized)
	})
}

func TestClientEndsOnlyIfEveryURLRefuses(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.secondBroker().Password = "other"
		g.options.Failover = []string{"amqp://" + secondAddress}
		require.ErrorIs(t, g.dialURL("amqp://user:wrong@127.0.0.1"), amqpjms.ErrUnauthorized)
		g.dial()
		g.crash()
		time.Sleep(time.Second)
		require.ErrorContains(t, g.Status().Err, "refused the credentials")
		require.NotErrorIs(t, g.Status().Err, amqpjms.ErrUnauthorized)
		g.down.Store(false)
		require.NoError(t, g.sendText("q", "1"))

		g.broker.Password = "changed"
		g.broker.Cut()
		require.ErrorIs(t, <-g.consume(fromQueue("q"), nil, nil), amqpjms.ErrUnauthorized)
		require.ErrorIs(t, g.Status().Err, amqpjms.ErrUnauthorized)
	})
}

func TestClientAsksForCredentials(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var password atomic.Value
		sealed := errors.New("the vault is sealed")
		g.options.Credentials = func(context.Context) (string, string, error) {
			if p := password.Load().(string); p != "" {
				return "user", p, nil
			}
			return "", "", sealed
		}
		password.Store("wrong")
		require.ErrorIs(t, g.dialURL(rigURL), amqpjms.ErrUnauthorized)
		password.Store(rigPassword)
		require.NoError(t, g.dialURL("amqp://127.0.0.1"))
		g.broker.Password = "changed"
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.ErrorIs(t, g.Status().Err, amqpjms.ErrUnauthorized)
		password.Store("")
		time.Sleep(time.Minute)
		require.ErrorIs(t, g.Status().Err, sealed)
		password.Store("changed")
		time.Sleep(time.Minute)
		require.Equal(t, amqpjms.Status{Address: "127.0.0.1:5672", Reconnects: 1}, g.Status())
	})
}

func TestClientFollowsRedirectOnlyIfAllowed(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		second := g.secondBroker()
		g.broker.Greet = greetAll(amqptest.Redirect("127.0.0.1", 2))
		require.ErrorContains(t, g.dialURL(rigURL), "ClientOptions.Follow")
		g.options.Follow = func(address string) bool { return address != secondAddress }
		require.ErrorContains(t, g.dialURL(rigURL), "ClientOptions.Follow")
		require.Empty(t, second.Logins())

		g.options.Follow = func(address string) bool { return address == secondAddress }
		g.dial()
		second.Cut()
		time.Sleep(time.Second)
		require.Equal(t, amqpjms.Status{Address: secondAddress, Reconnects: 1}, g.Status())
		require.Len(t, g.broker.Logins(), 4, "a reconnect asks the router again")
	})
}

func TestClientFollowsRedirectWithTLSAndCredentials(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.TLSConfig = g.serveTLS() // at every address
		g.broker.Greet = func(l amqptest.Login) amqptest.Greeting {
			if l.Connection == 0 {
				return amqptest.Redirect("127.0.0.1", 2)
			}
			return amqptest.Greeting{}
		}
		g.options.Follow = func(string) bool { return true }
		g.options.Credentials = func(context.Context) (string, string, error) { return "user", rigPassword, nil }
		require.NoError(t, g.dialURL("amqps://127.0.0.1"))
		require.Equal(t, secondAddress, g.Status().Address)
	})
}

func TestClientTakesNoOtherRefusalForARedirect(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		second := g.secondBroker()
		address := map[string][]byte{"network-host": wire.AppendString(nil, "127.0.0.1"), "port": wire.AppendInt(nil, 2)}
		g.broker.Greet = greetAll(protocol.Refusal("amqp:not-allowed", address))
		g.options.Follow = func(string) bool { return true }
		require.ErrorContains(t, g.dialURL(rigURL), "amqp:not-allowed")
		require.Empty(t, second.Logins())
	})
}

func TestClientLimitsRedirects(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Greet = greetAll(amqptest.Redirect("127.0.0.1", 5672)) // in the URL, so it needs no Follow
		require.ErrorContains(t, g.dialURL(rigURL), "more than 5 redirects")
		require.Len(t, g.broker.Logins(), 6)
	})
}

func TestClientFollowsRedirectOfConnectionInUse(t *testing.T) {
	type row struct {
		port           int
		allowed        bool
		address, warns string
	}
	withRigs(t, map[string]row{
		"allowed":      {2, true, secondAddress, ""},
		"not allowed":  {2, false, "127.0.0.1:5672", "ClientOptions.Follow"},
		"invalid port": {70000, true, "127.0.0.1:5672", "invalid host"},
	}, func(t *testing.T, g *rig, row row) {
		here, there := net.Pipe()
		back := g.broker.Dial()
		var relays sync.WaitGroup
		relays.Go(func() { _, _ = io.Copy(back, there); back.Close() })
		relays.Go(func() { _, _ = io.Copy(there, back); there.Close() })
		g.dialsFirst(here)
		g.options.Follow = func(string) bool { return row.allowed }
		second := g.secondBroker()
		g.dial()
		reason := amqptest.Redirect("127.0.0.1", row.port).Close
		closing := append([]byte{0, 0, 0, byte(14 + len(reason)), 2, 0, 0, 0, 0, 0x53, 0x18, 0xc0, byte(1 + len(reason)), 1}, reason...)
		must(there.Write(closing))
		relays.Wait()
		time.Sleep(time.Second)
		require.Equal(t, amqpjms.Status{Address: row.address, Reconnects: 1}, g.Status())
		require.Len(t, append(g.broker.Logins(), second.Logins()...), 2)
		for _, warning := range []string{"ClientOptions.Follow", "invalid host"} {
			require.Equal(t, warning == row.warns, strings.Contains(g.logs.String(), warning), warning)
		}
	})
}

func TestClientGoesToBackupOnlyIfAllowed(t *testing.T) {
	withRigs(t, map[string]bool{"allowed": true, "not allowed": false}, func(t *testing.T, g *rig, allowed bool) {
		backup := g.secondBroker()
		g.broker.Greet = greetAll(namingBackup())
		if allowed {
			g.options.Follow = func(address string) bool { return address == secondAddress }
		}
		g.dial()
		require.Equal(t, !allowed, strings.Contains(g.logs.String(), "ClientOptions.Follow"))
		g.crash()
		for range 2 { // the backup sends no list, and is not forgotten
			backup.Cut()
			time.Sleep(time.Minute)
			require.Equal(t, allowed, g.Connected())
			require.Equal(t, allowed, len(backup.Logins()) > 0)
		}
	})
}

func TestClientDialsOnlyItsURLIfTheBackupIsNotAllowed(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		dial := g.options.DialContext
		g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			assert.Equal(t, "127.0.0.1:5672", address)
			return dial(ctx, network, address)
		}
		g.broker.Greet = greetAll(namingBackup())
		g.dial()
		g.crash()
		time.Sleep(time.Second)
	})
}

func TestClientOutlastsAnOutageIfOnlyTheBackupRefusesItsPassword(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		backup := g.secondBroker()
		backup.Password = "other"
		g.broker.Greet = greetAll(namingBackup())
		g.options.Follow = func(string) bool { return true }
		g.dial()
		g.crash()
		time.Sleep(time.Second)
		require.NotEmpty(t, backup.Logins())
		require.NotErrorIs(t, g.Status().Err, amqpjms.ErrUnauthorized)
		g.down.Store(false)
		require.NoError(t, g.sendText("q", "1"))
	})
}

func TestClientForgetsBackupThatIsNoLongerNamed(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		former := g.secondBroker()
		g.broker.Greet = func(l amqptest.Login) amqptest.Greeting {
			if l.Connection == 0 {
				return namingBackup()
			}
			return namingBackupAt(3)
		}
		g.options.Follow = func(string) bool { return true }
		g.dial()
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Len(t, g.broker.Logins(), 2)
		g.crash()
		time.Sleep(time.Minute)
		require.Empty(t, former.Logins())
	})
}

func TestClientKeepsBackupThatNamesItsOwnBackup(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		const first, third = "127.0.0.1:5672", "127.0.0.1:3"
		brokers := map[string]*amqptest.Broker{first: {Greet: greetAll(namingBackup())}, secondAddress: {Greet: greetAll(namingBackupAt(3))}, third: {}}
		var running atomic.Value
		g.options.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
			if address != running.Load() {
				return nil, errors.New("broker is down")
			}
			return brokers[address].Dial(), nil
		}
		g.options.Follow = func(string) bool { return true }
		running.Store(first)
		g.dial()
		for _, address := range []string{secondAddress, secondAddress, third, first} {
			running.Store(address)
			brokers[g.Status().Address].Cut()
			time.Sleep(time.Minute)
			require.True(t, g.Connected(), address)
			require.Equal(t, address, g.Status().Address)
		}
	})
}

func TestClientEndsAfterRefusalUnlessBackupTakesPassword(t *testing.T) {
	type row struct {
		backup func(*rig)
		ends   bool
	}
	withRigs(t, map[string]row{
		"backup is down": {ends: true, backup: func(g *rig) {
			first := g.options.DialContext
			g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				if address == secondAddress {
					return nil, errors.New("the backup is passive")
				}
				return first(ctx, network, address)
			}
		}},
		"backup accepts": {backup: func(g *rig) { g.secondBroker() }},
		"backup has the client id": {backup: func(g *rig) {
			g.secondBroker().UniqueIDs = true
			other := must(amqpjms.Dial(g.t.Context(), rigURL+":2", &g.options))
			time.AfterFunc(time.Minute, func() { _ = other.Close(g.t.Context()) })
		}},
	}, func(t *testing.T, g *rig, row row) {
		row.backup(g)
		g.broker.Greet = greetAll(namingBackup())
		g.options.Follow = func(string) bool { return true }
		g.dial()
		g.broker.Password = "changed"
		g.broker.Cut()
		time.Sleep(2 * time.Minute)
		require.Equal(t, !row.ends, g.Connected())
		require.Equal(t, row.ends, errors.Is(g.sendText("q", "1"), amqpjms.ErrUnauthorized))
	})
}

func TestClientKeepsPasswordWithinTLS(t *testing.T) {
	type row struct {
		greeting amqptest.Greeting
		failover []string
	}
	plain := []string{"amqp://" + secondAddress}
	withRigs(t, map[string]row{
		"backup":   {namingBackup(), nil},
		"redirect": {amqptest.Redirect("127.0.0.1", 2), plain},
	}, func(t *testing.T, g *rig, row row) {
		g.options.Conn.TLSConfig = g.serveTLS()
		second := g.secondBroker()
		g.broker.Greet, g.options.Failover = greetAll(row.greeting), row.failover
		g.options.Follow = func(string) bool { return true }
		g.options.Credentials = func(context.Context) (string, string, error) { return "user", rigPassword, nil }
		if g.dialURL("amqps://user:hunter2@127.0.0.1") == nil {
			g.crash()
			time.Sleep(time.Minute)
		}
		require.Contains(t, g.logs.String(), "does not use TLS")
		require.ElementsMatch(t, make([]amqptest.Login, len(row.failover)), second.Logins(), "only a URL leads there, without a user")
	})
}

func TestDialRefusesHostNameThatRabbitMQWouldIgnore(t *testing.T) {
	type row struct {
		product, host, name string
		refused             bool
	}
	withRigs(t, map[string]row{
		"virtual host":    {"RabbitMQ", "127.0.0.1", "shop", true},
		"DNS name":        {"RabbitMQ", "127.0.0.1", "mq.example.com", false},
		"the URL's host":  {"RabbitMQ", "localhost", "LocalHost", false},
		"a backup's host": {"RabbitMQ", "127.0.0.1,localhost", "localhost", false},
		"prefix":          {"RabbitMQ", "127.0.0.1", "vhost:shop", false},
		"other product":   {brokerJProduct, "127.0.0.1", "shop", false},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, "4.2.5")
		g.options.Conn.HostName = row.name
		err := g.dialURL("amqp://user:" + rigPassword + "@" + row.host)
		require.Equal(t, row.name, g.hostNames())
		require.NotContains(t, g.logs.String(), "WARN")
		if !row.refused {
			require.NoError(t, err)
			return
		}
		require.ErrorContains(t, err, `RabbitMQ would ignore the host name "shop"`)
		require.ErrorContains(t, err, "to the URL's path")
	})
}

// The first URL refuses the connection, so the Client logs in at the backup, on a real socket without TLS.
func TestClientKeepsSASLTypeFromBackupWithoutTLS(t *testing.T) {
	for name, row := range map[string]struct {
		scheme, backupUser string
		sasl               amqp.SASLType
		want               string // in the bytes that the backup reads
	}{
		"PLAIN":              {"amqps", "", amqp.SASLTypePlain("user", rigPassword), "ANONYMOUS"},
		"XOAUTH2":            {"amqps", "", amqp.SASLTypeXOAUTH2("user", rigPassword, 0), "ANONYMOUS"},
		"EXTERNAL":           {"amqps", "", amqp.SASLTypeExternal(""), "ANONYMOUS"},
		"anonymous":          {"amqps", "", nil, "ANONYMOUS"},
		"user in the backup": {"amqps", "spare:other@", amqp.SASLTypePlain("user", rigPassword), "\x00spare\x00other"},
		"no TLS anywhere":    {"amqp", "", amqp.SASLTypePlain("user", rigPassword), "\x00user\x00" + rigPassword},
	} {
		t.Run(name, func(t *testing.T) {
			listener := must(net.Listen("tcp", "127.0.0.1:0"))
			defer listener.Close()
			read := make(chan string, 1)
			go func() {
				var sent strings.Builder
				if socket, err := listener.Accept(); err == nil {
					broker := new(amqptest.Broker).Dial()
					go func() { _, _ = io.Copy(socket, broker); socket.Close() }()
					_, _ = io.Copy(broker, io.TeeReader(socket, &sent))
					broker.Close()
				}
				read <- sent.String()
			}()
			o := &amqpjms.ClientOptions{Conn: amqp.ConnOptions{SASLType: row.sasl}, Failover: []string{"amqp://" + row.backupUser + listener.Addr().String()}}
			o.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				if address != listener.Addr().String() {
					return nil, errors.New("broker is down")
				}
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			c, err := amqpjms.Dial(t.Context(), row.scheme+"://"+secondAddress, o)
			require.NoError(t, err)
			require.NoError(t, c.Close(t.Context()))
			sent := <-read
			require.Contains(t, sent, row.want)
			require.Equal(t, row.scheme == "amqp", strings.Contains(sent, rigPassword))
		})
	}
}

func TestClientUsesSASLTypeWithTLSDespiteBackupWithoutTLS(t *testing.T) {
	type row struct {
		sasl amqp.SASLType
		want string
	}
	withRigs(t, map[string]row{
		"PLAIN":    {amqp.SASLTypePlain("user", rigPassword), "PLAIN"},
		"EXTERNAL": {amqp.SASLTypeExternal(""), "EXTERNAL"},
	}, func(t *testing.T, g *rig, row row) {
		heard := g.guard(doorman{offers: "ANONYMOUS PLAIN EXTERNAL"})
		g.options.Conn.TLSConfig, g.options.Conn.SASLType = g.serveTLS(), row.sasl
		g.options.Failover = []string{"amqp://" + secondAddress}
		require.NoError(t, g.dialURL("amqps://127.0.0.1"))
		require.Contains(t, heard.String(), row.want)
	})
}

func TestClientExplainsTLSOnPlainPort(t *testing.T) {
	type row struct {
		port      func(net.Conn)
		mayBeFull bool // ActiveMQ Classic does the same at a TLS port, at its limit of connections
	}
	withRigs(t, map[string]row{
		"answers":  {func(c net.Conn) { _, _ = io.WriteString(c, "AMQP\x03\x01\x00\x00") }, false},
		"hangs up": {func(c net.Conn) { time.AfterFunc(time.Millisecond, func() { c.Close() }) }, true},
		"waits":    {func(net.Conn) {}, false},
	}, func(t *testing.T, g *rig, row row) {
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, there) }()
			go row.port(there)
			return here, nil
		}
		_, err := amqpjms.Dial(g.within(time.Second), "amqps://127.0.0.1", &g.options)
		require.ErrorContains(t, err, "amqp instead of amqps")
		require.NotContains(t, err.Error(), "\n")
		require.Equal(t, row.mayBeFull, strings.Contains(err.Error(), "limit of connections"), "%v", err)
	})
}
