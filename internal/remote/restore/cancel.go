package restore

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Cancel deletes the named topics that are loading or, without names, all of them. No client has seen their records,
// so delete.topic.enable does not apply. A topic that they were to replace stays as it is. The replacements of one request are
// canceled together, because they must be exchanged together.
// Cancel fails and deletes nothing if a named topic is not being restored.
func (r *Restorer) Cancel(ctx context.Context, names []string, isDryRun bool) (*protocol.CancelRestoreResponse, error) {
	res := new(protocol.CancelRestoreResponse)
	completing := controller.WithOperationResponse(ctx, func(*metadata.Image) protocol.Message { return res })
	err := r.opts.Controller.UpdateBackup(completing, func(img *metadata.Image) (records []metadata.Record, _ error) {
		isNamed := make(map[string]bool)
		isCanceled := make(map[protocol.UUID]bool) // by request
		for _, name := range names {
			if t := img.Topic(name); img.Replacement(name) == nil && (t == nil || !img.IsRestoring(t.ID)) {
				return nil, fmt.Errorf("topic %s is not being restored", name)
			}
			isNamed[name] = true
			if replacement := img.Replacement(name); replacement != nil {
				isCanceled[replacement.RequestId] = true
			}
		}
		for _, r := range listLoading(img) {
			t := img.TopicByID(r.TopicId)
			hidden := img.Hidden(t.ID)
			if name := img.KnownName(t); len(names) == 0 || isNamed[name] || hidden != nil && isCanceled[hidden.RequestId] {
				res.Topics = append(res.Topics, restoredTopic{Name: name, State: stateCanceled, Checkpoint: r.Checkpoint, PartitionCount: int32(len(t.Partitions))})
				records = append(records, &protocol.RemoveTopicRecord{TopicId: t.ID})
			}
		}
		if isDryRun {
			return nil, nil
		}
		return records, nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}
