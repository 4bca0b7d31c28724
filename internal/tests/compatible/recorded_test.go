package compatible

import (
	"bytes"
	"encoding/base64"
	"encoding/gob"
	"encoding/json"
	"encoding/xml"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

const storedDir = "../../../testdata/stored/"

var release = flag.String("record", "", "record this tree's encodings as those of the named release")

// A record holds what a release wrote, and what the same release loaded from that.
type record struct {
	Shape  string // a key of shapes
	Format string
	Data   string            // gob is in base64
	Loaded map[string]string // the result of contents
}

func TestRecorded(t *testing.T) {
	if *release != "" {
		writeRecords(t, storedDir+*release+".jsonl")
	}
	files, err := filepath.Glob(storedDir + "*.jsonl")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	types := shapes()
	for _, file := range files {
		lines, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotEmpty(t, lines, file)
		for line := range bytes.Lines(lines) {
			var r record
			require.NoError(t, json.Unmarshal(line, &r), file)
			t.Run(filepath.Base(file)+"/"+r.Shape+"/"+r.Format, func(t *testing.T) {
				require.Contains(t, types, r.Shape)
				v := reflect.New(types[r.Shape])
				if r.Shape == "Opt/embedded" && strings.Contains(r.Data, "<Own>") { // needs the edit in docs/connecting.md#embedded-types
					require.ErrorContains(t, decode(r.Format, r.Data, v.Interface()), `"Own": unknown in an Opt`)
					v = reflect.New(types["Opt/named"])
				}
				require.NoError(t, decode(r.Format, r.Data, v.Interface()))
				require.Equal(t, r.Loaded, contents(v.Elem()), "loaded from %s", r.Data)
			})
		}
	}
}

// shapes returns the structs in which a program can hold each type, by name.
func shapes() map[string]reflect.Type {
	all := map[string]reflect.Type{}
	for _, e := range embedders() {
		embedder := reflect.TypeOf(e)
		held, own := embedder.Field(0), embedder.Field(1)
		named := func(t reflect.Type) reflect.Type {
			return reflect.StructOf([]reflect.StructField{{Name: "Field", Type: t}, own})
		}
		all[held.Name+"/embedded"] = embedder
		all[held.Name+"/named"] = named(held.Type)
		if held.Type.Kind() == reflect.Uint8 { // encoders have special rules for bytes and for keys
			all[held.Name+"/slice"] = named(reflect.SliceOf(held.Type))
			all[held.Name+"/map"] = named(reflect.MapOf(held.Type, held.Type))
		}
	}
	return all
}

func encode(format string, v any) (string, error) {
	var b bytes.Buffer
	switch format {
	case "json":
		data, err := json.Marshal(v)
		return string(data), err
	case "xml":
		err := xml.NewEncoder(&b).EncodeElement(v, xml.StartElement{Name: xml.Name{Local: "stored"}})
		return b.String(), err
	default:
		err := gob.NewEncoder(&b).Encode(v)
		return base64.StdEncoding.EncodeToString(b.Bytes()), err
	}
}

func decode(format, data string, v any) error {
	switch format {
	case "json":
		return json.Unmarshal([]byte(data), v)
	case "xml":
		return xml.Unmarshal([]byte(data), v)
	default:
		return gob.NewDecoder(base64.NewDecoder(base64.StdEncoding, strings.NewReader(data))).Decode(v)
	}
}

// contents returns what a program can see in v, by path. It leaves out zero values, so that a field
// added by a later release makes no difference.
func contents(v reflect.Value) map[string]string {
	found := map[string]string{}
	var visit func(path string, v reflect.Value)
	visit = func(path string, v reflect.Value) {
		switch {
		case v.IsZero():
		case isOpt(v.Type()):
			found[path] = "set"
			visit(path+".Get", v.MethodByName("Get").Call(nil)[0])
		case v.Type() == reflect.TypeFor[amqpjms.ID](), v.Type() == reflect.TypeFor[amqpjms.Selector]():
			found[path] = fmt.Sprint(v)
		case v.Type() == reflect.TypeFor[time.Time]():
			found[path] = v.Interface().(time.Time).UTC().Format(time.RFC3339Nano)
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				if f := v.Type().Field(i); f.IsExported() {
					visit(path+"."+f.Name, v.Field(i))
				}
			}
		case v.Kind() == reflect.Slice:
			for i := range v.Len() {
				visit(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
			}
		default:
			found[path] = fmt.Sprintf("%#v", v)
		}
	}
	visit("", v)
	return found
}

func isOpt(t reflect.Type) bool { return strings.HasPrefix(t.Name(), "Opt[") }

// writeRecords writes a new file with each shape in each format that can both write and load it.
func writeRecords(t *testing.T, name string) {
	require.NoFileExists(t, name, "a release is recorded only once")
	var lines bytes.Buffer
	out := json.NewEncoder(&lines)
	out.SetEscapeHTML(false)
	types := shapes()
	for _, shape := range slices.Sorted(maps.Keys(types)) {
		for _, format := range []string{"json", "xml", "gob"} {
			written, loaded := reflect.New(types[shape]), reflect.New(types[shape])
			fill(t, written.Elem(), "")
			data, err := encode(format, written.Interface())
			if err == nil {
				err = decode(format, data, loaded.Interface())
			}
			if err != nil {
				t.Logf("%s cannot be stored as %s: %v", shape, format, err)
				continue
			}
			require.NoError(t, out.Encode(record{shape, format, data, contents(loaded.Elem())}))
		}
	}
	require.NoError(t, os.WriteFile(name, lines.Bytes(), 0o644))
}

// fill sets all data in v to values other than zero. A string gets the name of its field.
func fill(t *testing.T, v reflect.Value, name string) {
	var err error
	switch p := v.Addr().Interface().(type) {
	case *amqpjms.ID:
		*p, err = amqpjms.ParseID("ID:AMQP_BINARY:ABCD")
	case *amqpjms.Selector:
		*p, err = amqpjms.ParseSelector("a < 1")
	case *amqpjms.GroupKey:
		*p, err = amqpjms.GroupKeyFrom(name)
	case *amqpjms.Value:
		*p = amqpjms.ValueOf(name, int32(7))
	case *time.Time:
		*p = time.UnixMilli(1_800_000_000_123).UTC()
	case *any:
		*p = name
	case *string:
		*p = name
	case *bool:
		*p = true
	default:
		fillByKind(t, v, name)
	}
	require.NoError(t, err)
}

func fillByKind(t *testing.T, v reflect.Value, name string) {
	filled := func(of reflect.Type) reflect.Value {
		element := reflect.New(of).Elem()
		fill(t, element, name)
		return element
	}
	switch {
	case v.CanInt():
		v.SetInt(int64(len(name)))
	case v.CanUint():
		v.SetUint(2)
	case isOpt(v.Type()): // reflect cannot call Some
		data, err := json.Marshal(filled(v.MethodByName("Get").Type().Out(0)).Interface())
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, v.Addr().Interface()))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				fill(t, v.Field(i), f.Name)
			}
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, filled(v.Type().Elem())))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(filled(v.Type().Key()), filled(v.Type().Elem()))
	}
}
