package controller

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Space is what a broker has for logs.
type Space struct {
	LogBytes int64           // that they may fill on its disks, the reserves apart; -1: nobody knows
	Full     []protocol.UUID // log dirs that reject writes, or soon will because of other files
	DiskID   int64           // identifies the disk that holds all log dirs, or is 0
	Stalled  []protocol.UUID // log dirs whose I/O has stalled; a subset of Full
}

// spaces are what the brokers have for logs, as they said last. No record holds it, so a new term
// knows nothing until each broker's next heartbeat. It is never changed, and nil knows of no broker.
type spaces struct {
	of map[metadata.BrokerID]Space
}

// with is s with what a broker says now; s itself if that is nothing new.
func (s *spaces) with(id metadata.BrokerID, now Space) *spaces {
	next := &spaces{of: make(map[metadata.BrokerID]Space)}
	if s != nil {
		before, known := s.of[id]
		if known && before.LogBytes == now.LogBytes && before.DiskID == now.DiskID && slices.Equal(before.Full, now.Full) &&
			slices.Equal(before.Stalled, now.Stalled) {
			return s
		}
		maps.Copy(next.of, s.of)
	}
	next.of[id] = Space{LogBytes: now.LogBytes, Full: slices.Clone(now.Full), DiskID: now.DiskID, Stalled: slices.Clone(now.Stalled)}
	return next
}

func (s *spaces) full(id metadata.BrokerID) []protocol.UUID {
	if s == nil {
		return nil
	}
	return s.of[id].Full
}

// logBytes is how much logs may fill on a broker, -1 if that isn't known.
func (s *spaces) logBytes(id metadata.BrokerID) int64 {
	if s != nil {
		if b, known := s.of[id]; known {
			return b.LogBytes
		}
	}
	return -1
}

func (s *spaces) anyFull() bool {
	if s != nil {
		for _, b := range s.of {
			if len(b.Full) > 0 {
				return true
			}
		}
	}
	return false
}

// isFull tells whether a broker has no log dir with room.
func (s *spaces) isFull(b *metadata.Broker) bool { return hasNoDirBut(b, s.full(b.ID)) }

// refuses tells whether a broker would refuse producers if it led a partition.
func (s *spaces) refuses(img *metadata.Image, p *metadata.Partition, id metadata.BrokerID) bool {
	full := s.full(id)
	if len(full) == 0 {
		return false
	}
	dir, _ := p.DirOf(id)
	b := img.Broker(id)
	return slices.Contains(full, dir) || b != nil && s.isFull(b)
}

// shareDisk reports whether two brokers keep their logs on the same disk. Moving leadership between
// them cannot help, even if one has not yet reported that the disk is full.
func (s *spaces) shareDisk(a, b metadata.BrokerID) bool {
	return s.of[a].DiskID != 0 && s.of[a].DiskID == s.of[b].DiskID
}

// relieve returns elections that take the lead from replicas on full disks, where another one in sync
// has room. The last one in sync keeps it: it refuses producers, and consumers still read.
func relieve(img *metadata.Image, s *spaces) (records []metadata.Record) {
	if !s.anyFull() {
		return nil
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if len(records) == maxBalanced {
				return records
			}
			if p.Leader == metadata.NoLeader || !s.refuses(img, p, p.Leader) {
				continue
			}
			roomy := slices.DeleteFunc(slices.Clone(p.ISR), func(id metadata.BrokerID) bool {
				return s.refuses(img, p, id) || s.shareDisk(id, p.Leader)
			})
			if next := firstAlive(img, p, roomy); next != metadata.NoLeader {
				records = append(records, &protocol.PartitionChangeRecord{
					TopicId: t.ID, PartitionId: p.ID, Leader: int32(next), LeaderRecoveryState: -1,
				})
			}
		}
	}
	return records
}

// hearSpace notes what a heartbeat says of a broker's disks.
func (t *term) hearSpace(id metadata.BrokerID, now Space) {
	for {
		before := t.spaces.Load()
		next := before.with(id, now)
		if next == before {
			return
		}
		if t.spaces.CompareAndSwap(before, next) {
			t.lookSoon()
			return
		}
	}
}

// spaces are what the brokers have for logs.
func (c *Controller) spaces(img *metadata.Image) (s *spaces) {
	if !c.Alone {
		if t, _ := c.current(); t != nil {
			s = t.spaces.Load()
		}
		return s
	}
	for b := range img.Brokers() {
		s = s.with(b.ID, c.Space())
	}
	return s
}

// relieve decides who leads instead of brokers whose disks are stalled or full.
func (t *term) relieve(img *metadata.Image) []metadata.Record {
	if records := leaveStalledDirs(img, t.c.Broker(img), t.spaces.Load()); len(records) > 0 {
		t.c.Logger.Warn("log directory stalled; moving leadership and shrinking ISRs", "partitions", len(records))
		return records
	}
	records := relieve(img, t.spaces.Load())
	if len(records) > 0 {
		t.c.Logger.Warn("disks are full: other brokers lead partitions instead", "partitions", len(records))
	}
	return records
}
