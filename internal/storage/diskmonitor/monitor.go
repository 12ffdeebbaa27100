// Package diskmonitor manages the space on a broker's disks. Each pass measures the disks and
// logs, calls retention.Decide, and applies the plan: early deletion, segment sizes, producer
// throttles and replica pauses.
//
// Only a partition's leader advances its log start offset. For a follower's log the monitor sends
// DeleteRecords to the leader first, so all replicas agree on where the partition starts.
package diskmonitor

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// Options are the dependencies of a Monitor.
type Options struct {
	FS       vfs.FS
	Store    *metadata.Store
	Dirs     *commitlog.Dirs
	Replicas *replica.Replicas
	Groups   *group.Coordinator
	Nodes    rpc.Caller
	Broker   func(*metadata.Image) *config.Broker // returns the broker configs in effect
	Now      func() time.Time                     // wall clock
	Logger   *slog.Logger
	// ReportCrowding tells the controller that a disk needs the space of deleted topics, or will need that of trimmed ones.
	ReportCrowding func(context.Context, []metadata.TopicID) error
}

// Monitor manages the disk space of one broker.
type Monitor struct {
	Options
	history      *history
	report       atomic.Pointer[Report]
	isolator     commitlog.Isolator
	usage        usageCache
	evictedBytes atomic.Int64

	// mu is held for a whole pass, including I/O, and guards the fields below.
	mu       sync.Mutex
	disks    map[string]*diskState // by the path of the disk's first log directory
	logs     map[*commitlog.Log]*logState
	ramps    map[metadata.TopicID]*retention.Ramp
	image    *metadata.Image // the source of policies
	policies map[string]*topicPolicy
	// plannerLogs is the buffer of each snapshot's state.Logs, which would be most of an idle broker's garbage.
	plannerLogs []retention.Log
	quiet       quietPeriod
}

// New returns a Monitor with the state that the previous run saved. Call it before replication
// starts, so that it can distinguish existing replicas from new ones.
func New(o Options) *Monitor {
	m := &Monitor{
		Options: o, history: newHistory(o.Logger), disks: make(map[string]*diskState),
		logs: make(map[*commitlog.Log]*logState), ramps: make(map[metadata.TopicID]*retention.Ramp),
	}
	m.isolator.Timeout = diskTimeout
	m.usage.isolator.Timeout = diskTimeout / 4
	m.usage.logs = make(map[*commitlog.Log]logUsage)
	disks := o.Dirs.Disks()
	m.restore(disks)
	m.report.Store(newReport(disks))
	return m
}

// Register installs the handlers for requests from other brokers' monitors and from the controller.
func (m *Monitor) Register(h rpc.Handlers) {
	h.Handle(protocol.DeleteRecords, m.handleDeleteRecords)
	h.Handle(protocol.DescribeReplicaUsage, m.handleDescribeReplicaUsage)
	h.Handle(protocol.CountUnreadOffsets, m.handleCountUnreadOffsets)
}

const (
	passInterval    = 3 * time.Second
	minPassInterval = 20 * time.Millisecond // while logs grow fast
	// reclaimTimeout is how long writes wait at the reserve without progress before they are rejected.
	reclaimTimeout = 2 * time.Second
	// maxThrottle is the throttle time at the reserve.
	maxThrottle = time.Second
)

// Run performs a pass periodically and whenever the logs have grown significantly, until ctx ends. It then saves the
// checkpoints. It always returns nil: a later pass retries what fails.
func (m *Monitor) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.trackUnreadOffsets(ctx) })
	tick := time.NewTicker(passInterval)
	defer tick.Stop()
	unsaved := false // a pass has run since the last checkpoint
	for {
		select {
		case <-ctx.Done():
			m.history.logPending(0)
			m.saveCheckpoints()
			return nil
		case <-tick.C:
			if !m.canSkipPass() {
				m.Pass(ctx)
				unsaved = true
			}
			if unsaved {
				m.saveCheckpoints()
				unsaved = false
			}
		case <-m.Dirs.SpaceChecks():
			m.Pass(ctx)
			unsaved = true
		}
		timing.Sleep(ctx, minPassInterval)
	}
}

// Pass measures all disks once and applies the resulting plan. Passes are serialized.
func (m *Monitor) Pass(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.takeSnapshot()
	if hasReleased := m.releaseHidden(ctx, s); m.removeExpired(ctx, s) || hasReleased {
		s = m.takeSnapshot()
	}
	if s.state.OverLimit() {
		m.listSegments(s)
	}
	plan := retention.Decide(&s.state)
	for i, d := range s.disks {
		d.recordOutcome(s.topics, &plan.Disks[i])
	}
	m.applyLogPolicies(s, &plan)
	m.relocatePaused(s, &plan)
	m.applyEvictions(ctx, s, &plan)
	m.applyDeletions(ctx, s, &plan)
	for i, d := range s.disks {
		m.applyDirPolicy(s, d, &plan.Disks[i])
	}
	m.publishReport(s, &plan)
	m.quiet = newQuietPeriod(s)
	m.history.logPending(logInterval)
}

// removeExpired frees, on disks above their ceiling, what ordinary retention and topic deletion
// have released, so that it goes before any live record. Deleted files also make room for replicas
// that are catching up. It reports whether there was such a disk.
func (m *Monitor) removeExpired(ctx context.Context, s *snapshot) (found bool) {
	for i, d := range s.disks {
		if !d.underPressure() {
			if d.size+d.expired+s.sumLag(i) >= d.model.Thresholds().Pressure() {
				found = true
				m.emptyTrash(ctx, d)
			}
			continue
		}
		found = true
		checkAll := time.Since(d.lastRetention) >= passInterval
		if checkAll {
			d.lastRetention = time.Now()
		}
		var logs []*commitlog.Log
		for j, l := range s.logs {
			if s.state.Logs[j].Disk == i && (checkAll || l.usage.Expired > 0) {
				logs = append(logs, l.Log)
			}
		}
		m.removeSegments(logs)
		m.emptyTrash(ctx, d)
	}
	return found
}

// sumLag returns the bytes that the replicas on a disk have left to copy.
func (s *snapshot) sumLag(disk int) (bytes int64) {
	for i := range s.state.Logs {
		if log := &s.state.Logs[i]; log.Disk == disk {
			bytes += log.Lag
		}
	}
	return bytes
}

// minForcedRoll is the smallest active segment that is rolled so that it can be compacted or evicted.
const minForcedRoll = 32 << 10

// applyLogPolicies sets each log's segment size, throttle and permission to catch up. On a disk
// that deletion cannot relieve, it also rolls compacted and tiered logs, since the cleaner and eviction skip active segments.
func (m *Monitor) applyLogPolicies(s *snapshot, plan *retention.Plan) {
	paused := make(map[int]retention.Pause, len(plan.Paused))
	for _, p := range plan.Paused {
		paused[p.Log] = p
	}
	_, counts := s.state.LogCounts()
	for i, l := range s.logs {
		log := &s.state.Logs[i]
		disk := &s.state.Disks[log.Disk]
		outcome := &plan.Disks[log.Disk]
		policy := commitlog.LogPolicy{
			RollBytes: disk.SegmentBytes(s.shareSegments[log.Topic], counts[log.Disk], log.Bytes),
			Throttle:  time.Duration(outcome.TopicThrottle(log.Topic) * float64(maxThrottle)),
			Reject:    outcome.RejectsTopic(log.Topic),
		}
		if limit := disk.CompactedSegmentBytes(); limit > 0 && l.topic.isCompacted {
			policy.RollBytes = min(policy.RollBytes, limit)
		}
		pause, isPaused := paused[i]
		switch {
		case isPaused:
			policy.CatchUp = commitlog.CatchUpPaused
		case log.Lag > 0:
			policy.CatchUp = commitlog.CatchUpAllowed
		}
		if isPaused && l.policy.CatchUp != commitlog.CatchUpPaused {
			m.Logger.Warn("replica paused: it does not fit on the disk without shortening retention",
				"topic", l.TP().Topic, "partition", l.TP().Partition, "dir", l.Dir(), "needed_bytes", log.Lag,
				"available_bytes", pause.Available)
		}
		dir := l.Health()
		if policy != l.policy || l.policyPending {
			l.policy = policy
			l.policyPending = !m.runOnDir(dir, func() { l.Space().SetPolicy(policy) })
		}
		shrinksWhenSealed := l.topic.isCompacted || l.topic.policy.IsTiered
		if outcome.Cause.Kind != "" && shrinksWhenSealed && l.usage.Active >= max(log.Bytes/10, minForcedRoll) {
			m.runOnDir(dir, func() { m.roll(l.Log) })
		}
	}
}

func (m *Monitor) roll(l *commitlog.Log) {
	if err := l.Roll(); err != nil {
		m.Logger.Warn("segment roll failed", "topic", l.TP().Topic, "partition", l.TP().Partition, "error", err)
	}
}

// applyDirPolicy decides whether writes that reach the reserve wait for deletion or are rejected.
func (m *Monitor) applyDirPolicy(s *snapshot, d *diskState, outcome *retention.Outcome) {
	limits := d.model.Thresholds()
	// Writes wait at the reserve only if the obstacle can disappear by itself, and not for long.
	transient := outcome.Excess == 0 || outcome.Cause.Kind == retention.NewestRecords || outcome.Cause.Kind == retention.PendingUpload ||
		outcome.Cause.Topic >= 0 && s.state.Topics[outcome.Cause.Topic].Protection == retention.Compacted
	timedOut := !d.fullSince.IsZero() && time.Since(d.fullSince) >= reclaimTimeout
	policy := commitlog.DirPolicy{
		DeletesEarly:    d.model.DeletesEarly(),
		Reclaimable:     (d.model.DeletesEarly() || d.hasTiered) && !timedOut && (transient || outcome.Size < limits.Reject),
		Margin:          limits.Reject - limits.Throttle,
		CompactUrgently: outcome.Cause.Kind != "",
		CopyBudget:      outcome.CopyBudget,
	}
	if s.shortenForCatchUp {
		policy.CopyBudget = math.MaxInt64
	}
	fullSince := cmp.Or(d.fullSince, time.Now())
	d.rejecting = false
	d.fullSince = time.Time{}
	for _, dir := range d.Dirs {
		type space struct{ atReserve, full bool }
		now, _ := callDir(m, m.healthOf(dir), func() (s space) {
			s.atReserve, s.full = m.Dirs.SetPolicy(dir, policy)
			return s
		})
		d.rejecting = d.rejecting || now.full
		if now.atReserve {
			d.fullSince = fullSince
		}
	}
}
