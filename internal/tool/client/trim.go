package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Trim is the deletion of records from one partition.
type Trim struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Before is the offset below which records are deleted. Only ParseTrims returns -1, for the high watermark.
	Before int64  `json:"before"`
	Start  int64  `json:"start"`  // log start offset; updated after a successful trim
	Result string `json:"result"` // planned, trimmed, failed, unknown
	Error  string `json:"error,omitempty"`
}

// TrimPoint is the position before which to trim: an offset or a ListOffsets timestamp.
type TrimPoint struct {
	At       int64
	Absolute bool // At is an offset
}

// PlanTrims resolves before to an offset in each partition and returns the sorted plan. A time after the last record
// means the current end of the log, so executing the plan keeps the records that arrive later. It fails
// if an offset of any partition cannot be listed.
func PlanTrims(ctx context.Context, adm Client, partitions map[string][]int32,
	before TrimPoint,
) ([]Trim, error) {
	ids := FlattenPartitions(partitions)
	starts, err := ListOffsets(ctx, adm.Wire, ids, AtEarliest, 0)
	if err != nil {
		return nil, err
	}
	var found, ends Offsets
	if !before.Absolute {
		// The ends are listed first. Otherwise they could include a record that is newer than the time.
		if ends, err = ListOffsets(ctx, adm.Wire, ids, AtLatest, 0); err != nil {
			return nil, err
		}
		if found, err = ListOffsets(ctx, adm.Wire, ids, before.At, 0); err != nil {
			return nil, err
		}
	}
	var plan []Trim
	for _, id := range ids {
		line := Trim{Topic: id.Topic, Partition: id.Partition, Before: before.At, Start: starts[id]}
		switch {
		case before.Absolute:
		case found[id] < 0:
			line.Before = ends[id]
		default:
			line.Before = found[id]
		}
		plan = append(plan, line)
	}
	return sortTrims(plan), nil
}

// ResolveTrims completes a plan that was read from a file: it fills in the log start offsets, and replaces -1 with the high
// watermark. It fails like LookupTopics, or if an offset cannot be listed.
func ResolveTrims(ctx context.Context, adm Client, plan []Trim) error {
	var scopes []TopicScope
	for _, line := range plan {
		scopes = append(scopes, TopicScope{line.Topic, []int32{line.Partition}})
	}
	if _, err := LookupTopics(ctx, adm, scopes); err != nil {
		return err
	}
	starts, err := ListOffsets(ctx, adm.Wire, listTrimmed(plan), AtEarliest, 0)
	if err != nil {
		return err
	}
	ends, err := ListOffsets(ctx, adm.Wire, listTrimmed(plan), AtLatest, 0)
	if err != nil {
		return err
	}
	for i := range plan {
		line := &plan[i]
		line.Start = starts[line.id()]
		if line.Before < 0 {
			line.Before = ends[line.id()]
		}
	}
	return nil
}

func (t *Trim) id() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: t.Topic, Partition: t.Partition}
}

func listTrimmed(plan []Trim) []protocol.TopicPartition {
	ids := make([]protocol.TopicPartition, len(plan))
	for i := range plan {
		ids[i] = plan[i].id()
	}
	return ids
}

func sortTrims(plan []Trim) []Trim {
	slices.SortFunc(plan, func(a, b Trim) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	for i := range plan {
		plan[i].Result = "planned"
	}
	return plan
}

// ExecuteTrims deletes the records and stores each entry's result in plan. failed joins the per-partition errors.
func ExecuteTrims(ctx context.Context, adm Client, plan []Trim) (failed, err error) {
	offsets := kadm.Offsets{}
	for _, line := range plan {
		offsets.AddOffset(line.Topic, line.Partition, line.Before, -1)
	}
	responses, err := adm.DeleteRecords(ctx, offsets)
	if err != nil && len(responses) == 0 {
		_, err = describeFailure(FlattenShardErrors(err))
		return nil, err
	}
	listMirrored := sync.OnceValues(func() (MirroredTopics, error) { return ListMirroredTopics(ctx, adm) })
	var errs []error
	for i := range plan {
		line := &plan[i]
		r, ok := responses.Lookup(line.Topic, line.Partition)
		if !ok {
			r.Err = findShardError(err, line.isIn)
		}
		line.Result = "trimmed"
		if r.Err == nil {
			line.Start = r.LowWatermark
			continue
		}
		if errors.Is(r.Err, kerr.PolicyViolation) {
			r.Err = explainTrimPolicy(line.Topic, listMirrored)
		}
		errs = append(errs, line.fail(r.Err))
	}
	return errors.Join(errs...), nil
}

const noDeletePolicy = "the topic's cleanup.policy doesn't include delete"

// explainTrimPolicy returns POLICY_VIOLATION with its cause, for which a DeleteRecords response has no field.
func explainTrimPolicy(topic string, listMirrored func() (MirroredTopics, error)) error {
	mirrored, err := listMirrored()
	if err != nil {
		return WithMessage(kerr.PolicyViolation, noDeletePolicy+", or the topic is a read-only copy in a mirror")
	}
	return cmp.Or(mirrored.CheckWritable(topic), WithMessage(kerr.PolicyViolation, noDeletePolicy))
}

// isIn reports whether a DeleteRecords request has the trim's partition.
func (t *Trim) isIn(request kmsg.Request) bool {
	req, ok := request.(*kmsg.DeleteRecordsRequest)
	return ok && slices.ContainsFunc(req.Topics, func(topic kmsg.DeleteRecordsRequestTopic) bool {
		return topic.Topic == t.Topic && slices.ContainsFunc(topic.Partitions, func(p kmsg.DeleteRecordsRequestTopicPartition) bool {
			return p.Partition == t.Partition
		})
	})
}

// fail records the partition's error in t, and returns it with the partition's name.
func (t *Trim) fail(err error) error {
	t.Result, err = describeFailure(err)
	t.Error = ErrorText(err)
	return fmt.Errorf("%s: %w", PartitionName(t.Topic, t.Partition), err)
}

// ParseTrims parses the JSON format of kafka-delete-records: an object with version 1 and a list of partitions, each
// with topic, partition and offset. It fails for invalid JSON, another version, an unknown or missing field, an empty
// list, or a duplicate or negative partition.
func ParseTrims(in io.Reader) ([]Trim, error) {
	var file struct {
		Partitions []struct {
			Topic     *string `json:"topic"`
			Partition *int32  `json:"partition"`
			Offset    *int64  `json:"offset"`
		} `json:"partitions"`
		Version *int `json:"version"`
	}
	d := json.NewDecoder(textfile.NewReader(in))
	d.DisallowUnknownFields()
	err := d.Decode(&file)
	if errors.Is(err, io.EOF) {
		return nil, errors.New("the file is empty")
	}
	if err != nil {
		return nil, err
	}
	if d.More() {
		return nil, errors.New("unexpected data after the JSON object")
	}
	if file.Version != nil && *file.Version != 1 {
		return nil, fmt.Errorf("unsupported version %d: want 1", *file.Version)
	}
	if len(file.Partitions) == 0 {
		return nil, errors.New("the file lists no partitions")
	}
	var plan []Trim
	for i, p := range file.Partitions {
		if p.Topic == nil || p.Partition == nil || p.Offset == nil {
			return nil, fmt.Errorf("partition %d of the list: want topic, partition and offset",
				i+1)
		}
		if *p.Partition < 0 || *p.Offset < -1 {
			return nil, fmt.Errorf("partition %d of the list: negative partition or offset", i+1)
		}
		duplicate := slices.ContainsFunc(plan, func(t Trim) bool {
			return t.Topic == *p.Topic && t.Partition == *p.Partition
		})
		if duplicate {
			return nil, fmt.Errorf("%s is listed twice", PartitionName(*p.Topic, *p.Partition))
		}
		plan = append(plan, Trim{Topic: *p.Topic, Partition: *p.Partition, Before: *p.Offset})
	}
	return sortTrims(plan), nil
}
