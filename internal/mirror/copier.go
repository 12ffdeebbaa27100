package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	// sampleInterval is how often a copier measures its rates, and the lag of the partitions that it does not fetch.
	sampleInterval = 3 * time.Second
	// assignInterval is the shortest time between two requests for the source's leaders.
	assignInterval = 50 * time.Millisecond
	// maxTransferTime is how long a partition may be between two fetchers of one source broker, and still keep its position.
	maxTransferTime = 2 * time.Second
)

var retryPolicy = timing.Backoff{Min: 100 * time.Millisecond, Max: 3 * time.Second}

// A copier assigns the mirrored partitions that this broker leads to fetchers.
type copier struct {
	*link
	changed      timing.Signal
	rate         throttle.Rate // of all fetchers together
	rateLimit    atomic.Int64  // the limit of rate, in bytes per second
	fetcherLimit atomic.Int32  // for each source broker; see limitFetchers
	copiedBytes  atomic.Int64
	partitions   atomic.Pointer[map[*replica.Partition]*partition] // replaced, never modified
	lastSample   atomic.Pointer[sample]

	maxSchemaID     atomic.Uint32             // of the source's registry, while the local one would misread such IDs; otherwise 0
	schemasDeniedAt atomic.Pointer[time.Time] // when the source last denied the lookup of that

	fetchers     map[route]*fetcher
	parallelisms map[sourceBroker]*parallelism
	wg           sync.WaitGroup
}

// A sample is a copier's progress at one time, and its rates since the previous one.
type sample struct {
	at             time.Time
	copiedBytes    int64
	lagRecords     int64
	bytesPerSecond int64
	// catchUpRate is the smoothed decrease of lagRecords per second.
	catchUpRate float64
	// gainedAt is when the copy was last recent or catching up.
	gainedAt time.Time
}

func (s *sample) timeWithoutGain() time.Duration { return s.at.Sub(s.gainedAt) }

func newCopier(l *link) *copier {
	c := &copier{
		link: l, changed: timing.NewSignal(), fetchers: make(map[route]*fetcher), parallelisms: make(map[sourceBroker]*parallelism),
	}
	c.partitions.Store(new(map[*replica.Partition]*partition))
	c.lastSample.Store(&sample{at: time.Now(), gainedAt: time.Now()})
	return c
}

func (c *copier) run(ctx context.Context) {
	defer c.wg.Wait()
	c.wg.Go(func() { // a slow source must not delay the assignments
		for ctx.Err() == nil {
			timing.Sleep(ctx, sampleInterval)
			c.measureIdle(ctx)
			if img := c.Store.Image(); c.record(img) != nil {
				c.updateSchemaGuard(ctx, img, c.record(img))
			}
		}
	})
	for ctx.Err() == nil {
		img := c.Store.Image()
		r := c.record(img)
		if r == nil {
			return
		}
		isSettled := c.updatePartitions(img, r)
		idle := c.listIdle()
		if !c.reportIncidents(ctx, idle) {
			c.assign(ctx, img, r, idle)
		}
		if c.isSampleDue() {
			c.takeSample()
		}
		timing.Sleep(ctx, assignInterval)
		if isSettled {
			c.changed.Wait(ctx, sampleInterval)
		} else {
			c.changed.Wait(ctx, 4*assignInterval)
		}
	}
}

// updatePartitions applies the metadata. It reports whether every partition that should be fetched is assigned.
func (c *copier) updatePartitions(img *metadata.Image, r *protocol.MirrorRecord) (isSettled bool) {
	isSettled = true
	previous := *c.partitions.Load()
	current := make(map[*replica.Partition]*partition, len(previous))
	leaders := map[metadata.BrokerID]bool{c.Store.Self(): true}
	for t, mirrored := range img.MirroredTopics(c.name) {
		for _, mp := range t.Partitions {
			leaders[mp.Leader] = true
			if mp.Leader != c.Store.Self() {
				continue
			}
			local, err := c.Replicas.ByID(t.ID, mp.ID)
			if err != nil {
				isSettled = false
				continue
			}
			p := previous[local]
			if p == nil || p.epoch != mp.LeaderEpoch || p.log != local.Log() {
				p = newPartition(local, mp.LeaderEpoch, r, mirrored)
			}
			if p == nil {
				isSettled = false
				continue
			}
			p.isWanted.Store(!r.Paused && !mirrored.Promoting && !hasDiverged(mirrored, mp.ID))
			isSettled = isSettled && p.isAssigned.Load() == p.isWanted.Load()
			current[local] = p
		}
	}
	for local, p := range previous {
		if current[local] != p {
			p.isWanted.Store(false)
		}
	}
	c.partitions.Store(&current)
	delete(leaders, metadata.NoLeader)
	c.setRateLimit(r.RateLimit, len(leaders))
	return isSettled
}

// setRateLimit gives each broker that leads partitions an equal part, which needs no protocol between them.
func (c *copier) setRateLimit(total int64, brokers int) {
	limit := int64(throttle.Unbounded)
	if total > 0 {
		limit = max(total/int64(brokers), 1)
	}
	c.rate.Set(limit)
	c.rateLimit.Store(limit)
}

// newPartition returns nil if the replica does not lead in the epoch yet.
func newPartition(local *replica.Partition, epoch record.LeaderEpoch, r *protocol.MirrorRecord, mirrored *protocol.MirroredTopicRecord,
) *partition {
	log := local.Log()
	if _, _, err := local.BoundsAsLeader(epoch); err != nil || log == nil {
		return nil
	}
	written := log.LastWriteTime()
	p := &partition{
		TopicPartition: protocol.TopicPartition{Topic: local.Topic, Partition: local.Index},
		replica:        local, log: log, epoch: epoch, seed: xxh3.HashString(r.SourceClusterId),
		position: position{purgesFrom: written},
		progress: progress{source: bounds{-1, -1}, completeAt: written, targetAt: written},
	}
	if int(local.Index) < len(mirrored.FirstOffsets) {
		p.first = record.Offset(mirrored.FirstOffsets[local.Index])
	}
	return p
}

// listIdle returns the partitions that no fetcher owns.
func (c *copier) listIdle() (idle []*partition) {
	for _, p := range *c.partitions.Load() {
		if !p.isAssigned.Load() {
			idle = append(idle, p)
		}
	}
	return idle
}

// recordFailure schedules the next attempt for a partition that the caller owns. err may be nil.
func (c *copier) recordFailure(p *partition, err error) {
	if i, ok := errors.AsType[incident](err); ok {
		p.unreported = &i
		return
	}
	if err == nil || errors.Is(err, errStopped) {
		return
	}
	p.backoff = retryPolicy.Next(p.backoff)
	p.retryAt = time.Now().Add(p.backoff)
	if p.setProblem(err) {
		c.logger.Warn("cannot copy mirrored partition; retrying", "topic", p.Topic, "partition", p.Partition, "error", err)
	}
}

// reportIncidents records the partitions' incidents in the metadata, and reports whether that has changed it.
func (c *copier) reportIncidents(ctx context.Context, idle []*partition) bool {
	var req protocol.ReportMirrorIncidentsRequest
	var affected []*partition
	for _, p := range idle {
		if i := p.unreported; i != nil {
			affected = append(affected, p)
			req.Incidents = append(req.Incidents, protocol.ReportMirrorIncidentsRequestIncident{
				TopicId: p.replica.TopicID, Partition: p.Partition, Kind: i.Kind, Offset: i.Offset, EndOffset: i.EndOffset,
			})
		}
	}
	if len(affected) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c.ControllerClient.ReportMirrorIncidents(ctx, &req) != nil {
		return false // the partitions wait for the next attempt, and the health report shows that there is no controller
	}
	for _, p := range affected {
		c.logger.Warn("mirrored partition has an incident", "topic", p.Topic, "partition", p.Partition, "incident", p.unreported.Error())
		p.unreported = nil
		p.setProblem(nil)
	}
	return true
}

func listTopics(partitions []*partition) []string {
	names := make(map[string]bool)
	for _, p := range partitions {
		names[p.Topic] = true
	}
	return sortedKeys(names)
}

// An outageError ends as soon as the source responds, which on a slow link is long before the next append.
type outageError struct{ error }

// assign gives the idle partitions that are due to the fetchers of their leaders in the source.
func (c *copier) assign(ctx context.Context, img *metadata.Image, r *protocol.MirrorRecord, idle []*partition) {
	due := slices.DeleteFunc(idle, func(p *partition) bool {
		return !p.isWanted.Load() || p.unreported != nil || time.Now().Before(p.retryAt)
	})
	due = c.continueTransferred(ctx, due)
	if len(due) == 0 {
		return
	}
	view, err := c.source.describe(ctx, r, listTopics(due))
	if err != nil {
		for _, p := range due {
			c.recordFailure(p, outageError{err})
		}
		return
	}
	c.updateSchemaGuard(ctx, img, r)
	// Fetchers end by themselves with their client or their connection.
	isGone := func(b sourceBroker) bool { return b.client != view.client || b.addr != view.findAddr(b.broker) }
	maps.DeleteFunc(c.fetchers, func(to route, _ *fetcher) bool { return isGone(to.sourceBroker) })
	maps.DeleteFunc(c.parallelisms, func(b sourceBroker, _ *parallelism) bool { return isGone(b) })

	var prepared []*partition
	for _, p := range due {
		if _, isOver := errors.AsType[outageError](p.readProgress().problem.err); isOver {
			p.setProblem(nil)
		}
		if err := p.prepare(view, img.MirroredTopic(p.replica.TopicID)); err != nil {
			c.recordFailure(p, err)
			continue
		}
		prepared = append(prepared, p)
	}
	c.startFetching(ctx, prepared)
}

// continueTransferred assigns the partitions that have just left their fetcher because the number of fetchers has changed, and
// returns the others. Those partitions keep their positions. A verification would download the last batch of each one again, and
// their fetches still fail if the source has elected a leader meanwhile.
func (c *copier) continueTransferred(ctx context.Context, due []*partition) (others []*partition) {
	var transferred []*partition
	for _, p := range due {
		if time.Since(p.transferredAt) < maxTransferTime {
			transferred = append(transferred, p)
		} else {
			others = append(others, p)
		}
		p.transferredAt = time.Time{}
	}
	c.startFetching(ctx, transferred)
	return others
}

// startFetching gives partitions to the fetchers of their leaders in turn, and starts the fetchers that are missing.
func (c *copier) startFetching(ctx context.Context, partitions []*partition) {
	// The partitions of a topic usually have similar traffic. In this order, they go to different fetchers.
	slices.SortFunc(partitions, func(a, b *partition) int { return strings.Compare(a.Topic, b.Topic) })
	routed := make(map[route][]*partition)
	for _, p := range partitions {
		to := c.chooseRoute(p.leader)
		routed[to] = append(routed[to], p)
		p.sent = -1
		p.isAssigned.Store(true)
	}
	c.fetcherLimit.Store(int32(limitFetchers(c.Memory, len(c.parallelisms))))
	for to, partitions := range routed {
		if f := c.fetchers[to]; f != nil && f.add(partitions) {
			continue
		}
		f := newFetcher(c, to, partitions)
		c.fetchers[to] = f
		c.wg.Go(func() { f.run(ctx) })
	}
}

// chooseRoute returns the route of the fetcher that gets the next partition of a source broker.
func (c *copier) chooseRoute(leader sourceBroker) route {
	if c.parallelisms[leader] == nil {
		c.parallelisms[leader] = &parallelism{count: 1}
	}
	index, count := c.parallelisms[leader].addPartition()
	return route{leader, index, count}
}

// prepare resets the position for an assignment, and finds the partition's leader in the source.
func (p *partition) prepare(view *sourceView, mirrored *protocol.MirroredTopicRecord) error {
	t, err := view.findTopic(p.Topic, mirrored.SourceTopicId)
	if err != nil {
		return err
	}
	if int(p.Partition) >= len(t.Partitions) || view.findAddr(t.Partitions[p.Partition].Leader) == "" {
		return explainCode(kerr.LeaderNotAvailable.Code)
	}
	p.end = p.log.End()
	if err := p.checkFetchable(); err != nil {
		return err
	}
	leader := &t.Partitions[p.Partition]
	p.sourceID = t.TopicID
	p.sourceEpoch = leader.LeaderEpoch
	p.isVerified = p.end == 0 || p.skipTo > p.end
	p.isStale = findIncident(mirrored, p.Partition, protocol.MirrorStale) >= 0
	p.advancedAt = time.Now()
	p.pending = replica.Appended{Committed: true}
	byName := !view.fetchesByID || p.sourceID == protocol.UUID{}
	p.leader = sourceBroker{client: view.client, broker: leader.Leader, addr: view.findAddr(leader.Leader), byName: byName}
	return nil
}

// measureIdle keeps the lag of paused and failed partitions current. It also notices the return of a source that no
// assignment is waiting for.
func (c *copier) measureIdle(ctx context.Context) {
	r := c.record(c.Store.Image())
	idle := c.listIdle()
	if r == nil || len(idle) == 0 && c.source.problem() == "" {
		return
	}
	view, err := c.source.describe(ctx, r, listTopics(idle))
	if err != nil {
		return
	}
	// Offsets are listed by name, and those of a recreated topic are unrelated to the copy.
	img := c.Store.Image()
	intact := slices.DeleteFunc(idle, func(p *partition) bool { return !view.isIntact(p.Topic, img.MirroredTopic(p.replica.TopicID)) })
	updateBounds(ctx, view.client, intact, false)
}

// updateBounds is listBounds, and records the results in the partitions. Only its fetcher updates an assigned partition,
// because a fetch session would not correct an outdated result.
func updateBounds(ctx context.Context, client *kgo.Client, partitions []*partition, isFetcher bool) map[protocol.TopicPartition]bounds {
	var ids []protocol.TopicPartition
	for _, p := range partitions {
		ids = append(ids, p.TopicPartition)
	}
	at := time.Now()
	listed := listBounds(ctx, client, ids)
	for _, p := range partitions {
		if b, ok := listed[p.TopicPartition]; ok && (isFetcher || !p.isAssigned.Load()) {
			p.setSource(b, at)
		}
	}
	return listed
}

// isSampleDue waits for the fetches that were in progress at the last sample. On a slow link one can take minutes, and a shorter
// interval would show no progress.
func (c *copier) isSampleDue() bool {
	last := c.lastSample.Load().at
	for _, f := range c.fetchers {
		if since := f.busySince.Load(); since != nil && !since.After(last) {
			return false
		}
	}
	return time.Since(last) >= sampleInterval
}

func (c *copier) takeSample() {
	previous := c.lastSample.Load()
	current := c.summarize()
	s := &sample{at: time.Now(), copiedBytes: c.copiedBytes.Load(), lagRecords: current.lagRecords, gainedAt: previous.gainedAt}
	seconds := s.at.Sub(previous.at).Seconds()
	s.bytesPerSecond = int64(float64(s.copiedBytes-previous.copiedBytes) / seconds)
	s.catchUpRate = float64(previous.lagRecords-s.lagRecords) / seconds
	if previous.catchUpRate > 0 && s.bytesPerSecond > 0 {
		s.catchUpRate = (s.catchUpRate + 3*previous.catchUpRate) / 4
	}
	if s.catchUpRate > 0 || current.lag < maxHealthyLag {
		s.gainedAt = s.at
	}
	c.lastSample.Store(s)
}

// A summary is the state of all of a copier's partitions.
type summary struct {
	lagRecords int64
	lag        time.Duration
	etaMs      int64 // -1 if the lag does not decrease
	failed     int
	problems   health.Findings
}

// summarize does not block.
func (c *copier) summarize() summary {
	img := c.Store.Image()
	s := summary{problems: health.Findings{}}
	for _, p := range *c.partitions.Load() {
		state := p.readProgress()
		s.lagRecords += state.source.countMissing(int64(p.log.HighWatermark()))
		s.lag = max(s.lag, state.lag())
		if text := state.problem.describe(); text != "" && p.isWanted.Load() {
			s.failed++
			s.problems.Add(partitionName(p.Topic, p.Partition), text)
		} else if mirrored := img.MirroredTopic(p.replica.TopicID); mirrored != nil && hasDiverged(mirrored, p.Partition) {
			s.failed++
		}
	}
	switch rate := c.lastSample.Load().catchUpRate; {
	case s.lag == 0:
	case rate > 0:
		s.etaMs = int64(1000 * float64(s.lagRecords) / rate)
	default:
		s.etaMs = -1
	}
	return s
}
