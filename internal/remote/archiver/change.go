package archiver

import (
	"context"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The commands `jocko backup checkpoint`, `restore` and `reset` reach the controller inside an UpdateFeatures request.
type (
	request = protocol.UpdateFeaturesRequestBackupChange
	result  = protocol.UpdateFeaturesResponseBackupResult
)

// Change serves an operator's request, which the sender has authorized. It returns NOT_CONTROLLER, which the sender retries, and
// every other failure in the response.
func (a *Archiver) Change(ctx context.Context, m *protocol.UpdateFeaturesRequest) (protocol.Message, error) {
	res, err := a.change(ctx, &m.Backup[0], m.ValidateOnly)
	resp := new(protocol.UpdateFeaturesResponse)
	if res != nil {
		resp.Backup = append(resp.Backup, *res)
	}
	_, hasCode := errors.AsType[protocol.Error](err)
	switch {
	case err == nil:
		return resp, nil
	case errors.Is(err, protocol.ErrNotController):
		return nil, protocol.ErrNotController
	case ctx.Err() != nil:
		err = protocol.Reject(protocol.ErrRequestTimedOut,
			fmt.Sprintf("The controller did not finish in time (%v). The command may have taken effect: see `jocko backup status`.", err))
	case !hasCode:
		err = protocol.Reject(protocol.ErrInvalidRequest, err.Error())
	}
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	return resp, nil
}

func (a *Archiver) change(ctx context.Context, req *request, isDryRun bool) (*result, error) {
	if a.startedAt.Load() == nil {
		return nil, protocol.ErrNotController
	}
	if err := a.confirmController(ctx); err != nil {
		return nil, err
	}
	restoresFromURL := req.Action == protocol.BackupRestore && req.Url != ""
	needsOwnBucket := !restoresFromURL && req.Action != protocol.BackupCancel
	if needsOwnBucket && a.URL == "" {
		return nil, fmt.Errorf("the backup is off, because node %d, the active controller, has no %s: set it on every node", a.Store.Self(), config.RemoteStorageURL.Name)
	}

	switch req.Action {
	case protocol.BackupRestore:
		return a.restore(ctx, req, isDryRun)
	case protocol.BackupCancel:
		return a.cancel(ctx, req.Topics, isDryRun)
	case protocol.BackupAcceptLoss:
		return a.acceptLoss(ctx, req.Topics, isDryRun)
	case protocol.BackupExpire:
		return a.expire(ctx, isDryRun)
	case protocol.BackupList:
		return a.list(ctx)
	case protocol.BackupCheckpoint, protocol.BackupReset:
		if isDryRun {
			return &result{BackupId: ownBackupID(a.Store.Image())}, nil
		}
		if req.Action == protocol.BackupReset {
			return a.reset(ctx)
		}
		return a.checkpointNow(ctx)
	}
	return nil, protocol.Reject(protocol.ErrUnsupportedVersion,
		"The active controller runs a version of Jocko that does not support this backup command. Upgrade every node.")
}

// completingWith returns the context for the commit that completes a request. If the controller fails after that commit,
// the operator receives what describe returns for the resulting image.
func completingWith(ctx context.Context, describe func(*metadata.Image) result) context.Context {
	return rpc.WithResponse(ctx, func(img *metadata.Image) protocol.Message {
		return &protocol.UpdateFeaturesResponse{Backup: []result{describe(img)}}
	})
}

// ownBackupID returns the ID of the cluster's backup, or "" if the cluster has none.
func ownBackupID(img *metadata.Image) string {
	if b := img.Backup(); b != nil {
		return b.Id
	}
	return ""
}

// reset begins a new backup, and tries to write its first checkpoint. It succeeds as soon as the backup has a new ID, and
// reports a failed checkpoint only in the result's Blockers, which the command prints. An error would make the operator
// repeat the command, which would begin yet another backup.
func (a *Archiver) reset(ctx context.Context) (*result, error) {
	completing := completingWith(ctx, func(img *metadata.Image) result {
		return result{BackupId: ownBackupID(img), Blockers: []string{"the controller changed before it wrote the first checkpoint; the new controller writes it, so do not repeat the reset"}}
	})
	if err := a.Controller.UpdateBackup(completing, a.decideNewBackup); err != nil {
		return nil, err
	}
	res, err := a.checkpointNow(ctx)
	if err != nil {
		res = &result{BackupId: ownBackupID(a.Store.Image()), Blockers: []string{err.Error()}}
	}
	return res, nil
}

// checkpointNow runs a round for an operator. The result's blockers say what the checkpoint lacks.
func (a *Archiver) checkpointNow(ctx context.Context) (*result, error) {
	a.checkpointer.waitingOperators.Add(1)
	defer a.checkpointer.waitingOperators.Add(-1)
	a.collector.request() // The operator may have deleted a corrupt object, so that its partition is uploaded again.
	r, err := a.checkpointer.takeCheckpoint(ctx)
	if err != nil {
		return nil, err
	}
	return &result{BackupId: r.backup.Id, Checkpoint: r.backup.WrittenNumber, TimeMs: r.backup.TimeMs, Blockers: r.listProblems()}, nil
}

// cancel deletes the named topics that are loading or, without names, all of them. No client has seen their records,
// so delete.topic.enable does not apply.
func (a *Archiver) cancel(ctx context.Context, names []string, isDryRun bool) (*result, error) {
	res := new(result)
	completing := completingWith(ctx, func(*metadata.Image) result { return *res })
	err := a.Controller.UpdateBackup(completing, func(img *metadata.Image) (records []metadata.Record, _ error) {
		isNamed := make(map[string]bool)
		for _, name := range names {
			if t := img.Topic(name); t == nil || !img.IsRestoring(t.ID) {
				return nil, fmt.Errorf("topic %s is not being restored", name)
			}
			isNamed[name] = true
		}
		for _, r := range listLoading(img) {
			if t := img.TopicByID(r.TopicId); len(names) == 0 || isNamed[t.Name] {
				res.Topics = append(res.Topics, restoredTopic{Name: t.Name, State: stateCanceled, Checkpoint: r.Checkpoint, PartitionCount: int32(len(t.Partitions))})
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
