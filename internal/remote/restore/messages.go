package restore

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

type (
	// Request is an operator's request to restore, and Result is its response.
	Request = protocol.RestoreTopicsRequest
	Result  = protocol.RestoreTopicsResponse
	// Status says how far the restore of one topic has come.
	Status = protocol.DescribeBackupResponseRestore

	restoredTopic = protocol.RestoredTopic
)

// These are the states that responses show an operator for a topic. Unlike metadata.RestoreState, they are never stored.
const (
	// The response to a request says what the request does with the topic.
	stateNew      = "new"      // The request begins a restore.
	stateResumed  = "resumed"  // An earlier request has begun the same restore, which continues.
	stateSkipped  = "skipped"  // The name is taken, and the request has --skip-existing.
	stateCanceled = "canceled" // The request has --cancel, and deletes the partial topic.

	stateDeleted = "deleted" // A listing has the topic, which no longer exists in the cluster.

	// The status says how far the restore has come.
	stateRestoring = "restoring" // The topic is loading.
	stateFailed    = "failed"    // The topic is loading, but every unfinished partition waits at a missing or corrupt object.
	stateRestored  = "restored"  // The restore is done. A repeated request also returns this state.
)

// describeVersion returns the entry of a response for a topic of the backup, which has the given name in this cluster.
func describeVersion(v archive.TopicVersion, name, state string) restoredTopic {
	t := restoredTopic{
		Name: name, SourceName: v.Topic.Name, SourceId: v.Topic.ID.UUID, State: state, Checkpoint: v.Checkpoint.Name.Number,
		IsFinal: v.Checkpoint.Name.IsFinal(), CompleteMs: v.Topic.CompleteMs(), Inexact: v.Topic.Inexact,
		PartitionCount: int32(len(v.Topic.Partitions)), GroupCount: int32(v.Topic.GroupCount()),
	}
	t.Offsets, t.Bytes = v.Topic.Size()
	return t
}

// describeMissingFinal returns what the last version of a deleted or excluded topic lacks, or "" if that is from a final checkpoint.
func describeMissingFinal(v archive.TopicVersion) string {
	if v.Checkpoint.Name.IsFinal() {
		return ""
	}
	return "the topic was excluded from the backup, or was deleted while its last records could not be uploaded, so it may lack records from " +
		archive.FormatSeconds(v.Checkpoint.CutMs) + " on"
}
