package repair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

// readTimeout bounds the reading of one extent, after which the next broker is tried. Its transfer may take longer.
const readTimeout = 10 * time.Second

// peer is a broker, possibly this one, that may have a copy of a partition. It is used by one goroutine.
type peer struct {
	nodes     rpc.Caller
	id        metadata.BrokerID
	isReplica bool  // of another broker
	inSync    bool  // of another broker, and in the ISR
	err       error // of the first failed call; no further call is made

	isOnline bool // its replica's log is open, so a response lists all that it has
	isIntact bool // its replica had no known corruption at the last response

	holdings []holding // set by findHoldings
	hasAll   bool      // its replica has all of the missing offsets
	// hasRest is set if its replica has some of the missing offsets, and has given up the others, as in a salvage.
	hasRest bool
}

// A holding is the part of the missing offsets that one copy has.
type holding struct {
	quarantined string // see commitlog.Extent
	offsets     []commitlog.OffsetRange
}

type peers []*peer

// listPeers returns the brokers in the order in which to try them: the other replicas, starting with the ISR and ending
// with fenced brokers, and then all other live brokers, which may have quarantined copies.
func (r *Repairer) listPeers(mp *metadata.Partition) (list peers) {
	img := r.Store.Image()
	self := r.Store.Self()
	add := func(id metadata.BrokerID) {
		if !slices.ContainsFunc(list, func(p *peer) bool { return p.id == id }) {
			list = append(list, &peer{
				nodes: r.Nodes, id: id, isReplica: id != self && mp.HasReplica(id), inSync: id != self && slices.Contains(mp.ISR, id),
			})
		}
	}
	isLive := func(id metadata.BrokerID) bool {
		b := img.Broker(id)
		return b != nil && !b.Fenced
	}
	for _, id := range slices.Concat(mp.ISR, mp.Replicas) {
		if id != self && isLive(id) {
			add(id)
		}
	}
	add(self)
	for _, id := range mp.Replicas {
		add(id)
	}
	for b := range img.DataBrokers() {
		if !b.Fenced {
			add(b.ID)
		}
	}
	return list
}

func (list peers) sources() (sources []commitlog.Source) {
	for _, p := range list {
		sources = append(sources, p.read)
	}
	return sources
}

// hasISRResponded reports whether no call to a member of the ISR has failed.
func (list peers) hasISRResponded() bool {
	return !slices.ContainsFunc(list, func(p *peer) bool { return p.inSync && p.err != nil })
}

// read implements commitlog.Source.
func (p *peer) read(ctx context.Context, q commitlog.ExtentQuery) []commitlog.Extent {
	if p.err != nil {
		return nil
	}
	resp, err := p.nodes.Call(ctx, p.id, &protocol.ReadExtentsRequest{
		Topic: q.TP.Topic, TopicId: q.TopicID, Partition: q.TP.Partition,
		FirstOffset: int64(q.From), EndOffset: int64(q.To), HeadersOnly: q.HeadersOnly, ReplicaOnly: q.ReplicaOnly,
	})
	if err != nil {
		p.err = err
		return nil
	}
	var extents []commitlog.Extent
	p.isIntact = false
	for _, m := range resp.Message.(*protocol.ReadExtentsResponse).Extents {
		if e := decodeExtent(&m); q.From <= e.From && e.From <= e.To && e.To <= q.To {
			extents = append(extents, e)
			p.isOnline = p.isOnline || e.Online
			p.isIntact = p.isIntact || e.Intact
		}
	}
	return extents
}

// findHoldings determines which of the missing offsets each broker has. Records that contradict the local history do
// not count, because no repair accepts them. Those of an in-sync replica do: it can replace the whole local log.
func (list peers) findHoldings(ctx context.Context, q commitlog.ExtentQuery, local *commitlog.History,
	missing []commitlog.OffsetRange,
) {
	q.HeadersOnly = true
	for _, p := range list {
		p.holdings = nil
		for _, q.OffsetRange = range missing {
			p.findHoldings(ctx, q, local)
		}
		i := slices.IndexFunc(p.holdings, func(h holding) bool { return h.quarantined == "" })
		p.hasAll = i >= 0 && commitlog.CountOffsets(p.holdings[i].offsets) == commitlog.CountOffsets(missing)
		p.hasRest = i >= 0 && p.isIntact && p.err == nil
	}
}

func (p *peer) findHoldings(ctx context.Context, q commitlog.ExtentQuery, local *commitlog.History) {
	for q.From < q.To {
		next := q.To
		for _, e := range p.read(ctx, q) {
			if e.From == e.To {
				continue
			}
			next = min(next, e.To)
			if p.inSync && e.Quarantined == "" {
				p.addHolding("", e.OffsetRange)
				continue
			}
			for _, offsets := range local.SharedOffsets(&e) {
				p.addHolding(e.Quarantined, offsets)
			}
		}
		q.From = next
	}
}

func (p *peer) addHolding(quarantined string, offsets commitlog.OffsetRange) {
	i := slices.IndexFunc(p.holdings, func(h holding) bool { return h.quarantined == quarantined })
	if i < 0 {
		i = len(p.holdings)
		p.holdings = append(p.holdings, holding{quarantined: quarantined})
	}
	p.holdings[i].offsets = commitlog.AppendRange(p.holdings[i].offsets, offsets)
}

// describeHoldings returns a phrase for each copy that has some of the missing offsets.
func (list peers) describeHoldings() (phrases []string) {
	for _, p := range list {
		for _, h := range p.holdings {
			holder := fmt.Sprintf("broker %d", p.id)
			if h.quarantined != "" {
				holder = fmt.Sprintf("%s on broker %d", h.quarantined, p.id)
			}
			phrases = append(phrases, holder+" has offsets "+FormatRanges(h.offsets))
		}
	}
	return phrases
}

// describeFailures returns a phrase for each replica that could not be read.
func (list peers) describeFailures() (phrases []string) {
	for _, p := range list {
		if p.isReplica && p.err != nil {
			phrases = append(phrases, fmt.Sprintf("the replica on broker %d cannot be read (%s)", p.id,
				protocol.Error(protocol.CodeOf(p.err)).Name()))
		}
	}
	return phrases
}

// Register adds the handler of ReadExtents requests.
func (r *Repairer) Register(h rpc.Handlers) { h.Handle(protocol.ReadExtents, r.handleReadExtents) }

func (r *Repairer) handleReadExtents(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (
	protocol.Message, error,
) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	m := request.(*protocol.ReadExtentsRequest)
	extents, err := r.Dirs.ReadExtents(ctx, commitlog.ExtentQuery{
		TP: commitlog.TP{Topic: m.Topic, Partition: m.Partition}, TopicID: m.TopicId,
		OffsetRange: commitlog.OffsetRange{From: record.Offset(m.FirstOffset), To: record.Offset(m.EndOffset)},
		HeadersOnly: m.HeadersOnly, ReplicaOnly: m.ReplicaOnly,
	})
	if err != nil {
		return nil, err
	}
	resp := &protocol.ReadExtentsResponse{}
	for i := range extents {
		resp.Extents = append(resp.Extents, encodeExtent(&extents[i]))
	}
	return resp, nil
}

func encodeExtent(e *commitlog.Extent) protocol.ReadExtentsResponseExtent {
	m := protocol.ReadExtentsResponseExtent{
		FirstOffset: int64(e.From), EndOffset: int64(e.To), Batches: e.Batches, Quarantined: e.Quarantined,
		LogStartOffset: int64(e.LogStart), Intact: e.Intact,
		Online: e.Online, CleanedTo: int64(e.CleanedTo), CompactedTo: int64(e.Compaction.CompactedTo),
		CompactedEpoch: int32(e.Compaction.Epoch), PurgedTo: int64(e.Compaction.PurgedTo),
	}
	for _, entry := range e.Epochs {
		m.Epochs = append(m.Epochs, protocol.ReadExtentsResponseEpoch{
			LeaderEpoch: int32(entry.Epoch), StartOffset: int64(entry.Start),
		})
	}
	return m
}

func decodeExtent(m *protocol.ReadExtentsResponseExtent) commitlog.Extent {
	e := commitlog.Extent{
		OffsetRange: commitlog.OffsetRange{From: record.Offset(m.FirstOffset), To: record.Offset(m.EndOffset)},
		Batches:     m.Batches, Quarantined: m.Quarantined, Online: m.Online, CleanedTo: record.Offset(m.CleanedTo),
		LogStart: record.Offset(m.LogStartOffset), Intact: m.Intact,
		Compaction: commitlog.CompactionState{
			CompactedTo: record.Offset(m.CompactedTo), Epoch: record.LeaderEpoch(m.CompactedEpoch),
			PurgedTo: record.Offset(m.PurgedTo),
		},
	}
	for _, entry := range m.Epochs {
		e.Epochs = append(e.Epochs, epochs.Entry{
			Epoch: record.LeaderEpoch(entry.LeaderEpoch), Start: record.Offset(entry.StartOffset),
		})
	}
	return e
}
