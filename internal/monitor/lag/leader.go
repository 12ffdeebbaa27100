package lag

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	// maxEndLookups and maxAgeLookups bound the requests in progress. One can block indefinitely on a disk whose stall
	// has not been detected yet.
	maxEndLookups = 256
	maxAgeLookups = 32

	// ageBudget is how long a request may read logs. The remaining ages are Unknown. The next request finds the earlier
	// ones in the cache, and continues with those.
	ageBudget = 400 * time.Millisecond
	// ageTimeout is how long a request waits for its ages, including a read that is in progress when the budget ends.
	ageTimeout = ageBudget + 200*time.Millisecond
)

// handleListOffsets serves RequestEnds. A slow disk costs the response its ages, but not its high watermarks.
func (m *Meter) handleListOffsets(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	topics := request.(*protocol.ListOffsetsRequest).Topics
	results, err := rpc.RunDetached(ctx, m.endLookups, func() []topicResult { return m.lookupEnds(ctx, topics) })
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(topics, requestsAges) {
		m.addAges(ctx, topics, results)
	}
	return &protocol.ListOffsetsResponse{Topics: results}, nil
}

func requestsAges(t topicQuery) bool {
	return slices.ContainsFunc(t.Partitions, func(p partitionQuery) bool { return len(p.AgeOffsets) > 0 })
}

// lookupEnds returns the log start offsets and high watermarks, in the order of the request.
func (m *Meter) lookupEnds(ctx context.Context, topics []topicQuery) []topicResult {
	// A former leader that has not learned of its successor would return a high watermark that is too low.
	checks := make(map[*partitionResult]replica.LeadershipCheck)
	results := make([]topicResult, len(topics))
	for i, t := range topics {
		results[i] = topicResult{Name: t.Name, Partitions: make([]partitionResult, len(t.Partitions))}
		for j, p := range t.Partitions {
			result := &results[i].Partitions[j]
			result.PartitionIndex = p.PartitionIndex
			result.LogStartOffset = Unknown
			part, err := m.Replicas.ByName(t.Name, p.PartitionIndex)
			if err != nil {
				result.ErrorCode = protocol.CodeOf(err)
				continue
			}
			if check := part.CheckLeadership(record.NoLeaderEpoch); check != (replica.LeadershipCheck{}) {
				checks[result] = check
			}
			if part.Log() != nil {
				result.LogStartOffset = int64(part.Start())
			}
			end, err := part.ListOffset(protocol.LatestTimestamp, record.NoLeaderEpoch, false)
			result.ErrorCode = protocol.CodeOf(err)
			result.Offset = int64(end.Offset)
			result.LeaderEpoch = int32(end.Epoch)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	for result, check := range checks {
		if err := check.Await(ctx); err != nil {
			result.ErrorCode = protocol.CodeOf(err)
		}
	}
	return results
}

// addAges adds the requested ages to the results of lookupEnds, unless a read blocks.
func (m *Meter) addAges(ctx context.Context, topics []topicQuery, results []topicResult) {
	ctx, cancel := context.WithTimeout(ctx, ageTimeout)
	defer cancel()
	// The lookup may outlive the request, so it gets copies.
	type lookup struct {
		partition *replica.Partition
		end       replica.OffsetAt
		offsets   []int64
		result    *partitionResult
	}
	var lookups []lookup
	for i, t := range topics {
		for j, p := range t.Partitions {
			result := &results[i].Partitions[j]
			part, err := m.Replicas.ByName(t.Name, p.PartitionIndex)
			if err == nil && result.ErrorCode == 0 {
				end := replica.OffsetAt{Offset: record.Offset(result.Offset), Epoch: record.LeaderEpoch(result.LeaderEpoch)}
				lookups = append(lookups, lookup{part, end, slices.Clone(p.AgeOffsets), result})
			}
		}
	}
	deadline := time.Now().Add(ageBudget)
	ages, _ := rpc.RunDetached(ctx, m.ageLookups, func() [][]int64 { // without ages, the coordinator reports them as unknown
		ages := make([][]int64, len(lookups))
		for i, l := range lookups {
			ages[i] = l.offsets // each age replaces its offset in the copy
			for j, offset := range l.offsets {
				ages[i][j] = m.lookupAge(l.partition, record.Offset(offset), l.end, deadline, true)
			}
		}
		return ages
	})
	for i := range ages {
		lookups[i].result.AgesMs = ages[i]
	}
}

// LookupAge returns the age in milliseconds of the oldest record from an offset up to end, which is a result of
// p.ListOffset. A record is as old as the newest one in its batch, because it could not be read any earlier. Evicted records count
// as old as the oldest local one.
//
// The result is 0 if only transaction markers remain, or if the timestamp is in the future. It is Unknown if the batch
// has no timestamp, cannot be read, or would have to be read after the deadline. LookupAge may block on a disk that is not
// known to have stalled.
func (m *Meter) LookupAge(p *replica.Partition, from record.Offset, end replica.OffsetAt, deadline time.Time) int64 {
	return m.lookupAge(p, from, end, deadline, false) // offsets that a client chooses must not displace those of groups
}

func (m *Meter) lookupAge(p *replica.Partition, from record.Offset, end replica.OffsetAt, deadline time.Time, mayCache bool) int64 {
	log := p.Log()
	if log == nil {
		return Unknown
	}
	if from = max(from, p.Start()); from >= end.Offset {
		return 0
	}
	if from = max(from, log.Start()); from >= end.Offset { // only tiered storage has records
		return Unknown
	}
	key := position{topic: p.TopicID, partition: p.Index, epoch: end.Epoch, generation: log.Generation(), offset: from}
	next, isCached := m.timestamps.get(key)
	if !isCached || !next.exists && next.searchedTo != end.Offset {
		if !time.Now().Before(deadline) || p.Health().Stall() != 0 {
			return Unknown
		}
		timestamp, exists, err := log.NextBatchTimestamp(from, end.Offset)
		if err != nil {
			return Unknown
		}
		next = nextBatch{exists: exists, timestamp: timestamp, searchedTo: end.Offset}
		if mayCache {
			m.timestamps.put(key, next)
		}
	}
	switch {
	case !next.exists:
		return 0
	case next.timestamp < 0:
		return Unknown
	}
	return max(m.Now().UnixMilli()-next.timestamp, 0)
}

// A position is an offset in one state of a log. Truncation, compaction and retention change the generation.
type position struct {
	topic      metadata.TopicID
	partition  int32
	epoch      record.LeaderEpoch
	generation int64
	offset     record.Offset
}

// nextBatch is a result of commitlog.Log.NextBatchTimestamp.
type nextBatch struct {
	exists     bool
	timestamp  int64
	searchedTo record.Offset
}

const (
	// maxCachedPositions bounds each of the two maps of a timestampCache, to about 4 MiB.
	maxCachedPositions = 50_000
	// cacheRotation is how long an unused position stays cached, at least. It exceeds common scrape intervals.
	cacheRotation = 2 * time.Minute
)

// A timestampCache saves the reads for offsets that have not changed. It approximates an LRU cache with two maps. The
// zero value is ready to use.
type timestampCache struct {
	mu               sync.Mutex
	recent, previous map[position]nextBatch
	rotated          time.Time
}

func (c *timestampCache) get(key position) (nextBatch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if next, ok := c.recent[key]; ok {
		return next, true
	}
	next, ok := c.previous[key]
	if ok {
		c.putLocked(key, next)
	}
	return next, ok
}

func (c *timestampCache) put(key position, next nextBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(key, next)
}

func (c *timestampCache) putLocked(key position, next nextBatch) {
	if c.recent == nil || len(c.recent) >= maxCachedPositions || time.Since(c.rotated) > cacheRotation {
		c.previous = c.recent
		c.recent = make(map[position]nextBatch)
		c.rotated = time.Now()
	}
	c.recent[key] = next
}
