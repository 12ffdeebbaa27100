package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// inspectTimeout bounds the InspectRestore requests of one step together.
const inspectTimeout = 3 * time.Second

// handleInspect serves an InspectRestore request, with the state of the requested partitions that this broker leads.
func (r *Restorer) handleInspect(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.InspectRestoreRequest)
	if r.opts.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, remotemeta.ErrMetadataBehind
	}
	img := r.opts.Store.Image()
	r.prepareRenames(ctx, img, req.ExchangedTopicIds)
	resp := new(protocol.InspectRestoreResponse)
	if isPersistent, err := r.releaser.failure.Get(); isPersistent {
		resp.Problem = err.Error()
	}
	if req.IncludeDefaults {
		for name, value := range topiccopy.ListDefaults(r.opts.Config(img)) {
			resp.TopicDefaults = append(resp.TopicDefaults, protocol.InspectRestoreResponseTopicDefault{Name: name, Value: value})
		}
	}
	for _, topic := range req.TopicIds {
		t := img.TopicByID(topic)
		if t == nil {
			continue
		}
		for _, id := range remotemeta.ListPartitions(t) {
			if p, leads := r.inspectPartition(img, id); leads {
				resp.Partitions = append(resp.Partitions, p)
			}
		}
	}
	return resp, nil
}

// inspectPartition returns the state of a partition, if this broker is acting as its leader. The request has all partitions
// of a topic, so the errors of the others are expected. The health report explains a leader that is offline.
func (r *Restorer) inspectPartition(img *metadata.Image, id partitionID) (p protocol.InspectRestoreResponsePartition, leads bool) {
	local, err := r.opts.Replicas.ByID(id.TopicId, id.Partition)
	if err != nil {
		return p, false
	}
	// The download is read before the log, so that a partition that is reported as complete has its final bounds.
	if d := r.downloader.listDownloads()[id]; d.isCurrent(img) {
		problem := d.findProblem()
		p = protocol.InspectRestoreResponsePartition{
			IsComplete: d.isComplete.Load(), Problem: failure.Describe(problem), IsCorrupt: archive.IsCorrupt(problem),
		}
	}
	start, end, err := local.BoundsAsLeader(remotemeta.FindPartition(img, id).LeaderEpoch) // This waits for an append in progress.
	p.TopicId, p.Partition = id.TopicId, id.Partition
	p.Start, p.End = int64(start), int64(end)
	return p, err == nil
}

// An inspector requests the state of restores from the other nodes.
type inspector struct {
	nodes            rpc.Caller
	activeController func() metadata.BrokerID
}

// inspect requests the state of topics from their leaders, and returns within a few seconds. The image must have the topics.
func (i inspector) inspect(ctx context.Context, img *metadata.Image, topics []metadata.TopicID) *inspection {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	nodes := make(map[metadata.BrokerID]bool)
	for _, id := range topics {
		nodes[i.activeController()] = true
		for _, p := range img.TopicByID(id).Partitions {
			nodes[p.Leader] = true
		}
	}
	delete(nodes, metadata.NoLeader)

	in := &inspection{img: img, partitions: make(map[partitionID]protocol.InspectRestoreResponsePartition), requestErrs: make(map[metadata.BrokerID]error)}
	var mu sync.Mutex
	_ = transfer.ForEach(ctx, slices.Collect(maps.Keys(nodes)), func(ctx context.Context, node metadata.BrokerID) error { // The result has the errors.
		resp, err := i.nodes.Call(ctx, node, &protocol.InspectRestoreRequest{MetadataOffset: int64(img.Index()), TopicIds: topics})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			in.requestErrs[node] = err
		} else {
			in.add(node, resp.Message.(*protocol.InspectRestoreResponse))
		}
		return nil
	})
	return in
}

// inspectRestores inspects all topics that are being restored.
func (i inspector) inspectRestores(ctx context.Context, img *metadata.Image) *inspection {
	var topics []metadata.TopicID
	for _, r := range listLoading(img) {
		topics = append(topics, r.TopicId)
	}
	return i.inspect(ctx, img, topics)
}

// An inspection has the responses of the controller and of some topics' leaders to an InspectRestore request.
type inspection struct {
	// img is the image that each node had applied before it responded.
	img *metadata.Image
	// releaseProblem says why the controller cannot complete a restore. It is empty if the controller can.
	releaseProblem string
	// partitions lacks the partitions whose leader has not reported them.
	partitions map[partitionID]protocol.InspectRestoreResponsePartition
	// requestErrs has the error for each node whose request failed.
	requestErrs map[metadata.BrokerID]error
}

func (in *inspection) add(node metadata.BrokerID, resp *protocol.InspectRestoreResponse) {
	in.releaseProblem = cmp.Or(in.releaseProblem, resp.Problem)
	for _, p := range resp.Partitions {
		id := partitionID{TopicId: p.TopicId, Partition: p.Partition}
		if mp := remotemeta.FindPartition(in.img, id); mp != nil && mp.Leader == node {
			in.partitions[id] = p
		}
	}
}

// findName returns the name by which the operator knows an inspected topic.
func (in *inspection) findName(topic metadata.TopicID) string {
	return in.img.KnownName(in.img.TopicByID(topic))
}

// checkInspected returns why the inspection lacks a partition of the topic, or nil if it has all of them.
func (in *inspection) checkInspected(t *metadata.Topic) error {
	for _, p := range t.Partitions {
		if _, isInspected := in.partitions[partitionID{TopicId: t.ID, Partition: p.ID}]; isInspected {
			continue
		}
		if err := in.requestErrs[p.Leader]; err != nil {
			return fmt.Errorf("the request to broker %d, which leads partition %d, failed: %w", p.Leader, p.ID, err)
		}
		return fmt.Errorf("no broker is acting as the leader of partition %d", p.ID)
	}
	return nil
}

// all reports whether every partition of a topic was inspected and satisfies f.
func (in *inspection) all(topic metadata.TopicID, f func(protocol.InspectRestoreResponsePartition) bool) bool {
	return !slices.ContainsFunc(remotemeta.ListPartitions(in.img.TopicByID(topic)), func(id partitionID) bool {
		p, ok := in.partitions[id]
		return !ok || !f(p)
	})
}

func isComplete(p protocol.InspectRestoreResponsePartition) bool { return p.IsComplete }

// hasEnded reports whether a partition is complete, or cannot continue without an operator.
func hasEnded(p protocol.InspectRestoreResponsePartition) bool { return p.IsComplete || p.IsCorrupt }

// isUnused reports whether a partition never had a record.
func isUnused(p protocol.InspectRestoreResponsePartition) bool { return p.End == 0 }

// holdsIn reports whether the inspection of a topic is still true in a later image. The topic must still be hidden from
// producers, and have the same leader epochs, because an election may have changed its logs.
func (in *inspection) holdsIn(img *metadata.Image, topic metadata.TopicID) bool {
	return img.IsRestoring(topic) && !slices.ContainsFunc(remotemeta.ListPartitions(in.img.TopicByID(topic)), func(id partitionID) bool {
		return !remotemeta.IsInEpoch(img, id, remotemeta.FindPartition(in.img, id).LeaderEpoch)
	})
}
