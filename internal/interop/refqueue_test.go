//go:build interop

package interop

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue"
	"github.com/stretchr/testify/require"
)

// Qpid JMS plays the same steps on the reference queue and on Broker-J. It must get the same
// messages with the same delivery counts, except where a documented deviation explains the result.
// A naive model must predict both queues at every step, and names each difference by its row in testdata/deviations.md.
//
// Messages are non-persistent, consumers have no prefetch, and rollback is left to the tests of internal/refqueue.
// To play one scenario, pass -run 'TestReferenceQueue/^random-7$'.
func TestReferenceQueue(t *testing.T) {
	t.Parallel()
	scenarios, seeds := writtenQueueScenarios(t), uint64(54)
	if os.Getenv("AMQPJMS_LONG") != "" {
		seeds = 300
	}
	for seed := range seeds {
		scenarios = append(scenarios, randomQueueScenario(t, seed))
	}
	player := embedded(t, "ScenarioServer", fmt.Sprint("amqp=", freePort(t)))
	player.launch(t)

	// Scenarios mostly wait for ticks, so more of them run at once than -parallel would allow.
	var running sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, s := range scenarios {
		slots <- struct{}{}
		running.Go(func() {
			t.Run(s.name, func(t *testing.T) { s.compare(t, player) })
			<-slots
		})
	}
	running.Wait()
}

func TestReferenceQueueDeviationsAreShownAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../../testdata/deviations.md")
	require.NoError(t, err)
	var shown []string
	for _, s := range writtenQueueScenarios(t) {
		shown = append(shown, s.deviations...)
	}
	for _, slug := range queueDeviations() {
		require.Contains(t, shown, slug, "deviations of the written scenarios")
		require.True(t, bytes.Contains(page, []byte(slug+" | ")), "testdata/deviations.md has no row for %s", slug)
	}
}

func (s queueScenario) compare(t *testing.T, player *server) {
	options, attributes := s.settings()
	ours := s.play(t, player, func() scenarioRequest { return scenarioRequest{Port: serveReferenceQueue(t, options)} })
	theirs := s.play(t, player, func() scenarioRequest { return scenarioRequest{Attributes: attributes} })

	if want := s.predict(nil); !slices.Equal(ours, want) {
		t.Fatalf("the reference queue breaks the rules:\n%s", s.table(ours, theirs, ours, want))
	}
	if want := s.predict(queueDeviations()); !slices.Equal(theirs, want) {
		t.Fatalf("no known deviation explains Broker-J:\n%s", s.table(ours, theirs, theirs, want))
	}
	var deviations []string
	if !slices.Equal(ours, theirs) {
		deviations = s.explain(theirs)
		t.Logf("Broker-J differs by %s", strings.Join(deviations, ", "))
	}
	if !s.random {
		require.ElementsMatch(t, s.deviations, deviations, "stated (A) and found (B) deviations:\n%s", s.table(ours, theirs, theirs, ours))
	}
}

// settings returns the scenario's kind of queue for the reference queue and for Broker-J.
func (s queueScenario) settings() (refqueue.Options, map[string]string) {
	o := refqueue.Options{NodeDefault: amqpjms.NonPersistent}
	attributes := map[string]string{"holdOnPublishEnabled": "true"}
	for _, kind := range s.kind {
		switch kind {
		case "assigned":
			o.Groups, attributes["messageGroupType"] = amqpjms.GroupArguments{Header: "JMSXGroupID"}, "STANDARD"
		case "shared":
			o.Groups, attributes["messageGroupType"] = amqpjms.GroupArguments{Header: "JMSXGroupID", Shared: true}, "SHARED_GROUPS"
		case "priorities":
			o.Priorities, attributes["type"] = true, "priority"
		case "last-value":
			o.LastValueKey, attributes["lvqKey"], attributes["type"] = "article", "article", "lvq"
		}
	}
	return o, attributes
}

// A scenarioRequest is ScenarioServer.Request of the Java side.
type scenarioRequest struct {
	Port       int               `json:"port"`
	Attributes map[string]string `json:"attributes"`
	TickMillis int64             `json:"tickMillis"`
	Steps      []queueStep       `json:"steps"`
}

// play returns the result of each step. If the machine is too slow for the ticks, it starts again
// with longer ones on a new queue. Only the clock decides that, never a result.
func (s queueScenario) play(t *testing.T, player *server, newQueue func() scenarioRequest) []string {
	client := http.Client{Timeout: 5 * time.Minute}
	for tick := 600 * time.Millisecond; ; tick *= 2 {
		request := newQueue()
		request.TickMillis, request.Steps = tick.Milliseconds(), s.steps
		body, err := json.Marshal(request)
		require.NoError(t, err)
		post, err := http.NewRequest(http.MethodPost, "http://"+player.hostPort, bytes.NewReader(body))
		require.NoError(t, err)
		post.Close = true // a POST is not repeated if the server has just closed an idle connection
		response, err := client.Do(post)
		require.NoError(t, err)
		var played struct {
			Results []string
			Late    bool
			Error   string
		}
		err = json.NewDecoder(response.Body).Decode(&played)
		response.Body.Close()
		require.NoError(t, err)
		require.Empty(t, played.Error)
		if !played.Late {
			return played.Results
		}
		require.Less(t, tick, 30*time.Second, "the steps do not fit between two ticks")
	}
}

// table lists the steps with both results, and marks where got differs from want.
func (s queueScenario) table(ours, theirs, got, want []string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "queue: %s\treference\tBroker-J\t\n", strings.Join(s.kind, " "))
	for i, step := range s.steps {
		mark := ""
		if got[i] != want[i] {
			mark = fmt.Sprintf("<- want %q", want[i])
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", step.text, ours[i], theirs[i], mark)
	}
	w.Flush()
	return b.String()
}
