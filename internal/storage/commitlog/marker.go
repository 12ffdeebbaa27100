package commitlog

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// readMarker decodes the transaction marker of a control batch. It returns the zero marker for data batches and for
// control batches emptied by compaction.
func readMarker(b record.Batch) (marker, error) {
	if !b.IsControl() {
		return marker{}, nil
	}
	m, ok, err := record.ReadMarker(b)
	if err != nil {
		return marker{}, fmt.Errorf("%w: %w", protocol.ErrInvalidRecord, err)
	}
	return marker{
		isMarker: ok && b.HasProducerID(), aborted: m.Type == record.Abort,
		coordinatorEpoch: m.CoordinatorEpoch, timestamp: m.Timestamp,
	}, nil
}
