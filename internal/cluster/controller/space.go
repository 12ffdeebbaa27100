package controller

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Space is a broker's disk state.
type Space struct {
	LogBytes int64           // capacity for logs, excluding reserves; -1 if unknown
	Full     []protocol.UUID // log dirs that reject writes, or soon will because of other files
	DiskID   int64           // identifies the disk that holds all log dirs, or is 0
	Stalled  []protocol.UUID // log dirs whose I/O has stalled; a subset of Full
}

// diskStates holds the disk state that each broker last reported. It is not persisted, so a new controller learns it
// from the next heartbeats. Values are immutable, and nil is empty.
type diskStates struct {
	byBroker map[metadata.BrokerID]Space
}

// with returns s updated with a broker's report, or s itself if nothing changed.
func (s *diskStates) with(id metadata.BrokerID, space Space) *diskStates {
	next := &diskStates{byBroker: make(map[metadata.BrokerID]Space)}
	if s != nil {
		before, known := s.byBroker[id]
		if known && before.LogBytes == space.LogBytes && before.DiskID == space.DiskID && slices.Equal(before.Full, space.Full) &&
			slices.Equal(before.Stalled, space.Stalled) {
			return s
		}
		maps.Copy(next.byBroker, s.byBroker)
	}
	next.byBroker[id] = Space{LogBytes: space.LogBytes, Full: slices.Clone(space.Full), DiskID: space.DiskID, Stalled: slices.Clone(space.Stalled)}
	return next
}

func (s *diskStates) full(id metadata.BrokerID) []protocol.UUID {
	if s == nil {
		return nil
	}
	return s.byBroker[id].Full
}

// logBytes returns a broker's log capacity, or -1 if it is unknown.
func (s *diskStates) logBytes(id metadata.BrokerID) int64 {
	if s != nil {
		if b, known := s.byBroker[id]; known {
			return b.LogBytes
		}
	}
	return -1
}

func (s *diskStates) anyFull() bool {
	if s != nil {
		for _, b := range s.byBroker {
			if len(b.Full) > 0 {
				return true
			}
		}
	}
	return false
}

// isFull reports whether all of a broker's log directories are full.
func (s *diskStates) isFull(b *metadata.Broker) bool { return allDirsIn(b, s.full(b.ID)) }

// rejectsWrites reports whether a broker would reject produce requests as the leader of p.
func (s *diskStates) rejectsWrites(img *metadata.Image, p *metadata.Partition, id metadata.BrokerID) bool {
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
func (s *diskStates) shareDisk(a, b metadata.BrokerID) bool {
	return s.byBroker[a].DiskID != 0 && s.byBroker[a].DiskID == s.byBroker[b].DiskID
}

// moveLeadersOffFullDisks returns elections that move leadership from full disks to ISR members with free space. If
// there is none, the leader stays: it rejects writes but still serves reads.
func moveLeadersOffFullDisks(img *metadata.Image, s *diskStates) (records []metadata.Record) {
	if !s.anyFull() {
		return nil
	}
	for a := range img.Topics() {
		for _, p := range a.Partitions {
			if len(records) == maxLeaderMoves {
				return records
			}
			if p.Leader == metadata.NoLeader || !s.rejectsWrites(img, p, p.Leader) {
				continue
			}
			writable := slices.DeleteFunc(slices.Clone(p.ISR), func(id metadata.BrokerID) bool {
				return s.rejectsWrites(img, p, id) || s.shareDisk(id, p.Leader)
			})
			if next := firstAlive(img, p, writable); next != metadata.NoLeader {
				records = append(records, &protocol.PartitionChangeRecord{
					TopicId: a.ID, PartitionId: p.ID, Leader: int32(next), LeaderRecoveryState: -1,
				})
			}
		}
	}
	return records
}

// recordSpace records the disk state in a broker's heartbeat.
func (a *activeController) recordSpace(id metadata.BrokerID, space Space) {
	for {
		before := a.disks.Load()
		next := before.with(id, space)
		if next == before {
			return
		}
		if a.disks.CompareAndSwap(before, next) {
			a.scheduleCheck()
			return
		}
	}
}

// diskStates returns the brokers' current disk state.
func (c *Controller) diskStates(img *metadata.Image) (s *diskStates) {
	if !c.Standalone {
		if a, _ := c.current(); a != nil {
			s = a.disks.Load()
		}
		return s
	}
	for b := range img.Brokers() {
		s = s.with(b.ID, c.Space())
	}
	return s
}

// moveLeadersOffBadDisks moves leadership off stalled disks or, if there is nothing to move, off full ones.
func (a *activeController) moveLeadersOffBadDisks(img *metadata.Image) []metadata.Record {
	if records := moveLeadersOffStalledDirs(img, a.c.Broker(img), a.disks.Load()); len(records) > 0 {
		a.c.Logger.Warn("log directory stalled; moving leadership and shrinking ISRs", "partitions", len(records))
		return records
	}
	records := moveLeadersOffFullDisks(img, a.disks.Load())
	if len(records) > 0 {
		a.c.Logger.Warn("disk full; moving leadership to other brokers", "partitions", len(records))
	}
	return records
}
