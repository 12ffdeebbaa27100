package mirrorverify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	fetchBytes   = 1 << 20
	retryBackoff = 200 * time.Millisecond
	// gapResponses is how many empty responses in a row mean that no batch is left. A single one may be due to a slow read
	// from tiered storage.
	gapResponses = 10
	// exhausted is the offset that follows a cursor's last record.
	exhausted = math.MaxInt64
)

// snapshot holds the leaders and offsets of one cluster at the start of the comparison.
type snapshot struct {
	name                  string // "source" or "mirror"
	adm                   client.Client
	decompressor          kgo.Decompressor
	progress              *Progress
	topics                kadm.TopicDetails
	starts, stables, ends kadm.ListedOffsets
}

func takeSnapshot(ctx context.Context, name string, adm client.Client, topics []string, progress *Progress) (*snapshot, error) {
	s := &snapshot{name: name, adm: adm, decompressor: kgo.DefaultDecompressor(), progress: progress}
	var err error
	if s.topics, err = adm.ListTopicsWithInternal(ctx, topics...); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var startErr, stableErr, endErr error
	s.starts, startErr = adm.ListStartOffsets(ctx, topics...)
	s.stables, stableErr = adm.ListCommittedOffsets(ctx, topics...)
	s.ends, endErr = adm.ListEndOffsets(ctx, topics...)
	// The partitions of an unavailable broker fail in newCursor.
	if err := cmp.Or(startErr, stableErr, endErr); err != nil && !errors.As(err, new(*kadm.ShardErrors)) {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return s, nil
}

func (s *snapshot) newCursor(topic string, partition int32) cursor {
	detail, exists := s.topics[topic].Partitions[partition]
	c := cursor{side: s, topic: topic, partition: partition, leader: detail.Leader}
	if !exists {
		c.fail(cmp.Or[error](s.topics[topic].Err, kerr.UnknownTopicOrPartition))
	}
	lookUp := func(listed kadm.ListedOffsets) int64 {
		o, ok := listed.Lookup(topic, partition)
		if !ok || o.Err != nil {
			c.fail(cmp.Or[error](o.Err, kerr.LeaderNotAvailable))
		}
		return o.Offset
	}
	c.start = lookUp(s.starts)
	c.stable = lookUp(s.stables)
	c.end = lookUp(s.ends)
	return c
}

// cursor reads the committed records of a partition. It sends its own Fetch requests, because a consumer does not reveal
// that it has passed empty batches and aborted records, and so could not tell when it is done.
type cursor struct {
	side      *snapshot
	topic     string
	partition int32
	leader    int32
	// start and stable are the last known log start offset and last stable offset, and end is the snapshot's high watermark.
	start, stable, end int64

	next, limit    int64 // the offsets that are left to fetch
	buffer         []entry
	emptyResponses int
	err            error // ends the cursor
}

// entry is the digest of a record.
type entry struct {
	offset        int64
	key, checksum uint64
	isRemovable   bool // compaction removes it even if nothing supersedes it
}

var seed = maphash.MakeSeed()

func digest(r *kgo.Record) entry {
	var h maphash.Hash
	h.SetSeed(seed)
	add := func(field []byte) {
		length := len(field)
		if field == nil {
			length = -1
		}
		maphash.WriteComparable(&h, length)
		h.Write(field)
	}
	add(r.Key)
	key := h.Sum64()
	add(r.Value)
	maphash.WriteComparable(&h, r.Timestamp.UnixMilli())
	for _, header := range r.Headers {
		add([]byte(header.Key))
		add(header.Value)
	}
	return entry{offset: r.Offset, key: key, checksum: h.Sum64(), isRemovable: r.Key == nil || r.Value == nil}
}

func (c *cursor) fail(err error) { c.err = cmp.Or(c.err, fmt.Errorf("%s: %w", c.side.name, err)) }

// slice returns an independent cursor for the offsets in [from, limit).
func (c *cursor) slice(from, limit int64) cursor {
	s := *c
	s.next = max(from, c.start)
	s.limit = limit
	s.buffer = nil
	s.emptyResponses = 0
	return s
}

// peek returns the next record. Its offset is exhausted if there is none, or if c.err is set.
func (c *cursor) peek(ctx context.Context) entry {
	for len(c.buffer) == 0 {
		if c.err != nil || c.next >= c.limit {
			return entry{offset: exhausted}
		}
		if err := c.fetchWithRetries(ctx); err != nil {
			c.fail(err)
		}
	}
	return c.buffer[0]
}

// pop consumes the record that peek has returned.
func (c *cursor) pop() entry {
	e := c.buffer[0]
	c.buffer = c.buffer[1:]
	return e
}

// errPossibleGap is progress towards gapResponses, so it is retried however long the responses take.
var errPossibleGap = errors.New("the response is empty")

func (c *cursor) fetchWithRetries(ctx context.Context) error {
	err := c.fetch(ctx)
	deadline := time.Now().Add(c.side.adm.Timeout())
	for errors.Is(err, errPossibleGap) || err != nil && time.Now().Before(deadline) {
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			return err
		}
		if !timing.Sleep(ctx, retryBackoff) {
			return ctx.Err()
		}
		meta, _ := c.side.adm.Metadata(ctx, c.topic) // after an error, the old leader is the best guess
		if p, ok := meta.Topics[c.topic].Partitions[c.partition]; ok {
			c.leader = p.Leader
		}
		err = c.fetch(ctx)
	}
	return err
}

// fetch advances c.next, or fails.
func (c *cursor) fetch(ctx context.Context) error {
	results, err := client.Fetch(ctx, c.side.adm.Wire, c.leader,
		client.FetchOptions{IsolationLevel: client.ReadCommitted, MaxBytes: fetchBytes, PartitionMaxBytes: fetchBytes},
		client.FetchPosition{Topic: c.topic, Partition: c.partition, Offset: c.next})
	if err != nil {
		return err
	}
	p := results[0]
	if errors.Is(p.Err, kerr.OffsetOutOfRange) {
		return c.skipDeleted(ctx)
	}
	if p.Err != nil {
		return fmt.Errorf("offset %d: %w", c.next, p.Err)
	}
	c.side.progress.Bytes.Add(int64(len(p.RecordBatches)))
	opts := kgo.ProcessFetchPartitionOpts{Offset: c.next, IsolationLevel: kgo.ReadCommitted(), Topic: c.topic, Partition: c.partition}
	fetched, next := kgo.ProcessFetchPartition(opts, p.FetchResponseTopicPartition, c.side.decompressor, nil)
	if fetched.Err != nil {
		return fmt.Errorf("offset %d: %w", next, fetched.Err)
	}
	c.stable = max(c.stable, p.LastStableOffset)
	if next <= c.next {
		c.emptyResponses++
		if c.emptyResponses < gapResponses {
			return errPossibleGap
		}
		if p.LastStableOffset < c.limit {
			return fmt.Errorf("the leader returns no records at offset %d", c.next)
		}
		next = c.limit
	}
	c.emptyResponses = 0
	c.next = next
	for _, r := range fetched.Records {
		if r.Offset < c.limit {
			c.buffer = append(c.buffer, digest(r))
		}
	}
	return nil
}

// skipDeleted continues at the log start offset. It fails if the log was truncated at its end instead.
func (c *cursor) skipDeleted(ctx context.Context) error {
	id := protocol.TopicPartition{Topic: c.topic, Partition: c.partition}
	starts, err := client.ListOffsets(ctx, c.side.adm.Wire, []protocol.TopicPartition{id}, client.AtEarliest, 0)
	if err != nil {
		return err
	}
	if starts[id] <= c.next {
		return fmt.Errorf("offset %d: %w", c.next, kerr.OffsetOutOfRange)
	}
	c.start = starts[id]
	c.next = c.start
	return nil
}
