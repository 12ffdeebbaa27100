package broker

import (
	"context"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

var backupActions = map[int8]string{
	protocol.BackupCheckpoint: "checkpoint", protocol.BackupRestore: "restore", protocol.BackupCancel: "cancel", protocol.BackupReset: "reset",
	protocol.BackupAcceptLoss: "accept-loss", protocol.BackupExpire: "expire",
}

// changeBackup authorizes and forwards an UpdateFeatures with a change to the backup. Every change needs ALTER on the cluster. A listing
// needs only DESCRIBE, and omits the topics on which the client lacks DESCRIBE.
func (b *Broker) changeBackup(ctx context.Context, rq *Request, m *protocol.UpdateFeaturesRequest) *protocol.UpdateFeaturesResponse {
	change := &m.Backup[0]
	required := toAlterCluster
	if change.Action == protocol.BackupList {
		required = toDescribeCluster
	}
	if code, text := rq.authError(required); code != 0 {
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}
	if err := checkReplacement(rq, change); err != nil {
		code, text := protocol.CodeAndText(err)
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}

	resp := b.Controller.UpdateFeatures(ctx, m, rq.Version())
	if change.Action == protocol.BackupList && len(resp.Backup) > 0 {
		resp.Backup[0].Topics = slices.DeleteFunc(resp.Backup[0].Topics, func(t protocol.UpdateFeaturesResponseRestoredTopic) bool {
			return !rq.hasPermission(toDescribeTopic, t.Name)
		})
	}
	return resp
}

// checkReplacement returns an error if a restore would replace a topic that the client may not delete. The controller replaces only
// topics whose names the request gives.
func checkReplacement(rq *Request, change *protocol.UpdateFeaturesRequestBackupChange) error {
	switch {
	case !change.Replace, rq.hasPermission(toDeleteInCluster, ""):
		return nil
	case change.NewName != "":
		return rq.check(toDeleteTopic, change.NewName)
	}
	return rq.checkAll(toDeleteTopic, change.Topics)
}

// logBackupChange logs an UpdateFeatures with a change to the backup. A restore that fails halfway has a result too.
func (b *Broker) logBackupChange(rq *Request, m *protocol.UpdateFeaturesRequest, resp *protocol.UpdateFeaturesResponse) {
	change := &m.Backup[0]
	if change.Url != "" && protocol.Error(resp.ErrorCode) != protocol.ErrClusterAuthorizationFailed { // also for a dry run or a rejected URL
		b.changeLogger(rq).Info("restore from a URL requested", "url", bucket.Redact(change.Url))
	}
	switch {
	case m.ValidateOnly, change.Action == protocol.BackupList:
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
			"replace", change.Replace, "failed", resp.ErrorCode != 0)
	}
}
