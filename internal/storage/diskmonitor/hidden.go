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

// fillingPercent is the part of that threshold from which large trims do not wait for the next scheduled checkpoint.
const fillingPercent = 70

// exceeds reports whether the logs on a disk, with what their replicas have left to copy, reach a part of retention.Thresholds.Pressure.
func (s *snapshot) exceeds(disk int, percent int64) bool {
	d := s.disks[disk]
	return d.NoInodes || d.size+s.sumLag(disk) >= d.model.Thresholds().Pressure()/100*percent
}

// listUrgentTrims returns the topics with trimmed records that wait for a checkpoint, on the disks that fill up. It omits a disk on which
// those records take under 1% of the space, or an application that trims all the time would cause a checkpoint after each trim.
func (s *snapshot) listUrgentTrims() (urgent []metadata.TopicID) {
	topics := make([][]metadata.TopicID, len(s.disks))
	bytes := make([]float64, len(s.disks))
	for i, l := range s.logs {
		trim := s.image.Trim(l.topicID, l.TP().Partition)
		if trim == nil || trim.ReleasedTo >= trim.Start {
			continue
		}
		if start, end := int64(l.Start()), int64(l.End()); start < trim.Start && start < end {
			disk := s.state.Logs[i].Disk
			topics[disk] = append(topics[disk], l.topicID)
			bytes[disk] += float64(l.usage.Bytes) * float64(trim.Start-start) / float64(end-start)
		}
	}
	for i, d := range s.disks {
		if len(topics[i]) > 0 && s.exceeds(i, fillingPercent) && bytes[i] >= float64(d.model.Thresholds().Pressure()/100) {
			urgent = append(urgent, topics[i]...)
		}
	}
	return urgent
}

// releaseHidden deletes the trimmed records on crowded disks, and has the controller remove the deleted topics that have logs there. Before
// then, it has the controller save the trimmed records. It reports whether it has deleted records.
func (m *Monitor) releaseHidden(ctx context.Context, s *snapshot) bool {
	topics := s.listUrgentTrims()
	var trimmed []*commitlog.Log
	isCrowded := make([]bool, len(s.disks))
	for i := range s.disks {
		isCrowded[i] = s.exceeds(i, crowdedPercent)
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
