package upload

import (
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A leader pins the records of a cut until they are uploaded, so that neither compaction nor DeleteRecords removes them (decision 0082).
// See replica.Pin.

// pinTime is how long a pin lasts after the last request of its round. It exceeds the longest time between two such requests.
const pinTime = 30 * time.Second

// findAndPin returns the upload of a partition that this broker leads, and pins the partition if the request says so.
func (u *Uploader) findAndPin(id partitionID, req *protocol.ReadPositionsRequest) (*upload, error) {
	u.mu.Lock()
	p, err := u.findOrCreateLocked(id)
	u.mu.Unlock()
	if err != nil || req.PinningRound == 0 {
		return p, err
	}
	log := p.writer.replica.Log()
	if log == nil {
		return nil, errReplicaOffline
	}
	stable := log.LastStable()

	u.mu.Lock()
	defer u.mu.Unlock()
	p.writer.replica.SetPin(replica.Pin{Round: req.PinningRound, Until: time.Now().Add(pinTime), CompactBelow: stable})
	return p, nil
}

// keepPinned extends the pin of a round that still waits for the upload. If the partition has no pin, as on a leader that was elected after
// the cut, it sets one at the cut's last stable offset. The caller must hold Uploader.mu.
func (p *upload) keepPinned(round int64, stable record.Offset) {
	pin := p.writer.replica.Pin()
	if !pin.IsActive() {
		pin.Round, pin.CompactBelow = round, stable
	}
	if pin.Round == round && time.Until(pin.Until) < pinTime-time.Second {
		pin.Until = time.Now().Add(pinTime)
		p.writer.replica.SetPin(pin)
	}
}

// unpin ends the pin of a round whose upload is complete. The caller must hold Uploader.mu.
func (p *upload) unpin(round int64) {
	if pin := p.writer.replica.Pin(); pin.Round == round {
		p.writer.replica.SetPin(replica.Pin{})
		p.isUrgent = false
	}
}
