package amqptest

import "github.com/Azure/go-amqp"

// RabbitManagement is the address of RabbitMQ's management node.
const RabbitManagement = "/management"

// manage answers a request on its connection's link from the management node.
func (l *link) manage(encoded []byte) {
	var request amqp.Message
	if request.UnmarshalBinary(encoded) != nil {
		return
	}
	status, body := "200", any(map[string]any{})
	if manage := l.conn.broker.Manage; manage != nil {
		fields, _ := request.Value.(map[string]any)
		status, body = manage(*request.Properties.Subject, *request.Properties.To, fields)
	}
	reply, err := (&amqp.Message{Properties: &amqp.MessageProperties{Subject: &status}, Value: body}).MarshalBinary()
	if status == "" || err != nil {
		return
	}
	for _, replies := range l.conn.links {
		if replies.Receiver && replies.Address == RabbitManagement {
			replies.send(message{body: reply}, true)
		}
	}
}
