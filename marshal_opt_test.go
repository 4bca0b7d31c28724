package amqpjms

import (
	"database/sql/driver"
	"encoding/gob"
	"encoding/json"
	"encoding/xml"
	"flag"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func testOptColumn[T comparable](t *testing.T, v T, column driver.Value) {
	t.Helper()
	for o, want := range map[Opt[T]]driver.Value{Some(v): column, {}: nil} {
		got, err := driver.DefaultParameterConverter.ConvertValue(o)
		require.NoError(t, err)
		assert.Equal(t, want, got)
		read := Some(v)
		require.NoError(t, read.Scan(want))
		assert.Equal(t, o, read)
	}
}

func TestOptInADatabase(t *testing.T) {
	testOptColumn(t, "", "")
	testOptColumn(t, "unset", "unset")
	testOptColumn(t, false, false)
	testOptColumn(t, uint8(0), int64(0))
	testOptColumn(t, int32(-1), int64(-1))
	testOptColumn(t, uint32(math.MaxUint32), int64(math.MaxUint32))
	testOptColumn(t, TextMessage, int64(TextMessage))
	assert.Error(t, errorOnly(Some(Header{}).Value()))

	o := Some[uint8](7)
	for _, wrong := range []any{int64(256), int64(-1), 1.5, "x"} {
		assert.Error(t, o.Scan(wrong), wrong)
		assert.Equal(t, Some[uint8](7), o)
	}
	assert.ErrorContains(t, struct{ *Opt[int] }{}.Scan(nil), "embed a type of your own")
}

func testOptSet[T comparable](t *testing.T, values map[string]T, refused ...string) {
	t.Helper()
	var o Opt[T]
	for text, want := range values {
		require.NoError(t, o.Set(text))
		assert.Equal(t, Some(want), o, text)
	}
	before := o
	for _, text := range refused {
		err := o.Set(text)
		require.ErrorAs(t, err, new(*ValueError), text)
		assert.Less(t, len(err.Error()), 300)
		assert.Equal(t, before, o, text)
	}
	require.NoError(t, o.Set(""))
	assert.Zero(t, o)
}

func TestOptSet(t *testing.T) {
	testOptSet(t, map[string]uint8{"0": 0, "010": 10, " 9\n": 9}, "256", "-1", "1.5", "high", " ", `""`, strings.Repeat("7", 5000))
	testOptSet(t, map[string]uint32{"4294967295": math.MaxUint32}, "4294967296", "30s")
	testOptSet(t, map[string]int32{"-1": -1}, "2147483648")
	testOptSet(t, map[string]float64{"1.5": 1.5}, "x")
	testOptSet(t, map[string]bool{"false": false, "TRUE": true}, "yes")
	testOptSet(t, map[string]string{" a ": " a ", "unset": "unset", `"a"`: `"a"`, `""`: "", `"`: `"`, `""""`: `""`})
	testOptSet(t, map[string]time.Duration{"30s": 30 * time.Second}, "30")
	testOptSet(t, map[string]DeliveryMode{"persistent": Persistent}, "durable")
	testOptSet(t, map[string]Header{`{"Priority":0}`: {Priority: Some[uint8](0)}}, "9")
	assert.ErrorContains(t, struct{ *Opt[int] }{}.Set("1"), "embed a type of your own")

	var p Producer
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.Var(&p.Priority, "priority", "")
	flags.Var(&p.WireTTL, "ttl", "")
	require.NoError(t, flags.Parse([]string{"-priority", "0"}))
	assert.Equal(t, Producer{Priority: Some[uint8](0)}, p)
}

func TestGobRefusesAnOpt(t *testing.T) {
	type embedder struct {
		Opt[int]
		Own int
	}
	for _, v := range []any{
		Some(1), Opt[int]{}, embedder{Some(1), 2}, []Opt[int]{Some(1)}, map[string]Opt[int]{"a": Some(1)},
		Header{}, Producer{}, Stamp{}, Message{}, Change{}, Answer{},
	} {
		assert.ErrorContains(t, gob.NewEncoder(io.Discard).Encode(v), "has no exported fields", "%T", v)
	}
}

func testOptXML[T comparable](t *testing.T, values ...T) {
	t.Helper()
	type holder struct {
		Attribute Opt[T] `xml:",attr"`
		Element   Opt[T]
	}
	all := []holder{{}}
	for _, v := range values {
		all = append(all, holder{Some(v), Some(v)})
	}
	for _, want := range all {
		var b strings.Builder
		require.NoError(t, xml.NewEncoder(&b).EncodeElement(want, xml.StartElement{Name: xml.Name{Local: "h"}}))
		got := all[len(all)-1]
		require.NoError(t, xml.Unmarshal([]byte(b.String()), &got))
		assert.Equal(t, want, got, b.String())
	}
}

func TestOptInXML(t *testing.T) {
	testOptXML(t, "", `"`, `""`, " ", "unset", "<a>\n")
	testOptXML(t, false, true)
	testOptXML[uint8](t, 0, 9)
	testOptXML[uint32](t, 0, math.MaxUint32)
	testOptXML[int32](t, 0, -1)
	testOptXML(t, TextMessage)
	testOptXML(t, 0, time.Second)
	testOptXML(t, ID{}, ulongID(7))
	testOptXML(t, Header{}, Header{Mode: Persistent, TTL: Some[uint32](0)})
	assert.Error(t, errorOnly(xml.Marshal(struct {
		XMLName xml.Name `xml:"h"`
		Element Opt[struct{ hidden int }]
	}{Element: Some(struct{ hidden int }{1})})))

	var p Producer
	require.NoError(t, xml.Unmarshal([]byte(`<p><Priority xmlns="a"> 9 </Priority><WireTTL/></p>`), &p))
	assert.Equal(t, Producer{Priority: Some[uint8](9)}, p)
	for _, wrong := range []string{`<Priority>high</Priority>`, `<Priority><v>9</v></Priority>`, `<Priority v="9"/>`} {
		assert.ErrorAs(t, xml.Unmarshal([]byte("<p>"+wrong+"</p>"), &p), new(*ValueError), wrong)
	}
}

func TestEmbeddedOptKeepsShadowedJSON(t *testing.T) {
	type shadowing struct {
		Opt[int]
		Own                        string
		MarshalJSON, UnmarshalJSON struct{} `json:"-"`
	}
	var loaded shadowing
	require.NoError(t, json.Unmarshal([]byte(`{"Own":"x"}`), &loaded))
	assert.Equal(t, "x", loaded.Own)
}
