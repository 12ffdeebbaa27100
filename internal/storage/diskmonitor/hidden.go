package diskmonitor

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Deleted topics and trimmed records stay on a disk until the backup has them, but only while the disk has room (decision 0086).

// crowdedPercent is the part of retention.Thresholds.Pressure from which a disk needs that space. The rest leaves time to free it
// before the broker throttles producers, or deletes live records early.
const crowdedPercent = 95

// isCrowded reports whether the logs on a disk, with what their replicas have left to copy, come near its limits.
func (s *snapshot) isCrowded(disk int) bool {
	d := s.disks[disk]
	return d.NoInodes || d.size+s.sumLag(disk) >= d.model.Thresholds().Pressure()/100*crowdedPercent
}

// releaseHidden deletes the trimmed records on crowded disks, and has the controller remove the deleted topics that have logs there. It
// reports whether it has deleted records.
func (m *Monitor) releaseHidden(ctx context.Context, s *snapshot) bool {
	var topics []metadata.TopicID
	var trimmed []*commitlog.Log
	isCrowded := make([]bool, len(s.disks))
	for i := range s.disks {
		isCrowded[i] = s.isCrowded(i)
	}
	for i, l := range s.logs {
		if !isCrowded[s.state.Logs[i].Disk] {
			continue
		}
		if hidden := s.image.Hidden(l.topicID); s.image.IsDeleted(l.topicID) && hidden.AbandonReason == "" {
			topics = append(topics, l.topicID)
		}
		if trim := s.image.Trim(l.topicID, l.TP().Partition); trim != nil && trim.Start > int64(l.Start()) && m.deleteTrimmed(l) {
			trimmed = append(trimmed, l.Log)
		}
	}
	if len(topics) > 0 {
		ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
		defer cancel()
		_ = m.ReportCrowding(ctx, slices.Compact(topics)) // The next pass reports them again.
	}
	m.removeSegments(trimmed)
	return len(trimmed) > 0
}

// deleteTrimmed reports whether it has deleted records that a trim hides.
func (m *Monitor) deleteTrimmed(l *logState) bool {
	p, err := m.Replicas.ByID(l.topicID, l.TP().Partition)
	if err != nil {
		return false
	}
	hasDeleted, _ := callDir(m, l.Health(), func() bool {
		hasDeleted, err := p.DeleteTrimmed()
		return hasDeleted && err == nil // The log reports its own failure.
	})
	if trim := m.Store.Image().Trim(l.topicID, p.Index); hasDeleted && trim != nil && trim.ReleasedTo < trim.Start {
		m.Logger.Warn("deleting trimmed records that no checkpoint has, because the disk needs the space", "topic", p.Topic, "partition", p.Index)
	}
	return hasDeleted
}
