package copier

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/internal/tool/serde"
	"github.com/travisjeffery/jocko/jockotest"
)

// registerAllFormats returns an encoder for each format. Two schemas have references, and two are in other subjects than the topic's.
func (s *site) registerAllFormats() (encoders []*schemaregistry.Encoder) {
	s.register("money", "avro", `{"type":"record","name":"Money","fields":[{"name":"cents","type":"long","default":1}]}`)
	s.register("common", "protobuf", `syntax = "proto3"; message Empty {}`)
	for _, id := range []int{
		s.register("t-value", "avro", `{"type":"record","name":"Order","fields":[{"name":"text","type":"string"}]}`),
		s.register("t-value", "avro", `{"type":"record","name":"Order","fields":[{"name":"text","type":"string"},`+
			`{"name":"total","type":["null","Money"],"default":null}]}`, schemaregistry.Reference{Name: "Money", Subject: "money", Version: 1}),
		s.register("shop.Event", "protobuf", `syntax = "proto3"; import "c.proto"; message Event { string text = 1; Empty e = 2; }`,
			schemaregistry.Reference{Name: "c.proto", Subject: "common", Version: 1}),
		s.register("t-shop.Note", "json", `{"type":"object"}`),
	} {
		encoder, err := s.Registry.NewEncoder(s.t.Context(), schemaregistry.Selector{ID: id})
		check(s.t, err)
		encoders = append(encoders, encoder)
	}
	return encoders
}

func newRandomRecords(r *rand.Rand, encoders []*schemaregistry.Encoder, partitions int32) (all []*kgo.Record) {
	plain := func() []byte {
		binary := make([]byte, 1+r.IntN(40))
		for i := range binary {
			binary[i] = byte(r.Uint32())
		}
		return [][]byte{nil, {}, binary, binary, []byte("null"), []byte("\"a\\\n\r\u2028\ufeffü😀"), []byte(`{"payload":1,"offset":2}`), {0, 0, 0, 0, 0, 0, 0, 7}}[r.IntN(8)]
	}
	data := func() []byte {
		if r.IntN(2) == 0 {
			return plain()
		}
		encoded, err := encoders[r.IntN(len(encoders))].Encode(fmt.Appendf(nil, `{"text":"text %d"}`, r.Uint32()))
		if err != nil {
			panic(err)
		}
		return encoded
	}
	for range 300 {
		record := &kgo.Record{Partition: r.Int32N(partitions), Key: plain(), Value: data(), Timestamp: time.UnixMilli(r.Int64N(time.Now().UnixMilli()))}
		for range r.IntN(4) {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: []string{"h", "h", "", "\xff"}[r.IntN(4)], Value: plain()})
		}
		all = append(all, record)
	}
	return all
}

// describeDecoded is like describeBytes, but has a schema's fingerprint instead of its ID.
func (s *site) describeDecoded() func(*records.Record) string {
	d := serde.Deserializer{Key: serde.Schema, Value: serde.Schema, Registry: schemaregistry.NewDecoder(s.Registry), KeepsOriginal: true}
	return func(r *records.Record) string {
		decoded := d.Decode(s.t.Context(), r)
		if original := decoded.ValueDecoding.Original; original != nil {
			return fmt.Sprintf("%s %s %q", describeBytes(&decoded), original.Schema, original.Bytes[5:])
		}
		return describeBytes(&decoded)
	}
}

func TestRecordsSurviveAFile(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				source, other := newSite(t), newSite(t)
				other.register("unrelated-value", "avro", `"string"`)
				partitions := 1 + r.IntN(4)
				source.CreateTopic("t", partitions, jockotest.TopicConfig("retention.ms", "-1"))
				source.produce("t", newRandomRecords(r, source.registerAllFormats(), int32(partitions))...)

				var file bytes.Buffer
				check(t, ToFile(t.Context(), source.open("t"), &file, newOptions(), new(Counts)))
				for _, target := range []*site{source, other} {
					loaded, err := OpenFile(bytes.NewReader(file.Bytes()), "file", FileRange{Start: source.open("t").reader.Options.Start})
					check(t, err)
					_, err = target.copyTo(loaded, target.newTarget("loaded"))
					check(t, err)
				}
				_, err := other.copyTo(source.open("t"), other.newTarget("direct"))
				check(t, err)

				expectEqual(t, source.read("loaded", describeBytes), source.read("t", describeBytes))
				for _, topic := range []string{"loaded", "direct"} {
					expectEqual(t, other.read(topic, other.describeDecoded()), source.read("t", source.describeDecoded()))
					if latest, err := other.Registry.Get(t.Context(), topic+"-value", schemaregistry.Latest); err != nil || latest.Version != 2 {
						t.Errorf("the subject of %s has the latest version %+v, %v", topic, latest, err)
					}
				}
			})
		})
	}
}

func openStoredFile(t *testing.T, edit func(string) string) (*FileSource, error) {
	text, err := os.ReadFile("testdata/format1.jsonl")
	check(t, err)
	return OpenFile(strings.NewReader(edit(string(text))), "file", FileRange{Start: records.Start{Absolute: true}})
}

func TestStoredFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.register("unrelated-value", "avro", `"string"`)
		file, err := openStoredFile(t, func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n\r\n") })
		check(t, err)
		_, err = s.copyTo(file, s.newTarget("t"))
		check(t, err)
		expectEqual(t, s.read("t", describeBytes), [][]string{
			{`900000000000 "\x02a\f\x00\x00\x00\x00\x02\x0e\x04\x02h\x02\xff\x02h\x01"`}, {`900000000001 "\x02b\x01\x00"`},
		})
		if configs := s.open("t").Describe().Configs.Overrides; fmt.Sprint(configs) != "map[cleanup.policy:compact]" {
			t.Errorf("got the configs %v", configs)
		}
	})
}

func TestAnotherVersionOfAFileIsNotTakenForLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		load := func(edit func(string) string) error {
			file, err := openStoredFile(t, edit)
			check(t, err)
			_, err = s.copyTo(file, s.newTarget("t"))
			return err
		}
		unchanged := func(text string) string { return text }
		check(t, load(unchanged))
		check(t, load(unchanged))
		expectError(t, load(func(text string) string {
			return strings.Replace(text, `{"topic":"orders","partition":0`, `{"partition":0,"offset":1,"key":"c"}`+"\n"+`{"partition":0`, 1)
		}), "which lacked at least 1 record of this one")
	})
}

func TestMalformedFilesAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for _, c := range []struct{ old, new, want string }{
			{`"jocko_topic_copy":1`, `"jocko_topic_copy":2`, "needs a newer version"},
			{`"jocko_topic_copy":1,`, ``, "was not written by"},
			{`{"end_of_copy":{"records":2}}`, ``, "the file is incomplete"},
			{`{"records":2}}`, "{\"records\":2}}\n{}", "continues after end_of_copy"},
			{`"partition":1,"offset":0`, `"partition":2,"offset":0`, "line 4: the topic has no partition 2"},
			{`"partition":1,"offset":0`, `"partition":0,"offset":0`, "line 4: the offsets of partition 0 must ascend"},
		} {
			file, err := openStoredFile(t, func(text string) string { return strings.Replace(text, c.old, c.new, 1) })
			if err == nil {
				_, err = s.copyTo(file, s.newTarget("t"))
			}
			expectError(t, err, c.want)
		}
	})
}
