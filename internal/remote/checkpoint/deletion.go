package checkpoint

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Deleting a backed-up topic only hides it (decision 0086). This file has the requests that begin and end that state. final.go saves and
// removes the hidden topics.

// These are the values of HiddenTopicRecord.AbandonReason. They appear in the log.
const (
	abandonedForSpace   = "a disk needs the space"
	abandonedByOperator = "an operator has run jocko backup abandon"
	abandonedForAge     = "the topic was deleted more than backup.retention.ms ago"
)

// DecideDeletion implements controller.Backup.
func (c *Checkpointer) DecideDeletion(img *metadata.Image, t *metadata.Topic) *protocol.HiddenTopicRecord {
	if !c.isBackedUp(img, t) {
		return nil
	}
	return &protocol.HiddenTopicRecord{
		TopicId: t.ID, State: protocol.HiddenDeleted, Name: t.Name, WasMirrored: img.MirroredTopic(t.ID) != nil,
		// This becomes the time of the final checkpoint. A restore chooses by time, and the previous controller's clock may have been ahead.
		SinceMs: max(c.opts.Now().UnixMilli(), img.Backup().TimeMs+1),
	}
}

// isBackedUp reports whether the backup is on, and includes a topic.
func (c *Checkpointer) isBackedUp(img *metadata.Image, t *metadata.Topic) bool {
	return c.opts.Buckets.URL() != "" && img.Backup() != nil && c.opts.isIncluded(img, t)
}

// TryCheckpoint implements controller.Backup.
func (c *Checkpointer) TryCheckpoint(ctx context.Context) {
	if isPersistent, _ := c.failure.Get(); !isPersistent { // Each deletion would otherwise wait for its timeout.
		_, _ = c.checkpointNow(ctx) // The status reports the error.
	}
}

// decideAbandonment returns the record that stops a deleted topic from waiting, or none for any other topic.
func decideAbandonment(img *metadata.Image, id metadata.TopicID, reason string) []metadata.Record {
	if !img.IsDeleted(id) || img.Hidden(id).AbandonReason != "" {
		return nil
	}
	next := *img.Hidden(id)
	next.AbandonReason = reason
	return []metadata.Record{&next}
}

// Abandon serves `jocko backup abandon`, and returns when the topics are gone. It fails, and changes nothing, if no deleted topic with
// one of the names or IDs waits for the backup.
func (c *Checkpointer) Abandon(ctx context.Context, namesOrIDs []string, isDryRun bool) (*protocol.AbandonTopicsResponse, error) {
	res := new(protocol.AbandonTopicsResponse)
	waiting := listPendingDeletions(c.opts.Store.Image())
	for _, name := range slices.Compact(slices.Sorted(slices.Values(namesOrIDs))) {
		matches := slices.DeleteFunc(slices.Clone(waiting), func(t protocol.PendingTopic) bool { return t.Name != name && t.TopicId.String() != name })
		switch len(matches) {
		case 0:
			return nil, fmt.Errorf("no deleted topic %s waits for the backup: see `jocko backup status`", name)
		case 1:
			res.Topics = append(res.Topics, matches[0])
		default:
			return nil, fmt.Errorf("%d deleted topics with the name %s wait for the backup: give an ID from `jocko backup status`", len(matches), name)
		}
	}
	if isDryRun {
		return res, nil
	}
	err := remotemeta.CommitEach(ctx, c.opts.Controller, res.Topics, func(img *metadata.Image, t protocol.PendingTopic) []metadata.Record {
		return decideAbandonment(img, t.TopicId, abandonedByOperator)
	})
	if err != nil {
		return nil, err
	}
	return res, rpc.Retry(ctx, func() (retry bool, _ error) {
		img := c.opts.Store.Image()
		return slices.ContainsFunc(res.Topics, func(t protocol.PendingTopic) bool { return img.IsDeleted(t.TopicId) }), nil
	})
}
