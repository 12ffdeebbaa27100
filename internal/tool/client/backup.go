package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrNoBackup means that the cluster is not Jocko.
var ErrNoBackup = errors.New("the cluster does not support online backups, because it is Apache Kafka")

// backupChangeTimeout covers a checkpoint, and the creation of a cluster's topics.
const backupChangeTimeout = 2 * time.Minute

// DescribeBackup returns the status of the backup, of the restores in progress and of the named topics. It fails with ErrNoBackup,
// or if the client lacks DESCRIBE on the cluster.
func DescribeBackup(ctx context.Context, adm Client, topics ...string) (*protocol.DescribeBackupResponse, error) {
	resp := new(protocol.DescribeBackupResponse)
	if err := sendOperation(ctx, adm.AnyBroker(), &protocol.DescribeBackupRequest{Topics: topics}, resp, ErrNoBackup); err != nil {
		return nil, err
	}
	return resp, nil
}

// SendBackupOperation sends an operation of the backup that the controller serves, such as a protocol.RestoreTopicsRequest, and
// returns its response, whose type is R. Blockers are not an error. It fails with ErrNoBackup, or if the client lacks a permission
// or the controller rejects the operation. After a timeout or a connection error, a change may have been applied.
func SendBackupOperation[R protocol.Message](ctx context.Context, adm Client, req protocol.Message) (resp R, err error) {
	received := req.Key().NewResponse()
	if err := sendToController(ctx, adm, req, received, backupChangeTimeout, ErrNoBackup); err != nil {
		return resp, err
	}
	return received.(R), nil
}

// BackupStatus is the result of DescribeBackup in the form that tools print. Times are in Unix ms, or 0 for never.
type BackupStatus struct {
	State            string          `json:"state"` // off, starting, ok or failing
	URL              string          `json:"url"`
	BackupID         string          `json:"backup_id"`
	Problem          string          `json:"problem,omitempty"`
	Checkpoint       int64           `json:"checkpoint"`
	CheckpointMs     int64           `json:"checkpoint_ms"`
	AgeMs            int64           `json:"age_ms"` // of the most outdated partition
	IntervalMs       int64           `json:"interval_ms"`
	RetentionMs      int64           `json:"retention_ms"`
	GraceRetentionMs int64           `json:"grace_retention_ms"` // the earlier, higher retention, which still applies until GraceUntilMs
	GraceUntilMs     int64           `json:"grace_until_ms"`
	TopicCount       int32           `json:"topic_count"`
	LateTopicCount   int32           `json:"late_topic_count"`
	Size             int64           `json:"size"`
	RequestsPerMonth int64           `json:"requests_per_month"`
	IsVersioned      bool            `json:"versioned"` // a deletion from the bucket only hides an object
	Restores         []RestoreStatus `json:"restores"`
	Pending          []PendingTopic  `json:"pending"`
}

// A PendingTopic has records that clients have deleted, and that stay on the disks until the backup has them.
type PendingTopic struct {
	Topic   string `json:"topic"`
	ID      string `json:"id"`
	Reason  string `json:"reason"` // deleted, replaced or trimmed
	SinceMs int64  `json:"since_ms"`
	Offsets int64  `json:"offsets"` // that are known to wait; 0 does not mean that the backup has all records
	Problem string `json:"problem,omitempty"`
}

// NewPendingTopics converts the topics of a response. The result is not nil.
func NewPendingTopics(topics []protocol.PendingTopic) []PendingTopic {
	converted := []PendingTopic{}
	for _, t := range topics {
		converted = append(converted, PendingTopic{
			Topic: t.Name, ID: t.TopicId.String(), Reason: t.Reason, SinceMs: t.SinceMs, Offsets: t.Offsets, Problem: t.Problem,
		})
	}
	return converted
}

// RestoreStatus is protocol.DescribeBackupResponseRestore in the form that tools print.
type RestoreStatus struct {
	Topic           string   `json:"topic"`
	State           string   `json:"state"` // restoring, failed or restored
	Offsets         int64    `json:"offsets"`
	RestoredOffsets int64    `json:"restored_offsets"`
	Bytes           int64    `json:"size"`
	LostOffsets     int64    `json:"lost_offsets"`
	Problems        []string `json:"problems,omitempty"`
	ID              string   `json:"id"`                    // of the topic that receives the records
	ReplacedID      string   `json:"replaced_id,omitempty"` // the existing topic that stays in use until the restore is complete
}

// NewRestoreStatus converts a restore of a response.
func NewRestoreStatus(r protocol.DescribeBackupResponseRestore) RestoreStatus {
	return RestoreStatus{
		Topic: r.Topic, State: r.State, Offsets: r.Offsets, RestoredOffsets: r.RestoredOffsets, Bytes: r.Bytes, LostOffsets: r.LostOffsets,
		Problems: r.Problems, ID: r.TopicId.String(), ReplacedID: formatOptionalID(r.ReplacedId),
	}
}

// formatOptionalID returns "" for the zero ID.
func formatOptionalID(id protocol.UUID) string {
	if id == (protocol.UUID{}) {
		return ""
	}
	return id.String()
}

// States of a BackupStatus and of a RestoreStatus.
const (
	BackupOff     = "off"
	BackupFailing = "failing"
	RestoreFailed = "failed"
	RestoreDone   = "restored"
)

// ReadBackupStatus returns the status of the backup and of the restores in progress. It fails like DescribeBackup.
func ReadBackupStatus(ctx context.Context, adm Client) (*BackupStatus, error) {
	s, err := DescribeBackup(ctx, adm)
	if err != nil {
		return nil, err
	}
	status := &BackupStatus{
		State: s.State, URL: s.Url, BackupID: s.BackupId, Problem: s.Problem, Checkpoint: s.Checkpoint, CheckpointMs: s.CheckpointMs,
		AgeMs: s.AgeMs, IntervalMs: s.IntervalMs, RetentionMs: s.RetentionMs, TopicCount: s.TopicCount, LateTopicCount: s.LateTopicCount,
		GraceRetentionMs: s.GraceRetentionMs, GraceUntilMs: s.GraceUntilMs,
		Size: s.Bytes, RequestsPerMonth: s.RequestsPerMonth, IsVersioned: s.IsVersioned, Restores: []RestoreStatus{},
		Pending: NewPendingTopics(s.Pending),
	}
	for _, r := range s.Restores {
		status.Restores = append(status.Restores, NewRestoreStatus(r))
	}
	return status, nil
}

// ReadBackupStatusIfSupported is like ReadBackupStatus, but returns the state off instead of failing with ErrNoBackup.
func ReadBackupStatusIfSupported(ctx context.Context, adm Client) (*BackupStatus, error) {
	status, err := ReadBackupStatus(ctx, adm)
	if errors.Is(err, ErrNoBackup) {
		return &BackupStatus{State: BackupOff, Restores: []RestoreStatus{}, Pending: []PendingTopic{}}, nil
	}
	return status, err
}

// An Undo has two sentences on whether and how the deletion of a topic can be undone.
type Undo struct {
	// Expected is what to expect before the deletion.
	Expected string
	// IfUnsaved applies if the controller warns that it could not back up the topic's last records.
	IfUnsaved string
}

// DescribeUndo returns an Undo for each topic. It returns none if the backup is off or its status is unavailable, which must not prevent
// a deletion.
func DescribeUndo(ctx context.Context, adm Client, topics []string) map[string]Undo {
	ctx, cancel := context.WithTimeout(ctx, adm.Timeout()/3)
	defer cancel()
	s, err := DescribeBackup(ctx, adm, topics...)
	if err != nil || s.State == BackupOff || len(s.TopicsCompleteMs) != len(topics) {
		return nil
	}
	keptMs := s.RetentionMs
	if s.GraceUntilMs > 0 { // A lower retention deletes nothing before then.
		keptMs = max(keptMs, min(s.GraceRetentionMs, s.GraceUntilMs-time.Now().UnixMilli()))
	}
	retention := config.HumanDuration(time.Duration(keptMs) * time.Millisecond)
	undos := make(map[string]Undo)
	for i, topic := range topics {
		opening := fmt.Sprintf("For the next %s, `jocko backup restore --topic %s` brings back", retention, topic)
		isExpectedToBeSaved := s.State != BackupFailing && slices.Contains(s.IncludedTopics, topic)
		var u Undo
		switch ms := s.TopicsCompleteMs[i]; {
		case ms > 0:
			u.IfUnsaved = fmt.Sprintf("%s at least the records up to %s.", opening, time.UnixMilli(ms).UTC().Format(time.RFC3339))
		case isExpectedToBeSaved:
			u.IfUnsaved = fmt.Sprintf("The backup may have no complete copy of %s.", topic)
		default:
			u.IfUnsaved = fmt.Sprintf("The backup has no complete copy of %s.", topic)
		}
		u.Expected = u.IfUnsaved
		if isExpectedToBeSaved {
			u.Expected = opening + " all records."
		} else if s.TopicsCompleteMs[i] > 0 {
			u.Expected += " Any later records wait on the disks until the backup has them, unless a disk needs the space."
		} else if s.Problem != "" {
			u.Expected += " If the backup includes that topic, its records wait on the disks until the backup has them."
		}
		undos[topic] = u
	}
	return undos
}
