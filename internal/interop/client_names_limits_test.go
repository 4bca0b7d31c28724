//go:build interop

package interop

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// checkPermissions returns the manual's permissions for the check of names, by address.
func checkPermissions() map[string][]string {
	return map[string][]string{
		"activemq.management": {"send", "manage"},
		"uuid.#":              {"createAddress", "createNonDurableQueue", "consume", "send", "deleteNonDurableQueue", "deleteAddress"},
		"mops.queue.#":        {"view"},
		"mops.address.#":      {"view"},
	}
}

func TestManualPrintsTheTestedPermissionsForTheCheck(t *testing.T) {
	tested := []string{"Request", "Reply", "management-message-rbac"}
	for address, permissions := range checkPermissions() {
		tested = append(append(tested, address), permissions...)
	}
	rows := regexp.MustCompile("(?m)^\\| (`Request`|`Reply`|let the Client check).*").FindAllString(manualPage("artemis.md"), -1)
	var printed []string
	for _, code := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(strings.Join(rows, ""), -1) {
		printed = append(printed, code[1])
	}
	slices.Sort(tested)
	slices.Sort(printed)
	require.Equal(t, slices.Compact(tested), slices.Compact(printed))
}

// An artemisUser may send and consume on app.#, and has the permissions for the check of names.
type artemisUser struct {
	lacks  func(address, permission string) bool // among those for the check; it may be nil
	limits string                                // the elements of a resource-limit-setting
}

// maxSessions uses the old name of max-sessions, which all releases know.
func maxSessions(n int) artemisUser {
	return artemisUser{limits: fmt.Sprintf("<max-connections>%d</max-connections>", n)}
}

// A limitedSite is an Artemis whose users have different permissions and limits. Its client is the administrator's.
type limitedSite struct{ configured }

// startLimited starts an Artemis with these users, and with some more elements in core.
func startLimited(t *testing.T, users map[string]artemisUser, settings string) limitedSite {
	b, dir, port := artemis(), t.TempDir(), strconv.Itoa(freePort(t))
	b.user, b.password = "admin", "secret"
	write := func(name, content string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		return filepath.Join(dir, name)
	}
	passwords, roles, limits := "admin=secret\n", "admin=admin\n", ""
	for name, user := range users {
		passwords, roles = passwords+name+"=secret\n", roles+name+"="+name+"\n"
		if user.limits != "" {
			limits += fmt.Sprintf("<resource-limit-setting match=%q>%s</resource-limit-setting>\n", name, user.limits)
		}
	}
	write("users", passwords)
	write("roles", roles)
	login := write("login.config", `users { org.apache.activemq.artemis.spi.core.security.jaas.PropertiesLoginModule required
		org.apache.activemq.jaas.properties.user=users org.apache.activemq.jaas.properties.role=roles; };`)

	security := securitySettings(users, strings.Contains(settings, "management-message-rbac"))
	if b.isAtLeast(2, 42) {
		settings += "<uuid-namespace>uuid</uuid-namespace>"
	} else { // temporary queues have names of one word
		security = strings.Replace(security, `"uuid.#"`, `"*"`, 1)
	}
	path := write("broker.xml", strings.Replace(pageAt("testdata/broker.xml"), "<security-enabled>false</security-enabled>",
		"<persistence-enabled>false</persistence-enabled>"+settings+security+"<resource-limit-settings>"+limits+"</resource-limit-settings>", 1))
	insertAfter(t, path, `<address-setting match="#">`, "<expiry-address>DLQ</expiry-address>") // or Artemis warns of each new queue
	insertAfter(t, path, "<acceptors>", `<acceptor name="users">tcp://127.0.0.1:`+port+`?protocols=AMQP;securityDomain=users</acceptor>`)
	return limitedSite{b.startConfigured(t, embeddedWith([]string{"-Djava.security.auth.login.config=" + login}, port, "ConfiguredArtemis", path), path)}
}

// securitySettings grants the users their permissions, and the administrator all that the tests need.
func securitySettings(users map[string]artemisUser, hasRBAC bool) string {
	granted := checkPermissions()
	granted["app.#"] = []string{"send", "consume"}
	forAdmin := []string{"send", "consume", "manage", "createAddress", "deleteAddress", "createDurableQueue", "deleteDurableQueue",
		"createNonDurableQueue", "deleteNonDurableQueue"}
	if hasRBAC {
		granted["mops.#"], forAdmin = nil, append(forAdmin, "view", "edit")
	} else {
		maps.DeleteFunc(granted, func(address string, _ []string) bool { return strings.HasPrefix(address, "mops.") })
	}
	var xml strings.Builder
	for address, permissions := range granted {
		fmt.Fprintf(&xml, "<security-setting match=%q>\n", address)
		for _, permission := range forAdmin {
			roles := "admin"
			for name, user := range users {
				if slices.Contains(permissions, permission) && (address == "app.#" || user.lacks == nil || !user.lacks(address, permission)) {
					roles += "," + name
				}
			}
			fmt.Fprintf(&xml, "<permission type=%q roles=%q/>\n", permission, roles)
		}
		xml.WriteString("</security-setting>\n")
	}
	return "<security-settings>" + xml.String() + "</security-settings>"
}

func (s limitedSite) urlOf(user, hostPort string) string {
	return "amqp://" + user + ":secret@" + hostPort
}

// as returns a user's service, and all that the broker has sent to it.
func (s limitedSite) as(t *testing.T, user string, o amqpjms.ClientOptions) (service, *peerLog) {
	hostPort, received := recordingProxy(t, s.hostPort, 0)
	return dialService(t, s.urlOf(user, hostPort), o), received
}

// declare creates a queue on an address of the same name.
func (s limitedSite) declare(t *testing.T, names ...string) {
	admin := administerArtemis(t, s.again(t))
	for _, name := range names {
		admin.createQueue(name+"::"+name, amqpjms.Queue)
	}
}

// misplaceQueue also creates the address of the bare name, because the users may not, and would get an error for that.
func (s limitedSite) misplaceQueue(t *testing.T, address string) (bare, full string) {
	admin := administerArtemis(t, s.again(t))
	bare, full = admin.misplaceQueue(address)
	admin.call("broker", "createAddress", bare, "ANYCAST")
	return bare, full
}

// takeSessions takes all free sessions of a user, and requires that Artemis then names this limit. Each session has a connection
// of its own, because Artemis closes the connection that exceeds the limit.
func takeSessions(t *testing.T, url string, o amqp.ConnOptions, limit int) (release func()) {
	t.Helper()
	var sessions []*amqp.Session
	for {
		conn, err := amqp.Dial(patiently(t), url, &o)
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		session, err := conn.NewSession(patiently(t), nil)
		if err != nil {
			require.ErrorContains(t, err, fmt.Sprintf("Sessions allowed: %d.", limit))
			break
		}
		sessions = append(sessions, session)
		require.LessOrEqual(t, len(sessions), limit)
	}
	return func() {
		for _, session := range sessions {
			require.NoError(t, session.Close(patiently(t)))
		}
	}
}

// TestCheckOfNamesWithinLimits runs correct programs as users whom Artemis limits. Each has a user of its own, because the limits
// count over all connections.
func TestCheckOfNamesWithinLimits(t *testing.T) {
	t.Parallel()
	lacking := func(lackedAddress string, lacked ...string) artemisUser {
		return artemisUser{lacks: func(address, permission string) bool {
			return address == lackedAddress && slices.Contains(lacked, permission)
		}}
	}
	rows := []struct {
		name string
		user artemisUser
		run  func(s limitedSite, t *testing.T, user string)
	}{
		{"printed permissions", artemisUser{}, limitedSite.checksWithoutWarnings}, // first, so that the broker has just started
		{"no permission", artemisUser{lacks: func(_, _ string) bool { return true }}, relayUnchecked("'SEND' on address activemq.management")},
		// Artemis fails while it handles that refusal, and sends only the text of its NullPointerException.
		{"no permission to manage", lacking("activemq.management", "manage"), relayUnchecked("markAsRollbackOnly")},
		{"no permission for a reply queue", lacking("uuid.#", "createAddress", "createNonDurableQueue"), relayUnchecked("CREATE_")},
		{"no permission for the answer", lacking("uuid.#", "send"), relayUnchecked("SEND")},
		{"max-queues 0", artemisUser{limits: "<max-queues>0</max-queues>"}, relayUnchecked("Queues allowed: 0.")},
		{"sender with 1 session", maxSessions(1), limitedSite.sendsInOneSession},
		{"sender with MaxSessions 1", maxSessions(1), limitedSite.sendsToSeveralQueuesInOneSession},
		{"pre-settled relay with 2 sessions", maxSessions(2), limitedSite.relaysPreSettled},
		{"64 handlers with 150 sessions", maxSessions(150), limitedSite.relaysWithManyHandlers},
		{"another program takes the sessions", maxSessions(4), limitedSite.outlastsALackOfSessions},
	}
	users := map[string]artemisUser{}
	for i, r := range rows {
		users["user"+strconv.Itoa(i)] = r.user
	}
	s := startLimited(t, users, "")
	for i, r := range rows {
		t.Run(r.name, func(t *testing.T) { r.run(s, t, "user"+strconv.Itoa(i)) })
	}
}

// With management-message-rbac, Artemis also wants a permission for each attribute that a question reads.
func TestCheckOfNamesUnderManagementRBAC(t *testing.T) {
	t.Parallel()
	s := startLimited(t, map[string]artemisUser{
		"printed": {},
		"blind":   {lacks: func(_, permission string) bool { return permission == "view" }},
	}, "<management-message-rbac>true</management-message-rbac>")
	t.Run("printed permissions", func(t *testing.T) { s.checksWithoutWarnings(t, "printed") })
	t.Run("no permission to view", func(t *testing.T) {
		relayUnchecked("Problem while retrieving attribute address")(s, t, "blind") // although the queues exist
	})
}

func (s limitedSite) checksWithoutWarnings(t *testing.T, user string) {
	admin, own := administerArtemis(t, s.again(t)), "app."+user
	s.declare(t, own+".plain")
	bare, full := s.misplaceQueue(t, own+".orders")
	shared, _ := s.misplaceQueue(t, own+".shared")
	admin.createQueue(shared+"::"+own+".second", amqpjms.Queue) // so the name is right, as only its address shows
	list := func() []string {
		names := strings.Split(admin.call("broker", "getQueueNames").(string)+admin.call("broker", "getAddressNames").(string), `"`)
		slices.Sort(names)
		return names
	}
	log := s.server.process.log
	before, warnings := list(), log.count("WARN")

	c, _ := s.as(t, user, amqpjms.ClientOptions{})
	c.requireRefused(t, bare, full)
	for to, from := range map[string]string{own + ".plain": own + ".plain", full: full, shared: shared + "::" + own + ".second"} {
		c.sendTexts(t, declaredQueue(to), "sent")
		require.Equal(t, []string{"sent"}, c.textsIn(t, from))
	}
	soon(t, func() error {
		if now := list(); !slices.Equal(before, now) {
			return fmt.Errorf("a reply queue or its address has stayed: %q", now)
		}
		return nil
	})
	require.Equal(t, warnings, log.count("WARN"), "the broker's warnings")
	require.Zero(t, c.Status().Reconnects)
}

// relayUnchecked returns a test of a user whose questions fail. The broker must name that reason.
func relayUnchecked(reason string) func(limitedSite, *testing.T, string) {
	return func(s limitedSite, t *testing.T, user string) {
		received := s.relayAs(t, user, false, 1, 9, 3)
		require.True(t, received.contains(reason), "%q is not in %q", reason, received.tail())
	}
}

// relayAs moves messages to some queues in turn. It requires that each queue gets its share, and that the connection lasts.
func (s limitedSite) relayAs(t *testing.T, user string, preSettled bool, handlers, messages, queues int) *peerLog {
	source, texts := declaredQueue("app."+user+".in"), countedTexts(messages)
	queueOf := func(text string) string { return fmt.Sprintf("app.%s.%d", user, must(strconv.Atoi(text))%queues) }
	want := map[string]int{}
	for _, text := range texts {
		want[queueOf(text)]++
	}
	s.declare(t, slices.Collect(maps.Keys(want))...)
	s.service(t).sendTexts(t, source, texts...)

	c, received := s.as(t, user, amqpjms.ClientOptions{})
	c.relayWith(t, amqpjms.Consumer{Destination: source.destination, PreSettled: preSettled}, amqpjms.ConsumeOptions{Limit: messages, Handlers: handlers}, queueOf)
	require.Zero(t, c.Status().Reconnects)
	require.NoError(t, c.Status().Err)
	admin := administerArtemis(t, s.again(t))
	for queue, n := range want {
		admin.awaitCount(queue, n)
	}
	return received
}

func (s limitedSite) relaysPreSettled(t *testing.T, user string) {
	received := s.relayAs(t, user, true, 1, 50, 1)
	require.True(t, received.contains(answerMark))
	takeSessions(t, s.urlOf(user, s.hostPort), amqp.ConnOptions{}, 2)
}

func (s limitedSite) relaysWithManyHandlers(t *testing.T, user string) {
	received := s.relayAs(t, user, false, 64, 256, 128)
	require.True(t, received.contains(answerMark))
	takeSessions(t, s.urlOf(user, s.hostPort), amqp.ConnOptions{}, 150)
}

func (s limitedSite) sendsInOneSession(t *testing.T, user string) {
	queue, texts := "app."+user, countedTexts(10)
	s.declare(t, queue)
	c, received := s.as(t, user, amqpjms.ClientOptions{})
	c.sendTexts(t, declaredQueue(queue), texts...)
	require.Equal(t, texts, s.service(t).textsIn(t, queue))
	require.True(t, received.contains(answerMark))
	require.Zero(t, c.Status().Reconnects)
	takeSessions(t, s.urlOf(user, s.hostPort), amqp.ConnOptions{}, 1)
}

// This sender can lose its connection, with or without the check. It ends a session and begins another for each change of queue,
// and Artemis answers the end of a session before it stops counting that session.
func (s limitedSite) sendsToSeveralQueuesInOneSession(t *testing.T, user string) {
	plain := "app." + user + ".plain"
	s.declare(t, plain)
	bare, full := s.misplaceQueue(t, "app."+user)
	c, _ := s.as(t, user, amqpjms.ClientOptions{Conn: amqp.ConnOptions{MaxSessions: 1}})
	texts := countedTexts(3)
	for _, text := range texts {
		c.sendTexts(t, declaredQueue(plain), text)
		c.requireRefused(t, bare, full)
		c.sendTexts(t, declaredQueue(full), text)
	}
	admin := s.service(t)
	require.Equal(t, texts, admin.textsIn(t, plain))
	require.Equal(t, texts, admin.textsIn(t, full))
	takeSessions(t, s.urlOf(user, s.hostPort), amqp.ConnOptions{}, 1)
}

func (s limitedSite) outlastsALackOfSessions(t *testing.T, user string) {
	admin, plain := administerArtemis(t, s.again(t)), "app."+user+".plain"
	s.declare(t, plain)
	repaired, repairedInFull := s.misplaceQueue(t, "app."+user+".first")
	later, laterInFull := s.misplaceQueue(t, "app."+user+".second")
	c, _ := s.as(t, user, amqpjms.ClientOptions{})
	require.NoError(t, c.forwardText(t, plain, "before"))
	c.requireRefused(t, repaired, repairedInFull)

	release := takeSessions(t, s.urlOf(user, s.hostPort), amqp.ConnOptions{}, 4)
	c.requireRefused(t, repaired, repairedInFull)
	require.NoError(t, c.forwardText(t, plain, "during"))
	release()
	soon(t, func() error { // the broker frees a session only after it has answered its end
		if strings.Count(admin.call("broker", "listAllSessionsAsJSON").(string), `\"principal\":\"`+user+`\"`) > 2 {
			return errors.New("the other program's sessions have stayed")
		}
		return nil
	})

	c.requireRefused(t, later, laterInFull)
	admin.call("broker", "destroyQueue", repaired)
	s.declare(t, repaired)
	require.NoError(t, c.forwardText(t, repaired, "after"))
	reader := s.service(t)
	require.Equal(t, []string{"after"}, reader.textsIn(t, repaired))
	require.Equal(t, []string{"before", "during"}, reader.textsIn(t, plain))
	require.Zero(t, c.Status().Reconnects)
}
