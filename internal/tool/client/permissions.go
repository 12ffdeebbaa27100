package client

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// The functions of this file predict authorization without a write, from the authorized operations that brokers report
// (KIP-430). They return nil if a broker does not report them.

// operationSet has bit N set if the ACL operation with code N is allowed.
type operationSet int32

// operationsUnknown is the set of a broker that does not report one.
const operationsUnknown operationSet = math.MinInt32

// allClusterOperations is the set of a principal that has the operation ALL on the cluster.
const allClusterOperations operationSet = 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationAlter |
	1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationClusterAction | 1<<kmsg.ACLOperationDescribeConfigs |
	1<<kmsg.ACLOperationAlterConfigs | 1<<kmsg.ACLOperationIdempotentWrite

func (s operationSet) allows(op kmsg.ACLOperation) bool {
	return s == operationsUnknown || s&(1<<op) != 0
}

// check returns denied, with the name of op, unless the set allows it.
func (s operationSet) check(op kmsg.ACLOperation, denied *kerr.Error) error {
	if s.allows(op) {
		return nil
	}
	return WithMessage(denied, fmt.Sprintf("the operation %v is not allowed", op))
}

// clusterOperations returns the client's operations on the cluster. The set is empty without DESCRIBE.
func clusterOperations(ctx context.Context, adm Client) (operationSet, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, adm.AnyBroker())
	if err != nil && IsUnsupported(err) {
		return operationsUnknown, nil
	}
	if err != nil {
		return 0, err
	}
	return operationSet(resp.ClusterAuthorizedOperations), CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// MayDescribeCluster reports whether the client is known to have DESCRIBE on the cluster, with which it can list all groups.
func MayDescribeCluster(ctx context.Context, adm Client) bool {
	allowed, err := clusterOperations(ctx, adm)
	return err == nil && allowed.allows(kmsg.ACLOperationDescribe)
}

// CheckAlterCluster returns kerr.ClusterAuthorizationFailed unless the client has ALTER on the cluster, which changes of
// ACLs, users, replicas, leaders and voters need. It returns ErrNoController if there is none to make them, and also
// fails if a request does.
func CheckAlterCluster(ctx context.Context, adm Client) error {
	allowed, err := clusterOperations(ctx, adm)
	if err != nil {
		return err
	}
	return cmp.Or(allowed.check(kmsg.ACLOperationAlter, kerr.ClusterAuthorizationFailed), CheckController(ctx, adm))
}

// CheckAlterClusterConfigs returns kerr.ClusterAuthorizationFailed if the client is known to lack ALTER_CONFIGS on the
// cluster. It also fails if the request does.
func CheckAlterClusterConfigs(ctx context.Context, adm Client) error {
	allowed, err := clusterOperations(ctx, adm)
	if err != nil || !allowed.allows(kmsg.ACLOperationDescribe) { // without which brokers report no operations
		return err
	}
	return allowed.check(kmsg.ACLOperationAlterConfigs, kerr.ClusterAuthorizationFailed)
}

// FindHiddenTopics returns those of the names that the client may not describe, whether or not the topics exist. It fails if
// the request does.
func FindHiddenTopics(ctx context.Context, adm Client, names []string) (map[string]bool, error) {
	hidden := make(map[string]bool)
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would request all topics
	for _, name := range names {
		hidden[name] = true
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, adm.AnyBroker())
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
			delete(hidden, *t.Topic)
		}
	}
	return hidden, nil
}

// CheckTopic returns kerr.TopicAuthorizationFailed unless the client may perform op on a topic, and otherwise the topic's
// error, such as kerr.UnknownTopicOrPartition. It never creates the topic. It also fails if the request does.
func CheckTopic(ctx context.Context, adm Client, topic string, op kmsg.ACLOperation) error {
	return CheckTopics(ctx, adm, []string{topic}, op)[topic]
}

// CheckTopics returns the result of CheckTopic for each topic, and sends one request.
func CheckTopics(ctx context.Context, adm Client, topics []string, op kmsg.ACLOperation) map[string]error {
	results := make(map[string]error, len(topics))
	for topic, o := range describeTopicOperations(ctx, adm, topics) {
		results[topic] = o.err
		if t := o.value; t != nil {
			results[topic] = cmp.Or(operationSet(t.AuthorizedOperations).check(op, kerr.TopicAuthorizationFailed), kerr.ErrorForCode(t.ErrorCode))
		}
	}
	return results
}

// describeTopicOperations returns each topic's metadata with its authorized operations, or the error of the request. The
// error of a topic is in its metadata.
func describeTopicOperations(ctx context.Context, adm Client, topics []string) map[string]outcome[*kmsg.MetadataResponseTopic] {
	outcomes := make(map[string]outcome[*kmsg.MetadataResponseTopic], len(topics))
	if len(topics) == 0 {
		return outcomes // a request without topics would list all
	}
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, adm.AnyBroker())
	for _, topic := range topics {
		outcomes[topic] = outcome[*kmsg.MetadataResponseTopic]{err: cmp.Or(err, errOmitted)}
	}
	for i := 0; err == nil && i < len(resp.Topics); i++ {
		t := &resp.Topics[i]
		outcomes[*cmp.Or(t.Topic, new(""))] = outcome[*kmsg.MetadataResponseTopic]{value: t}
	}
	return outcomes
}

// describeAnyGroupRequest is a DescribeGroups request of version 5 at most. Such a request succeeds, and so reports the
// authorized operations, for a group of any type and for one that does not exist (KIP-1043).
type describeAnyGroupRequest struct{ *kmsg.DescribeGroupsRequest }

func (describeAnyGroupRequest) MaxVersion() int16 { return 5 }

// CheckGroup returns kerr.GroupAuthorizationFailed unless the client may perform op on a group, which need not exist. It
// also fails if the group has no coordinator, or if a request fails.
func CheckGroup(ctx context.Context, adm Client, group string, op kmsg.ACLOperation) error {
	return CheckGroups(ctx, adm, []string{group}, op)[group]
}

// CheckGroups returns the result of CheckGroup for each group, and sends one request to each coordinator.
func CheckGroups(ctx context.Context, adm Client, groups []string, op kmsg.ACLOperation) map[string]error {
	results := make(map[string]error, len(groups))
	for group, o := range describeGroupOperations(ctx, adm, groups) {
		results[group] = cmp.Or(o.err, o.value.check(op, kerr.GroupAuthorizationFailed))
	}
	return results
}

// describeGroupOperations returns the client's operations on each group, or the error that CheckGroup has for DESCRIBE.
func describeGroupOperations(ctx context.Context, adm Client, groups []string) map[string]outcome[operationSet] {
	outcomes := make(map[string]outcome[operationSet], len(groups))
	if len(groups) == 0 {
		return outcomes
	}
	groups = slices.Compact(slices.Sorted(slices.Values(groups)))
	adm.awaitCoordinators(ctx, adm.FindGroupCoordinators, groups)
	coordinators := adm.FindGroupCoordinators(ctx, groups...)
	byCoordinator := make(map[int32][]string)
	for _, group := range groups {
		c := coordinators[group]
		outcomes[group] = outcome[operationSet]{err: cmp.Or(c.Err, errOmitted)}
		if c.Err == nil {
			byCoordinator[c.NodeID] = append(byCoordinator[c.NodeID], group)
		}
	}
	for id, groups := range byCoordinator {
		described, err := describeLoadedGroups(ctx, adm, id, groups)
		for _, group := range groups {
			outcomes[group] = outcome[operationSet]{err: cmp.Or(err, errOmitted)}
		}
		for _, g := range described {
			outcomes[g.Group] = outcome[operationSet]{operationSet(g.AuthorizedOperations), kerr.ErrorForCode(g.ErrorCode)}
		}
	}
	return outcomes
}

// describeLoadedGroups repeats its request while the coordinator loads one of the groups, until ctx ends.
func describeLoadedGroups(ctx context.Context, adm Client, coordinator int32, groups []string) ([]kmsg.DescribeGroupsResponseGroup, error) {
	req := &kmsg.DescribeGroupsRequest{Groups: groups, IncludeAuthorizedOperations: true}
	isLoading := func(g kmsg.DescribeGroupsResponseGroup) bool {
		return g.ErrorCode == kerr.CoordinatorLoadInProgress.Code
	}
	for {
		resp, err := adm.Wire.Broker(int(coordinator)).RetriableRequest(ctx, describeAnyGroupRequest{req})
		if err != nil {
			return nil, err
		}
		described := resp.(*kmsg.DescribeGroupsResponse).Groups
		if !slices.ContainsFunc(described, isLoading) || !timing.Sleep(ctx, retryBackoff) {
			return described, nil
		}
	}
}

// Permissions predicts which changes the brokers would authorize. A field is false only if they are known to reject the
// change, or if no topic or group was named for it.
type Permissions struct {
	AlterCluster bool `json:"alter_cluster"` // users, ACLs, moves, maintenance and decommissioning
	AlterQuotas  bool `json:"alter_quotas"`

	Produce           bool `json:"produce"`
	AddPartitions     bool `json:"add_partitions"`
	AlterTopicConfigs bool `json:"alter_topic_configs"`
	Trim              bool `json:"trim"`
	DeleteTopic       bool `json:"delete_topic"`

	ResetOffsets bool `json:"reset_offsets"` // it also needs READ on the topics
	DeleteGroup  bool `json:"delete_group"`
}

// DescribePermissions returns the client's permissions on the cluster, and on a topic and a group unless they are nil. It
// fails if a request does, if the topic is unknown, or if ACLs hide the topic or the group.
func DescribePermissions(ctx context.Context, adm Client, topic, group *string) (*Permissions, error) {
	onCluster, err := clusterOperations(ctx, adm)
	if err != nil {
		return nil, err
	}
	p := &Permissions{
		AlterCluster: onCluster.allows(kmsg.ACLOperationAlter),
		// ALTER_CONFIGS does not imply DESCRIBE, without which brokers report no operations.
		AlterQuotas: onCluster.allows(kmsg.ACLOperationAlterConfigs) || !onCluster.allows(kmsg.ACLOperationDescribe),
	}
	if topic != nil {
		described := describeTopicOperations(ctx, adm, []string{*topic})[*topic]
		if described.err != nil {
			return nil, described.err
		}
		t := described.value
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, err
		}
		onTopic := operationSet(t.AuthorizedOperations)
		p.Produce = onTopic.allows(kmsg.ACLOperationWrite)
		p.AddPartitions = onTopic.allows(kmsg.ACLOperationAlter)
		p.AlterTopicConfigs = onTopic.allows(kmsg.ACLOperationAlterConfigs)
		p.Trim = onTopic.allows(kmsg.ACLOperationDelete)
		p.DeleteTopic = p.Trim || onCluster == allClusterOperations // as in CheckTopicDeletions
	}
	if group != nil {
		described := describeGroupOperations(ctx, adm, []string{*group})[*group]
		if described.err != nil {
			return nil, described.err
		}
		onGroup := described.value
		p.ResetOffsets = onGroup.allows(kmsg.ACLOperationRead)
		p.DeleteGroup = onGroup.allows(kmsg.ACLOperationDelete)
	}
	return p, nil
}
