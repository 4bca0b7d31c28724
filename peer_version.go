package amqpjms

import (
	"strconv"
	"strings"
)

// A version holds the first two numbers of the version that a broker announces. The zero version is unknown.
type version struct {
	major, minor uint64
	known        bool
}

// announcedVersion parses the version in the properties of an open, such as "2.33.0.redhat-00010" or "4.4-rc.1".
// The version is unknown unless it starts with a plain number, which Tanzu's "tanzu+rabbitmq.v4.4.0" does not.
func announcedVersion(properties map[string]any) version {
	text, _ := properties["version"].(string)
	first, rest, _ := strings.Cut(text, ".")
	major, err := strconv.ParseUint(first, 10, 64)
	if err != nil {
		return version{}
	}
	afterMinor := strings.TrimLeft(rest, "0123456789")
	minor, _ := strconv.ParseUint(strings.TrimSuffix(rest, afterMinor), 10, 64) // 0 if it is missing
	return version{major: major, minor: minor, known: true}
}

// atLeast reports whether v is the given version or a later one. An unknown version counts as old.
func (v version) atLeast(major, minor uint64) bool {
	return v.major > major || v.major == major && v.minor >= minor
}
