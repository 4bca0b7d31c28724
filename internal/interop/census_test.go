//go:build interop

package interop

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// TestCensus sends every AMQP type in every place of a message, and odd names and fields, to each broker: as bare
// frames, by Send and by Forward, with and without a delay. Check must say what the broker does with the frames, no
// more and no less, and the Client must refuse exactly what would do harm. Frames that arrive are also handed back, and
// left in a queue while the broker is killed. CENSUS selects cases by a regular expression.
// Each broker has 800 to 1,150 cases.
func TestCensus(t *testing.T) {
	t.Parallel()
	for _, b := range []broker{installedArtemis(), schedulingActiveMQ(), installedBrokerJ(), installedRabbitMQ()} {
		t.Run(b.name, func(t *testing.T) { takeCensus(t, b).kill(t) })
	}
}

// A treatment is what a broker does with a message.
type treatment string

const (
	treatedWell treatment = "served"             // delivered, or held back if it is delayed
	misread     treatment = "misread"            // delivered, but without its group, expiry, durability or properties
	tooEarly    treatment = "delivered early"    // in spite of its delay
	turnedDown  treatment = "rejected"           // and the link lives
	endsSender  treatment = "ends the sender"    // its link, session or connection
	vanishes    treatment = "accepted, but lost" // or it ends the consumer that it is due to
	altered     treatment = "changed"
	withheld    treatment = "not delivered again" // to the consumer that has handed it back
)

// A census is a broker whose stations have tried their cases.
type census struct {
	broker  broker
	server  *server
	arrived [][]stored          // at each station
	store   amqpjms.Destination // the queue for the kill
}

// takeCensus has a server of its own, as it leaves thousands of delayed messages behind.
func takeCensus(t *testing.T, b broker) census {
	const stations = 6
	taken := census{broker: b, server: b.own(t), arrived: make([][]stored, stations)}
	hostPort := taken.server.hostPort
	first, _ := b.bareSender(hostPort, "DLQ") // waits longer than dial for a broker that is still loading its code
	first.close()
	c := b.dial(t, hostPort)
	taken.store = c.queue(t, "holding.store").destination // as Broker-J otherwise refuses a delivery time
	selected := regexp.MustCompile(os.Getenv("CENSUS"))
	cases := slices.DeleteFunc(specimens(), func(s specimen) bool {
		return s.only != "" && s.only != b.product || !selected.MatchString(s.name)
	})
	var running sync.WaitGroup
	var declaring sync.Mutex
	for i := range stations {
		running.Go(func() {
			t.Run(fmt.Sprint("station", i), func(t *testing.T) {
				s := &station{t: t, client: c, declaring: &declaring, service: c.service(t), marks: map[string]string{}, undelayed: map[*specimen]treatment{}}
				defer s.leave()
				for _, delayed := range []bool{false, true} { // in this order, as each needs another receiver
					for j := i; j < len(cases); j += stations {
						if !delayed && !cases[j].waits || delayed && b.peer.Delay != amqpjms.DelayNone && !cases[j].ownTime {
							s.examine(&cases[j], delayed)
						}
					}
				}
				taken.arrived[i] = s.arrived
			})
		})
	}
	running.Wait()
	t.Logf("%d cases", len(cases))
	return taken
}

// A station tries one message at a time on a queue of its own. An ordinary message follows each, so that
// it need not wait to know that one does not arrive.
type station struct {
	t *testing.T
	*client
	declaring *sync.Mutex // guards the client
	service   service

	to               amqpjms.Destination
	stream           bool // to is a stream of RabbitMQ
	sender, receiver *bareLink
	selector         string                  // of the receiver
	marks            map[string]string       // the trials of messages that have not arrived
	undelayed        map[*specimen]treatment // as frames
	arrived          []stored
}

// examine tries a case in all three ways.
func (s *station) examine(c *specimen, delayed bool) {
	name := c.name
	if delayed {
		name += ", delayed"
	}
	compose := func(way string) (tr trial, message []byte) {
		tr = trial{name: name + ": " + way, mark: rand.Text(), delayed: delayed}
		d := newDraft(tr.mark)
		if delayed {
			d.annotate(amqpjms.AnnotationDeliveryTime, encLong(time.Now().Add(time.Hour).UnixMilli()))
		}
		c.change(d)
		message, tr.keeps = d.encode()
		return tr, message
	}

	if c.stream != s.stream {
		s.leave()
		s.stream = c.stream
	}
	if c.routes && s.broker.product == artemis().product {
		s.sender.close()
		s.sender = nil
	}
	tr, message := compose("frames")
	want := s.predict(message, delayed)
	tr.late = want.treatment == tooEarly || c.scheduled && !delayed && want.treatment == treatedWell
	tr.unselected = want.treatment == misread
	got, detail := s.try(tr, s.sendBare(message))
	if got != want.treatment {
		s.t.Errorf("%s: %s, but Check says %s %s", tr.name, got, want.treatment, detail)
	}
	if !delayed {
		s.undelayed[c] = got
	}
	harmful := func(t treatment) bool { return t != "" && t != treatedWell && t != misread && t != altered }
	var later []string // what Check says of a redelivery and a restart
	if !delayed && !c.stream && (got == treatedWell || got == misread) {
		again, message := compose("frames")
		again.late = tr.late
		later = s.examineLater(c, again, message)
	}

	for _, way := range []string{"Send", "Forward"} {
		tr, message := compose(way)
		tr.keeps, tr.late = c.keeps, c.scheduled && !delayed && got == treatedWell
		tr.unselected = got == misread
		var err error
		through, detail := s.try(tr, func() (treatment, string) {
			err = s.sendByClient(way, message, delayed)
			switch {
			case errors.Is(err, amqpjms.ErrOutcomeUnknown):
				return endsSender, err.Error()
			case err != nil:
				return turnedDown, err.Error()
			}
			return treatedWell, ""
		})
		if way == "Forward" && !harmful(through) && len(later) > 0 && !slices.ContainsFunc(later, s.service.log.contains) {
			s.t.Errorf("%s: sent without the warning %q", tr.name, later)
		}
		switch byTable := strings.Contains(detail, "at "+s.broker.product+", "); {
		case through == treatedWell:
		case through == turnedDown && byTable:
			asksForDelay := c.scheduled && errors.Is(err, amqpjms.ErrUnsupported) && got == misread
			if !harmful(got) && !harmful(s.undelayed[c]) && !asksForDelay || want.sometimes {
				s.t.Errorf("%s: refused, but as frames it is %s: %v", tr.name, got, err)
			}
			if got == tooEarly && !errors.Is(err, amqpjms.ErrUnsupported) {
				s.t.Errorf("%s: the error does not match ErrUnsupported: %v", tr.name, err)
			}
		case through == turnedDown: // by the broker, or as a message that cannot be written for any
		case through == endsSender && strings.HasPrefix(c.name, "user-id: ") && want.sometimes: // a login that the Client cannot judge
		case !harmful(through) && !harmful(got), through == got && want.sometimes:
			if !s.service.log.contains(want.effect) || want.effect == "" {
				s.t.Errorf("%s: %s, without a warning", tr.name, through)
			}
		default:
			s.t.Errorf("%s: %s %s", tr.name, through, detail)
		}
	}
}

// A prediction is the worst that Check says of a message at the broker.
type prediction struct {
	treatment
	effect    string // in Check's words
	sometimes bool   // another version, setting or kind of queue supports the message
}

func (s *station) predict(message []byte, delayed bool) prediction {
	problems := amqpjms.Check(message, s.broker.peer)
	for _, rank := range []struct {
		words       string
		now, waited treatment // without and with a delay
	}{
		{"ends the sender's|ends the session|refused unless", endsSender, endsSender},
		{"is rejected", turnedDown, turnedDown},
		{"stored unread|stored without its header", misread, tooEarly},
		{"delay is ignored", treatedWell, tooEarly},
		{"never delivered|closes the connection of every consumer", vanishes, treatedWell},
		{"as the body of another", altered, treatedWell},
		{"stored as non-persistent|selectors find no", misread, treatedWell},
	} {
		for _, p := range problems {
			if p.Who != s.broker.product || strings.Contains(p.What, atStream) && !s.stream || strings.Contains(p.What, byLastValueQueue) {
				continue
			}
			version := versionLimit.FindStringSubmatch(p.What)
			if version != nil && !s.broker.isVersion(version[1], version[2]) || !slices.ContainsFunc(strings.Split(rank.words, "|"),
				func(words string) bool { return strings.Contains(p.What, words) }) {
				continue
			}
			found := prediction{rank.now, p.What, version != nil && version[1] != "from" || strings.Contains(p.What, "by default") || strings.Contains(p.What, "unless") ||
				strings.Contains(p.What, atStream)}
			if delayed {
				found.treatment = rank.waited
			}
			if found.treatment != treatedWell {
				return found
			}
		}
	}
	return prediction{treatment: treatedWell}
}

// atStream marks a problem that only a stream has.
const atStream = "(at a stream)"

// byLastValueQueue marks a problem that the census's queues do not have. See checkLastValueKeys.
const byLastValueQueue = "by a last-value queue"

var versionLimit = regexp.MustCompile(`\((from|before|in) (4\.\d)\)`)

// isVersion reports whether a RabbitMQ is "from", "before" or "in" a version.
func (b broker) isVersion(relation, version string) bool {
	order := strings.Compare(strings.TrimSuffix(b.version, "."), version)
	return relation == "from" && order >= 0 || relation == "before" && order < 0 || relation == "in" && order == 0
}

// sendByClient forwards a received message, or sends its parts.
func (s *station) sendByClient(way string, message []byte, delayed bool) error {
	var raw amqpjms.RawMessage
	require.NoError(s.t, raw.Parse(message))
	v := amqpjms.Consumer{}.ViewRaw(&raw, time.Now())
	ctx := limitedTo(s.t, 6*patience)
	if way == "Forward" {
		return s.service.Forward(ctx, s.to, v)
	}
	stamp, m, err := v.Parts()
	if err != nil {
		return err
	}
	m.MessageID = stamp.MessageID
	p := amqpjms.Producer{Destination: s.to, UserID: stamp.UserID}
	if raw.Header.TTL.Or(0) > 0 {
		p.TimeToLive = 24 * time.Hour
	}
	if delayed {
		p.DeliveryDelay = time.Hour
	}
	_, err = s.service.Send(ctx, p, &m)
	return err
}

func (s *station) sendBare(message []byte) func() (treatment, string) {
	return func() (treatment, string) {
		accepted, err := s.sender.send(message)
		if err == nil && !accepted {
			err = s.follow() // RabbitMQ first releases a message, and then detaches
			if err == nil {
				s.leave() // Classic may deliver it all the same, in place of the next
				return turnedDown, ""
			}
		}
		if err != nil {
			require.ErrorIs(s.t, err, errBareEnded)
			s.sender.close()
			s.sender = nil
			return endsSender, err.Error()
		}
		return treatedWell, ""
	}
}

// A trial is one message on its way through the broker.
type trial struct {
	name, mark string
	delayed    bool
	late       bool   // it is expected, but may come after later messages
	unselected bool   // like late, but only without the selector: at Classic, a persistent message can overtake one that is not
	keeps      []byte // a part that must arrive unchanged
}

// try returns how the broker treats a message. send returns treatedWell if the message was accepted.
func (s *station) try(tr trial, send func() (treatment, string)) (_ treatment, detail string) {
	selector := s.fullSelector()
	if tr.delayed {
		selector = ""
	}
	s.attach(selector)
	s.marks[tr.mark] = tr.name
	if treated, detail := send(); treated != treatedWell {
		if treated == endsSender {
			delete(s.marks, tr.mark) // it may arrive all the same
		}
		return treated, detail
	}
	treated := treatedWell
	require.NoError(s.t, s.follow(), tr.name)
	message, err := s.collect(tr)
	if message == nil && err == nil && selector != "" {
		treated, tr.late = misread, tr.unselected
		s.attach("")
		require.NoError(s.t, s.follow(), tr.name)
		message, err = s.collect(tr)
	}
	switch {
	case err != nil:
		s.leave() // the message may end each consumer of this queue
		return vanishes, err.Error()
	case tr.delayed && message != nil:
		return tooEarly, ""
	case tr.delayed:
		return treatedWell, ""
	case message == nil:
		s.leave()
		return vanishes, ""
	case !keeps(message, tr.keeps):
		return altered, fmt.Sprintf("%.300x", message)
	}
	return treated, ""
}

// keeps reports whether a part is in a message, and the message is not wrapped in another. Classic encodes
// a message anew if it counts as redelivered.
func keeps(message, part []byte) bool {
	var m amqpjms.RawMessage
	if m.Parse(message) != nil {
		return false
	}
	wrapped := bytes.Contains(m.Body, encString("census"))
	return !wrapped && (bytes.Contains(message, part) || m.Header.JMSRedelivered())
}

// fullSelector selects a draft if the broker has read its property, mode, expiry and group.
func (s *station) fullSelector() string {
	switch s.broker.product {
	case activeMQ().product:
		return "census IS NOT NULL AND JMSDeliveryMode = 'PERSISTENT' AND JMSExpiration > 0 AND JMSXGroupID IS NOT NULL"
	case artemis().product:
		return "census IS NOT NULL AND AMQDurable = 'DURABLE' AND AMQExpiration > 0 AND JMSXGroupID IS NOT NULL"
	case brokerJ().product:
		return "census IS NOT NULL AND JMSDeliveryMode = 'PERSISTENT' AND JMSExpiration > 0"
	}
	return ""
}

const censusFollower = "the message that follows"

// follow sends an ordinary message that cannot overtake.
func (s *station) follow() error { return s.sender.follow() }

func (l *bareLink) follow() error {
	d := newDraft(censusFollower)
	d.header[1], d.fields[amqpjms.FieldMessageID] = wire.AppendUbyte(nil, 0), nil
	message, _ := d.encode()
	accepted, err := l.send(message)
	if err == nil && !accepted {
		return fmt.Errorf("%w: an ordinary message is not accepted", errBareEnded)
	}
	return err
}

// collect receives until the follower, and returns the trial's message if it has come.
func (s *station) collect(tr trial) (found []byte, _ error) {
	for followed := false; !followed || tr.late && found == nil; {
		message, err := s.receiver.receive(3 * patience)
		switch {
		case err != nil:
			return nil, err
		case bytes.Contains(message, []byte(censusFollower)):
			followed = true
		case bytes.Contains(message, []byte(tr.mark)):
			found = message
			delete(s.marks, tr.mark)
		default:
			for mark, name := range s.marks {
				if bytes.Contains(message, []byte(mark)) {
					s.t.Errorf("%s: arrived after all", name)
				}
			}
		}
	}
	return found, nil
}

// attach makes the queue and the links that the station lacks.
func (s *station) attach(selector string) {
	if s.to.IsZero() {
		s.to = s.declare()
	}
	address := s.broker.address(s.t, s.to)
	var err error
	if s.sender == nil {
		s.sender, err = s.broker.bareSender(s.hostPort, address)
		require.NoError(s.t, err)
	}
	if s.receiver == nil || s.selector != selector {
		s.receiver.close()
		s.selector = selector
		s.receiver, err = s.broker.bareReceiver(s.hostPort, address, selector)
		require.NoError(s.t, err)
	}
}

// declare returns a new queue or stream.
func (s *station) declare() amqpjms.Destination {
	s.declaring.Lock()
	defer s.declaring.Unlock()
	name := "holding." + rand.Text() // which can delay at Broker-J
	if !s.stream {
		return s.queue(s.t, name).destination
	}
	require.NoError(s.t, s.management.declareQueue(limitedTo(s.t, 6*patience), name, "stream"))
	return amqpjms.Queue.Named(name)
}

// leave gives up the queue.
func (s *station) leave() {
	s.sender.close()
	s.receiver.close()
	s.to, s.sender, s.receiver = amqpjms.Destination{}, nil, nil
}
