package console

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// backupView is the status of the online backup.
type backupView struct {
	client.BackupStatus
	IsSupported bool `json:"supported"` // false for Apache Kafka, whose state is off
}

// describeBackup can be polled, because the broker limits how often it probes the bucket, and how long it waits for that.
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
	// IsUntrimmed means that the checkpoint still has the records that were trimmed shortly before it.
	IsUntrimmed bool `json:"untrimmed"`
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
	// WasReplaced means that a restore has deleted the topic, in order to take its name.
	WasReplaced bool `json:"replaced"`
	// RestoredAs names the existing topics that were restored from this one.
	RestoredAs []string `json:"restored_as"`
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
		contents.Checkpoints = append(contents.Checkpoints, checkpointView{
			Number: checkpoint.Number, TimeMs: checkpoint.TimeMs, IsExact: !checkpoint.IsInexact, IsUntrimmed: checkpoint.IsUntrimmed,
		})
	}
	for _, t := range r.Topics {
		contents.DeletedTopics = append(contents.DeletedTopics, deletedTopic{
			Topic: t.Name, ID: t.SourceId.String(), CompleteMs: t.CompleteMs, IsFinal: t.IsFinal, Inexact: t.Inexact,
			Partitions: t.PartitionCount, Offsets: t.Offsets, Size: t.Bytes,
			WasReplaced: t.WasReplaced, RestoredAs: slices.Sorted(slices.Values(t.RestoredAs)),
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
	return none, errors.New("the controller did not respond in time, and may have applied the request; repeating the request is harmless")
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
	// IsNameTaken means that a topic has the requested name, and that the restore of a single topic is blocked, changes nothing or
	// replaces that topic.
	IsNameTaken bool `json:"name_taken"`
	// MayReplace means that the user may delete the topic that has the name.
	MayReplace bool `json:"may_replace"`
	// Replaced is null unless the restore deletes a topic. The plan applies only to a request whose DiscardID is that topic's ID.
	Replaced *replacedTopic `json:"replaced"`
}

// replacedTopic is the existing topic that a restore deletes once the restored topic is complete.
type replacedTopic struct {
	ID      string `json:"id"`
	Offsets *int64 `json:"offsets"` // null if the request only continues a replacement that is in progress
	// Doubt is why the controller does not take it for granted that the user means this topic, or "".
	Doubt string `json:"doubt"`
}

// planRestore changes nothing. If the controller replaces a topic only when the request names that topic, planRestore returns the plan
// for a request that does so, together with the controller's doubt.
func planRestore(ctx context.Context, c *call, in restoreRequest) (*restorePreview, error) {
	const isDryRun = true
	result, err := sendRestore(c.attended, c, in, isDryRun)
	if err != nil {
		return nil, err
	}
	plan, doubt := client.NewRestorePlan(result, isDryRun), ""
	if in.DiscardID == "" && len(plan.Topics) == 1 && plan.Topics[0].DiscardableID != "" {
		in.DiscardID, doubt = plan.Topics[0].DiscardableID, describeDoubt(plan)
		if result, err = sendRestore(c.attended, c, in, isDryRun); err != nil {
			return nil, err
		}
		plan = client.NewRestorePlan(result, isDryRun)
	}
	preview := &restorePreview{RestorePlan: *plan}
	if in.All || len(plan.Topics) != 1 {
		return preview, nil
	}

	topic := plan.Topics[0]
	if topic.ReplacedID != "" {
		preview.Replaced = &replacedTopic{ID: topic.ReplacedID, Doubt: doubt}
		if t := result.Topics[0]; t.State != "resumed" {
			preview.Replaced.Offsets = &t.ReplacedOffsets
		}
	}
	mayHaveConflict := len(plan.Blockers) > 0 || in.Replace || topic.Result == client.RestoreUnchanged
	if !mayHaveConflict {
		return preview, nil
	}
	// After any error, the plan is still valid, and its blockers say what is wrong.
	if permissions, err := client.DescribePermissions(ctx, c.adm, &topic.Topic, nil); err == nil {
		preview.IsNameTaken = true
		preview.MayReplace = permissions.DeleteTopic
	}
	return preview, nil
}

// describeDoubt returns why the only topic of a plan has a DiscardableID, without the controller's advice for the command line.
func describeDoubt(plan *client.RestorePlan) string {
	topic := plan.Topics[0]
	for _, blocker := range plan.Blockers {
		if strings.HasSuffix(blocker, topic.DiscardableID) {
			doubt, _, _ := strings.Cut(strings.TrimPrefix(blocker, topic.Topic+": "), ". To ")
			return doubt
		}
	}
	return "an earlier restore has already returned the topic to this state, so replacing it again deletes the records that it has received since"
}

// beginRestore does not wait for the records. The controller plans the restore again, and changes nothing if the result has blockers.
func beginRestore(ctx context.Context, c *call, in restoreRequest) (*client.RestorePlan, error) {
	const isDryRun = false
	result, err := sendRestore(ctx, c, in, isDryRun)
	if err != nil {
		return nil, err
	}
	return client.NewRestorePlan(result, isDryRun), nil
}

func sendRestore(ctx context.Context, c *call, in restoreRequest, isDryRun bool) (*protocol.RestoreTopicsResponse, error) {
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
	return sendBackupRequest[*protocol.RestoreTopicsResponse](ctx, c, change, isDryRun)
}

// restoredTopics names the topics of a restore that the application follows or cancels.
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

// cancelRestores deletes the incomplete copies of the named topics, and returns their names. A topic that they were to replace stays.
func cancelRestores(ctx context.Context, c *call, in restoredTopics) (*restoredTopics, error) {
	if len(in.Topics) == 0 { // The controller would cancel all restores.
		return nil, invalidf("select the topics whose restore to cancel")
	}
	const isDryRun = false
	result, err := sendBackupRequest[*protocol.CancelRestoreResponse](ctx, c, &protocol.CancelRestoreRequest{Topics: in.Topics}, isDryRun)
	if err != nil {
		return nil, err
	}
	canceled := new(restoredTopics)
	for _, t := range result.Topics {
		canceled.Topics = append(canceled.Topics, t.Name)
	}
	return canceled, nil
}

// listUnlimitedRestores names the restored topics that have no retention limit, in order. A restore lifts those limits.
func listUnlimitedRestores(ctx context.Context, c *call) ([]string, error) {
	topics, err := c.adm.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	status, err := client.DescribeBackup(ctx, c.adm, topics.Names()...)
	if err != nil {
		return nil, err
	}
	var restored []string
	for _, r := range status.Restores {
		if r.State == client.RestoreDone && !isInternal(r.Topic) {
			restored = append(restored, r.Topic)
		}
	}
	if len(restored) == 0 {
		return nil, nil
	}
	configs, err := readTopicConfigs(ctx, c, restored, client.RetentionConfigs...)
	return slices.DeleteFunc(restored, func(topic string) bool {
		values := configs[topic]
		isLifted := values != nil && slices.Contains(config.CleanupPolicy.In(values), "delete") && formatRetention(values) == noRetentionLimit
		return !isLifted
	}), err
}
