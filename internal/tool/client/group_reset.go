package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// OffsetReset is one entry of a reset plan, as printed with --format json.
type OffsetReset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Current   *int64 `json:"current"` // null if none is committed
	Offset    int64  `json:"offset"`  // new offset
	Note      string `json:"note,omitempty"`
	Result    string `json:"result"` // planned, reset, failed
	Error     string `json:"error,omitempty"`
}

// Resetter plans and executes the reset of one group.
type Resetter struct {
	Adm    Client
	Group  string
	Target ResetTarget
	Scopes []TopicScope // if nil and File is nil, all committed partitions
	File   map[string]map[int32]int64
	Share  bool // the group must be a share group, and is created as one if it does not exist
	// Previewed holds the committed offsets that the user saw when confirming the reset, by topic and partition, with -1 for none.
	// If one of them has changed, Run commits nothing and fails with ErrGroupMoved.
	Previewed map[string]map[int32]int64
}

// ErrGroupMoved means that a reset would skip or repeat other records than its preview showed.
var ErrGroupMoved = errors.New("the committed offset has changed since the preview, so nothing was reset")

// Run plans the reset and, if execute is set, commits it. found is the group, or nil if the lookup failed with
// lookupErr.
func (r *Resetter) Run(ctx context.Context, found *Group, lookupErr error,
	execute bool,
) ([]OffsetReset, error) {
	if err := r.checkAllowed(found, lookupErr); err != nil {
		return nil, err
	}
	committed, err := r.currentOffsets(ctx, found)
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", r.Group, err)
	}
	partitions, err := r.partitions(ctx, committed)
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", r.Group, err)
	}
	var plan []OffsetReset
	for _, topic := range slices.Sorted(maps.Keys(partitions)) {
		list, err := r.planTopic(ctx, topic, partitions[topic], committed)
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", r.Group, err)
		}
		plan = append(plan, list...)
	}
	if execute {
		err = r.commit(ctx, plan, found != nil && found.Type == GroupShare || found == nil && r.Share)
	}
	return plan, err
}

// currentOffsets returns the group's committed offsets, or a share group's start offsets.
func (r *Resetter) currentOffsets(ctx context.Context, found *Group) (kadm.OffsetResponses, error) {
	switch {
	case found == nil:
		return nil, nil
	case found.Type == GroupShare:
		offsets, _, err := fetchShareOffsets(ctx, r.Adm.Wire, r.Group)
		return offsets, err
	}
	return r.Adm.FetchOffsets(ctx, r.Group)
}

// checkAllowed rejects a group that has members, and a missing group unless the partitions are given explicitly.
func (r *Resetter) checkAllowed(found *Group, lookupErr error) error {
	switch {
	case r.Target.Kind == ResetFromFile && len(r.File) == 0:
		return fmt.Errorf("group %s: the file has no offsets for this group", r.Group)
	case found == nil && (!errors.Is(lookupErr, kerr.GroupIDNotFound) || r.Scopes == nil &&
		r.File == nil):
		return lookupErr
	case found == nil: // the reset creates the group
		return CheckNewName("group", r.Group)
	case r.Share && found.Type != GroupShare:
		return fmt.Errorf("group %s is a %s group, not a share group", r.Group, found.Type)
	case found.State != "Empty" && found.State != "Dead":
		return fmt.Errorf("group %s is in state %s and has %s: %w",
			r.Group, found.State, Plural(int64(len(found.Members)), "member"), kerr.NonEmptyGroup)
	}
	return nil
}

// partitions returns the partitions to reset, by topic.
func (r *Resetter) partitions(ctx context.Context,
	committed kadm.OffsetResponses,
) (map[string][]int32, error) {
	scopes := r.Scopes
	switch {
	case r.File != nil:
		for topic, offsets := range r.File {
			scopes = append(scopes, TopicScope{topic, slices.Sorted(maps.Keys(offsets))})
		}
	case scopes == nil:
		for topic, offsets := range committed {
			scopes = append(scopes, TopicScope{topic, slices.Sorted(maps.Keys(offsets))})
		}
	}
	return LookupScopes(ctx, r.Adm, scopes)
}

func (r *Resetter) planTopic(ctx context.Context, topic string, partitions []int32,
	committed kadm.OffsetResponses,
) ([]OffsetReset, error) {
	starts, err := offsetsAt(ctx, r.Adm, topic, partitions, AtEarliest)
	if err != nil {
		return nil, err
	}
	ends, err := offsetsAt(ctx, r.Adm, topic, partitions, AtLatest)
	if err != nil {
		return nil, err
	}
	var byTime map[int32]int64
	if r.Target.Kind == ResetToTime {
		if byTime, err = offsetsAt(ctx, r.Adm, topic, partitions, r.Target.N); err != nil {
			return nil, err
		}
	}
	var plan []OffsetReset
	for _, p := range partitions {
		line := OffsetReset{Group: r.Group, Topic: topic, Partition: p, Result: "planned"}
		bounds := offsetBounds{
			current: -1, start: starts[p], end: ends[p], byTime: byTime[p],
			planned: r.File[topic][p],
		}
		if o, ok := committed.Lookup(topic, p); ok && o.Err == nil && o.At >= 0 {
			bounds.current, line.Current = o.At, new(o.At)
		}
		if previewed, ok := r.Previewed[topic][p]; ok && previewed != bounds.current {
			return nil, fmt.Errorf("%s: %w", PartitionName(topic, p), ErrGroupMoved)
		}
		if line.Offset, line.Note, err = r.Target.resolve(bounds); err != nil {
			return nil, fmt.Errorf("%s: %w", PartitionName(topic, p), err)
		}
		plan = append(plan, line)
	}
	return plan, nil
}

// commit commits the plan and records each entry's result in it.
func (r *Resetter) commit(ctx context.Context, plan []OffsetReset, share bool) (err error) {
	if len(plan) == 0 {
		return nil
	}
	offsets := kadm.Offsets{}
	for _, line := range plan {
		offsets.AddOffset(line.Topic, line.Partition, line.Offset, -1)
	}
	var done kadm.OffsetResponses
	if share {
		done, err = alterShareOffsets(ctx, r.Adm, r.Group, offsets)
	} else {
		done, err = r.Adm.CommitOffsets(ctx, r.Group, offsets)
	}
	if err != nil {
		return fmt.Errorf("group %s: %w", r.Group, err)
	}
	var errs []error
	for i := range plan {
		line := &plan[i]
		o, ok := done.Lookup(line.Topic, line.Partition)
		if !ok {
			o.Err = errors.New("partition is missing from the response")
		}
		line.Result = "reset"
		if o.Err != nil {
			line.Result, line.Error = "failed", o.Err.Error()
			errs = append(errs, fmt.Errorf("group %s: %s: %w", r.Group, PartitionName(line.Topic, line.Partition), o.Err))
		}
	}
	return errors.Join(errs...)
}
