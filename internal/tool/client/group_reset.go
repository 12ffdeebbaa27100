package client

import (
	"context"
	"errors"
	"fmt"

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
	Result    string `json:"result"` // planned, reset, failed, unknown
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

// ResetMode says what a reset does with its plan.
type ResetMode int

const (
	PlanReset    ResetMode = iota
	CheckReset             // also marks the entries that the client may not commit as failed
	ExecuteReset           // commits the plan
)

// Run is ResetGroups for one group, which is nil if its lookup failed with lookupErr.
func (r *Resetter) Run(ctx context.Context, found *Group, lookupErr error, mode ResetMode) ([]OffsetReset, error) {
	var groups []Group
	if found != nil {
		groups = append(groups, *found)
	}
	return ResetGroups(ctx, []*Resetter{r}, groups, map[string]error{r.Group: lookupErr}, mode)
}

// ResetGroups returns the plans of resetters that have the same client and target, in their order. found and lookupErrs are
// the results of LookupGroups. A group that fails does not affect the others, and the error joins those of all groups.
//
// The groups share each request, except for their commits.
func ResetGroups(ctx context.Context, resetters []*Resetter, found []Group, lookupErrs map[string]error, mode ResetMode,
) (plan []OffsetReset, err error) {
	if len(resetters) == 0 {
		return nil, nil
	}
	byName := make(map[string]*Group, len(found))
	for i := range found {
		byName[found[i].Group] = &found[i]
	}
	batch := resetBatch{adm: resetters[0].Adm, target: resetters[0].Target}
	for _, r := range resetters {
		g := &groupReset{Resetter: r, found: byName[r.Group]}
		g.err = r.checkAllowed(g.found, lookupErrs[r.Group])
		batch.groups = append(batch.groups, g)
	}
	batch.fetchCommitted(ctx)
	batch.findPartitions(ctx)
	batch.plan(ctx)
	switch mode {
	case CheckReset:
		batch.checkCommits(ctx)
	case ExecuteReset:
		batch.commit(ctx)
	}
	for _, g := range batch.groups {
		plan = append(plan, g.lines...)
		err = errors.Join(err, g.err)
	}
	return plan, err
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
		result, err := describeFailure(err)
		for i := range plan {
			plan[i].Result, plan[i].Error = result, ErrorText(err)
		}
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
