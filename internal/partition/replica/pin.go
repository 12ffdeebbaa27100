package replica

import (
	"math"
	"time"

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
}

// IsActive reports whether the pin still protects records.
func (pin Pin) IsActive() bool { return time.Now().Before(pin.Until) }

// Pin returns the partition's last pin, which may have ended.
func (p *Partition) Pin() Pin {
	if pin := p.pin.Load(); pin != nil {
		return *pin
	}
	return Pin{}
}

// SetPin replaces the partition's pin. It does not block.
func (p *Partition) SetPin(pin Pin) {
	if !pin.IsActive() {
		p.pin.Store(nil)
		return
	}
	p.pin.Store(&pin)
}

// compactionLimit returns the offset below which the cleaner may look for the latest value of a key.
func (p *Partition) compactionLimit() record.Offset {
	if pin := p.Pin(); pin.IsActive() {
		return pin.CompactBelow
	}
	return math.MaxInt64
}
