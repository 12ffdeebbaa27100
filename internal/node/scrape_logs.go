package node

import (
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/diskmonitor"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/retention"
)

// measureLogs shows the log directories, what the start found on them, and what happened to the
// logs since.
func (n *Node) measureLogs(recovery time.Duration) {
	logs, c := len(n.dirs.Logs()), n.dirs.Counters()
	_, clean := n.dirs.CleanShutdown()
	n.metrics.Collect(func(emit metrics.Emit) {
		emit(metrics.RecoveryDuration, recovery.Seconds())
		emit(metrics.RecoveryUnclean, metrics.Bool(!clean && logs > 0))
		emit(metrics.RecoveryLogs, float64(logs))
		emit(metrics.RecoveryBytes, float64(c.RecoveredBytes.Load()))
		emit(metrics.LogOpenFiles, float64(n.dirs.OpenFiles()))
		for _, d := range n.dirs.Rooms() { // not in scrapeDirs, which blocks on a stalled disk
			emit(metrics.LogDirStalled, metrics.Bool(d.Health.Stall() != 0), d.Path)
		}
	})
	n.count(metrics.LogDirStalls, &c.Stalls)
	n.count(metrics.RecoveryTornTails, &c.TornTails)
	n.count(metrics.RecoveryDamage, &c.MiddleDamage)
	n.count(metrics.RecoveryIndexes, &c.RebuiltIndexes)
	n.count(metrics.LogAppendFailures, &c.FailedAppends)
	n.count(metrics.LogReadDamage, &c.ReadDamage)
	n.count(metrics.LogDeletedSegments, &c.DeletedSegments)
	n.measureCleaner()
	n.metrics.CollectSlowly(n.scrapeDirs)
}

func (n *Node) count(m *metrics.Metric, c *atomic.Int64) {
	n.metrics.Value(m, func() float64 { return float64(c.Load()) })
}

func (n *Node) measureCleaner() {
	c := n.dirs.CleanerCounters()
	n.count(metrics.CleanerRuns, &c.Passes)
	n.count(metrics.CleanerFailures, &c.Failures)
	n.count(metrics.CleanerReadBytes, &c.BytesRead)
	n.count(metrics.CleanerWrittenBytes, &c.BytesWritten)
	n.count(metrics.CleanerReadRecords, &c.RecordsRead)
	n.count(metrics.CleanerKeptRecords, &c.RecordsKept)
	n.count(metrics.CleanerUncleanable, &c.Uncleanable)
	n.metrics.Collect(func(emit metrics.Emit) {
		emit(metrics.CleanerSeconds, time.Duration(c.Nanos.Load()).Seconds())
		emit(metrics.CleanerMaxDirty, float64(c.MaxDirty.Load())/100)
		emit(metrics.CleanerLastLook, float64(c.LastLook.Load())/1000)
	})
}

// measureDisks shows what keeps the disks from filling up.
func measureDisks(m *metrics.Metrics, disks *diskmonitor.Monitor) {
	m.Collect(func(emit metrics.Emit) {
		r, paused := disks.Report(), 0
		for _, d := range r.Disks {
			for _, dir := range d.Dirs {
				emit(metrics.LogDirCeiling, float64(d.Ceiling), dir)
				emit(metrics.LogDirOver, float64(d.Excess), dir)
				emit(metrics.LogDirOtherFiles, float64(d.Others), dir)
				emit(metrics.LogDirThrottle, d.Status.Throttle, dir)
				emit(metrics.LogDirFullIn, d.FullIn, dir)
			}
			paused += len(d.Status.Paused)
		}
		emit(metrics.PausedReplicas, float64(paused))
		for _, reason := range retention.Reasons {
			emit(metrics.RetentionEarly, float64(disks.DeletedBytes(reason)), reason.String())
		}
		for _, t := range r.Topics[:min(len(r.Topics), m.Limits().Topics)] {
			emit(metrics.TopicShare, float64(t.Limit), t.Name)
			emit(metrics.TopicHeld, float64(t.Size), t.Name)
		}
	})
}

// scrapeDirs shows the log directories, and their logs in sum.
func (n *Node) scrapeDirs(emit metrics.Emit) {
	offline, segments, producers := 0, 0, 0
	dirs := n.dirs.Stats()
	for _, d := range dirs {
		emit(metrics.LogDirOffline, metrics.Bool(d.Err != nil), d.Path)
		emit(metrics.LogDirFull, metrics.Bool(d.Full), d.Path)
		emit(metrics.LogDirLogBytes, float64(d.Bytes), d.Path)
		emit(metrics.LogDirLogs, float64(d.Logs), d.Path)
		emit(metrics.LogDirMoves, float64(len(d.Futures)), d.Path)
		emit(metrics.LogDirQuarantined, float64(d.Quarantined), d.Path)
		emit(metrics.LogDirQuarantinedBytes, float64(d.QuarantinedBytes), d.Path)
		segments, producers = segments+d.Segments, producers+d.Producers
		if d.Err != nil {
			offline++
		}
		if d.Total >= 0 {
			emit(metrics.LogDirTotal, float64(d.Total), d.Path)
			emit(metrics.LogDirUsed, float64(max(d.Total-d.Usable, 0)), d.Path)
			emit(metrics.LogDirFree, float64(d.Usable), d.Path)
		}
	}
	emit(metrics.LogDirs, float64(len(dirs)))
	emit(metrics.LogDirsOffline, float64(offline))
	emit(metrics.LogSegments, float64(segments))
	emit(metrics.ProducerIDs, float64(producers))
}
