package sharepartition

import (
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The acknowledgement types.
const (
	Gap     int8 = 0 // the offset has no record for the application
	Accept  int8 = 1
	Release int8 = 2
	Reject  int8 = 3
	Renew   int8 = 4 // KIP-1222
)

// An Acknowledgement covers the offsets from FirstOffset to LastOffset, inclusive. AcknowledgeTypes has one type for
// all of them or one for each.
type Acknowledgement = protocol.ShareAcknowledgeRequestAcknowledgementBatch

// CheckAcknowledgements returns INVALID_REQUEST unless acks are well-formed and in offset order. allowRenew reports
// whether the request declares that it renews locks.
func CheckAcknowledgements(acks []Acknowledgement, allowRenew bool) error {
	previous := int64(-1)
	for _, a := range acks {
		n := int64(len(a.AcknowledgeTypes))
		if a.FirstOffset > a.LastOffset || a.FirstOffset < previous || n == 0 ||
			n > 1 && a.LastOffset-a.FirstOffset != n-1 {
			return protocol.ErrInvalidRequest
		}
		for _, t := range a.AcknowledgeTypes {
			if t < Gap || t > Renew || t == Renew && !allowRenew {
				return protocol.ErrInvalidRequest
			}
		}
		previous = a.LastOffset
	}
	return nil
}

var (
	errNotAcquired = protocol.Reject(protocol.ErrInvalidRecordState,
		"The record is not acquired by this member. Its lock may have expired.")
	errBeyondAcquired = protocol.Reject(protocol.ErrInvalidRequest, "The offset is beyond the acquired records.")
	errRenewDisabled  = protocol.Reject(protocol.ErrInvalidRecordState,
		"Lock renewal is disabled by share.renew.acknowledge.enable.")
)

// acknowledge applies acks, which have passed CheckAcknowledgements, and returns the number of records by type. On
// error it changes nothing. As in Kafka, offsets below the window's start are ignored.
func (w *window) acknowledge(member string, acks []Acknowledgement, now time.Time,
	cfg *groupConfig,
) (counts [Renew + 1]int64, err error) {
	// Check everything first: the acknowledgements of one partition succeed or fail together.
	for i, a := range acks {
		if err := w.checkOwner(member, a, cfg); err != nil {
			return counts, err
		}
		// CheckAcknowledgements lets two ranges share an offset, as Kafka does. The first range may end its lock, so
		// the second one fails.
		if i > 0 && a.FirstOffset == acks[i-1].LastOffset && a.FirstOffset >= w.start {
			return counts, errNotAcquired
		}
	}
	for _, a := range acks {
		// Apply each run of equal types as one range, so that a batch is not split into one span per record.
		first := a.FirstOffset
		for i, t := range a.AcknowledgeTypes {
			last := a.LastOffset
			if i+1 < len(a.AcknowledgeTypes) {
				if a.AcknowledgeTypes[i+1] == t {
					continue
				}
				last = a.FirstOffset + int64(i)
			}
			spans := w.splitRange(first, last)
			for j := range spans {
				counts[t] += spans[j].size()
				w.applyAcknowledgement(&spans[j], t, now, cfg)
			}
			first = last + 1
		}
	}
	w.normalize()
	return counts, nil
}

// checkOwner returns an error unless member may apply a.
func (w *window) checkOwner(member string, a Acknowledgement, cfg *groupConfig) error {
	switch {
	case a.LastOffset < w.start:
		return nil
	case len(w.spans) == 0:
		return errNotAcquired
	case a.LastOffset >= w.end:
		return errBeyondAcquired
	}
	for _, s := range w.spansFrom(a.FirstOffset) {
		if s.first > a.LastOffset {
			break
		}
		if s.state != share.Acquired || s.member != member {
			return errNotAcquired
		}
	}
	for _, t := range a.AcknowledgeTypes {
		if t == Renew && !cfg.renewEnabled {
			return errRenewDisabled
		}
	}
	return nil
}

// applyAcknowledgement makes the transition of one acknowledgement type. s must be acquired. A renewal is not durable,
// like the lock itself.
func (w *window) applyAcknowledgement(s *span, ackType int8, now time.Time, cfg *groupConfig) {
	switch ackType {
	case Gap:
		w.setState(s, share.Archived)
	case Accept:
		w.setState(s, share.Acknowledged)
	case Release:
		w.release(s, cfg)
	case Reject:
		w.archiveOrDeadLetter(s, cfg, true)
	case Renew:
		s.deadline = now.Add(cfg.lockDuration)
	}
}
