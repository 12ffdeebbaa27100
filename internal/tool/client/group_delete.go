package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupChange is the outcome of deleting one group, as printed with --format json.
type GroupChange struct {
	Group  string `json:"group"`
	Result string `json:"result"` // deleted, planned, missing, failed, unknown
	Error  string `json:"error,omitempty"`
}

// DeleteGroups deletes groups and returns the outcome for each. failed joins the per-group errors.
func DeleteGroups(ctx context.Context, adm Client, names []string, ifExists bool) (changes []GroupChange, failed error) {
	// If a response is lost, kgo repeats the request, which then no longer finds the groups that it has deleted.
	existing, _, _ := LookupGroups(ctx, adm, names)
	hasExisted := make(map[string]bool, len(existing))
	for i := range existing {
		hasExisted[existing[i].Group] = true
	}
	adm.awaitCoordinators(ctx, adm.FindGroupCoordinators, names)
	responses, requestErr := adm.DeleteGroups(ctx, names...)
	changes = []GroupChange{}
	for _, name := range names {
		r, responded := responses[name]
		err := WithMessage(r.Err, r.ErrMessage)
		switch {
		case !responded:
			err = findShardError(requestErr, func(request kmsg.Request) bool {
				req, ok := request.(*kmsg.DeleteGroupsRequest)
				return ok && slices.Contains(req.Groups, name)
			})
		case hasExisted[name] && errors.Is(err, kerr.GroupIDNotFound):
			err = nil
		}
		change, err := newGroupChange(name, "deleted", err, ifExists)
		changes = append(changes, change)
		failed = errors.Join(failed, err)
	}
	return changes, failed
}

// newGroupChange converts the error of a group's deletion. success is the result if that is nil.
func newGroupChange(group, success string, err error, ifExists bool) (GroupChange, error) {
	switch {
	case err == nil:
		return GroupChange{Group: group, Result: success}, nil
	case errors.Is(err, kerr.GroupIDNotFound) && ifExists:
		return GroupChange{Group: group, Result: "missing"}, nil
	}
	result := "failed"
	if success != ResultPlanned {
		result, err = describeFailure(err)
	}
	return GroupChange{Group: group, Result: result, Error: ErrorText(err)}, fmt.Errorf("group %s: %w", group, err)
}

// OffsetDeletion is one element of `group delete-offsets --format json`.
type OffsetDeletion struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result"` // deleted, planned, failed
	Error     string `json:"error,omitempty"`
}

// DeleteOffsets deletes a group's offsets. For a scope without partitions, it looks them up. Explicit partitions are
// sent unchecked, so that offsets of deleted partitions can be removed if the broker allows it. It fails if a lookup
// fails or the group is rejected as a whole. The error of a partition is in its result.
func DeleteOffsets(ctx context.Context, adm Client, group string,
	scopes []TopicScope,
) ([]OffsetDeletion, error) {
	set, err := expandScopes(ctx, adm, scopes)
	if err != nil {
		return nil, err
	}
	responses, err := adm.DeleteOffsets(ctx, group, set)
	if errors.Is(err, kerr.GroupIDNotFound) {
		if _, notShare := describeShareGroup(ctx, adm.Wire, group, -1); notShare == nil {
			responses, err = deleteShareOffsets(ctx, adm, group, scopes, set)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	return newOffsetDeletions(group, "deleted", responses), nil
}

// expandScopes is like LookupScopes, but does not check that explicit partitions exist.
func expandScopes(ctx context.Context, adm Client, scopes []TopicScope) (kadm.TopicsSet, error) {
	set := kadm.TopicsSet{}
	var wholeTopics []TopicScope
	for _, s := range scopes {
		if s.Partitions == nil {
			wholeTopics = append(wholeTopics, s)
		}
		set.Add(s.Topic, s.Partitions...)
	}
	found, err := LookupTopics(ctx, adm, wholeTopics)
	for _, t := range found {
		set.Add(t.Name, t.Partitions...)
	}
	return set, err
}

// newOffsetDeletions converts and sorts the errors of partitions. success is the result of those that have none.
func newOffsetDeletions(group, success string, responses kadm.DeleteOffsetsResponses) []OffsetDeletion {
	var done []OffsetDeletion
	for topic, partitions := range responses {
		for p, err := range partitions {
			d := OffsetDeletion{Group: group, Topic: topic, Partition: p, Result: success}
			if err != nil {
				d.Result, d.Error = "failed", err.Error()
			}
			done = append(done, d)
		}
	}
	slices.SortFunc(done, func(a, b OffsetDeletion) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return done
}
