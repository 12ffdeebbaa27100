// Package mirrorverify compares mirrored topics with their source, as a read_committed consumer sees them. It shares no
// code with the broker's mirroring, so that it does not share its bugs.
//
// Records are matched by offset, and compared by a checksum of their timestamp, key, value and headers. Producer IDs and
// leader epochs differ by design. Both clusters may be in use, and may delete and compact records meanwhile.
package mirrorverify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// workers is the number of partitions that are compared at a time.
const workers = 8

// Result is the outcome for one partition, and one element of `mirror verify --format json`.
type Result struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// From and To bound the offsets that both clusters had at the start. To is exclusive.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Identical counts records, and Compacted those that compaction has removed in only one cluster.
	Identical int64 `json:"identical"`
	Compacted int64 `json:"compacted"`
	// These count the source's offsets that were not compared: those before the mirror's start, those that are copied but
	// follow the start of an open transaction, and those after the mirror's end.
	OnlyInSource int64 `json:"only_in_source"`
	Unstable     int64 `json:"unstable"`
	Lag          int64 `json:"lag"`

	Differences int64       `json:"differences"`
	First       *Difference `json:"first_difference,omitempty"`
	Error       string      `json:"error,omitempty"` // why the comparison is incomplete
}

// A Difference is an offset at which the clusters disagree.
type Difference struct {
	Offset int64  `json:"offset"`
	Reason string `json:"reason"`
}

func (r *Result) addDifference(offset int64, reason string) {
	r.Differences++
	if r.First == nil || offset < r.First.Offset {
		r.First = &Difference{offset, reason}
	}
}

// Progress counts the work of a running Verify.
type Progress struct{ Partitions, DonePartitions, Bytes atomic.Int64 }

// Verify compares topics, and returns the results in their order. A partition that cannot be read within the client's
// timeout has an Error. Verify itself fails if a cluster returns no metadata or offsets, or when ctx is done.
func Verify(ctx context.Context, source, mirror client.Client, topics []client.MirrorTopic, progress *Progress) ([]Result, error) {
	comparisons, err := planComparisons(ctx, source, mirror, topics, progress)
	if err != nil {
		return nil, err
	}
	progress.Partitions.Store(int64(len(comparisons)))
	results := make([]Result, len(comparisons))
	slots := make(chan struct{}, workers)
	var running sync.WaitGroup
	for i, c := range comparisons {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			results[i] = c.run(ctx)
			if results[i].Differences > 0 && results[i].Error == "" && c.isCompacted() {
				// A record and its tombstone may have been removed after the former was read.
				results[i] = c.run(ctx)
			}
			progress.DonePartitions.Add(1)
		})
	}
	running.Wait()
	return results, ctx.Err()
}

func planComparisons(ctx context.Context, source, mirror client.Client, topics []client.MirrorTopic, progress *Progress) ([]comparison, error) {
	if len(topics) == 0 {
		return nil, nil // a request without topics would list all
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	// In this order, a correct mirror is never ahead of its source.
	copied, err := takeSnapshot(ctx, "mirror", mirror, names, progress)
	if err != nil {
		return nil, err
	}
	original, err := takeSnapshot(ctx, "source", source, names, progress)
	if err != nil {
		return nil, err
	}
	var comparisons []comparison
	for _, t := range topics {
		c := comparison{isPromoted: t.State == client.MirrorPromoted, strandedGroups: t.StrandedGroups, maxUnmatched: maxUnmatched}
		c.policies = sync.OnceValue(func() string {
			return client.CleanupPolicy(ctx, mirror, t.Name) + client.CleanupPolicy(ctx, source, t.Name)
		})
		partitions := max(len(original.topics[t.Name].Partitions), 1) // a missing topic needs a result, too
		if !c.isPromoted {
			partitions = max(partitions, len(copied.topics[t.Name].Partitions))
		}
		for p := range int32(partitions) {
			c.source = original.newCursor(t.Name, p)
			c.mirror = copied.newCursor(t.Name, p)
			comparisons = append(comparisons, c)
		}
	}
	return comparisons, nil
}

const (
	// maxUnmatched bounds a comparison's memory to about 25 MB. Each time it is reached, the rest of the partition may be
	// read once more.
	maxUnmatched = 400_000
	// searchRounds bounds how often a search for later records follows a growing log.
	searchRounds = 4
)

// comparison is the state for one partition.
type comparison struct {
	source, mirror cursor
	isPromoted     bool
	strandedGroups []string      // of the topic
	policies       func() string // the cleanup policies of both clusters; "" if neither is readable
	maxUnmatched   int

	result Result
	// unmatched holds, by the hash of its key, each record that only one cluster has and that nothing supersedes yet.
	unmatched map[uint64]unmatchedRecord
}

type unmatchedRecord struct {
	offset int64
	holder *cursor
}

func (c *comparison) isCompacted() bool { return strings.Contains(c.policies(), "compact") }

// run works on a copy of c, so that it can be repeated and retains no memory.
func (c *comparison) run(ctx context.Context) Result {
	attempt := *c
	attempt.result = Result{Topic: c.source.topic, Partition: c.source.partition}
	attempt.unmatched = map[uint64]unmatchedRecord{}
	if err := attempt.compare(ctx); err != nil {
		attempt.result.Error = client.ErrorText(err)
	}
	return attempt.result
}

func (c *comparison) compare(ctx context.Context) error {
	if err := cmp.Or(c.source.err, c.mirror.err); err != nil {
		return err
	}
	r := &c.result
	r.From = max(c.source.start, c.mirror.start)
	r.To = max(min(c.source.stable, c.mirror.stable), r.From)
	r.OnlyInSource = min(r.From, c.source.end) - c.source.start
	r.Unstable = max(min(c.source.end, c.mirror.end)-r.To, 0)
	r.Lag = max(c.source.end-max(c.mirror.end, c.source.start), 0)
	if r.OnlyInSource > 0 && len(c.strandedGroups) > 0 {
		r.addDifference(c.source.start, fmt.Sprintf("the mirror has deleted records of this topic that group %q has not read", c.strandedGroups[0]))
	}
	if c.isPromoted {
		rest := c.source.slice(c.mirror.end, c.source.stable)
		if e := rest.peek(ctx); e.offset != exhausted {
			r.addDifference(e.offset, "the promoted topic lacks the source's records from this offset on")
		}
		if rest.err != nil {
			return rest.err
		}
	} else if c.mirror.end > c.source.end {
		r.addDifference(c.source.end, fmt.Sprintf("the source ends at this offset, but the mirror ends at %d", c.mirror.end))
	}
	c.source = c.source.slice(r.From, r.To)
	c.mirror = c.mirror.slice(r.From, r.To)
	return c.mergeRecords(ctx)
}

// mergeRecords visits the records of both cursors in the order of their offsets.
func (c *comparison) mergeRecords(ctx context.Context) error {
	for {
		original := c.source.peek(ctx)
		copied := c.mirror.peek(ctx)
		err := cmp.Or(c.source.err, c.mirror.err)
		switch {
		case err != nil:
		case original.offset == exhausted && copied.offset == exhausted:
			return c.resolveUnmatched(ctx, c.result.To)
		case len(c.unmatched) >= c.maxUnmatched:
			err = c.resolveUnmatched(ctx, min(original.offset, copied.offset))
		case original.offset < copied.offset:
			err = c.addUnmatched(&c.source, &c.mirror)
		case copied.offset < original.offset:
			err = c.addUnmatched(&c.mirror, &c.source)
		default:
			c.addPair(c.source.pop(), c.mirror.pop())
		}
		if err != nil {
			return err
		}
	}
}

func (c *comparison) addPair(original, copied entry) {
	c.supersede(original)
	if original.checksum != copied.checksum {
		c.result.addDifference(original.offset, "the records differ")
		return
	}
	c.result.Identical++
}

// addUnmatched consumes the next record of holder, which other lacks.
func (c *comparison) addUnmatched(holder, other *cursor) error {
	e := holder.pop()
	c.supersede(e)
	switch {
	case e.offset < other.start: // retention has deleted it since the snapshot
	case c.policies() == "":
		return errors.New("cannot read cleanup.policy, which needs DESCRIBE_CONFIGS on the topic")
	case !c.isCompacted():
		c.result.addDifference(e.offset, "only the "+holder.side.name+" has this record")
	case e.isRemovable:
		c.result.Compacted++
	default:
		c.unmatched[e.key] = unmatchedRecord{e.offset, holder}
	}
	return nil
}

func (c *comparison) supersede(later entry) {
	if _, ok := c.unmatched[later.key]; ok {
		delete(c.unmatched, later.key)
		c.result.Compacted++
	}
}

// resolveUnmatched searches both clusters from an offset on for records that supersede the unmatched ones. Those that
// remain are differences.
func (c *comparison) resolveUnmatched(ctx context.Context, from int64) error {
	for _, origin := range []*cursor{&c.source, &c.mirror} {
		rest := origin.slice(from, origin.stable)
		for range searchRounds {
			for len(c.unmatched) > 0 && rest.peek(ctx).offset != exhausted {
				c.supersede(rest.pop())
			}
			// The superseding record may itself have been compacted in favor of a newer one.
			rest = rest.slice(max(from, rest.limit), rest.stable)
		}
		if rest.err != nil {
			return rest.err
		}
	}
	for _, u := range c.unmatched {
		c.result.addDifference(u.offset, "only the "+u.holder.side.name+" has this record, which is the latest record of its key")
	}
	clear(c.unmatched)
	return nil
}
