package remote

import (
	"context"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Operations lists the admin operations that Storage.Serve serves.
var Operations = []protocol.Key{
	protocol.CheckpointBackup, protocol.ResetBackup, protocol.ExpireBackup, protocol.RestoreTopics, protocol.CancelRestore,
	protocol.ListBackup, protocol.AcceptTierLoss, protocol.AbandonTopics,
}

// Serve is the controller.OperationHandler of Operations.
func (s *Storage) Serve(ctx context.Context, request protocol.Message) (protocol.Message, error) {
	response, err := s.dispatch(ctx, request)
	_, hasCode := errors.AsType[protocol.Error](err)
	switch {
	case err == nil, errors.Is(err, protocol.ErrNotController):
	case ctx.Err() != nil:
		err = protocol.Reject(protocol.ErrRequestTimedOut,
			fmt.Sprintf("The controller did not finish in time (%v). The command may have taken effect: see `jocko backup status`.", err))
	case !hasCode:
		err = protocol.Reject(protocol.ErrInvalidRequest, err.Error())
	}
	return response, err
}

func (s *Storage) dispatch(ctx context.Context, request protocol.Message) (protocol.Message, error) {
	if err := s.checkReady(ctx, needsOwnBucket(request)); err != nil {
		return nil, err
	}
	switch m := request.(type) {
	case *protocol.CheckpointBackupRequest:
		return asMessage(s.checkpointer.Checkpoint(ctx, m.DryRun))
	case *protocol.ResetBackupRequest:
		return asMessage(s.checkpointer.Reset(ctx, m.DryRun))
	case *protocol.ExpireBackupRequest:
		return asMessage(s.checkpointer.Expire(ctx, m.DryRun))
	case *protocol.AbandonTopicsRequest:
		return asMessage(s.checkpointer.Abandon(ctx, m.Topics, m.DryRun))
	case *protocol.RestoreTopicsRequest:
		return asMessage(s.restorer.Restore(ctx, m))
	case *protocol.CancelRestoreRequest:
		return asMessage(s.restorer.Cancel(ctx, m.Topics, m.DryRun))
	case *protocol.ListBackupRequest:
		return asMessage(s.restorer.List(ctx))
	case *protocol.AcceptTierLossRequest:
		return asMessage(s.uploader.AcceptLoss(ctx, m.Topics, m.DryRun))
	}
	panic("BUG: no case for " + request.Key().String())
}

// asMessage keeps a nil response from becoming a Message that is not nil.
func asMessage[R interface {
	comparable
	protocol.Message
}](response R, err error) (protocol.Message, error) {
	var none R
	if response == none {
		return nil, err
	}
	return response, err
}

func needsOwnBucket(request protocol.Message) bool {
	switch m := request.(type) {
	case *protocol.RestoreTopicsRequest:
		return m.Url == ""
	case *protocol.CancelRestoreRequest, *protocol.AbandonTopicsRequest:
		return false
	}
	return true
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
