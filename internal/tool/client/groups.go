package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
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

// maxGroupRequests is how many share or streams groups are described concurrently.
const maxGroupRequests = 16

// ConsumerGroups returns the sorted names of the groups that consume topics, including groups without a protocol
// type, which have only ever committed. It omits others, such as those of Connect workers. It fails like ListGroups.
func ConsumerGroups(ctx context.Context, adm Client) ([]string, error) {
	groups, err := ListGroups(ctx, adm, nil, nil)
	var names []string
	for _, g := range groups {
		if g.consumes() {
			names = append(names, g.Group)
		}
	}
	return names, err
}

// LookupGroups describes groups of any type in request order, without their offsets. failed holds per-group
// errors by name.
//
// Like Kafka's admin client, it first describes each group as a consumer group, and falls back to the APIs of the
// other types while the group is not found.
func LookupGroups(ctx context.Context, adm Client,
	names []string,
) (found []Group, failed map[string]error, err error) {
	if len(names) == 0 {
		return nil, nil, nil
	}
	adm.awaitCoordinators(ctx, adm.FindGroupCoordinators, names)
	consumer, err := adm.DescribeConsumerGroups(ctx, names...)
	if err != nil && !IsUnsupported(err) {
		return nil, nil, err
	}
	var classicNames []string
	for _, name := range names {
		g, ok := consumer[name]
		if !ok || errors.Is(g.Err, kerr.GroupIDNotFound) ||
			errors.Is(g.Err, kerr.UnsupportedVersion) {
			classicNames = append(classicNames, name)
		}
	}
	var classic kadm.DescribedGroups
	if len(classicNames) > 0 {
		if classic, err = adm.DescribeGroups(ctx, classicNames...); err != nil {
			return nil, nil, err
		}
	}
	groups, errs := make([]Group, len(names)), make([]error, len(names))
	var lookups errgroup.Group
	lookups.SetLimit(maxGroupRequests)
	for i, name := range names {
		if groups[i], errs[i] = groupFromResponses(name, consumer, classic); errors.Is(errs[i], kerr.GroupIDNotFound) {
			lookups.Go(func() error {
				groups[i], errs[i] = lookupShareOrStreamsGroup(ctx, adm, name, errs[i])
				return nil
			})
		}
	}
	_ = lookups.Wait() // the errors are in errs
	failed = map[string]error{}
	for i, name := range names {
		if errs[i] != nil {
			failed[name] = fmt.Errorf("group %s: %w", name, errs[i])
		} else {
			found = append(found, groups[i])
		}
	}
	return found, failed, nil
}

// lookupShareOrStreamsGroup returns notFound if the group has neither type, or the cluster supports neither.
func lookupShareOrStreamsGroup(ctx context.Context, adm Client, name string, notFound error) (Group, error) {
	coordinator := adm.FindGroupCoordinators(ctx, name)[name]
	if coordinator.Err != nil {
		return Group{}, coordinator.Err
	}
	for _, describe := range []func(context.Context, Client, string, int32) (Group, error){
		describeShareGroup, describeStreamsGroup,
	} {
		g, err := describe(ctx, adm, name, coordinator.NodeID)
		if err == nil || !errors.Is(err, kerr.GroupIDNotFound) && !errors.Is(err, kerr.UnsupportedVersion) && !IsUnsupported(err) {
			return g, err
		}
	}
	return Group{}, notFound
}

func groupFromResponses(name string, consumer kadm.DescribedConsumerGroups,
	classic kadm.DescribedGroups,
) (Group, error) {
	if g, ok := classic[name]; ok {
		switch {
		case g.Err != nil:
			return Group{}, WithMessage(g.Err, g.ErrMessage)
		case g.State == "Dead": // Brokers before 4.0 report an unknown group as Dead.
			return Group{}, kerr.GroupIDNotFound
		}
		return newClassicDescription(g), nil
	}
	g := consumer[name]
	if g.Err != nil {
		return Group{}, g.Err
	}
	return newConsumerDescription(g), nil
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
	found := map[string][]int32{}
	for _, s := range scopes {
		_, partitions, err := LookupTopic(ctx, adm, s.Topic, s.Partitions)
		if err != nil {
			return nil, err
		}
		all := append(found[s.Topic], partitions...)
		slices.Sort(all)
		found[s.Topic] = slices.Compact(all)
	}
	return found, nil
}

// ListGroups returns the groups of the given types and states, sorted by name. A nil filter matches all. On success
// the result is not nil. It fails if any broker does, with kerr.UnsupportedVersion if one is too old for a filter.
func ListGroups(ctx context.Context, adm Client, types,
	states []string,
) ([]GroupSummary, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.TypesFilter, req.StatesFilter = types, states
	groups := []GroupSummary{}
	for _, shard := range adm.Wire.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		resp := shard.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, wrapBrokerError(shard.Meta.NodeID, err)
		}
		if len(types) > 0 && resp.Version < 5 || len(states) > 0 && resp.Version < 4 {
			return nil, fmt.Errorf("broker %d does not support group filters: %w", shard.Meta.NodeID,
				kerr.UnsupportedVersion)
		}
		for _, g := range resp.Groups {
			groups = append(groups, GroupSummary{
				g.Group, strings.ToLower(g.GroupType),
				g.GroupState, g.ProtocolType, shard.Meta.NodeID,
			})
		}
	}
	slices.SortFunc(groups, func(a, b GroupSummary) int {
		return strings.Compare(a.Group, b.Group)
	})
	return groups, nil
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

// consumes reports whether the group's members consume topics.
func (g *GroupSummary) consumes() bool {
	return g.Type == GroupShare || g.Type == GroupStreams || g.ProtocolType == "" || g.ProtocolType == "consumer"
}
