package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// describeBackup names the topics that are being restored or wait for the backup without checking their ACLs, as the health report does.
func (s *Service) describeBackup(ctx context.Context, _ Request, m *protocol.DescribeBackupRequest,
) (*protocol.DescribeBackupResponse, error) {
	return new(s.DescribeBackup(ctx, m.Topics)), nil
}

func (s *Service) listBackup(ctx context.Context, rq Request, m *protocol.ListBackupRequest) (*protocol.ListBackupResponse, error) {
	r, err := forward[*protocol.ListBackupResponse](ctx, s, rq, m)
	if err != nil {
		return nil, err
	}
	r.Topics = slices.DeleteFunc(r.Topics, func(t protocol.RestoredTopic) bool { return !rq.Has(toDescribeTopic, t.Name) })
	for i := range r.Topics {
		r.Topics[i].RestoredAs = slices.DeleteFunc(r.Topics[i].RestoredAs, func(name string) bool { return !rq.Has(toDescribeTopic, name) })
	}
	return r, nil
}

func (s *Service) checkpointBackup(ctx context.Context, rq Request, m *protocol.CheckpointBackupRequest,
) (*protocol.CheckpointBackupResponse, error) {
	return forward[*protocol.CheckpointBackupResponse](ctx, s, rq, m)
}

func (s *Service) resetBackup(ctx context.Context, rq Request, m *protocol.ResetBackupRequest) (*protocol.ResetBackupResponse, error) {
	return forward[*protocol.ResetBackupResponse](ctx, s, rq, m)
}

func (s *Service) expireBackup(ctx context.Context, rq Request, m *protocol.ExpireBackupRequest) (*protocol.ExpireBackupResponse, error) {
	return forward[*protocol.ExpireBackupResponse](ctx, s, rq, m)
}

func (s *Service) abandonTopics(ctx context.Context, rq Request, m *protocol.AbandonTopicsRequest,
) (*protocol.AbandonTopicsResponse, error) {
	return forward[*protocol.AbandonTopicsResponse](ctx, s, rq, m)
}

func (s *Service) restoreTopics(ctx context.Context, rq Request, m *protocol.RestoreTopicsRequest,
) (*protocol.RestoreTopicsResponse, error) {
	if err := checkReplacement(rq, m); err != nil {
		return nil, err
	}
	return forward[*protocol.RestoreTopicsResponse](ctx, s, rq, m)
}

// checkReplacement returns an error if a restore would replace a topic that the client may not delete. The controller replaces only
// topics whose names the request gives.
func checkReplacement(rq Request, m *protocol.RestoreTopicsRequest) error {
	if !m.Replace || rq.Has(toDeleteInCluster, "") {
		return nil
	}
	replaced := m.Topics
	if m.NewName != "" {
		replaced = []string{m.NewName}
	}
	for _, topic := range replaced {
		if err := rq.Check(toDeleteTopic, topic); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) cancelRestore(ctx context.Context, rq Request, m *protocol.CancelRestoreRequest,
) (*protocol.CancelRestoreResponse, error) {
	return forward[*protocol.CancelRestoreResponse](ctx, s, rq, m)
}

// A backupChange is what the log says about an operation. Every line has all fields.
type backupChange struct {
	url, backup         string
	checkpoint          int64
	requested           []string
	topics              []protocol.RestoredTopic
	acls, quotas        int32
	acceptLoss, replace bool
}

// logBackupChange logs what describe makes of a response. A change that has failed halfway has a response too. A describe
// that returns nil means that nothing has changed.
func logBackupChange[R any](rq Request, action string, isDryRun bool, response *R, err error, describe func() *backupChange) {
	if isDryRun || rq.LogIfUnknown(err, "backup "+action) || response == nil {
		return
	}
	c := describe()
	if c == nil {
		return
	}
	var topics []string
	for _, t := range c.topics {
		topics = append(topics, t.Name+":"+t.State)
	}
	rq.ChangeLogger().Info("backup changed", "action", action, "url", bucket.Redact(c.url), "backup", c.backup,
		"checkpoint", c.checkpoint, "requested", strings.Join(c.requested, " "), "topics", strings.Join(topics, " "),
		"acls", c.acls, "quotas", c.quotas, "accept_loss", c.acceptLoss, "replace", c.replace, "failed", err != nil)
}

func (*Service) logCheckpoint(rq Request, m *protocol.CheckpointBackupRequest, r *protocol.CheckpointBackupResponse, err error) {
	logBackupChange(rq, "checkpoint", m.DryRun, r, err, func() *backupChange {
		return &backupChange{backup: r.BackupId, checkpoint: r.Checkpoint}
	})
}

func (*Service) logReset(rq Request, m *protocol.ResetBackupRequest, r *protocol.ResetBackupResponse, err error) {
	logBackupChange(rq, "reset", m.DryRun, r, err, func() *backupChange {
		return &backupChange{backup: r.BackupId, checkpoint: r.Checkpoint}
	})
}

func (*Service) logExpiry(rq Request, m *protocol.ExpireBackupRequest, r *protocol.ExpireBackupResponse, err error) {
	logBackupChange(rq, "expire", m.DryRun, r, err, func() *backupChange { return &backupChange{backup: r.BackupId} })
}

func (*Service) logAbandonment(rq Request, m *protocol.AbandonTopicsRequest, r *protocol.AbandonTopicsResponse, err error) {
	logBackupChange(rq, "abandon", m.DryRun, r, err, func() *backupChange { return &backupChange{requested: m.Topics} })
}

func (*Service) logRestore(rq Request, m *protocol.RestoreTopicsRequest, r *protocol.RestoreTopicsResponse, err error) {
	if m.Url != "" { // also for a dry run or a rejected URL
		rq.ChangeLogger().Info("restore from a URL requested", "url", bucket.Redact(m.Url))
	}
	logBackupChange(rq, "restore", m.DryRun, r, err, func() *backupChange {
		if len(r.Blockers) > 0 {
			return nil
		}
		return &backupChange{
			url: m.Url, backup: r.BackupId, checkpoint: r.Checkpoint, requested: m.Topics, topics: r.Topics,
			acls: r.AclCount, quotas: r.QuotaCount, acceptLoss: m.AcceptLoss, replace: m.Replace,
		}
	})
}

func (*Service) logCancellation(rq Request, m *protocol.CancelRestoreRequest, r *protocol.CancelRestoreResponse, err error) {
	logBackupChange(rq, "cancel", m.DryRun, r, err, func() *backupChange { return &backupChange{requested: m.Topics, topics: r.Topics} })
}
