package diskmonitor

import (
	"math"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// Report is the immutable result of a pass. Sizes are in bytes.
type Report struct {
	// Budget is the capacity of all disks without their reserves, or -1 if it is unknown.
	Budget int64
	// DiskID identifies the disk that holds all log directories. It is 0 if there are several, or if
	// the directories have a capacity of their own.
	DiskID int64
	Disks  []Disk
	Topics []Topic // those with a share, ordered by name
}

// Disk is the state of one file system.
type Disk struct {
	Dirs    []string
	Ceiling int64 // as total usage, other files included
	// LogLimit and CopyLimit are the sizes of the logs at the ceiling, and up to which new replicas are copied.
	LogLimit, CopyLimit int64
	FairShare           int64 // retention.Disk.FairShareBytes, or 0 without early deletion
	Others              int64
	Excess              int64 // retention.Outcome.Excess
	CopyBudget          int64 // retention.Outcome.CopyBudget
	// FullIn is the number of seconds until the ceiling is reached at the last hour's rate, or +Inf.
	FullIn float64
	Status retention.DiskStatus // without Deletions
}

// Topic is a topic's share of this broker.
type Topic struct {
	Name    string
	Size    int64
	Limit   int64 // currently in effect; it shrinks over retention.resize.grace.ms
	Segment int64 // segment size that the share requires, but at most segment.bytes; or 0
}

func newReport(disks []commitlog.Disk) *Report {
	r := &Report{Budget: budgetOf(disks)}
	if len(disks) == 1 && disks[0].Capacity == disks[0].Total {
		r.DiskID = int64(disks[0].Device)
	}
	return r
}

func budgetOf(disks []commitlog.Disk) (bytes int64) {
	if len(disks) == 0 {
		return -1
	}
	for i := range disks {
		bytes += disks[i].Capacity - disks[i].Reserve
	}
	return bytes
}

// Report returns the result of the last pass. It does not block.
func (m *Monitor) Report() *Report { return m.report.Load() }

// ShouldMoveLeaders reports whether brokers with more space should lead a log directory's partitions, although its disk
// is not full: it rejects exempt topics, or other files have pushed it to the throttle threshold.
func (r *Report) ShouldMoveLeaders(dir string) bool {
	return slices.ContainsFunc(r.Disks, func(d Disk) bool {
		s := &d.Status
		return (s.RejectingExempt || s.Cause == retention.OtherFiles && s.Throttle > 0) && slices.Contains(d.Dirs, dir)
	})
}

// DiskStatus returns the retention.DiskStatus, as JSON, of the disk whose first log directory is
// dir, or nil if there is no such disk.
func (m *Monitor) DiskStatus(dir string) []byte {
	for _, d := range m.Report().Disks {
		if d.Dirs[0] == dir {
			d.Status.Deletions = m.listDeletions(dir)
			return encodeJSON(d.Status)
		}
	}
	return nil
}

// Derived returns the read-only DescribeConfigs entries that follow from a topic's share, if it has one.
func (m *Monitor) Derived(topic string) (entries []config.Entry) {
	for _, t := range m.Report().Topics {
		if t.Name != topic {
			continue
		}
		entries = append(entries, config.Derived("effective.retention.bytes", t.Limit,
			"Bytes that all partitions of the topic may hold on this broker now. Derived from retention.topic.bytes and retention.percent, the partitions here, and the broker's disks."))
		if t.Segment > 0 {
			entries = append(entries, config.Derived("effective.segment.bytes", t.Segment,
				"Size at which the topic's partitions roll segments on this broker. It is a quarter of each partition's part of effective.retention.bytes, but at most segment.bytes."))
		}
	}
	return entries
}

func (m *Monitor) publishReport(s *snapshot, plan *retention.Plan) {
	var disks []commitlog.Disk
	for _, d := range s.disks {
		disks = append(disks, d.Disk)
	}
	r := newReport(disks)
	for i, d := range s.disks {
		r.Disks = append(r.Disks, s.describeDisk(d, &plan.Disks[i]))
		m.logCause(d, &r.Disks[i].Status)
	}
	for _, p := range plan.Paused {
		log := &s.state.Logs[p.Log]
		tp := s.logs[p.Log].TP()
		status := &r.Disks[log.Disk].Status
		status.Paused = append(status.Paused, retention.PausedReplica{
			Broker: int32(m.Store.Self()), Topic: tp.Topic, Partition: tp.Partition, Needed: log.Lag, Available: p.Available,
		})
	}
	for i, size := range s.state.TopicSizes() {
		if limit := s.state.Topics[i].Limit; limit >= 0 {
			r.Topics = append(r.Topics, Topic{s.topics[i].Name, size, limit, min(s.shareSegments[i], s.topics[i].segmentBytes)})
		}
	}
	m.report.Store(r)
}

func (s *snapshot) describeDisk(d *diskState, outcome *retention.Outcome) Disk {
	cause := outcome.Cause
	if d.NoInodes {
		cause = retention.Cause{Kind: retention.Inodes, Topic: -1}
	}
	out := Disk{
		Dirs: d.Dirs, Ceiling: d.model.Limit(), Others: d.model.Others, Excess: outcome.Excess, FullIn: math.Inf(1),
		LogLimit: d.model.LogLimit(), CopyLimit: d.model.Thresholds().NewReplica, CopyBudget: outcome.CopyBudget,
		Status: retention.DiskStatus{
			Overhead: d.model.Overhead, Baseline: d.model.Baseline, Throttle: outcome.Throttle,
			Rejecting: d.rejecting, Cause: cause.Kind, CauseBytes: cause.Bytes,
			RejectingExempt: outcome.RejectsExempt(), FairSharePercent: d.model.FairShare,
		},
	}
	if d.model.DeletesEarly() {
		out.FairShare = d.model.FairShareBytes()
	}
	if cause.Kind != "" && cause.Topic >= 0 {
		t := s.topics[cause.Topic]
		out.Status.CauseTopic = t.Name
		out.Status.Protection = t.policy.Protection
	}
	willEvict := d.hasTiered && outcome.Size <= d.model.EvictionLimit()
	if d.fillRate > 0 && !willEvict {
		out.FullIn = float64(max(d.model.Thresholds().Ceiling-outcome.Size, 0)) / d.fillRate
	}
	return out
}

// logCause logs why a disk is above its ceiling or throttles producers, at most once per logInterval and cause.
func (m *Monitor) logCause(d *diskState, status *retention.DiskStatus) {
	if status.Cause == d.loggedCause || time.Since(d.causeLoggedAt) < logInterval {
		return
	}
	d.loggedCause = status.Cause
	if status.Cause == "" {
		return
	}
	d.causeLoggedAt = time.Now()
	if status.Cause == retention.PendingUpload {
		m.Logger.Warn("disk nearly full; tiered records are waiting for their upload", "dir", d.Dirs[0],
			"topic", status.CauseTopic, "bytes", status.CauseBytes, "free_bytes", d.Free)
		return
	}
	if !d.model.DeletesEarly() {
		m.Logger.Warn("disk nearly full; free space or set log.retention.disk.usage.percent", "dir", d.Dirs[0],
			"cause", string(status.Cause), "bytes", status.CauseBytes, "free_bytes", d.Free)
		return
	}
	m.Logger.Warn("disk usage above the ceiling; early deletion cannot reduce it", "dir", d.Dirs[0],
		"cause", string(status.Cause), "topic", status.CauseTopic, "bytes", status.CauseBytes, "free_bytes", d.Free)
}
