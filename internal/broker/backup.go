package broker

import (
	"strings"

	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/protocol"
)

var backupActions = map[int8]string{
	protocol.BackupCheckpoint: "checkpoint", protocol.BackupRestore: "restore", protocol.BackupCancel: "cancel", protocol.BackupReset: "reset",
	protocol.BackupAcceptLoss: "accept-loss",
}

// logBackupChange logs an UpdateFeatures with a change to the backup. A restore that fails halfway has a result too.
func (b *Broker) logBackupChange(rq *Request, m *protocol.UpdateFeaturesRequest, resp *protocol.UpdateFeaturesResponse) {
	change := &m.Backup[0]
	if change.Url != "" && protocol.Error(resp.ErrorCode) != protocol.ErrClusterAuthorizationFailed { // also for a dry run or a rejected URL
		b.changeLogger(rq).Info("restore from a URL requested", "url", bucket.Redact(change.Url))
	}
	switch {
	case m.ValidateOnly:
	case protocol.Error(resp.ErrorCode) == protocol.ErrRequestTimedOut, rq.change.interrupted:
		b.logTimedOutChange(rq, "backup "+backupActions[change.Action])
	case len(resp.Backup) == 0, change.Action == protocol.BackupRestore && len(resp.Backup[0].Blockers) > 0:
	default:
		result := &resp.Backup[0]
		var topics []string
		for _, t := range result.Topics {
			topics = append(topics, t.Name+":"+t.State)
		}
		b.changeLogger(rq).Info("backup changed", "action", backupActions[change.Action], "url", bucket.Redact(change.Url),
			"backup", result.BackupId, "checkpoint", result.Checkpoint, "requested", strings.Join(change.Topics, " "),
			"topics", strings.Join(topics, " "), "acls", result.AclCount, "quotas", result.QuotaCount, "accept_loss", change.AcceptLoss,
			"failed", resp.ErrorCode != 0)
	}
}
