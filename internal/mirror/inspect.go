package mirror

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// callTimeout bounds a request to another node.
const callTimeout = 3 * time.Second

var errNoLocalLeader = errors.New("the partition's leader in this cluster does not respond: see `jocko cluster health`")

// An inspection is what the leaders of some topics report.
type inspection struct {
	img     *metadata.Image // which they have applied
	brokers map[metadata.BrokerID]*protocol.InspectMirrorResponse
	// partitions lacks those whose leader did not respond.
	partitions map[protocol.TopicPartition]*protocol.InspectMirrorResponsePartition
}

// inspect requests the state of topics from their leaders. With abort, those first abort the open transactions.
func (l *link) inspect(ctx context.Context, topics []*metadata.Topic, abort bool) *inspection {
	in := &inspection{
		img: l.Store.Image(), brokers: make(map[metadata.BrokerID]*protocol.InspectMirrorResponse),
		partitions: make(map[protocol.TopicPartition]*protocol.InspectMirrorResponsePartition),
	}
	req := &protocol.InspectMirrorRequest{Name: l.name, MetadataOffset: int64(in.img.Index()), AbortTransactions: abort}
	leaders := make(map[metadata.BrokerID]bool)
	for _, t := range topics {
		if current := in.img.TopicByID(t.ID); current != nil {
			req.TopicIds = append(req.TopicIds, t.ID)
			for _, p := range current.Partitions {
				leaders[p.Leader] = true
			}
		}
	}
	delete(leaders, metadata.NoLeader)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader := range leaders {
		wg.Go(func() {
			resp, err := l.Nodes.Call(ctx, leader, req)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			in.add(leader, resp.Message.(*protocol.InspectMirrorResponse))
		})
	}
	wg.Wait()
	return in
}

// inspectAuthorizer returns a response with the authorization configs of a broker or, if none responds, the strictest ones.
func (l *link) inspectAuthorizer(ctx context.Context) *protocol.InspectMirrorResponse {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for b := range l.Store.Image().DataBrokers() {
		if b.Fenced {
			continue
		}
		if resp, err := l.Nodes.Call(ctx, b.ID, new(protocol.InspectMirrorRequest)); err == nil {
			return resp.Message.(*protocol.InspectMirrorResponse)
		}
	}
	return &protocol.InspectMirrorResponse{HasAuthorizer: true, DeniesByDefault: true}
}

func (in *inspection) add(broker metadata.BrokerID, resp *protocol.InspectMirrorResponse) {
	in.brokers[broker] = resp
	for i := range resp.Partitions {
		p := &resp.Partitions[i]
		// During a leader change, two brokers may return the same partition.
		if t := in.img.TopicByID(p.TopicId); int(p.Partition) < len(t.Partitions) && t.Partitions[p.Partition].Leader == broker {
			in.partitions[protocol.TopicPartition{Topic: t.Name, Partition: p.Partition}] = p
		}
	}
}

func (m *Manager) handleInspect(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.InspectMirrorRequest)
	if m.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, protocol.ErrRequestTimedOut
	}
	img := m.Store.Image()
	resp := &protocol.InspectMirrorResponse{
		HasAuthorizer: m.HasAuthorizer, DeniesByDefault: m.HasAuthorizer && !config.AllowEveryoneIfNoACLFound.In(m.Config(img)),
	}
	var copied map[*replica.Partition]*partition
	if l := m.findLink(img.Mirror(req.Name)); l != nil {
		copied = *l.copier.partitions.Load()
		resp.Problem = l.source.problem()
		resp.BytesPerSecond = l.copier.lastSample.Load().bytesPerSecond
		resp.EtaMs = l.copier.summarize().etaMs
	}
	for _, id := range req.TopicIds {
		t := img.TopicByID(id)
		if t == nil {
			continue
		}
		m.Replicas.Wait(ctx, id, callTimeout/2)
		for _, mp := range t.Partitions {
			local, err := m.Replicas.ByID(id, mp.ID)
			if err == nil && req.AbortTransactions {
				err = local.AbortMirrored(m.Now())
			}
			if err != nil {
				continue
			}
			if p, leads := inspectPartition(local, mp.LeaderEpoch, copied[local]); leads {
				if resp.Problem != "" { // one cause for all
					p.Problem = ""
				}
				resp.Partitions = append(resp.Partitions, p)
			}
		}
	}
	return resp, nil
}

// inspectPartition describes a replica if it leads in the epoch. copied may be nil.
func inspectPartition(local *replica.Partition, epoch record.LeaderEpoch, copied *partition) (p protocol.InspectMirrorResponsePartition, leads bool) {
	log := local.Log()
	start, end, err := local.BoundsAsLeader(epoch) // it waits for an append in progress
	if err != nil || log == nil {
		return p, false
	}
	p = protocol.InspectMirrorResponsePartition{
		TopicId: local.TopicID, Partition: local.Index, Start: int64(start), HighWatermark: int64(min(log.HighWatermark(), end)), End: int64(end),
		SourceStart: -1, SourceEnd: -1, SourceAgeMs: -1, LagMs: -1,
	}
	if _, isOpen := log.FirstUnstable(); isOpen {
		for _, producer := range log.Producers() {
			if producer.TxnStart >= 0 {
				p.OpenTransactions = append(p.OpenTransactions, int64(producer.TxnStart))
			}
		}
		slices.Sort(p.OpenTransactions)
	}
	if copied == nil {
		return p, true
	}
	state := copied.readProgress()
	if state.source.end >= 0 {
		p.SourceStart, p.SourceEnd = state.source.start, state.source.end
		p.SourceAgeMs = max(time.Since(state.sourceAt).Milliseconds(), 1)
	}
	p.LagMs = state.lag().Milliseconds()
	p.IsVerified = state.isFetching
	if copied.isWanted.Load() {
		p.Problem = state.problem.describe()
	}
	return p, true
}
