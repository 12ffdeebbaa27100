package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A replacement takes the name of the existing topic in the same entry of the metadata log that deletes that topic, so no producer can
// create the topic in between. The deletion is like any other: the topic's logs stay until the backup has them (decision 0086).

// groupExchanges returns the complete replacements by request. It omits a request while another of its topics is still loading, because
// the topics of an application must change together, or not at all.
func groupExchanges(img *metadata.Image, complete []*protocol.RestoreRecord) map[protocol.UUID][]*protocol.RestoreRecord {
	byRequest := make(map[protocol.UUID][]*protocol.RestoreRecord)
	for _, restore := range complete {
		if hidden := img.Hidden(restore.TopicId); hidden != nil {
			byRequest[hidden.RequestId] = append(byRequest[hidden.RequestId], restore)
		}
	}
	for hidden := range img.HiddenTopics() {
		isComplete := func(r *protocol.RestoreRecord) bool { return r.TopicId == hidden.TopicId }
		if hidden.State == protocol.HiddenReplacement && !slices.ContainsFunc(byRequest[hidden.RequestId], isComplete) {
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
		firstErr = cmp.Or(firstErr, r.release(ctx, in, restores...))
	}
	return firstErr
}

// decideExchange returns the records that delete the topic which has a replacement's name, and give that name to the replacement.
func (r *releaser) decideExchange(img *metadata.Image, replacement *protocol.HiddenTopicRecord) (records []metadata.Record, _ error) {
	shown := &protocol.HiddenTopicRecord{TopicId: replacement.TopicId, State: protocol.HiddenNone, Name: replacement.Name}
	existing := img.Topic(replacement.Name)
	if existing == nil { // A client has deleted it meanwhile.
		return []metadata.Record{shown}, nil
	}
	if existing.ID != replacement.ReplacedId {
		return nil, fmt.Errorf("topic %s was deleted and created again during its restore, and the new topic is not replaced: "+
			"run %s, and start the restore again", replacement.Name, formatCancelCommand(replacement.Name))
	}
	deleted := r.opts.Backup.DecideDeletion(img, existing)
	if deleted == nil {
		return nil, fmt.Errorf("topic %s is no longer being backed up, so replacing it would lose its records: back it up again, or run %s",
			replacement.Name, formatCancelCommand(replacement.Name))
	}
	deleted.WasReplaced = true
	return []metadata.Record{deleted, shown}, nil
}

// findFailedCompanion returns the name of another replacement of the same request that cannot continue without an operator, or "".
func findFailedCompanion(in *inspection, topic metadata.TopicID) string {
	own := in.img.Hidden(topic)
	if own == nil {
		return ""
	}
	for other := range in.img.HiddenTopics() {
		isCompanion := other.State == protocol.HiddenReplacement && other.RequestId == own.RequestId
		if isCompanion && in.all(other.TopicId, hasEnded) && !in.all(other.TopicId, isComplete) {
			return other.Name
		}
	}
	return ""
}
