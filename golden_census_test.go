package amqpjms

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/stretchr/testify/assert"
)

// A censusRoute says which of Check's problems predict that a message fails to reach the consumer of a route.
type censusRoute struct {
	name         golden.Route
	peer         Peer
	broker, qpid *regexp.Regexp // the effects; qpid is nil for other consumers
}

func censusRoutes() []censusRoute {
	effects := func(more ...string) *regexp.Regexp {
		return regexp.MustCompile(strings.Join(append(more, "ends the sender's"), "|"))
	}
	const (
		converted = "closes a core or OpenWire consumer|core or OpenWire consumer never gets"
		openWire  = "an OpenWire consumer never gets|closes the connection of every OpenWire consumer"
	)
	return []censusRoute{
		{golden.ArtemisCore, Artemis(), effects(converted), nil},
		{golden.ArtemisOpenWire, Artemis(), effects(converted, openWire), nil},
		{golden.ArtemisQpid, Artemis(), effects("a Qpid JMS, .* never gets"), regexp.MustCompile("never gets the message")},
		{golden.ClassicJMS, ActiveMQ(), effects(openWire, "with the jms transformer, closes"), nil},
		{golden.ClassicNative, ActiveMQ(), effects(openWire), nil},
	}
}

func (r censusRoute) predictsHarm(p Problem) bool {
	return p.Who == r.peer.Product && r.broker.MatchString(p.What) || p.Who == whoJMS && r.qpid != nil && r.qpid.MatchString(p.What)
}

func predictsBytes(p Problem) bool { return strings.Contains(p.What, "consumer gets bytes") }

func isHarmful(o golden.Outcome) bool {
	return o != golden.Arrives && o != golden.AsBytes && o != golden.Unreadable
}

// TestCheckPredictsJavaConsumers compares Check with what real consumers did in TestJavaCensus of internal/interop.
func TestCheckPredictsJavaConsumers(t *testing.T) {
	t.Parallel()
	var harmful int
	var misses, falseAlarms []censusSend
	routes := censusRoutes()
	for _, c := range golden.Read(t, "testdata/java-consumers/census.txt", golden.CensusKeys()...) {
		problems := map[Peer][]Problem{Artemis(): Check(c.Wire(), Artemis()), ActiveMQ(): Check(c.Wire(), ActiveMQ())}
		for _, r := range routes {
			outcome, predicted := c.Outcome(r.name), slices.ContainsFunc(problems[r.peer], r.predictsHarm)
			switch send := (censusSend{c.Name, r.name}); {
			case isHarmful(outcome):
				harmful++
				if !predicted {
					misses = append(misses, send)
				}
			case predicted:
				falseAlarms = append(falseAlarms, send)
			case r.name == golden.ArtemisCore || r.name == golden.ArtemisOpenWire:
				assert.Equal(t, outcome == golden.AsBytes, slices.ContainsFunc(problems[r.peer], predictsBytes), "%s: %s on %s", c.At(), outcome, r.name)
			}
			if strings.HasPrefix(c.Name, "everyday: ") {
				assert.Equal(t, golden.Arrives, outcome, "%s on %s", c.At(), r.name)
			}
		}
	}
	reported := harmful - len(misses)
	t.Logf("Check reports %d of %d harmful sends, with %d false alarms", reported, harmful, len(falseAlarms))
	assert.GreaterOrEqual(t, 100*reported, 98*harmful, "Check must report 98 of 100")
	assert.ElementsMatch(t, censusMisses(), misses, "A has the listed misses, and B the actual ones")
	assert.ElementsMatch(t, censusFalseAlarms(), falseAlarms, "A has the listed false alarms, and B the actual ones")
}

// A censusSend is a case on a route.
type censusSend struct {
	name  string
	route golden.Route
}

func sendsOn(route golden.Route, names ...string) (sends []censusSend) {
	for _, name := range names {
		sends = append(sends, censusSend{name, route})
	}
	return sends
}

func convertedByArtemis(names ...string) []censusSend {
	return append(sendsOn(golden.ArtemisCore, names...), sendsOn(golden.ArtemisOpenWire, names...)...)
}

// censusMisses returns the harmful sends whose harm Check does not predict.
func censusMisses() []censusSend {
	return slices.Concat(
		// A row for these would make the Client read the text of each body. Check reports only the invalid UTF-8.
		convertedByArtemis("body: string that is not UTF-8", "body: list of invalid string", "map: string that is not UTF-8",
			"stream: string that is not UTF-8", "object: string that is not UTF-8", "object, in a list: string that is not UTF-8"),
		// Check reports the invalid UTF-8, but not that the message is lost.
		sendsOn(golden.ArtemisQpid, "body: string that is not UTF-8"),
		// The Client does not read an array's elements, so Check predicts that these arrive as bytes.
		convertedByArtemis("body: array of true", "object: array of true", "object: array of array"),
		// Check looks for these values only in an ObjectMessage. MapBody and StreamBody cannot write them.
		sendsOn(golden.ArtemisQpid, "map: array of true", "stream: array of true",
			"map: list with an invalid format code", "stream: list with an invalid format code"),
		// Check only counts the fields of a cron entry for Artemis.
		sendsOn(golden.ArtemisOpenWire, "AMQ_SCHEDULED_CRON: 0 0 * * MON", "AMQ_SCHEDULED_CRON: */0 * * * *",
			"AMQ_SCHEDULED_CRON: 0 1-2-3 * * *", "AMQ_SCHEDULED_CRON: 0 *-5 * * *"),
		// Check reads the bytes as digits, as Classic does.
		sendsOn(golden.ArtemisOpenWire, "JMSExpiration: binary"),
	)
}

// censusFalseAlarms returns the sends that arrive although Check predicts harm.
func censusFalseAlarms() []censusSend {
	return slices.Concat(
		// One row covers both consumers, but the key is too long only for OpenWire.
		sendsOn(golden.ArtemisCore, "body: map with large key", "object: map with large key"),
		// This is the only array that becomes a type of JMS, byte[].
		convertedByArtemis("body: map of []int8[1]", "body: sequence of []int8[1]"),
		// Artemis converts these properties to text first.
		convertedByArtemis("JMSXGroupID: timestamp", "JMSXGroupID: list of string", "JMSXUserID: timestamp", "JMSXUserID: list of string",
			"JMSXGroupSeq: char"),
		// Check applies Classic's rule, which allows no prefix without a name.
		sendsOn(golden.ArtemisOpenWire, "reply-to: queue://", "reply-to: topic://", "reply-to: temp-queue://"),
		// This version of Classic cannot decode the array, so it stores the message unread.
		sendsOn(golden.ClassicJMS, "annotation, in a map: array of true"),
		sendsOn(golden.ClassicNative, "annotation, in a map: array of true"),
	)
}
