package diskmonitor

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// usageCache holds the state of DescribeReplicaUsage, apart from that of the passes so that neither waits for the other.
type usageCache struct {
	mu       sync.Mutex
	isolator commitlog.Isolator
	logs     map[*commitlog.Log]logUsage
}

// logUsage is a measurement of one log.
type logUsage struct {
	topicID   metadata.TopicID
	bytes     int64 // without evictable
	evictable int64 // the bytes that tiered storage has, which give way to any replica
	start     record.Offset
	oldest    int64 // timestamp of the record at start in ms, or 0 if it has not been read
	corrupt   bool
}

// measureUsage measures a log, and may block on its disk. It reads the oldest record unless previous has its timestamp.
func measureUsage(l *commitlog.Log, previous logUsage) logUsage {
	u := logUsage{topicID: l.TopicID(), bytes: l.Size(), start: l.Start(), corrupt: l.Corruption() != nil}
	if end := int64(l.EvictableEnd()); end > 0 { // it has no steady state, and so needs no rate
		closed, _ := l.Space().ListDeletable()
		for _, s := range closed {
			if s.Next <= end {
				u.evictable += s.Bytes
			}
		}
		u.bytes = max(l.Space().LiveBytes()-u.evictable, 0)
		return u
	}
	if u.start == previous.start {
		u.oldest = previous.oldest
	}
	if u.bytes > 0 && u.oldest == 0 {
		if found, ok, _ := l.OffsetForTimestamp(0); ok { // after an error, the rate stays unknown
			u.oldest = found.Timestamp
		}
	}
	return u
}

// handleDescribeReplicaUsage serves DescribeReplicaUsage. A log on a blocked disk keeps its previous measurement.
func (m *Monitor) handleDescribeReplicaUsage(ctx context.Context, _ metadata.BrokerID, _ protocol.Message) (
	protocol.Message, error,
) {
	if len(m.Report().Disks) == 0 {
		m.Pass(ctx) // the first one may not have run yet
	}
	img := m.Store.Image()
	report := m.Report()
	resp := &protocol.DescribeReplicaUsageResponse{
		BudgetBytes: max(report.Budget, 0), DeletesEarly: config.DeletesEarly(m.Broker(img)),
	}
	paused := make(map[commitlog.TP]bool)
	diskOfDir := make(map[string]int) // in resp.Disks
	for _, d := range report.Disks {
		resp.CapacityBytes += max(d.LogLimit, 1) // 0 would mean unknown
		resp.CopyLimitBytes += max(d.CopyLimit, 1)
		if len(report.Disks) > 1 && findUncordoned(m.Broker(img), d.Dirs) != "" {
			for _, dir := range d.Dirs {
				diskOfDir[dir] = len(resp.Disks)
			}
			resp.Disks = append(resp.Disks, protocol.DescribeReplicaUsageResponseDiskUsage{
				CopyLimitBytes: d.CopyLimit, AvailableBytes: d.CopyBudget,
			})
		}
		for _, p := range d.Status.Paused {
			paused[commitlog.TP{Topic: p.Topic, Partition: p.Partition}] = true
		}
	}
	c := &m.usage
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.logs, func(l *commitlog.Log, _ logUsage) bool { return m.Dirs.Get(l.TP()) != l })
	for _, l := range m.Dirs.Logs() {
		if ctx.Err() != nil {
			return nil, protocol.ErrRequestTimedOut // a retry finds the timestamps read so far
		}
		tp := l.TP()
		u := c.logs[l]
		measure := func(previous logUsage) logUsage { return measureUsage(l, previous) }
		if now, _, ok := commitlog.Isolate(&c.isolator, l.Health(), nil, measure, u); ok {
			u = now
			c.logs[l] = now
		}
		if disk, ok := diskOfDir[l.Dir()]; ok {
			resp.Disks[disk].AvailableBytes += u.evictable
		}
		r := protocol.DescribeReplicaUsageResponseReplicaUsage{
			TopicId: u.topicID, Partition: tp.Partition, Bytes: u.bytes, Paused: paused[tp], AppendedBytes: l.AppendedBytes(),
			Corrupt: u.corrupt,
		}
		if u.oldest > 0 {
			r.BytesPerSecond = int64(retention.WriteRate(u.bytes, m.Now().Sub(time.UnixMilli(u.oldest))))
		}
		if r.Bytes > 0 || r.Paused || r.AppendedBytes > 0 {
			resp.Replicas = append(resp.Replicas, r)
		}
	}
	return resp, nil
}
