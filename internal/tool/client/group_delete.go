package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// GroupChange is the outcome of deleting one group, as printed with --format json.
type GroupChange struct {
	Group  string `json:"group"`
	Result string `json:"result"` // deleted, missing, failed
	Error  string `json:"error,omitempty"`
}

// DeleteGroups deletes groups and returns the outcome for each. failed joins the per-group errors.
func DeleteGroups(ctx context.Context, adm Client, names []string,
	ifExists bool,
) (changes []GroupChange, failed, err error) {
	adm.awaitCoordinators(ctx, adm.FindGroupCoordinators, names)
	responses, err := adm.DeleteGroups(ctx, names...)
	changes = []GroupChange{}
	var errs []error
	for _, name := range names {
		r, responded := responses[name]
		if !responded {
			continue
		}
		c := GroupChange{Group: name, Result: "deleted"}
		switch {
		case errors.Is(r.Err, kerr.GroupIDNotFound) && ifExists:
			c.Result = "missing"
		case r.Err != nil:
			r.Err = WithMessage(r.Err, r.ErrMessage)
			c.Result, c.Error = "failed", r.Err.Error()
			errs = append(errs, fmt.Errorf("group %s: %w", name, r.Err))
		}
		changes = append(changes, c)
	}
	return changes, errors.Join(errs...), err
}

// OffsetDeletion is one element of `group delete-offsets --format json`.
type OffsetDeletion struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result"` // deleted, failed
	Error     string `json:"error,omitempty"`
}

// DeleteOffsets deletes a group's offsets. For a scope without partitions, it looks them up. Explicit partitions are
// sent unchecked, so that offsets of deleted partitions can be removed if the broker allows it. It fails if a lookup
// fails or the group is rejected as a whole. The error of a partition is in its result.
func DeleteOffsets(ctx context.Context, adm Client, group string,
	scopes []TopicScope,
) ([]OffsetDeletion, error) {
	set := kadm.TopicsSet{}
	for _, s := range scopes {
		partitions := s.Partitions
		if partitions == nil {
			var err error
			if _, partitions, err = LookupTopic(ctx, adm, s.Topic, nil); err != nil {
				return nil, err
			}
		}
		set.Add(s.Topic, partitions...)
	}
	responses, err := adm.DeleteOffsets(ctx, group, set)
	if errors.Is(err, kerr.GroupIDNotFound) {
		if _, notShare := describeShareGroup(ctx, adm, group, -1); notShare == nil {
			responses, err = deleteShareOffsets(ctx, adm, group, scopes, set)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	var done []OffsetDeletion
	for topic, partitions := range responses {
		for p, err := range partitions {
			d := OffsetDeletion{Group: group, Topic: topic, Partition: p, Result: "deleted"}
			if err != nil {
				d.Result, d.Error = "failed", err.Error()
			}
			done = append(done, d)
		}
	}
	slices.SortFunc(done, func(a, b OffsetDeletion) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return done, nil
}
