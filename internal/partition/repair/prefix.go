package repair

import (
	"cmp"
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// abandonLostPrefix advances the start of l to the first offset of its missing prefix that any copy has, once all
// replicas have responded (decision 0070). It reports whether the start has moved.
func (r *Repairer) abandonLostPrefix(ctx context.Context, l *commitlog.Log, o *outcome) bool {
	prefix := o.MissingPrefix
	if prefix.From == prefix.To {
		return false
	}
	to := prefix.To
	q := commitlog.ExtentQuery{TP: o.tp, TopicID: l.TopicID(), OffsetRange: prefix, HeadersOnly: true}
	for _, p := range o.peers {
		to = min(to, p.findFirstHeld(ctx, q, &o.History))
		if p.isReplica && !p.isOnline && p.err == nil { // it is starting, or its disk has failed
			p.err = protocol.ErrReplicaNotAvailable
		}
	}
	if to == prefix.From {
		return false
	}
	// Without the lease, the partition may have replicas that this broker does not know.
	o.awaitsPeers = !r.Replicas.Leased() || slices.ContainsFunc(o.peers, func(p *peer) bool { return p.err != nil })
	if o.awaitsPeers {
		return false
	}
	lost, err := l.AbandonPrefix(to)
	o.err = cmp.Or(o.err, err)
	if lost.From == lost.To {
		return false
	}
	r.Logger.Error("oldest records are lost; their files were deleted and no replica has them", "topic", o.tp.Topic,
		"partition", o.tp.Partition, "offsets", FormatRanges([]commitlog.OffsetRange{lost}), "start", int64(lost.To))
	return err == nil
}

// predictPrefixLoss returns what abandonLostPrefix will give up once a salvage has brought the log online, if anything.
func (o *outcome) predictPrefixLoss(ctx context.Context, topicID protocol.UUID) []commitlog.Loss {
	q := commitlog.ExtentQuery{TP: o.tp, TopicID: topicID, OffsetRange: o.DeferredPrefix, HeadersOnly: true}
	for _, p := range o.peers {
		q.To = p.findFirstHeld(ctx, q, &o.History)
	}
	if q.From == q.To {
		return nil
	}
	return []commitlog.Loss{{From: q.From, To: q.To, Previous: record.NoTimestamp, Next: record.NoTimestamp}}
}

// findFirstHeld returns the lowest offset from which on the broker has records of a query, or q.To. As in findHoldings,
// those that contradict the local history count only in an in-sync replica.
func (p *peer) findFirstHeld(ctx context.Context, q commitlog.ExtentQuery, local *commitlog.History) record.Offset {
	first := q.To
	for q.From < first {
		next := q.To
		for _, e := range p.read(ctx, q) {
			if e.From == e.To {
				continue
			}
			next = min(next, e.To)
			if len(e.Batches) > 0 && (p.inSync && e.Quarantined == "" || len(local.SharedOffsets(&e)) > 0) {
				first = min(first, e.From)
			}
		}
		q.From = next
	}
	return first
}
