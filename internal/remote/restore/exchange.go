package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// A replacement takes the name of the existing topic in the same entry of the metadata log that deletes that topic, so no producer can
// create the topic in between. The deletion is like any other: the topic's logs stay until the backup has them (decision 0086).

// listReleasable returns the complete restores, without the replacements that cannot take their names yet. The replacements of one
// request wait for each other, because the topics of an application must change together, or not at all.
func (r *releaser) listReleasable(in *inspection) []*protocol.RestoreRecord {
	isWaiting := make(map[protocol.UUID]bool) // by request
	for hidden := range in.img.HiddenTopics() {
		if hidden.State == protocol.HiddenReplacement && (!in.all(hidden.TopicId, isComplete) || r.opts.checkExchange(in.img, hidden) != nil) {
			isWaiting[hidden.RequestId] = true
		}
	}
	return slices.DeleteFunc(listLoading(in.img), func(restore *protocol.RestoreRecord) bool {
		hidden := in.img.Hidden(restore.TopicId)
		return !in.all(restore.TopicId, isComplete) || hidden != nil && isWaiting[hidden.RequestId]
	})
}

// groupExchanges returns the replacements that are ready by request. It omits a request of which another topic is not ready.
func groupExchanges(img *metadata.Image, ready []*protocol.RestoreRecord) map[protocol.UUID][]*protocol.RestoreRecord {
	byRequest := make(map[protocol.UUID][]*protocol.RestoreRecord)
	for _, restore := range ready {
		if hidden := img.Hidden(restore.TopicId); hidden != nil {
			byRequest[hidden.RequestId] = append(byRequest[hidden.RequestId], restore)
		}
	}
	for hidden := range img.HiddenTopics() {
		isReady := func(r *protocol.RestoreRecord) bool { return r.TopicId == hidden.TopicId }
		if hidden.State == protocol.HiddenReplacement && !slices.ContainsFunc(byRequest[hidden.RequestId], isReady) {
			delete(byRequest, hidden.RequestId)
		}
	}
	return byRequest
}

// exchangeComplete shows the complete replacements, whose group offsets must be stored, in the place of the existing topics.
func (r *releaser) exchangeComplete(ctx context.Context, in *inspection, complete []*protocol.RestoreRecord) (firstErr error) {
	// A request holds the lock until all of its topics are in the metadata.
	if !r.opts.Planning.TryAcquire(1) {
		return nil
	}
	img := r.opts.Store.Image()
	r.opts.Planning.Release(1)
	for _, restores := range groupExchanges(img, complete) {
		r.announceExchange(ctx, img, restores)
		firstErr = cmp.Or(firstErr, r.release(ctx, in, restores...))
	}
	return firstErr
}

// preparationTimeout bounds how long an exchange waits for the brokers to flush its logs.
const preparationTimeout = 10 * time.Second

// announceExchange has the replicas of both topics flush their logs while producers can still write. Whatever a broker has not flushed by
// then only lengthens the pause, so errors do not matter.
func (r *releaser) announceExchange(ctx context.Context, img *metadata.Image, restores []*protocol.RestoreRecord) {
	req := &protocol.InspectRestoreRequest{MetadataOffset: int64(img.Index())}
	var brokers []metadata.BrokerID
	for _, restore := range restores {
		for _, id := range []metadata.TopicID{restore.TopicId, img.Hidden(restore.TopicId).ReplacedId} {
			if t := img.TopicByID(id); t != nil {
				req.ExchangedTopicIds = append(req.ExchangedTopicIds, id)
				for _, p := range t.Partitions {
					brokers = append(brokers, p.ISR...)
				}
			}
		}
	}
	slices.Sort(brokers)
	ctx, cancel := context.WithTimeout(ctx, preparationTimeout)
	defer cancel()
	_ = transfer.ForEach(ctx, slices.Compact(brokers), func(ctx context.Context, broker metadata.BrokerID) error {
		_, _ = r.opts.Nodes.Call(ctx, broker, req)
		return nil
	})
}

// prepareRenames flushes this broker's logs of the topics that announceExchange has listed.
func (r *Restorer) prepareRenames(ctx context.Context, img *metadata.Image, topics []metadata.TopicID) {
	var partitions []partitionID
	for _, id := range topics {
		if t := img.TopicByID(id); t != nil {
			partitions = append(partitions, remotemeta.ListPartitions(t)...)
		}
	}
	_ = transfer.ForEach(ctx, partitions, func(_ context.Context, id partitionID) error {
		if local, err := r.opts.Replicas.ByID(id.TopicId, id.Partition); err == nil {
			if log := local.Log(); log != nil {
				_ = log.PrepareRename() // The log directory reports its own failure.
			}
		}
		return nil
	})
}

// checkExchange returns why a replacement cannot take its name until an operator acts.
func (o *Options) checkExchange(img *metadata.Image, replacement *protocol.HiddenTopicRecord) error {
	switch existing := img.Topic(replacement.Name); {
	case existing == nil:
	case existing.ID != replacement.ReplacedId:
		return fmt.Errorf("topic %s was deleted and created again during its restore, and the new topic is not replaced: "+
			"run %s, and start the restore again", replacement.Name, formatCancelCommand(replacement.Name))
	case o.Backup.DecideDeletion(img, existing) == nil:
		return fmt.Errorf("topic %s is no longer being backed up, so replacing it would lose its records: back it up again, or run %s",
			replacement.Name, formatCancelCommand(replacement.Name))
	}
	return nil
}

// decideExchange returns the records that delete the topic which has a replacement's name, and give that name to the replacement.
func (r *releaser) decideExchange(img *metadata.Image, replacement *protocol.HiddenTopicRecord) (records []metadata.Record, _ error) {
	shown := &protocol.HiddenTopicRecord{TopicId: replacement.TopicId, State: protocol.HiddenNone, Name: replacement.Name}
	existing := img.Topic(replacement.Name)
	if existing == nil { // A client has deleted it meanwhile.
		return []metadata.Record{shown}, nil
	}
	if err := r.opts.checkExchange(img, replacement); err != nil {
		return nil, err
	}
	deleted := r.opts.Backup.DecideDeletion(img, existing)
	deleted.WasReplaced = true
	return []metadata.Record{deleted, shown}, nil
}

// findExchangeProblem returns why a complete replacement, or another of the same request, cannot continue without an operator. It returns
// "" for any other topic.
func (o *Options) findExchangeProblem(in *inspection, topic metadata.TopicID) string {
	own := in.img.Hidden(topic)
	if own == nil {
		return ""
	}
	if err := o.checkExchange(in.img, own); err != nil {
		return err.Error()
	}
	for other := range in.img.HiddenTopics() {
		if other.State != protocol.HiddenReplacement || other.RequestId != own.RequestId {
			continue
		}
		hasFailed := in.all(other.TopicId, hasEnded) && !in.all(other.TopicId, isComplete)
		if hasFailed || o.checkExchange(in.img, other) != nil {
			return "the topic is replaced only together with " + other.Name + ", whose restore has failed"
		}
	}
	return ""
}
