package schemaregistry

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/encoding/protowire"
)

type vector struct {
	Name, Format, Want string
	Data               []byte
}

// seedVectors registers the schemas of testdata/vectors.json and returns its records. If asText is set, Protobuf
// schemas are .proto files, as Confluent's registry returns them, instead of descriptors, as the client sent them.
func seedVectors(t testing.TB, registry *srfake.Registry, asText bool) []vector {
	text, err := os.ReadFile("testdata/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Schemas []struct {
			sr.SubjectSchema
			Text string
		}
		Records []vector
	}
	if err := json.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for range 3 { // A schema can be seeded only after its references.
		for _, s := range file.Schemas {
			ready := !registry.SubjectExists(s.Subject)
			for _, ref := range s.References {
				ready = ready && registry.SubjectExists(ref.Subject)
			}
			if asText && s.Type == sr.TypeProtobuf {
				s.Schema.Schema = s.Text
			}
			if ready {
				registry.SeedSchema(s.Subject, s.Version, s.ID, s.Schema)
			}
		}
	}
	return file.Records
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// newTestDecoder returns a decoder that calls h without a network, and the number of its requests.
func newTestDecoder(t testing.TB, h http.Handler) (*Decoder, *atomic.Int64) {
	requests := new(atomic.Int64)
	registry, err := NewClient(Config{URL: "http://registry.test", Transport: transportFunc(
		func(r *http.Request) (*http.Response, error) {
			requests.Add(1)
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if err := r.Context().Err(); err != nil {
				return nil, err
			}
			return w.Result(), nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	return NewDecoder(registry), requests
}

// serveSchema responds to every request with s.
func serveSchema(s sr.Schema) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(s) }
}

func avroText(text string) sr.Schema { return sr.Schema{Schema: text} }

func protoText(text string) sr.Schema {
	return sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; ` + text}
}

func encode(id uint32, payload string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, id), payload...)
}

func long(v int64) string { return string(binary.AppendVarint(nil, v)) }

func field(number protowire.Number, value string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
}

func parseJSON(t *testing.T, text []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

func TestDecodeConfluentVectors(t *testing.T) {
	for _, asText := range []bool{false, true} {
		registry := srfake.NewRegistry()
		d, _ := newTestDecoder(t, registry.Handler())
		for _, v := range seedVectors(t, registry, asText) {
			t.Run(fmt.Sprintf("%s/text=%v", v.Name, asText), func(t *testing.T) {
				got, err := d.Decode(t.Context(), v.Data)
				if err != nil {
					t.Fatal(err)
				}
				same := string(got.JSON) == v.Want
				if v.Format == "protobuf" { // Python prints default values last.
					same = reflect.DeepEqual(parseJSON(t, got.JSON), parseJSON(t, []byte(v.Want)))
				}
				if !same || got.Format != v.Format || got.SchemaID != int(binary.BigEndian.Uint32(v.Data[1:])) {
					t.Errorf("got %s schema %d\n%s\nwant %s\n%s", got.Format, got.SchemaID, got.JSON, v.Format, v.Want)
				}
			})
		}
	}
}

func TestDecodeEdgeCases(t *testing.T) {
	local := filepath.Join(t.TempDir(), "local.proto")
	if err := os.WriteFile(local, []byte(`syntax = "proto3"; message Local {}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(local))
	doubling := `{"type":"record","name":"R0","fields":[]}`
	for i := 1; i < 60; i++ {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"%s","type":%s},{"name":"b","type":"R%d"}]}`,
			i, strings.Repeat("a", 100), doubling, i-1)
	}
	var nested, nestedAny string
	for range 1000 {
		nested, nestedAny = field(1, nested), field(1, "x/google.protobuf.Any")+field(2, nestedAny)
	}
	nulls := `{"type":"array","items":"null"}`
	tree := protoText(`message M { repeated M m = 1; repeated bool b = 2; }`)
	holder := protoText(`import "google/protobuf/any.proto"; message M { google.protobuf.Any a = 1; }`)
	jsonSchema := sr.Schema{Type: sr.TypeJSON, Schema: `{"$ref":"http://other.test/schema"}`}
	for _, c := range []struct {
		name               string
		schema             sr.Schema
		payload, want, err string
	}{
		{"Avro null", avroText(`"null"`), "", `null`, ""},
		{"Avro sized blocks", avroText(`{"type":"array","items":"int"}`), "\x03\x04\x02\x04\x02\x06\x00", `[1,2,3]`, ""},
		{"Avro hyphen", avroText(`{"type":"enum","name":"a-b.E","symbols":["X"]}`), "\x00", `"X"`, ""},
		{
			"Avro UUID", avroText(`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`), "0123456789abcdef",
			`"30313233-3435-3637-3839-616263646566"`, "",
		},
		{"Avro trailing bytes", avroText(`"int"`), "\x02\x02", "", "1 trailing bytes"},
		{"Avro huge string", avroText(`"string"`), long(1 << 60), "", "unexpected EOF"},
		{"Avro negative length", avroText(`"string"`), long(-1), "", "unexpected EOF"},
		{"Avro invalid text", avroText(`"string"`), "\x02\xff", "", "not UTF-8"},
		{"Avro union index", avroText(`["null"]`), "\x02", "", "out of range"},
		{"Avro zero-width elements", avroText(nulls), long(1<<62) + "\x00", "", "exceeds"},
		{"Avro minimum count", avroText(nulls), long(-1<<63) + "\x00\x00", "", "exceeds"},
		{
			"Avro nested zero-width elements", avroText(`{"type":"array","items":` + nulls + `}`),
			long(1e5) + strings.Repeat(long(4000)+"\x00", 1e5) + "\x00", "", "exceeds",
		},
		{"Avro exponential schema", avroText(doubling), "", "", "exceeds"},
		{
			"Avro deep nesting", avroText(`{"type":"record","name":"L","fields":[{"name":"n","type":["null","L"]}]}`),
			strings.Repeat("\x02", 1<<20), "", "levels deep",
		},
		{"Avro invalid schema", avroText(`"Missing"`), "", "", "invalid avro schema"},
		{
			"Protobuf as Confluent prints it", protoText(`import "confluent/meta.proto"; import "confluent/type/decimal.proto";
			message M { repeated .M.TagsEntry tags = 1; confluent.type.Decimal d = 2
				[(confluent.field_meta) = { params: [ { key: "scale", value: "2" } ] }];
				message TagsEntry { option map_entry = true; string key = 1; string value = 2; } }`),
			"\x00" + field(1, field(1, "k")+field(2, "v")), `{"tags":{"k":"v"}}`, "",
		},
		{
			"Protobuf 2 group and extension",
			sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto2";
			message M { optional group G = 1 { optional int32 n = 1 [default = 3]; } extensions 2; }
			extend M { optional string e = 2; }`},
			"\x00\x0b\x08\x01\x0c" + field(2, "x"), `{"G":{"n":1},"[e]":"x"}`, "",
		},
		{"Protobuf unknown field", tree, "\x00\x18\x01", "", "no field 3"},
		{"Protobuf wire type", tree, "\x00\x08\x01", "", "wire type"},
		{"Protobuf no indexes", tree, "", "", "message indexes"},
		{"Protobuf huge index count", tree, long(1 << 40), "", "message indexes"},
		{"Protobuf negative index", tree, long(1) + long(-1), "", "no message at"},
		{"Protobuf huge length", tree, "\x00\x0a\xff\xff\xff\xff\x0f", "", "unexpected EOF"},
		{"Protobuf deep nesting", tree, "\x00" + nested, "", "levels deep"},
		{"Protobuf deep groups", tree, "\x00" + strings.Repeat("\x0b", 1<<20), "", "invalid protobuf payload"},
		{"Protobuf deep Any", holder, "\x00" + field(1, nestedAny), "", "levels deep"},
		{"Protobuf Any URL", holder, "\x00" + field(1, field(1, "http://other.test/T")), "", "not in the schema"},
		{"Protobuf empty messages", tree, "\x00" + strings.Repeat(field(1, ""), 4<<20), "", "exceeds"},
		{"Protobuf packed values", tree, "\x00" + field(2, strings.Repeat("\x01", 8<<20)), "", "exceeds"},
		{"Protobuf local import", protoText(`import "local.proto"; message M { Local l = 1; }`), "\x00", "", "not among"},
		{"Protobuf name conflict", protoText(`message M {} enum E { X = 0; } enum F { X = 0; }`), "\x00", "", `"X" already defined`},
		{"Protobuf deep schema", protoText("option (a) = " + strings.Repeat("{a", 1<<20)), "\x00", "", "blocks"},
		{"JSON whitespace", jsonSchema, "{ \"n\":\n18446744073709551616.0 }", `{"n":18446744073709551616.0}`, ""},
		{"JSON empty", jsonSchema, "", "", "invalid json payload"},
		{"JSON deep nesting", jsonSchema, strings.Repeat("[", 1<<20), "", "depth"},
		{"huge schema", avroText(strings.Repeat(" ", maxSchemaBytes)), "", "", "exceeds 4 MiB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, requests := newTestDecoder(t, serveSchema(c.schema))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got, err := d.Decode(t.Context(), encode(1, c.payload))
			runtime.ReadMemStats(&after)
			if string(got.JSON) != c.want || (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) ||
				errors.Is(err, ErrNotEncoded) {
				t.Errorf("got %.200s, %v; want %s, %s", got.JSON, err, c.want, c.err)
			}
			if n := after.TotalAlloc - before.TotalAlloc; n > 8*MaxDecodedBytes || requests.Load() != 1 {
				t.Errorf("allocated %d MiB and sent %d requests", n>>20, requests.Load())
			}
		})
	}
}

func TestProtobufMessageIndexes(t *testing.T) {
	const siblings = `message A { string a = 1; } enum E { X = 0; } message B { string b = 1; } }`
	const entry = `message TagsEntry { option map_entry = true; string key = 1; string value = 2; }`
	for text, want := range map[string][]string{
		`package p; message M { map<string, string> tags = 1; `: {`{"a":"x"}`, `{"b":"x"}`, ""},
		`message M { repeated TagsEntry tags = 1; ` + entry:     {"", `{"a":"x"}`, `{"b":"x"}`},
	} {
		d, _ := newTestDecoder(t, serveSchema(protoText(text+siblings)))
		for i, want := range want {
			got, err := d.Decode(t.Context(), encode(1, long(2)+long(0)+long(int64(i))+field(1, "x")))
			if string(got.JSON) != want {
				t.Errorf("%s: index %d: got %s, %v; want %s", text, i, got.JSON, err, want)
			}
		}
	}
}

func TestProtobufThatProtocRejects(t *testing.T) {
	for _, text := range []string{
		`import "validate/validate.proto"; message M { string s = 1 [(validate.rules).string.min_len = 1]; }`,
		`option (a) = 1; option b = 2; message M { option (c) = 3; oneof o { option (d) = 4; string s = 1; } }`,
		`message M { string s = 1 [packed = true, default = "y", deprecated = true, deprecated = true]; }`,
		`message M { string s = 1; } service S { rpc Get(Missing) returns (M); }`,
		`message M { string s = 1; } enum E { option (a) = 1; X = 0 [(b) = 2]; }`,
		`import "google/protobuf/any.proto"; import "google/protobuf/any.proto"; message M { string s = 1; }`,
	} {
		d, _ := newTestDecoder(t, serveSchema(protoText(text)))
		if got, err := d.Decode(t.Context(), encode(1, "\x00"+field(1, "x"))); string(got.JSON) != `{"s":"x"}` {
			t.Errorf("%s: got %s, %v", text, got.JSON, err)
		}
	}
}

// Java's parser accepts each of these fields, with the settings of Confluent's deserializer.
func TestAvroThatJavaAccepts(t *testing.T) {
	for _, c := range []struct{ field, payload, want string }{
		{`"type":"int","default":null`, "\x02", `1`},
		{`"type":["null","int"],"default":"null"`, "\x02\x02", `1`},
		{`"type":{"type":"array","items":"int"},"default":"[]"`, "\x00", `[]`},
		{`"type":"int" /* a "comment" */, "doc":"http://a/*b" // another` + "\n", "\x02", `1`},
		{`"type":"int","order":"ASCENDING"`, "\x02", `1`},
		{`"type":"int","doc":["a"]`, "\x02", `1`},
		{`"type":"int","aliases":["f","a b"]`, "\x02", `1`},
		{`"type":"int","Type":"string","size":"big","symbols":1`, "\x02", `1`},
		{`"type":"string","type":"int"`, "\x02", `1`},
		{`"type":{"type":"int","name":1,"items":"x","fields":2}`, "\x02", `1`},
		{`"type":{"type":"int","logicalType":7}`, "\x02", `1`},
		{`"type":{"type":"int","logicalType":"decimal","precision":4}`, "\x02", `1`},
		{`"type":{"type":"bytes","logicalType":"decimal"}`, "\x02a", `"YQ=="`},
		{`"type":{"type":"bytes","logicalType":"decimal","precision":"4","scale":"2"}`, "\x02a", `"YQ=="`},
		{`"type":{"type":"bytes","logicalType":"decimal","precision":1,"scale":2}`, "\x02a", `"YQ=="`},
		{`"type":{"type":"fixed","name":"F","size":0}`, "", `""`},
		{`"type":{"type":"enum","name":"E","namespace":null,"symbols":["é"],"default":null}`, "\x00", `"é"`},
		{`"type":["int",{"type":"enum","name":"E","symbols":[]}]`, "\x00\x02", `1`},
		{`"type":["null",{"type":"R"}]`, "\x02\x00", `{"f":null}`},
		{`"type":{"type":"array","items":[]}`, "\x00", `[]`},
	} {
		d, _ := newTestDecoder(t, serveSchema(avroText(`{"type":"record","name":"R","fields":[{"name":"f",`+c.field+`}]}`)))
		if got, err := d.Decode(t.Context(), encode(1, c.payload)); string(got.JSON) != `{"f":`+c.want+`}` {
			t.Errorf("%s: got %s, %v; want %s", c.field, got.JSON, err, c.want)
		}
	}
}

func TestDataWithoutHeader(t *testing.T) {
	d, requests := newTestDecoder(t, serveSchema(avroText(`"null"`)))
	for _, data := range [][]byte{nil, {}, {0, 0, 0, 1}, []byte("plain text"), encode(1<<31, "")} {
		if _, err := d.Decode(t.Context(), data); err != ErrNotEncoded || requests.Load() > 0 {
			t.Errorf("%q: got %v after %d requests", data, err, requests.Load())
		}
	}
}

func TestReferenceFailures(t *testing.T) {
	endless := func(w http.ResponseWriter, r *http.Request) {
		refs := []sr.SchemaReference{{Name: fmt.Sprint(rand.Uint64()), Subject: "s", Version: 1}}
		serveSchema(sr.Schema{Schema: `"null"`, References: refs})(w, r)
	}
	missing := func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/subjects") {
			srfake.NewRegistry().Handler().ServeHTTP(w, r)
			return
		}
		endless(w, r)
	}
	cycle := protoText(`import "a.proto"; message M {}`)
	cycle.References = []sr.SchemaReference{{Name: "a.proto", Subject: "a", Version: 1}}
	for want, h := range map[string]http.HandlerFunc{"1000 schemas": endless, "HTTP 404": missing, "cycle": serveSchema(cycle)} {
		d, _ := newTestDecoder(t, h)
		if _, err := d.Decode(t.Context(), encode(1, "")); !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, ErrNotEncoded) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestUnknownIDsCostFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := srfake.NewRegistry()
		d, requests := newTestDecoder(t, registry.Handler())
		for i := range uint32(10_000) {
			for _, id := range []uint32{7, 1<<30 + i} {
				if _, err := d.Decode(t.Context(), encode(id, "")); !errors.Is(err, ErrNotEncoded) {
					t.Fatal(err)
				}
			}
		}
		if n := requests.Load(); n != 1+maxMisses {
			t.Errorf("%d requests", n)
		}
		registry.SeedSchema("a", 1, 6, avroText(`"null"`))
		if _, err := d.Decode(t.Context(), encode(6, "")); err != nil {
			t.Errorf("unknown IDs blocked a real schema: %v", err)
		}
		registry.SeedSchema("b", 1, 7, avroText(`"int"`))
		time.Sleep(failureTTL)
		if _, err := d.Decode(t.Context(), encode(7, "\x00")); err != nil {
			t.Errorf("a failure did not expire: %v", err)
		}
	})
}

func TestUnavailableRegistryBacksOff(t *testing.T) {
	for name, fail := range map[string]http.HandlerFunc{
		"hung":       func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"overloaded": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"wrong path": http.NotFound,
	} {
		synctest.Test(t, func(t *testing.T) {
			handler := serveSchema(avroText(`"null"`))
			healthy := handler
			d, requests := newTestDecoder(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler(w, r) }))
			_, _ = d.Decode(t.Context(), encode(1, ""))
			handler = fail
			for i := range uint32(600) {
				time.Sleep(time.Second)
				if _, err := d.Decode(t.Context(), encode(2+i, "")); !errors.Is(err, ErrUnavailable) {
					t.Fatalf("%s: %v", name, err)
				}
			}
			if _, err := d.Decode(t.Context(), encode(1, "")); err != nil || requests.Load() > 15 {
				t.Errorf("%s: %d requests; cached schema: %v", name, requests.Load(), err)
			}
			handler = healthy
			time.Sleep(maxBackoff)
			if _, err := d.Decode(t.Context(), encode(2, "")); err != nil {
				t.Errorf("%s: after recovery: %v", name, err)
			}
		})
	}
}

func TestConcurrentCallersShareOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, requests := newTestDecoder(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(2 * time.Second)
			serveSchema(avroText(`"null"`))(w, r)
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := d.Decode(ctx, encode(1, "")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the caller's timeout", err)
		}
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				if _, err := d.Decode(t.Context(), encode(1, "")); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if requests.Load() != 1 {
			t.Errorf("%d requests", requests.Load())
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	for size, want := range map[int]int{1: maxSchemas, maxSchemaBytes: maxCachedBytes / maxSchemaBytes} {
		c := &cache{store: newStore()}
		for id := range 5000 {
			c.put(id, &compiledSchema{size: size}, nil)
			c.put(id+5000, nil, ErrUnknownSchema)
		}
		if c.schemas.Len() != want || c.bytes != want*size || c.failures.Len() != maxFailures {
			t.Errorf("%d schemas of %d bytes in total, and %d failures", c.schemas.Len(), c.bytes, c.failures.Len())
		}
	}
}

func TestTLSAndCredentials(t *testing.T) {
	registry := srfake.NewRegistry(srfake.WithAuth("Basic YWxpY2U6c2VjcmV0"))
	registry.SeedSchema("a", 1, 1, avroText(`"null"`))
	server := httptest.NewTLSServer(registry.Handler())
	defer server.Close()
	trust := server.Client().Transport
	for want, c := range map[string]Config{
		"<nil>":       {"http://127.0.0.1:1, " + server.URL, "alice", "secret", trust, 0},
		"HTTP 40":     {URL: strings.Replace(server.URL, "//", "//bob:secret@", 1), Transport: trust},
		"certificate": {server.URL, "alice", "secret", nil, 0},
		"invalid":     {URL: "file://bob:secret@host/schemas"},
	} {
		registry, err := NewClient(c)
		if err == nil {
			_, err = NewDecoder(registry).Decode(t.Context(), encode(1, ""))
		}
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	registry := srfake.NewRegistry()
	d, _ := newTestDecoder(f, registry.Handler())
	for _, v := range seedVectors(f, registry, true) {
		f.Add(v.Data)
		_, _ = d.Decode(f.Context(), v.Data) // Cache the schema before unknown IDs suspend lookups.
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		v, err := d.Decode(t.Context(), data)
		if err == nil && (!json.Valid(v.JSON) || !utf8.Valid(v.JSON) || bytes.Contains(v.JSON, []byte("\n"))) {
			t.Errorf("invalid JSON %q", v.JSON)
		}
		if err != nil && strings.Contains(err.Error(), "unsupported schema") {
			t.Errorf("recovered from a panic: %v", err)
		}
	})
}
