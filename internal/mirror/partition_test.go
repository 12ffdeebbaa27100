package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

func TestRunEndsBeforeInvalidBatch(t *testing.T) {
	newBatch := func(offset record.Offset) record.Batch {
		b := record.NewBuilder(record.None, 0)
		b.SetProducer(5, 0, int32(offset), false)
		b.Append(1, nil, []byte("value"))
		batch := b.Build()
		batch.SetBaseOffset(offset)
		return batch
	}
	corrupt := newBatch(1)
	corrupt[len(corrupt)-2]++ // mapping the producer ID would give it a valid checksum
	legacy := newBatch(1)
	legacy[16] = 1
	for want, second := range map[string]record.Batch{
		"offset 1 of the source is corrupt": corrupt, "before Kafka 0.11": legacy, "expects offset 1 next": newBatch(0), "<nil>": newBatch(1)[:30],
	} {
		run, records, err := new(partition).prepareRun(slices.Concat(newBatch(0), second), &commitlog.LogConfig{SegmentBytes: 1 << 20})
		if records != 1 || record.Batch(run).CheckCRC() != nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %d records and %v, want 1 and %q", records, err, want)
		}
	}
}
