//go:build interop

package interop

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// oldReleases returns the releases that make interop-old runs in place of the newest, such as "artemis-2.21.0".
func oldReleases() []string { return strings.Fields(os.Getenv("INTEROP_OLD")) }

// versionOf returns the version of a product among the old releases, or else its usual one.
func versionOf(product, usual string) string {
	for _, release := range oldReleases() {
		if version, ok := strings.CutPrefix(release, product+"-"); ok {
			return version
		}
	}
	return usual
}

// isAtLeast reports whether the broker's version is the one with these numbers, or a later one.
func (b broker) isAtLeast(numbers ...int) bool {
	var own []int
	for number := range strings.SplitSeq(b.version, ".") {
		own = append(own, must(strconv.Atoi(number)))
	}
	return slices.Compare(own, numbers) >= 0
}

// javaFor returns the JVM for a Java main class, and the options that give it the class path.
func javaFor(class string) (program string, options []string) {
	product := map[string]string{
		"EmbeddedActiveMQ": "classic", "ConfiguredActiveMQ": "classic",
		"EmbeddedArtemis": "artemis", "ConfiguredArtemis": "artemis", "SecuredArtemis": "artemis",
		"EmbeddedBrokerJ": "brokerj", "ConfiguredBrokerJ": "brokerj",
		"JmsApp": "jms",
	}[class]
	version := versionOf(product, "")
	if version == "" {
		return "java", []string{"@java/target/options"}
	}
	dir := filepath.Join("java", "target", "old", product+"-"+version)
	options = []string{"-cp", filepath.Join(dir, "classes") + string(os.PathListSeparator) + filepath.Join(dir, "lib", "*")}
	if product == "artemis" || product == "brokerj" { // their old releases call Subject.getSubject, which Java 25 refuses
		return filepath.Join("java", "target", "old", "jdk", "bin", "java"), options
	}
	return "java", options
}

// differsIn returns the known difference of a broker in a feature. Old releases differ from the newest in a few cases.
func (b broker) differsIn(f feature) instead {
	const selects = ": JMS gets what Selector matches"
	switch b.name + " " + b.version + ", " + f.name {
	case "ART 2.21.0, selector on a binary as JMSCorrelationID: Go to JMS":
		return instead{}
	case "ART 2.21.0, selector, null-equals" + selects, "ART 2.21.0, selector, and-or-of-unknown" + selects:
		return known[f.name]["BJ"]
	case "AMQ 5.17.6, JSON as data, with a character above U+FFFF: Go to JMS":
		return instead{} // unlike the newest, it does not encode a text for OpenWire when it receives it (AmqpReceiver)
	case "BJ 8.0.6, selector, not-binds-tighter" + selects:
		return notBindsTighter
	}
	return known[f.name].of(b)
}

// strictActiveMQ is an installed Classic whose full queue takes no message. With advisories, Classic 5.17 sometimes
// lets a connection that is also consuming send past the limit.
func strictActiveMQ() broker {
	b := installedActiveMQ()
	if strings.HasPrefix(b.version, "5.") {
		b.name += "-no-advisories"
		b.configure = func(t testing.TB) *server {
			return embeddedActiveMQ(t, "defaults", "no-advisories", "data="+t.TempDir())
		}
	}
	return b
}
