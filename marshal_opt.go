package amqpjms

import (
	"database/sql"
	"database/sql/driver"
	"encoding"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// A struct that embeds an Opt inherits its methods. An Opt has none for gob, which refuses it with an error, because
// gob would then silently drop that struct's own fields. Nor has it MarshalText, which JSON would use for a struct that
// shadows the JSON methods, and which slog would prefer to a String method that hides a secret.

// Value implements [driver.Valuer], so that an Opt can be an argument of a database query. An unset Opt is NULL.
func (o Opt[T]) Value() (driver.Value, error) {
	return sql.Null[T]{V: o.v, Valid: o.ok}.Value()
}

// Scan implements [sql.Scanner], and reads NULL as unset. On error it leaves o unchanged.
func (o *Opt[T]) Scan(src any) error {
	if o == nil {
		return errNilTarget()
	}
	var read sql.Null[T]
	if err := read.Scan(src); err != nil {
		return err
	}
	*o = Opt[T]{read.V, read.Valid}
	return nil
}

// Set reads a value from text, for flag.Var and envconfig: a string, a decimal number, a boolean, a duration such as
// "30s", the text form of a T that has one, or else JSON. Empty text is unset, so write an empty string as two double
// quotes. Likewise, a string that consists only of double quotes needs two more. On error, a *[ValueError], o does
// not change.
func (o *Opt[T]) Set(text string) error {
	if o == nil {
		return errNilTarget()
	}
	if text == "" {
		*o = Opt[T]{}
		return nil
	}
	if onlyQuotes(text) {
		text = strings.TrimPrefix(text, `""`)
	}
	var v T
	if err := parseInto(&v, text); err != nil {
		return optionalError[T](text, err)
	}
	*o = Some(v)
	return nil
}

// MarshalXML writes an element with the text form used by [Opt.Set], or returns an error if that would lose a part of
// the value.
func (o Opt[T]) MarshalXML(to *xml.Encoder, start xml.StartElement) error {
	a, err := o.MarshalXMLAttr(start.Name)
	if err != nil {
		return err
	}
	return to.EncodeElement(a.Value, start)
}

// MarshalXMLAttr is like [Opt.MarshalXML] for an attribute.
func (o Opt[T]) MarshalXMLAttr(name xml.Name) (xml.Attr, error) {
	if !o.ok {
		return xml.Attr{Name: name}, nil
	}
	text, err := textOfOptional(o.v)
	if onlyQuotes(text) {
		text += `""`
	}
	return xml.Attr{Name: name, Value: text}, err
}

// UnmarshalXMLAttr reads an attribute with the text form used by [Opt.Set].
func (o *Opt[T]) UnmarshalXMLAttr(a xml.Attr) error { return o.Set(a.Value) }

// UnmarshalXML reads an element with the text form used by [Opt.Set]. An element inside it is an error, as it may be
// a field of a struct that embeds the Opt, and would be lost.
func (o *Opt[T]) UnmarshalXML(from *xml.Decoder, start xml.StartElement) error {
	var element struct {
		Text       string     `xml:",chardata"`
		Children   []xml.Name `xml:",any"`
		Attributes []xml.Attr `xml:",any,attr"`
	}
	if err := from.DecodeElement(&element, &start); err != nil {
		return err
	}
	unknown := element.Children
	for _, a := range element.Attributes {
		if a.Name.Space == "" && a.Name.Local != "xmlns" { // the others belong to XML itself
			unknown = append(unknown, a.Name)
		}
	}
	if len(unknown) > 0 {
		return invalid("XML field", quote(unknown[0].Local), "unknown in an Opt "+ifEmbedded)
	}
	return o.Set(element.Text)
}

// textOfOptional returns the text from which parseInto reads v.
func textOfOptional[T comparable](v T) (string, error) {
	switch v := any(&v).(type) {
	case encoding.TextMarshaler:
		text, err := v.MarshalText()
		return string(text), err
	case *time.Duration:
		return v.String(), nil
	}
	switch r := reflect.ValueOf(&v).Elem(); { // not fmt, which would call the type's String method
	case r.Kind() == reflect.String:
		return r.String(), nil
	case r.Kind() == reflect.Bool:
		return strconv.FormatBool(r.Bool()), nil
	case r.CanInt():
		return strconv.FormatInt(r.Int(), 10), nil
	case r.CanUint():
		return strconv.FormatUint(r.Uint(), 10), nil
	case r.CanFloat():
		return strconv.FormatFloat(r.Float(), 'g', -1, r.Type().Bits()), nil
	}
	text, err := json.Marshal(&v)
	var read T
	if err == nil && (parseInto(&read, string(text)) != nil || !reflect.DeepEqual(read, v)) {
		err = invalid("optional value", fmt.Sprintf("of type %T", v), "has no text form that reads back whole")
	}
	return string(text), err
}

func onlyQuotes(text string) bool { return strings.Trim(text, `"`) == "" }

// optionalError returns the ValueError for text that is not a T.
func optionalError[T comparable](text string, err error) error {
	switch e := err.(type) {
	case *ValueError:
		return e
	case *strconv.NumError: // its text repeats the value at any length
		err = e.Err
	}
	return &ValueError{What: "optional " + reflect.TypeFor[T]().String(), Value: quote(text), Err: err}
}

// parseInto reads text for [Opt.Set]. Spaces matter only in a string, or to the type's own method.
func parseInto[T comparable](to *T, text string) (err error) {
	trimmed := strings.TrimSpace(text)
	switch to := any(to).(type) {
	case encoding.TextUnmarshaler:
		return to.UnmarshalText([]byte(text))
	case *time.Duration:
		if *to, err = time.ParseDuration(trimmed); err != nil {
			return errors.New("want a number with a unit, such as 30s")
		}
		return nil
	}
	switch v := reflect.ValueOf(to).Elem(); {
	case v.Kind() == reflect.String:
		v.SetString(text)
		return nil
	case v.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(trimmed)
		v.SetBool(b)
		return err
	case v.CanInt():
		n, err := strconv.ParseInt(trimmed, 10, v.Type().Bits())
		v.SetInt(n)
		return err
	case v.CanUint():
		n, err := strconv.ParseUint(trimmed, 10, v.Type().Bits())
		v.SetUint(n)
		return err
	case v.CanFloat():
		f, err := strconv.ParseFloat(trimmed, v.Type().Bits())
		v.SetFloat(f)
		return err
	}
	return json.Unmarshal([]byte(text), to)
}
