package console

import (
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// trimQuery selects the records that a trim would delete.
type trimQuery struct {
	Topic     string   `json:"topic"`
	Partition *int32   `json:"partition"` // null selects all
	Before    string   `json:"before"`    // offset, time or latest
	Value     position `json:"value"`     // the offset or the time
}

// parsePoint returns the position before which to trim. The error has status 400.
func (in trimQuery) parsePoint() (before client.TrimPoint, err error) {
	switch in.Before {
	case "offset":
		before.Absolute = true
		before.At, err = in.Value.offset()
	case "time":
		before.At, err = in.Value.time()
	case "latest":
		before.At = client.AtLatest
	default:
		err = invalidf("unknown trim point %q", in.Before)
	}
	return before, err
}

// planTrim previews a trim. A partition that would reject it has the reason in its row.
func planTrim(ctx context.Context, c *call, in trimQuery) ([]client.Trim, error) {
	before, err := in.parsePoint()
	if err != nil {
		return nil, err
	}
	if err := checkNotInternal(in.Topic); err != nil {
		return nil, err
	}
	partitions, err := client.LookupScopes(ctx, c.adm, []client.TopicScope{newScope(in.Topic, in.Partition)})
	if err != nil {
		return nil, err
	}
	plan, err := client.PlanTrims(ctx, c.adm, partitions, before)
	if err != nil {
		return nil, err
	}
	_, err = client.CheckTrims(ctx, c.adm, plan)
	return plan, err
}

// newScope selects one partition of a topic, or all if partition is nil.
func newScope(topic string, partition *int32) client.TopicScope {
	if partition == nil {
		return client.TopicScope{Topic: topic}
	}
	return client.TopicScope{Topic: topic, Partitions: []int32{*partition}}
}

// trimOffsets are the offsets before which a trim deletes the records.
type trimOffsets struct {
	Offsets []partitionOffset `json:"offsets"`
}

// trimRecords takes the offsets of a preview, so that it deletes no record that was written since. If it fails, the
// partitions that the error does not name may have been trimmed.
func trimRecords(ctx context.Context, c *call, in trimOffsets) ([]client.Trim, error) {
	var plan []client.Trim
	for _, o := range in.Offsets {
		if o.Offset < 0 { // -1 would delete everything
			return nil, invalidf("the offset of %s is negative", client.PartitionName(o.Topic, o.Partition))
		}
		if err := checkNotInternal(o.Topic); err != nil {
			return nil, err
		}
		plan = append(plan, client.Trim{Topic: o.Topic, Partition: o.Partition, Before: o.Offset})
	}
	failed, err := client.ExecuteTrims(ctx, c.adm, plan)
	return plan, cmp.Or(err, failed)
}
