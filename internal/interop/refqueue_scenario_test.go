//go:build interop

package interop

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A queueScenario is a kind of queue and the steps to play on it. testdata/queue-scenarios.txt
// describes the language.
type queueScenario struct {
	name       string
	kind       []string
	steps      []queueStep
	random     bool
	deviations []string // that a written scenario shows
}

func (s queueScenario) is(kind string) bool { return slices.Contains(s.kind, kind) }

// A queueStep is Scenario.Step of the Java side.
type queueStep struct {
	text     string
	Op       string `json:"op"`
	Name     string `json:"name"` // of a message or a consumer
	Selector string `json:"selector"`
	Group    string `json:"group"`
	Key      string `json:"key"`
	Color    string `json:"color"`
	Priority int    `json:"priority"`
	Delay    int    `json:"delay"`
	TTL      int    `json:"ttl"`
	Newest   bool   `json:"newest"`
}

func parseQueueStep(t testing.TB, text string) queueStep {
	s := queueStep{text: strings.TrimSpace(text), Priority: 4}
	text, s.Selector, _ = strings.Cut(s.text, " where ")
	require.Contains(t, modelSelectors(), s.Selector, "step %q: the model lacks the selector", s.text)
	s.Op, text, _ = strings.Cut(text, " ")
	s.Name, text, _ = strings.Cut(text, " ")
	texts := map[string]*string{"group": &s.Group, "key": &s.Key, "color": &s.Color}
	numbers := map[string]*int{"priority": &s.Priority, "delay": &s.Delay, "ttl": &s.TTL}
	for option := range strings.FieldsSeq(text) {
		switch name, value, _ := strings.Cut(option, "="); {
		case texts[name] != nil:
			*texts[name] = value
		case numbers[name] != nil:
			n, err := strconv.Atoi(value)
			require.NoError(t, err, "step %q", s.text)
			*numbers[name] = n
		case option == "newest":
			s.Newest = true
		default:
			t.Fatalf("step %q: unknown option %q", s.text, option)
		}
	}
	return s
}

func writtenQueueScenarios(t testing.TB) (all []queueScenario) {
	data, err := os.ReadFile("testdata/queue-scenarios.txt")
	require.NoError(t, err)
	for _, block := range strings.Split(string(data), "\nname: ")[1:] {
		var s queueScenario
		s.name, block, _ = strings.Cut(block, "\n")
		for line := range strings.Lines(block) {
			switch key, value, _ := strings.Cut(strings.TrimSpace(line), ": "); {
			case key == "" || key[0] == '#':
			case key == "queue":
				s.kind = strings.Fields(value)
				require.Subset(t, []string{"assigned", "shared", "priorities", "last-value"}, s.kind, s.name)
			case key == "deviation":
				s.deviations = append(s.deviations, value)
			default:
				for text := range strings.SplitSeq(line, ";") {
					s.steps = append(s.steps, parseQueueStep(t, text))
				}
			}
		}
		all = append(all, s)
	}
	require.NotEmpty(t, all)
	return all
}

// randomQueueScenario mixes all features. Nine seeds in a row cover the nine kinds of queue.
func randomQueueScenario(t testing.TB, seed uint64) queueScenario {
	kind := []string{"", "assigned ", "shared "}[seed%3] + []string{"", "priorities", "last-value"}[seed/3%3]
	s := queueScenario{name: fmt.Sprint("random-", seed), kind: strings.Fields(kind), random: true}
	r := rand.New(rand.NewPCG(seed, 0))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	selector := func() string {
		return pick("", "", "", "", " where color = 'red'", " where color IS NULL", " where JMSPriority > 4")
	}
	outcomes := []string{"accept ", "accept ", "accept ", "release ", "fail ", "fail "}
	open := func(who string) string { return "open " + who }
	// With an odd seed, consumers want every message, so group-overtaken cannot occur.
	if seed%2 == 0 {
		outcomes = append(outcomes, "refuse ")
		open = func(who string) string { return "open " + who + selector() }
	}
	model := newQueueModel(s, nil) // knows who has a message to settle
	add := func(steps ...string) {
		for _, text := range steps {
			step := parseQueueStep(t, text)
			s.steps = append(s.steps, step)
			model.play(step)
		}
	}

	add("open a", open("b"), open("c"))
	for range 3 {
		for i := range 20 {
			who := pick("a", "b", "c")
			switch n := r.IntN(20); {
			case i < 2 || n < 4:
				add(fmt.Sprint("send m", len(s.steps)) +
					pick("", " group=x", " group=x", " group=y", " group=z") +
					pick("", "", " key=k", " key=l") +
					pick("", " color=red", " color=blue") +
					pick("", "", " priority=0", " priority=7", " priority=9") +
					pick("", "", "", "", " delay=1", " delay=2", " ttl=1", " ttl=2", " delay=1 ttl=2"))
			case n == 4:
				add("browse" + selector())
			case n < 7:
				add(pick("close ", "cut ")+who, open(who))
			case n < 16 && len(model.consumers[who].held) > 0:
				add(pick(outcomes...) + who + pick("", " newest"))
			default:
				add("get " + who)
			}
		}
		add("tick")
	}
	add("tick", "all a", "all b", "all c", "cut a", "close b", "cut c", "browse", "open d", "all d")
	return s
}
