package amqpjms

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// MarshalJSON returns the JSON of the value, or {} if it is unset.
func (o Opt[T]) MarshalJSON() ([]byte, error) {
	if !o.ok {
		return []byte("{}"), nil
	}
	return json.Marshal(&o.v)
}

// UnmarshalJSON reads the JSON of a T. It reads {} and null as unset, even if a T could have written
// them. On error it leaves o unchanged.
func (o *Opt[T]) UnmarshalJSON(data []byte) error {
	var compact bytes.Buffer
	if err := json.Compact(&compact, data); err != nil {
		return err
	}
	var read Opt[T]
	if text := compact.String(); text != "{}" && text != "null" {
		if err := json.Unmarshal(data, &read.v); err != nil {
			return err
		}
		read.ok = true
	}
	*o = read
	return nil
}

// valueJSON is the JSON of a Value.
type valueJSON struct {
	Type    string          `json:",omitzero"`
	Value   json.RawMessage `json:",omitzero"`
	Encoded []byte          `json:",omitzero"`
	Error   string          `json:",omitzero"`
}

// MarshalJSON shows the value with its AMQP type, as in {"Type":"int","Value":7}, or {} if it is
// absent. In place of Value, one that JSON cannot express has Encoded, its AMQP encoding, and a
// malformed one has Error. The JSON is for logs and reports: it does not load into a Value.
func (v Value) MarshalJSON() ([]byte, error) {
	if !v.exists {
		return []byte("{}"), nil
	}
	content, err := v.Raw()
	if err != nil {
		return json.Marshal(valueJSON{Error: err.Error()})
	}
	out := valueJSON{Type: v.Type()}
	if _, encoded := content.(RawValue); !encoded && !v.s.isText() && v.s.typ != wire.Timestamp {
		out.Value, _ = json.Marshal(content) // fails for NaN, and for keys that are not strings
	}
	if out.Value == nil {
		if text, err := v.Text(); err == nil {
			out.Value, _ = json.Marshal(text)
		} else if out.Encoded, err = appendAny(nil, v.label(), v.encoded(), 0); err != nil {
			out = valueJSON{Error: err.Error()}
		}
	}
	return json.Marshal(out)
}

// MarshalJSON shows the key with its type and its text, as in {"Type":"string","Value":"a"}, or {}
// for no group. The JSON is for logs and reports: it does not load into a GroupKey.
func (k GroupKey) MarshalJSON() ([]byte, error) {
	if k.IsZero() {
		return []byte("{}"), nil
	}
	text := k.text
	if k.kind != wire.String {
		text = k.String()
		text = text[strings.IndexByte(text, ' ')+1:] // without the type
	}
	return json.Marshal(struct{ Type, Value string }{k.kind.String(), text})
}
