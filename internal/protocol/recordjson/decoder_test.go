package recordjson

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

// The golden files are the output of Apache Kafka 4.3.1's kafka-dump-log with --offsets-decoder and
// --transaction-log-decoder. The logs were written by members of both group protocols, a static classic member of a
// consumer group, and a transactional producer. They also contain undecodable records. share.golden is
// the output of --share-group-state-decoder.
func TestMatchesKafkaDumpLog(t *testing.T) {
	details := regexp.MustCompile(` due to: .*`) // details of Java's buffers
	for file, topic := range map[string]string{
		"offsets": "__consumer_offsets", "transactions": "__transaction_state",
		"odd": "__consumer_offsets", "share": "__share_group_state",
	} {
		d, ok := For(topic)
		if !ok {
			t.Fatal(topic)
		}
		b, err := os.ReadFile("testdata/" + file + ".log")
		if err != nil {
			t.Fatal(err)
		}
		want, err := os.ReadFile("testdata/" + file + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		got := formatLog(t, d, b)
		wanted := strings.Split(strings.TrimSpace(string(want)), "\n")
		if len(got) != len(wanted) {
			t.Fatalf("%s: %d records, want %d", file, len(got), len(wanted))
		}
		for i := range got {
			if w := details.ReplaceAllString(wanted[i], "."); got[i] != w {
				t.Errorf("%s, record %d:\n%s\nwant:\n%s", file, i, got[i], w)
			}
		}
	}
}

// formatLog prints the records of a segment.
func formatLog(t *testing.T, d *Decoder, b []byte) (lines []string) {
	t.Helper()
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if err != nil {
			t.Fatal(err)
		}
		r := record.Read(batch, record.NoLimits)
		for r.Next() {
			rec := r.Record()
			key, value := d.Format(int64(rec.Offset), rec.Key, rec.Value)
			if value != "" {
				value = " payload: " + value
			}
			lines = append(lines, key+value)
		}
		if err := r.Err(); err != nil {
			t.Fatal(err)
		}
		r.Close()
		b = rest
	}
	return lines
}

// Each record schema belongs to exactly one topic, and each key schema has a value schema.
func TestEveryRecordSchemaHasOneTopic(t *testing.T) {
	all, err := messages()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		owners := 0
		for topic := range topicFiles {
			d, _ := For(topic)
			if d.keys[m.Key] == m || d.values[m.Key] == m {
				owners++
			}
			for kind := range d.keys {
				if d.values[kind] == nil {
					t.Errorf("%s: no value decoder for record type %d", topic, kind)
				}
			}
		}
		isRecord := m.Kind == schema.RecordKey || m.Kind == schema.RecordValue
		if isRecord != (owners == 1) {
			t.Errorf("%s belongs to %d topics", m.Name, owners)
		}
	}
	if _, ok := For("orders"); ok {
		t.Error("got a decoder for a non-internal topic")
	}
}

// No input may make the decoder panic or loop forever.
func FuzzFormat(f *testing.F) {
	for _, file := range []string{"offsets", "transactions"} {
		b, err := os.ReadFile("testdata/" + file + ".log")
		if err != nil {
			f.Fatal(err)
		}
		for len(b) > 0 {
			batch, rest, err := record.Next(b)
			if err != nil {
				f.Fatal(err)
			}
			r := record.Read(batch, record.NoLimits)
			for r.Next() {
				f.Add(bytes.Clone(r.Record().Key), bytes.Clone(r.Record().Value))
			}
			r.Close()
			b = rest
		}
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for topic := range topicFiles {
			d, _ := For(topic)
			if text, _ := d.Format(7, key, value); text == "" {
				t.Error("Format returned an empty string")
			}
		}
	})
}
