package registry

import (
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/coordinator"
)

// BenchmarkReplay loads 100,000 schemas of about 600 bytes, ten to a subject.
func BenchmarkReplay(b *testing.B) {
	const count = 100_000
	fields := strings.Repeat(`{"name":"attribute_10","type":"string"},`, 13)
	var records []coordinator.Record
	for i := range int32(count) {
		text := fmt.Sprintf(`{"type":"record","name":"Event","fields":[%s{"name":"added_%d","type":"long"}]}`, fields, i)
		d := &definition{Type: "AVRO", Text: text}
		e := newEntry(i+1, d.computeGUID(), d)
		v := &version{subject: fmt.Sprintf("events-%d-value", i/10), number: i%10 + 1, entry: e}
		records = append(records, newRecord(v.key(), v.value()))
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	var s *state
	for b.Loop() {
		s = newState(nil, slog.New(slog.DiscardHandler))
		for _, r := range records {
			s.Replay(coordinator.Position{}, r.Key, r.Value)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(len(s.byID)), "heap-B/schema")
	runtime.KeepAlive(records)
}
