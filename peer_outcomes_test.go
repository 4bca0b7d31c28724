package amqpjms

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
)

// Package clienttest checks the text that such an error gets.
func TestOnlyClassicsCloseForALargeMessageIsBlamedOnSize(t *testing.T) {
	const limit = 10 << 20
	decodeError := &amqp.Error{Condition: amqp.ErrCondDecodeError}
	closed := &amqp.ConnError{RemoteErr: decodeError}
	for name, row := range map[string]struct {
		peer Peer
		size int
		err  error
		want bool
	}{
		"over the limit":     {ActiveMQ(), limit + 1, closed, true},
		"at the limit":       {ActiveMQ(), limit, closed, false},
		"another product":    {Artemis(), limit + 1, closed, false},
		"another condition":  {ActiveMQ(), limit + 1, &amqp.ConnError{RemoteErr: &amqp.Error{Condition: amqp.ErrCondConnectionForced}}, false},
		"only the link ends": {ActiveMQ(), limit + 1, &amqp.LinkError{RemoteErr: decodeError}, false},
		"the network fails":  {ActiveMQ(), limit + 1, &amqp.ConnError{}, false},
		"no error":           {ActiveMQ(), limit + 1, nil, false},
	} {
		assert.Equal(t, row.want, row.peer.mayCloseForSize(row.size, row.err), name)
	}
}

func TestOnlyArtemisRefusesTheLoginOfAnOpenConnection(t *testing.T) {
	refusal := &amqp.Error{Condition: amqp.ErrCondUnauthorizedAccess, Description: "AMQ229031: Unable to validate user from 127.0.0.1:50000"}
	for _, peer := range []Peer{Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ(), {}} {
		assert.Equal(t, peer == Artemis(), peer.refusesLogin(refusal), peer.Product)
	}
}
