package amqpjms

import (
	"log/slog"
	"strings"
	"time"
)

// maxLogged is the number of bytes that a log shows of a field.
const maxLogged = 256

// LogValue returns the kind and the JMS header fields of the message for log/slog, and never its
// body, properties or annotations. It omits absent fields, shows unreadable ones as "(unreadable)",
// and cuts text after 256 bytes.
func (v View) LogValue() slog.Value {
	var attrs []slog.Attr
	text := func(key, s string, err error) {
		if err != nil {
			s = "(unreadable)" // the error could quote a property
		} else if len(s) > maxLogged {
			s = strings.ToValidUTF8(s[:maxLogged], "") + "…"
		}
		if s != "" {
			attrs = append(attrs, slog.String(key, s))
		}
	}
	destination := func(key string, read func() (Destination, error)) {
		if d, err := read(); err != nil || !d.IsZero() {
			text(key, d.String(), err)
		}
	}
	instant := func(key string, read func() (int64, error)) {
		if ms, err := read(); err != nil || ms != 0 { // not slog.Time, whose JSON ends with the year 9999
			text(key, time.UnixMilli(ms).UTC().Format(time.RFC3339Nano), err)
		}
	}

	kind, err := v.Kind()
	text("kind", kind.String(), err)
	id, err := v.MessageID()
	text("id", id.JMSMessageID(), err)
	id, err = v.CorrelationID()
	text("correlation_id", id.JMSCorrelationID(), err)
	destination("destination", v.Destination)
	destination("reply_to", v.ReplyTo)
	jmsType, err := v.Type()
	text("type", jmsType.Or(""), err)
	instant("timestamp", v.Timestamp)
	instant("expiration", v.Expiration)
	return slog.GroupValue(append(attrs,
		slog.String("mode", v.DeliveryMode().String()),
		slog.Int("priority", v.Priority()),
		slog.Int("delivery_count", int(v.DeliveryCount())))...)
}
