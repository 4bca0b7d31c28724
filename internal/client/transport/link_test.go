package transport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOfferOfAnAttach(t *testing.T) {
	for name, row := range map[string]struct {
		source, offered string
		want            Offer
	}{
		"nothing":      {},
		"short source": {source: "\x00\x53\x28\xc0\x04\x01\xa1\x01q"},
		"null mode":    {source: "\x00\x53\x28\xc0\x08\x07@@@@@@@"},
		"copy":         {source: "\x00\x53\x28\xc0\x0d\x07@@@@@@\xa3\x04copy", want: Offer{DistributionMode: "copy"}},
		"cut short":    {source: "\x00\x53\x28\xc0\x0d\x07@@@"},
		"capabilities": {offered: "\xe0\x06\x02\xa3\x01a\x01b", want: Offer{Capabilities: []string{"a", "b"}}},
	} {
		f := frame{count: attachOffered + 1}
		for i := range f.fields {
			f.fields[i] = []byte{0x40}
		}
		f.fields[attachSendMode] = []byte{0x50, 0} // unsettled
		if row.source != "" {
			f.fields[attachSource] = []byte(row.source)
		}
		if row.offered != "" {
			f.fields[attachOffered] = []byte(row.offered)
		}
		require.Equal(t, row.want, f.offer(), name)
	}
}
