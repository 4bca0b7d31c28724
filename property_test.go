package amqpjms

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestPlainNamesEscapeWithoutAllocating(t *testing.T) {
	var got string
	require.Zero(t, testing.AllocsPerRun(10, func() {
		escaped, _ := EscapePropertyName("plain_name")
		got = UnescapePropertyName(escaped)
	}))
	require.Equal(t, "plain_name", got)
}

func TestCopyingReadOnlyPropertiesNamesParts(t *testing.T) {
	v := View{Message: &amqp.Message{Properties: &amqp.MessageProperties{UserID: []byte("me")}, Value: int32(1)}}
	names, err := v.PropertyNames()
	require.NoError(t, err)
	require.Equal(t, []string{"JMSXDeliveryCount", "JMSXUserID", "JMS_AMQP_TYPED_ENCODING"}, names)
	for _, name := range names {
		require.ErrorContains(t, Editor{}.SetProperty(new(amqp.Message), name, v.Property(name)), "View.Parts", name)
	}
}
