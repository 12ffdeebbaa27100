package commitlog

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

func TestSharedOffsets(t *testing.T) {
	// The log has epoch 1 at offsets 10-19 and epoch 3 at 20-29. The other epochs are unknown.
	h := History{epochs: epochs.Cache{Entries: []epochs.Entry{{Epoch: 1, Start: 10}, {Epoch: 3, Start: 20}}}, end: 30}
	header := func(offset record.Offset, epoch record.LeaderEpoch) []byte {
		b := make(record.Batch, record.HeaderSize)
		b.SetBaseOffset(offset)
		b.SetLeaderEpoch(epoch)
		return b
	}
	for _, tt := range []struct {
		name    string
		offsets OffsetRange
		headers []byte
		want    []OffsetRange
	}{
		{"same epochs", OffsetRange{19, 21}, slices.Concat(header(19, 1), header(20, 3)), []OffsetRange{{19, 21}}},
		{"diverged suffix", OffsetRange{19, 21}, slices.Concat(header(19, 1), header(20, 1)), []OffsetRange{{19, 20}}},
		{"gaps", OffsetRange{12, 18}, header(15, 1), []OffsetRange{{12, 18}}},
		{"diverged gaps", OffsetRange{22, 28}, header(25, 2), nil},
		{"before the known epochs", OffsetRange{9, 10}, header(9, 2), []OffsetRange{{9, 10}}},
		{"after the known epochs", OffsetRange{30, 31}, header(30, 4), []OffsetRange{{30, 31}}},
	} {
		if got := h.SharedOffsets(&Extent{OffsetRange: tt.offsets, Batches: tt.headers}); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
