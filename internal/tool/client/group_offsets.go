package client

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// committedOffsets is what a coordinator knows about a group's positions.
type committedOffsets struct {
	offsets kadm.OffsetResponses
	lags    map[string]map[int32]int64 // of a share group; see fetchShareOffsets
}

// FetchGroupOffsets returns the committed offsets of groups, or the start offsets of share groups, and the errors of groups,
// both by name. It returns an *Incomplete if coordinators are unavailable or the offsets cause ErrTooLarge, and fails if no
// broker responds.
func FetchGroupOffsets(ctx context.Context, adm Client, listed []GroupSummary,
) (offsets map[string]kadm.OffsetResponses, failed map[string]error, err error) {
	groups := make([]Group, len(listed))
	for i := range listed {
		groups[i] = Group{Group: listed[i].Group, Type: listed[i].Type}
	}
	outcomes, err := fetchCommittedOffsets(ctx, adm, adm.newBudget(), groups)
	offsets = make(map[string]kadm.OffsetResponses)
	failed = make(map[string]error)
	for name, o := range outcomes {
		offsets[name] = o.value.offsets
		if o.err != nil {
			failed[name] = fmt.Errorf("group %q: %w", name, o.err)
		}
	}
	return offsets, failed, err
}

// fetchCommittedOffsets returns the offsets of groups by name, as scatter.run does.
func fetchCommittedOffsets(ctx context.Context, adm Client, memory *budget, groups []Group,
) (map[string]outcome[committedOffsets], error) {
	var names []string
	isShare := make(map[string]bool)
	for i := range groups {
		names = append(names, groups[i].Group)
		isShare[groups[i].Group] = groups[i].Type == GroupShare
	}
	query := func(ctx context.Context, coordinator Broker, names []string) (map[string]outcome[committedOffsets], error) {
		to := memory.meter(adm.ToBroker(coordinator))
		outcomes := make(map[string]outcome[committedOffsets], len(names))
		var others []string
		for _, name := range names {
			if !isShare[name] {
				others = append(others, name)
				continue
			}
			offsets, lags, err := fetchShareOffsets(ctx, to, name)
			outcomes[name] = outcome[committedOffsets]{committedOffsets{offsets, lags}, err}
		}
		for len(others) > 0 {
			n, err := fetchConsumerOffsets(ctx, to, others, outcomes)
			if err != nil {
				return outcomes, err
			}
			others = others[n:]
		}
		return outcomes, nil
	}
	return scatter[string, committedOffsets]{"committed offsets", locateCoordinators(groupKey), query}.run(ctx, adm, names)
}

// offsetFetchByName is an OffsetFetch request of a version that still has topic names instead of IDs (KIP-848).
type offsetFetchByName struct{ *kmsg.OffsetFetchRequest }

func (offsetFetchByName) MaxVersion() int16 { return 9 }

// fetchConsumerOffsets stores the offsets of the first n groups in outcomes. That is all of them, unless the coordinator
// predates batches (KIP-709).
func fetchConsumerOffsets(ctx context.Context, coordinator kmsg.Requestor, groups []string,
	outcomes map[string]outcome[committedOffsets],
) (n int, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = groups[0]
	for _, name := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		req.Groups = append(req.Groups, g)
	}
	response, err := coordinator.Request(ctx, offsetFetchByName{req})
	if err != nil {
		return 0, err
	}
	resp := response.(*kmsg.OffsetFetchResponse)
	if resp.Version < 8 {
		offsets := kadm.OffsetResponses{}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				offsets.Add(newOffsetResponse(t.Topic, p.Partition, p.Offset, p.Metadata, p.ErrorCode))
			}
		}
		outcomes[req.Group] = outcome[committedOffsets]{committedOffsets{offsets: offsets}, kerr.ErrorForCode(resp.ErrorCode)}
		return 1, nil
	}
	for _, g := range resp.Groups {
		offsets := kadm.OffsetResponses{}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				offsets.Add(newOffsetResponse(t.Topic, p.Partition, p.Offset, p.Metadata, p.ErrorCode))
			}
		}
		outcomes[g.Group] = outcome[committedOffsets]{committedOffsets{offsets: offsets}, kerr.ErrorForCode(g.ErrorCode)}
	}
	return len(groups), nil
}

func newOffsetResponse(topic string, partition int32, offset int64, metadata *string, code int16) kadm.OffsetResponse {
	return kadm.OffsetResponse{
		Offset: kadm.Offset{Topic: topic, Partition: partition, At: offset, Metadata: *cmp.Or(metadata, new(""))},
		Err:    kerr.ErrorForCode(code),
	}
}
