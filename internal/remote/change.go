package remote

import (
	"context"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// The commands `jocko backup checkpoint`, `restore` and `reset` reach the controller inside an UpdateFeatures request.
type (
	request = protocol.UpdateFeaturesRequestBackupChange
	result  = protocol.UpdateFeaturesResponseBackupResult
)

// Change serves an operator's request, which the sender has authorized. It returns NOT_CONTROLLER, which the sender retries, and
// every other failure in the response.
func (s *Storage) Change(ctx context.Context, m *protocol.UpdateFeaturesRequest) (protocol.Message, error) {
	res, err := s.change(ctx, &m.Backup[0], m.ValidateOnly)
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

func (s *Storage) change(ctx context.Context, req *request, isDryRun bool) (*result, error) {
	restoresFromURL := req.Action == protocol.BackupRestore && req.Url != ""
	needsOwnBucket := !restoresFromURL && req.Action != protocol.BackupCancel
	if err := s.checkReady(ctx, needsOwnBucket); err != nil {
		return nil, err
	}

	switch req.Action {
	case protocol.BackupCheckpoint:
		return s.checkpointer.Checkpoint(ctx, isDryRun)
	case protocol.BackupReset:
		return s.checkpointer.Reset(ctx, isDryRun)
	case protocol.BackupExpire:
		return s.checkpointer.Expire(ctx, isDryRun)
	case protocol.BackupRestore:
		return s.restorer.Restore(ctx, req, isDryRun)
	case protocol.BackupCancel:
		return s.restorer.Cancel(ctx, req.Topics, isDryRun)
	case protocol.BackupList:
		return s.restorer.List(ctx)
	case protocol.BackupAcceptLoss:
		return s.uploader.AcceptLoss(ctx, req.Topics, isDryRun)
	}
	return nil, protocol.Reject(protocol.ErrUnsupportedVersion,
		"The active controller runs a version of Jocko that does not support this backup command. Upgrade every node.")
}

// checkReady returns why this node cannot serve an operator's request, or nil. Every request needs a running node that is the active
// controller.
func (s *Storage) checkReady(ctx context.Context, needsOwnBucket bool) error {
	if s.startedAt.Load() == nil {
		return protocol.ErrNotController
	}
	if err := remotemeta.ConfirmController(ctx, s.opts.Controller); err != nil {
		return err
	}
	if needsOwnBucket && s.opts.URL == "" {
		return fmt.Errorf("the backup is off, because node %d, the active controller, has no %s: set it on every node",
			s.opts.Store.Self(), config.RemoteStorageURL.Name)
	}
	return nil
}
