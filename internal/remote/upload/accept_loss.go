package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// Result is what an operator receives from AcceptLoss.
type Result = protocol.AcceptTierLossResponse

// AcceptLoss serves `jocko backup accept-loss`. It fills the holes of the named topics with gaps, and describes each in the result's Lost.
// Recoverable describes the holes that it leaves, because a replica is uploading at least a part of them again.
//
// AcceptLoss fails if a topic is not tiered, or if the bucket cannot be used. The holes that it has filled until then stay filled.
func (u *Uploader) AcceptLoss(ctx context.Context, names []string, isDryRun bool) (*Result, error) {
	return u.repairer.acceptLoss(ctx, names, isDryRun)
}

func (r *repairer) acceptLoss(ctx context.Context, names []string, isDryRun bool) (*Result, error) {
	img := r.opts.Store.Image()
	var ids []partitionID
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		t := img.Topic(name)
		switch {
		case t == nil:
			return nil, protocol.Reject(protocol.ErrUnknownTopicOrPartition, fmt.Sprintf("Topic %s does not exist.", name))
		case !img.HasTier(t.ID):
			return nil, fmt.Errorf("topic %s is not tiered, so there is no loss to accept: the brokers upload its missing objects again from their disks", name)
		}
		ids = append(ids, remotemeta.ListPartitions(t)...)
	}
	if len(ids) == 0 {
		return nil, errors.New("name at least one topic")
	}
	if err := r.guard.confirmOwnership(ctx); err != nil {
		return nil, err
	}

	var mu sync.Mutex
	results := make(map[partitionID]Result)
	err := transfer.ForEach(ctx, ids, func(ctx context.Context, id partitionID) error {
		res, err := r.acceptLossOf(ctx, img, id, isDryRun)
		mu.Lock()
		defer mu.Unlock()
		results[id] = res
		return err
	})
	res := &Result{BackupId: img.Backup().Id}
	for _, id := range ids {
		res.Lost = append(res.Lost, results[id].Lost...)
		res.Recoverable = append(res.Recoverable, results[id].Recoverable...)
	}
	return res, err
}

// acceptLossOf is acceptLoss for one partition. After an error, the result has the holes that were filled until then. Even a dry run
// reports the holes that it finds, so that the replicas keep and upload what they have of those.
func (r *repairer) acceptLossOf(ctx context.Context, img *metadata.Image, id partitionID, isDryRun bool) (res Result, _ error) {
	topic := img.TopicByID(id.TopicId).Name
	s, err := r.surveyChain(ctx, img, id)
	if err != nil {
		return res, err
	}
	var copies localCopies
	if len(s.holes) > 0 {
		copies = r.inspectReplicas(ctx, img, id)
	}

	var remaining []archive.Hole
	for _, hole := range s.holes {
		description := fmt.Sprintf("%s: %s", remotemeta.PartitionName(topic, id.Partition), hole.Range)
		if holders := copies.listHolders(hole.Range); len(holders) > 0 {
			res.Recoverable = append(res.Recoverable, fmt.Sprintf("%s are at least partly on %s, and are being uploaded again", description, health.NameBrokers(holders)))
			remaining = append(remaining, hole)
			continue
		}
		aborted, err := r.fillWithGap(ctx, s, hole, isDryRun)
		if err != nil {
			return res, fmt.Errorf("%s: %w", description, err)
		}
		if !isDryRun {
			r.opts.Logger.Warn("operator has accepted the loss of tiered records; consumers skip their offsets",
				"topic", topic, "partition", id.Partition, "from", hole.First, "to", hole.End, "aborted_transactions", len(aborted))
		}
		for _, t := range aborted {
			description += fmt.Sprintf(", and the records of the transaction that producer %d began at offset %d", t.ProducerID, t.First)
		}
		if len(copies.unavailable) > 0 {
			description += fmt.Sprintf(" (the log on %s is unavailable, and may still have them)", health.NameBrokers(copies.unavailable))
		}
		res.Lost = append(res.Lost, description)
	}
	if isDryRun {
		remaining = s.holes
	}
	return res, r.report(ctx, img, id, archive.NewReportMissing(s.committed, remaining))
}

// fillWithGap writes an object without records into a hole, and returns the transactions that this aborts.
func (r *repairer) fillWithGap(ctx context.Context, s survey, hole archive.Hole, isDryRun bool) ([]archive.Transaction, error) {
	position, err := hole.ReadPosition(ctx, s.store, s.id.Number)
	if err != nil {
		return nil, err
	}
	undecided, err := hole.ListUndecided(ctx, s.store, position, s.committed.Chain)
	if err != nil {
		return nil, err
	}
	if int64(len(undecided)) > hole.End-hole.First { // This needs a partial repair after the hole, which does not know the older transactions.
		return nil, fmt.Errorf("cannot skip these offsets, because %d transactions would have to be aborted, "+
			"and the missing range has too few offsets for their abort markers; put the missing object back, "+
			"or delete all records before offset %d with `jocko records trim`", len(undecided), hole.End)
	}
	if !isDryRun {
		_, err = archive.WriteGap(ctx, s.store, s.id, position, undecided, hole.End, cmp.Or(hole.LastObject, r.opts.NewNonce()))
	}
	return undecided, err
}

// localCopies says what the replicas of a partition can upload again.
type localCopies struct {
	uploadable map[int32]archive.Range
	// unavailable has the brokers that did not respond, or whose log is not open.
	unavailable []int32
}

// listHolders returns the brokers that can upload any offset of a range, in the order of their IDs.
func (c localCopies) listHolders(r archive.Range) (holders []int32) {
	for broker, uploadable := range c.uploadable {
		if !uploadable.Intersect(r).IsEmpty() {
			holders = append(holders, broker)
		}
	}
	slices.Sort(holders)
	return holders
}

// inspectReplicas requests from each replica of a partition what it can upload again.
func (r *repairer) inspectReplicas(ctx context.Context, img *metadata.Image, id partitionID) localCopies {
	copies := localCopies{uploadable: make(map[int32]archive.Range)}
	req := &protocol.InspectTierRequest{MetadataOffset: int64(img.Index()), TopicId: id.TopicId, Partition: id.Partition}
	for _, broker := range remotemeta.FindPartition(img, id).Replicas {
		callCtx, cancel := context.WithTimeout(ctx, health.Patience)
		resp, err := r.opts.Nodes.Call(callCtx, broker, req)
		cancel()
		if err != nil || !resp.Message.(*protocol.InspectTierResponse).IsOpen {
			copies.unavailable = append(copies.unavailable, int32(broker))
			continue
		}
		log := resp.Message.(*protocol.InspectTierResponse)
		copies.uploadable[int32(broker)] = archive.Range{First: log.First, End: log.End}
	}
	return copies
}

// handleInspectTier serves an InspectTier request.
func (r *repairer) handleInspectTier(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.InspectTierRequest)
	if r.opts.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, remotemeta.ErrMetadataBehind
	}
	local, err := r.opts.Replicas.ByID(req.TopicId, req.Partition)
	if err != nil || local.Log() == nil {
		return new(protocol.InspectTierResponse), nil
	}
	uploadable := local.FindUploadable()
	return &protocol.InspectTierResponse{IsOpen: true, First: uploadable.First, End: uploadable.End}, nil
}
