package records

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// maxSettleTime is how long a consumer waits at startup for open transactions to end. Markers are written after a commit
	// is acknowledged, so without the wait a consumer that starts right after a commit could miss that transaction.
	maxSettleTime  = time.Second
	settleInterval = 50 * time.Millisecond
)

// OpenTransaction describes a partition whose last records a consumer cannot read, because they follow the first record of
// an open transaction. They may include committed records of other producers.
type OpenTransaction struct {
	Partition protocol.TopicPartition
	Unread    OffsetRange // from the last stable offset to the high watermark
}

// logBounds holds offsets by partition.
type logBounds struct {
	starts client.Offsets
	// ends is where reading stops: the last stable offsets for read_committed, and otherwise the high watermarks.
	ends client.Offsets
	// watermarks holds the high watermarks from just before ends was listed.
	watermarks client.Offsets
}

// lastValid returns the highest offset of a partition at which a consumer can start.
func (b logBounds) lastValid(partition protocol.TopicPartition) int64 {
	return max(b.ends[partition], b.watermarks[partition])
}

func (b logBounds) hasOpenTransaction(partition protocol.TopicPartition) bool {
	return b.ends[partition] < b.watermarks[partition]
}

// bounds returns the partitions' current bounds.
func (l *offsetLister) bounds(ctx context.Context) (b logBounds, err error) {
	if b.starts, err = l.at(ctx, client.AtEarliest); err != nil {
		return b, err
	}
	uncommitted := *l
	uncommitted.isolation = isolationLevel(false)
	if b.watermarks, err = uncommitted.at(ctx, client.AtLatest); err != nil {
		return b, err
	}
	b.ends = b.watermarks
	if l.isolation != uncommitted.isolation {
		b.ends, err = l.at(ctx, client.AtLatest)
	}
	return b, err
}

// resolveStops returns the bounds of partitions and, if the consumer has an end, their stop offsets. It notes the
// open transactions that precede a stop offset and do not end within maxSettleTime.
func (c *Consumer) resolveStops(ctx context.Context, l offsetLister) (b logBounds, stops client.Offsets, err error) {
	if b, err = l.bounds(ctx); err != nil || !c.opt.End.isBounded() {
		return b, nil, err
	}
	if c.settleBy.IsZero() { // A repeated lookup does not wait again.
		c.settleBy = time.Now().Add(min(maxSettleTime, c.opt.Timeout/4))
	}
	for {
		if stops, err = l.resolveEnd(ctx, c.opt.End, b.starts, b.ends); err != nil {
			return b, nil, err
		}
		var open []OpenTransaction
		for _, id := range l.partitions {
			if b.hasOpenTransaction(id) && stops[id] >= b.ends[id] {
				open = append(open, OpenTransaction{id, OffsetRange{b.ends[id], b.watermarks[id]}})
			}
		}
		if len(open) == 0 || time.Now().After(c.settleBy) {
			c.openTransactions = append(c.openTransactions, open...)
			return b, stops, nil
		}
		timing.Sleep(ctx, settleInterval)
		if b.ends, err = l.at(ctx, client.AtLatest); err != nil {
			return b, nil, err
		}
	}
}

// OpenTransactions returns the partitions in which an open transaction precedes the consumer's end.
func (c *Consumer) OpenTransactions() []OpenTransaction { return c.openTransactions }
