package client

import "github.com/travisjeffery/jocko/internal/protocol"

// A RestorePlan is the controller's response to a restore or its cancellation, in the form that tools print. Times are in Unix ms.
type RestorePlan struct {
	BackupID   string          `json:"backup_id"`
	Checkpoint int64           `json:"checkpoint"`
	TimeMs     int64           `json:"time_ms"`
	Topics     []RestoredTopic `json:"topics"`
	ACLs       int32           `json:"acls"`
	Quotas     int32           `json:"quotas"`
	Notes      []string        `json:"notes,omitempty"`
	Blockers   []string        `json:"blockers,omitempty"`
	IsEarly    bool            `json:"early,omitempty"` // the blockers end by themselves, when deleted topics have been saved

	CreatedACLs         []string `json:"created_acls,omitempty"`
	RunningGroups       []string `json:"running_groups,omitempty"`       // must be stopped before the restore
	StreamsApplications []string `json:"streams_applications,omitempty"` // must delete their local state
}

// A RestoredTopic is one topic of a RestorePlan. LostOffsets and Problems are for a caller that follows the restore.
type RestoredTopic struct {
	Topic       string   `json:"topic"`
	Source      string   `json:"source"`
	Result      string   `json:"result"` // planned, restoring, restored, unchanged, failed, skipped or canceled
	CompleteMs  int64    `json:"complete_ms"`
	Partitions  int32    `json:"partitions"`
	Offsets     int64    `json:"offsets"`
	Size        int64    `json:"size"`
	Groups      int32    `json:"groups"`
	Retention   []string `json:"original_retention,omitempty"`
	LostOffsets int64    `json:"lost_offsets"`
	Problems    []string `json:"problems,omitempty"`
	IsFinal     bool     `json:"at_deletion"`           // the topic is restored as it was just before its deletion
	Inexact     string   `json:"inexact,omitempty"`     // why the topic may lack records, or be from another moment than the others
	ReplacedID  string   `json:"replaced_id,omitempty"` // the existing topic that the restore deletes
	// DiscardableID is the existing topic that a request may delete only if it names that ID.
	DiscardableID string `json:"discardable_id,omitempty"`
}

// Results of a RestoredTopic, in addition to ResultPlanned, RestoreFailed and RestoreDone.
const (
	RestoreRunning   = "restoring"
	RestoreSkipped   = "skipped"
	RestoreUnchanged = "unchanged" // An earlier request has restored the topic.
	RestoreCanceled  = "canceled"
)

// IsChanged reports whether the request restores the topic, or continues its restore.
func (t RestoredTopic) IsChanged() bool {
	return t.Result != RestoreSkipped && t.Result != RestoreUnchanged
}

// NewRestorePlan converts the response to a restore. That to a cancellation is like one that has only Topics.
func NewRestorePlan(r *protocol.RestoreTopicsResponse, isDryRun bool) *RestorePlan {
	plan := &RestorePlan{
		BackupID: r.BackupId, Checkpoint: r.Checkpoint, TimeMs: r.TimeMs, Topics: []RestoredTopic{}, ACLs: r.AclCount, Quotas: r.QuotaCount,
		IsEarly: r.IsEarly,
		Notes:   r.Notes, Blockers: r.Blockers, CreatedACLs: r.Acls, RunningGroups: r.RunningGroups, StreamsApplications: r.StreamsApplications,
	}
	isApplied := !isDryRun && len(r.Blockers) == 0
	for _, t := range r.Topics {
		topic := RestoredTopic{
			Topic: t.Name, Source: t.SourceName, Result: t.State, CompleteMs: t.CompleteMs, Partitions: t.PartitionCount,
			Offsets: t.Offsets, Size: t.Bytes, Groups: t.GroupCount, Retention: t.Retention, IsFinal: t.IsFinal, Inexact: t.Inexact,
			ReplacedID: formatOptionalID(t.ReplacedId), DiscardableID: formatOptionalID(t.DiscardableId),
		}
		switch t.State {
		case "new", "resumed":
			topic.Result = RestoreRunning
		case RestoreDone:
			topic.Result = RestoreUnchanged
		}
		if topic.IsChanged() && !isApplied {
			topic.Result = ResultPlanned
		}
		plan.Topics = append(plan.Topics, topic)
	}
	return plan
}
