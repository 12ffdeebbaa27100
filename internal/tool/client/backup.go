package client

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrNoBackup means that the cluster ignored a request about the online backup.
var ErrNoBackup = errors.New("the cluster does not support online backups: it is Apache Kafka, or has nodes of an older Jocko version")

// backupChangeTimeout covers a checkpoint, and the creation of a cluster's topics.
const backupChangeTimeout = 2 * time.Minute

// DescribeBackup returns the status of the backup, of the restores in progress and of the named topics. It fails with ErrNoBackup,
// or if the client lacks DESCRIBE on the cluster.
func DescribeBackup(ctx context.Context, adm Client, topics ...string) (*protocol.DescribeClusterResponseBackupStatus, error) {
	req := protocol.NewDescribeClusterRequest()
	req.IncludeBackup = true
	req.BackupTopics = topics
	var resp protocol.DescribeClusterResponse
	if err := sendExtended(ctx, adm.AnyBroker(), req, &resp); err != nil {
		return nil, err
	}
	if err := CodeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Backup) == 0 {
		return nil, ErrNoBackup
	}
	return &resp.Backup[0], nil
}

// ChangeBackup writes a checkpoint, begins or cancels a restore, or resets the backup. Blockers are not an error. It fails with
// ErrNoBackup, or if the client lacks ALTER on the cluster or the controller rejects the change. After a timeout or a connection
// error, the change may have been applied, and can be repeated.
func ChangeBackup(ctx context.Context, adm Client, change protocol.UpdateFeaturesRequestBackupChange, isDryRun bool,
) (*protocol.UpdateFeaturesResponseBackupResult, error) {
	ctx, cancel := context.WithTimeout(ctx, backupChangeTimeout+adm.Timeout())
	defer cancel()
	req := &protocol.UpdateFeaturesRequest{
		TimeoutMs: int32(backupChangeTimeout.Milliseconds()), ValidateOnly: isDryRun, Backup: []protocol.UpdateFeaturesRequestBackupChange{change},
	}
	var resp protocol.UpdateFeaturesResponse
	if err := sendExtended(ctx, adm.Wire, req, &resp); err != nil {
		return nil, err
	}
	if err := CodeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Backup) == 0 {
		return nil, ErrNoBackup
	}
	return &resp.Backup[0], nil
}
