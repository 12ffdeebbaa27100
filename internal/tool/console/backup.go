package console

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// backupView is the status of the online backup.
type backupView struct {
	client.BackupStatus
	IsSupported bool `json:"supported"` // false for Apache Kafka, whose state is off
}

// describeBackup does not involve the bucket, so it can be polled.
func describeBackup(ctx context.Context, c *call) (*backupView, error) {
	status, err := client.ReadBackupStatus(ctx, c.adm)
	if errors.Is(err, client.ErrNoBackup) {
		return &backupView{BackupStatus: client.BackupStatus{State: client.BackupOff}}, nil
	}
	if err != nil {
		return nil, err
	}
	return &backupView{BackupStatus: *status, IsSupported: true}, nil
}

// backupContents is what the cluster's own backup can restore. Both lists are newest first, and times are in Unix ms.
type backupContents struct {
	BackupID      string           `json:"backup_id"`
	Checkpoints   []checkpointView `json:"checkpoints"`
	DeletedTopics []deletedTopic   `json:"deleted_topics"`
	Notes         []string         `json:"notes"`
}

type checkpointView struct {
	Number  int64 `json:"number"`
	TimeMs  int64 `json:"time_ms"`
	IsExact bool  `json:"exact"`
}

// deletedTopic has an ID because several deleted topics can have had the same name. See client.RestoredTopic for the other fields.
type deletedTopic struct {
	Topic      string `json:"topic"`
	ID         string `json:"id"`
	CompleteMs int64  `json:"complete_ms"`
	IsFinal    bool   `json:"at_deletion"`
	Inexact    string `json:"inexact,omitempty"`
	Partitions int32  `json:"partitions"`
	Offsets    int64  `json:"offsets"`
	Size       int64  `json:"size"`
}

// listBackupContents makes the controller read the bucket, so the application does not poll it.
func listBackupContents(_ context.Context, c *call) (*backupContents, error) {
	const isDryRun = true
	r, err := sendBackupRequest[*protocol.ListBackupResponse](c.attended, c, new(protocol.ListBackupRequest), isDryRun)
	if err != nil {
		return nil, err
	}
	contents := &backupContents{BackupID: r.BackupId, Notes: r.Notes}
	for _, checkpoint := range r.Checkpoints {
		contents.Checkpoints = append(contents.Checkpoints, checkpointView{checkpoint.Number, checkpoint.TimeMs, !checkpoint.IsInexact})
	}
	for _, t := range r.Topics {
		contents.DeletedTopics = append(contents.DeletedTopics, deletedTopic{
			Topic: t.Name, ID: t.SourceId.String(), CompleteMs: t.CompleteMs, IsFinal: t.IsFinal, Inexact: t.Inexact,
			Partitions: t.PartitionCount, Offsets: t.Offsets, Size: t.Bytes,
		})
	}
	return contents, nil
}

// sendBackupRequest is client.SendBackupOperation on a connection of its own. The controller may wait for the bucket, and a broker responds
// to the requests of a connection in order, so the session's connection would delay the user's other calls. For the same reason,
// ctx may be call.attended here.
func sendBackupRequest[R protocol.Message](ctx context.Context, c *call, req protocol.Message, isDryRun bool) (none R, _ error) {
	adm, err := c.session.connect(ctx)
	if err != nil {
		return none, err
	}
	defer adm.Close()
	result, err := client.SendBackupOperation[R](ctx, adm, req)
	switch {
	case errors.Is(err, client.ErrNoBackup):
		return none, invalidf("%v", err)
	case err == nil, !errors.Is(ctx.Err(), context.DeadlineExceeded):
		return result, err
	case isDryRun:
		return none, errors.New("the controller did not respond in time, perhaps because the " +
			"bucket is slow; use `jocko backup` on the command line, which waits longer")
	}
	return none, errors.New("the controller did not respond in time, and may have begun the restore; repeating the restore is harmless")
}

// restoreRequest has the flags of `jocko backup restore` that the console offers.
type restoreRequest struct {
	Topic string `json:"topic"` // a name or an ID
	// All selects all topics. It is a field of its own, so that an omitted Topic cannot have that effect.
	All          bool   `json:"all"`
	BackupID     string `json:"backup_id"`
	Checkpoint   int64  `json:"checkpoint,string"` // 0 for the newest
	NewName      string `json:"new_name"`
	Replace      bool   `json:"replace"`
	SkipExisting bool   `json:"skip_existing"`
	// DiscardID is the ID of the existing topic that Replace may delete, as a plan has shown it, or "".
	DiscardID string `json:"discard_id"`
}

// restorePreview is the plan of a restore that has not begun.
type restorePreview struct {
	client.RestorePlan
	// IsNameTaken means that the restore of a single topic is blocked or replaces a topic, and that a topic has the requested name.
	IsNameTaken bool `json:"name_taken"`
	// MayReplace means that the user may delete the topic that has the name.
	MayReplace bool `json:"may_replace"`
}

// planRestore changes nothing.
func planRestore(ctx context.Context, c *call, in restoreRequest) (*restorePreview, error) {
	const isDryRun = true
	plan, err := sendRestore(c.attended, c, in, isDryRun)
	if err != nil {
		return nil, err
	}
	preview := &restorePreview{RestorePlan: *plan}
	mayHaveConflict := !in.All && len(plan.Topics) == 1 && (len(plan.Blockers) > 0 || in.Replace)
	if !mayHaveConflict {
		return preview, nil
	}
	// After any error, the plan is still valid, and its blockers say what is wrong.
	if permissions, err := client.DescribePermissions(ctx, c.adm, &plan.Topics[0].Topic, nil); err == nil {
		preview.IsNameTaken = true
		preview.MayReplace = permissions.DeleteTopic
	}
	return preview, nil
}

// beginRestore does not wait for the records. The controller plans the restore again, and changes nothing if the result has blockers.
func beginRestore(ctx context.Context, c *call, in restoreRequest) (*client.RestorePlan, error) {
	const isDryRun = false
	return sendRestore(ctx, c, in, isDryRun)
}

func sendRestore(ctx context.Context, c *call, in restoreRequest, isDryRun bool) (*client.RestorePlan, error) {
	if in.All == (in.Topic != "") {
		return nil, invalidf("select either one topic or all topics")
	}
	change := &protocol.RestoreTopicsRequest{
		BackupId: in.BackupID, Checkpoint: in.Checkpoint, DryRun: isDryRun,
		NewName: in.NewName, Replace: in.Replace, SkipExisting: in.SkipExisting,
	}
	if !in.All {
		change.Topics = []string{in.Topic}
	}
	if in.DiscardID != "" {
		id, err := protocol.ParseUUID(in.DiscardID)
		if err != nil {
			return nil, invalidf("discard_id is not the ID of a topic")
		}
		change.DiscardedIds = []protocol.UUID{id}
	}
	result, err := sendBackupRequest[*protocol.RestoreTopicsResponse](ctx, c, change, isDryRun)
	if err != nil {
		return nil, err
	}
	return client.NewRestorePlan(result, isDryRun), nil
}

// restoredTopics names the topics of a restore that the application follows.
type restoredTopics struct {
	Topics []string `json:"topics"`
}

// describeRestores returns all restores in progress, and the finished restores of the named topics.
func describeRestores(ctx context.Context, c *call, in restoredTopics) ([]client.RestoreStatus, error) {
	status, err := client.DescribeBackup(ctx, c.adm, in.Topics...)
	if err != nil {
		return nil, err
	}
	var restores []client.RestoreStatus
	for _, r := range status.Restores {
		restores = append(restores, client.NewRestoreStatus(r))
	}
	return restores, nil
}

// deletionUndo has a result of client.DescribeUndo, or none.
type deletionUndo struct {
	Text string `json:"text"`
}

func describeUndo(ctx context.Context, c *call) (deletionUndo, error) {
	topic := c.param("topic")
	return deletionUndo{client.DescribeUndo(ctx, c.adm, []string{topic})[topic].Expected}, nil
}
