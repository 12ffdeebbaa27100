package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// Group types, as named by ListGroups.
const (
	GroupClassic  = "classic"
	GroupConsumer = "consumer" // KIP-848
	GroupShare    = "share"    // KIP-932
	GroupStreams  = "streams"  // KIP-1071
)

// Share and streams groups are described one per request. A response is charged only after it has been decoded, so a low
// limit on memory allows fewer concurrent requests.
const (
	maxGroupRequests   = 16
	groupRequestMemory = 4 << 20
)

// ConsumerGroups returns the sorted names of the groups that consume topics, including groups without a protocol
// type, which have only ever committed. It omits others, such as those of Connect workers. It fails like ListGroups.
func ConsumerGroups(ctx context.Context, adm Client) ([]string, error) {
	groups, err := ListGroups(ctx, adm, nil, nil)
	var names []string
	for _, g := range groups {
		if g.Consumes() {
			names = append(names, g.Group)
		}
	}
	return names, err
}

// LookupGroups describes groups of any type in request order, without their offsets. failed holds per-group
// errors by name.
//
// A group whose coordinator is unavailable is in neither result, and the error is then an *Incomplete that names it. It
// fails if no broker responds. Groups that are too large together count as unavailable, with the cause ErrTooLarge.
func LookupGroups(ctx context.Context, adm Client,
	names []string,
) (found []Group, failed map[string]error, err error) {
	memory := adm.newBudget()
	query := func(ctx context.Context, coordinator Broker, names []string) (map[string]outcome[Group], error) {
		return describeGroupsAt(ctx, adm, memory, coordinator, names)
	}
	outcomes, err := scatter[string, Group]{"descriptions", locateCoordinators(groupKey), query}.run(ctx, adm, names)
	failed = map[string]error{}
	for _, name := range names {
		switch o, isAvailable := outcomes[name]; {
		case o.err != nil:
			failed[name] = fmt.Errorf("group %s: %w", name, o.err)
		case isAvailable:
			found = append(found, o.value)
		}
	}
	return found, failed, err
}

// describeGroupsAt describes groups of one coordinator. Like Kafka's admin client, it first describes each as a consumer
// group, and falls back to the APIs of the other types while the group is not found.
func describeGroupsAt(ctx context.Context, adm Client, memory *budget, coordinator Broker, names []string,
) (map[string]outcome[Group], error) {
	to := memory.meter(adm.ToBroker(coordinator))
	outcomes := make(map[string]outcome[Group], len(names))
	notFound := func() []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			o, isDescribed := outcomes[name]
			return isDescribed && !isOtherGroupType(o.err)
		})
	}
	consumer, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: names}).RequestWith(ctx, to)
	if err != nil && !IsUnsupported(err) {
		return nil, err
	}
	for i := 0; err == nil && i < len(consumer.Groups); i++ {
		g := &consumer.Groups[i]
		outcomes[g.Group] = outcome[Group]{newConsumerDescription(g, coordinator.ID), kerr.ErrorForCode(g.ErrorCode)}
	}
	if len(notFound()) == 0 {
		return outcomes, nil
	}
	classic, err := (&kmsg.DescribeGroupsRequest{Groups: notFound()}).RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	for i := range classic.Groups {
		g := &classic.Groups[i]
		err := CodeError(g.ErrorCode, g.ErrorMessage)
		if err == nil && g.State == "Dead" { // Brokers before 4.0 report an unknown group as Dead.
			err = kerr.GroupIDNotFound
		}
		outcomes[g.Group] = outcome[Group]{newClassicDescription(g, coordinator.ID, memory), err}
		if err := memory.err(); err != nil {
			return nil, err
		}
	}
	others := notFound()
	described := make([]outcome[Group], len(others))
	var lookups errgroup.Group
	lookups.SetLimit(maxGroupRequests)
	if memory.limit > 0 {
		lookups.SetLimit(min(max(memory.limit/groupRequestMemory, 1), maxGroupRequests))
	}
	for i, name := range others {
		lookups.Go(func() error {
			described[i].value, described[i].err = lookupShareOrStreamsGroup(ctx, adm, memory, coordinator, name)
			return nil
		})
	}
	_ = lookups.Wait() // the errors are in described
	for i, name := range others {
		if !isOtherGroupType(described[i].err) {
			outcomes[name] = described[i]
		}
	}
	return outcomes, nil
}

// isOtherGroupType reports whether the API of another type of groups may succeed after err.
func isOtherGroupType(err error) bool {
	return err != nil && (errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.UnsupportedVersion) || IsUnsupported(err))
}

func lookupShareOrStreamsGroup(ctx context.Context, adm Client, memory *budget, coordinator Broker, name string) (Group, error) {
	g, err := describeShareGroup(ctx, memory.meter(adm.ToBroker(coordinator)), name, coordinator.ID)
	if isOtherGroupType(err) {
		return describeStreamsGroup(ctx, adm, memory, name, coordinator)
	}
	return g, err
}

// JoinGroupErrors joins the errors of LookupGroups in the order of names.
func JoinGroupErrors(names []string, failed map[string]error) error {
	var errs []error
	for _, name := range names {
		errs = append(errs, failed[name])
	}
	return errors.Join(errs...)
}

// TopicScope is a parsed --topic value. Nil Partitions means all partitions.
type TopicScope struct {
	Topic      string
	Partitions []int32
}

// LookupScopes returns the partitions of each topic, sorted. A topic or partition that doesn't
// exist is an error.
func LookupScopes(ctx context.Context, adm Client,
	scopes []TopicScope,
) (map[string][]int32, error) {
	topics, err := LookupTopics(ctx, adm, scopes)
	return mergeTopics(topics), err
}

// mergeTopics returns the sorted partitions of each topic, which may occur several times.
func mergeTopics(topics []FoundTopic) map[string][]int32 {
	merged := map[string][]int32{}
	for _, t := range topics {
		merged[t.Name] = append(merged[t.Name], t.Partitions...)
	}
	for name, partitions := range merged {
		slices.Sort(partitions)
		merged[name] = slices.Compact(partitions)
	}
	return merged
}

// ListGroups returns the groups of the given types and states, sorted by name. A nil filter matches all. On success
// the result is not nil. It returns an *Incomplete if coordinators are unavailable. It fails if a broker rejects the
// request, with kerr.UnsupportedVersion if one is too old for a filter.
func ListGroups(ctx context.Context, adm Client, types,
	states []string,
) ([]GroupSummary, error) {
	groups, err := queryCoordinators(ctx, adm, "groups", "__consumer_offsets", func(ctx context.Context, b Broker) (groups []GroupSummary, err error) {
		req := kmsg.NewPtrListGroupsRequest()
		req.TypesFilter, req.StatesFilter = types, states
		resp, err := req.RequestWith(ctx, adm.ToBroker(b))
		if err != nil {
			return nil, err
		}
		if len(types) > 0 && resp.Version < 5 || len(states) > 0 && resp.Version < 4 {
			return nil, fmt.Errorf("it does not support group filters: %w", kerr.UnsupportedVersion)
		}
		for _, g := range resp.Groups {
			groups = append(groups, GroupSummary{g.Group, strings.ToLower(g.GroupType), g.GroupState, g.ProtocolType, b.ID})
		}
		return groups, kerr.ErrorForCode(resp.ErrorCode)
	})
	slices.SortFunc(groups, func(a, b GroupSummary) int {
		return strings.Compare(a.Group, b.Group)
	})
	return groups, err
}

// GroupSummary is one group of `group list --format json`.
type GroupSummary struct {
	Group string `json:"group"`
	// Type is classic, consumer, share or streams, or empty if the cluster is too old to report it.
	Type         string `json:"type"`
	State        string `json:"state"`
	ProtocolType string `json:"protocol_type"` // consumer, connect, ...; empty if no member ever joined
	Coordinator  int32  `json:"coordinator"`
}

// Consumes reports whether the group's members consume topics.
func (g *GroupSummary) Consumes() bool {
	return g.Type == GroupShare || g.Type == GroupStreams || g.ProtocolType == "" || g.ProtocolType == "consumer"
}
