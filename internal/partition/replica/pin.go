package replica

import (
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A Pin keeps a leader's records as they were when a round of the backup read the partition's position, until those records are uploaded
// (decision 0082). A Pin is immutable, and ends by itself, so a round that fails leaves nothing behind. The zero value has no effect.
type Pin struct {
	// Round is the ID of the round that has set the pin.
	Round int64
	// Before Until, the cleaner considers only the offsets below CompactBelow. A later record could otherwise replace a value that the
	// checkpoint needs. DeleteRecords waits too; see DeleteUnpinnedRecords.
	Until        time.Time
	CompactBelow record.Offset
	// Before ClosedUntil, the partition rejects producers, because its topic is about to be deleted. It still accepts the
	// records of the transactions that are already open in it, so that those transactions can end.
	ClosedUntil time.Time
}

// IsActive reports whether the pin still protects records.
func (pin Pin) IsActive() bool { return time.Now().Before(pin.Until) }

// IsClosed reports whether the pin still rejects producers.
func (pin Pin) IsClosed() bool {
	return !pin.ClosedUntil.IsZero() && time.Now().Before(pin.ClosedUntil)
}

// errClosed has the code that a leader returns while its topic is being deleted, so a producer refreshes its metadata and retries.
var errClosed = protocol.Reject(protocol.ErrNotLeaderOrFollower, "The topic is being deleted, and its last records are being backed up.")

// Pin returns the partition's last pin, which may have ended.
func (p *Partition) Pin() Pin {
	if pin := p.pin.Load(); pin != nil {
		return *pin
	}
	return Pin{}
}

// SetPin replaces the partition's pin. It does not block, so an append that has already begun may succeed although the pin is closed.
func (p *Partition) SetPin(pin Pin) {
	if !pin.IsActive() && !pin.IsClosed() {
		p.pin.Store(nil)
		return
	}
	p.pin.Store(&pin)
}

// checkNotClosedLocked returns NOT_LEADER_OR_FOLLOWER if the partition's pin rejects a producer's batch.
func (p *Partition) checkNotClosedLocked(b record.Batch) error {
	pin := p.pin.Load()
	if pin == nil || !pin.IsClosed() {
		return nil
	}
	if b.IsTransactional() && p.log.Ongoing(b.ProducerID(), b.ProducerEpoch()) {
		return nil
	}
	return errClosed
}

// compactionLimit returns the offset below which the cleaner may look for the latest value of a key.
func (p *Partition) compactionLimit() record.Offset {
	if pin := p.Pin(); pin.IsActive() {
		return pin.CompactBelow
	}
	return math.MaxInt64
}
