package console

import (
	"context"
	"errors"
	"net/http"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

var resetTargets = map[string]client.ResetTarget{
	"earliest": {Kind: client.ResetToEarliest}, "latest": {Kind: client.ResetToLatest},
	"offset": {Kind: client.ResetToOffset}, "shift": {Kind: client.ResetShiftBy}, "time": {Kind: client.ResetToTime},
}

// resetQuery selects the offsets that a reset would commit.
type resetQuery struct {
	Group     string   `json:"group"`
	To        string   `json:"to"`        // a key of resetTargets
	Topic     string   `json:"topic"`     // empty selects every partition with a committed offset
	Partition *int32   `json:"partition"` // of Topic; null selects all
	Value     position `json:"value"`     // the offset, the shift or the time
}

// planReset previews a reset.
func planReset(ctx context.Context, c *call, in resetQuery) ([]client.OffsetReset, error) {
	target, ok := resetTargets[in.To]
	if !ok {
		return nil, invalidf("unknown reset target %q", in.To)
	}
	if in.Partition != nil && in.Topic == "" {
		return nil, invalidf("a partition needs a topic")
	}
	var err error
	if target.Kind == client.ResetToTime {
		target.N, err = in.Value.time()
	} else {
		target.N, err = in.Value.shift() // the plan moves an offset that is out of range into the log
	}
	if err != nil {
		return nil, err
	}
	r := client.Resetter{Adm: c.adm, Group: in.Group, Target: target}
	if in.Topic != "" {
		r.Scopes = []client.TopicScope{newScope(in.Topic, in.Partition)}
	}
	return runReset(ctx, &r, client.PlanReset)
}

// groupOffsets are the offsets that a reset commits.
type groupOffsets struct {
	Group   string            `json:"group"`
	Offsets []partitionOffset `json:"offsets"`
	// Previewed are the committed offsets that the preview showed, with -1 for none. See client.Resetter.
	Previewed []partitionOffset `json:"previewed"`
}

type partitionOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset,string"`
}

// resetOffsets commits the offsets of a preview, so that the user gets what they confirmed. It fails with status 409 if the
// group has moved since the preview.
func resetOffsets(ctx context.Context, c *call, in groupOffsets) ([]client.OffsetReset, error) {
	r := client.Resetter{
		Adm: c.adm, Group: in.Group, Target: client.ResetTarget{Kind: client.ResetFromFile},
		File: indexOffsets(in.Offsets), Previewed: indexOffsets(in.Previewed),
	}
	plan, err := runReset(ctx, &r, client.ExecuteReset)
	if errors.Is(err, client.ErrGroupMoved) {
		return nil, statusErrorf(http.StatusConflict, "%v", err)
	}
	return plan, err
}

// indexOffsets returns offsets by topic and partition.
func indexOffsets(offsets []partitionOffset) map[string]map[int32]int64 {
	index := make(map[string]map[int32]int64)
	for _, o := range offsets {
		if index[o.Topic] == nil {
			index[o.Topic] = make(map[int32]int64)
		}
		index[o.Topic][o.Partition] = o.Offset
	}
	return index
}

// runReset returns the offsets that r selects, and commits them if mode says so.
func runReset(ctx context.Context, r *client.Resetter, mode client.ResetMode) ([]client.OffsetReset, error) {
	found, err := lookupGroup(ctx, r.Adm, r.Group)
	if err != nil {
		return nil, err
	}
	return r.Run(ctx, &found[0], nil, mode)
}
