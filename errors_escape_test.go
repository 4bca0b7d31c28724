package amqpjms

import (
	"errors"
	"fmt"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestEscapedChangesOnlyBrokersText(t *testing.T) {
	first := &amqp.Error{Condition: "a\x1b", Description: "größer \"b\"\n\n\u009b\u202e\xff", Info: map[string]any{"c\r": "d\t"}}
	second := &amqp.LinkError{RemoteErr: &amqp.Error{Description: "e\n"}}
	err := escaped(errors.Join(fmt.Errorf("own\ttext: %w", first), second))
	require.EqualError(t, err, "own\ttext: "+`*Error{Condition: a\x1b, Description: größer "b"\n\n\u009b\u202e\xff, Info: map[c\r:d\t]}`+
		"\n"+`*Error{Condition: , Description: e\n, Info: map[]}`)
	require.ErrorIs(t, err, first)
	require.ErrorIs(t, err, second)

	for _, same := range []error{err, nil, errors.New("own\ntext"), &amqp.Error{Description: "plain"}, (*ValueError)(nil)} {
		require.True(t, same == escaped(same), "%v", same)
	}
	require.NoError(t, asCause(nil))
}
