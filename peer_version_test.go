package amqpjms

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnnouncedVersion(t *testing.T) {
	for text, want := range map[string]version{
		"2.57.0":                  {2, 57, true},
		"2.33.0.redhat-00010":     {2, 33, true},
		"4.4-rc.1":                {4, 4, true},
		"4.4.0+12.gabcdef":        {4, 4, true},
		"4":                       {4, 0, true},
		"4.x":                     {4, 0, true},
		"0.0.0":                   {0, 0, true},
		"":                        {},
		"4beta.1":                 {},
		"-4.1":                    {},
		"tanzu+rabbitmq.v4.4.0":   {},
		"99999999999999999999.99": {},
	} {
		t.Run(text, func(t *testing.T) {
			assert.Equal(t, want, announcedVersion(map[string]any{"version": text}))
		})
	}
	assert.Zero(t, announcedVersion(nil), "no version")
	assert.Zero(t, announcedVersion(map[string]any{"version": int32(4)}), "not a string")
}
