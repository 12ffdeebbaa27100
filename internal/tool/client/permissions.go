package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil && IsUnsupported(err) {
		return operationsUnknown, nil
	}
	if err != nil {
		return 0, err
	}
	return operationSet(resp.ClusterAuthorizedOperations), CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// CheckAlterCluster returns kerr.ClusterAuthorizationFailed unless the client has ALTER on the cluster, which changes of
// ACLs, users, replicas, leaders and voters need. It also fails if the request does.
func CheckAlterCluster(ctx context.Context, adm Client) error {
	allowed, err := clusterOperations(ctx, adm)
	if err != nil {
		return err
	}
	return allowed.check(kmsg.ACLOperationAlter, kerr.ClusterAuthorizationFailed)
}

// CheckTopic returns kerr.TopicAuthorizationFailed unless the client may perform op on a topic, and otherwise the topic's
// error, such as kerr.UnknownTopicOrPartition. It never creates the topic. It also fails if the request does.
func CheckTopic(ctx context.Context, adm Client, topic string, op kmsg.ACLOperation) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return errors.New("topic is missing from the response")
	}
	t := &resp.Topics[0]
	return cmp.Or(operationSet(t.AuthorizedOperations).check(op, kerr.TopicAuthorizationFailed), kerr.ErrorForCode(t.ErrorCode))
}

// describeAnyGroupRequest is a DescribeGroups request of version 5 at most. Such a request succeeds, and so reports the
// authorized operations, for a group of any type and for one that does not exist (KIP-1043).
type describeAnyGroupRequest struct{ *kmsg.DescribeGroupsRequest }

func (describeAnyGroupRequest) MaxVersion() int16 { return 5 }

// CheckGroup returns kerr.GroupAuthorizationFailed unless the client may perform op on a group, which need not exist. It
// also fails if the group has no coordinator, or if a request fails.
func CheckGroup(ctx context.Context, adm Client, group string, op kmsg.ACLOperation) error {
	adm.awaitCoordinators(ctx, adm.FindGroupCoordinators, []string{group})
	coordinator := adm.FindGroupCoordinators(ctx, group)[group]
	if coordinator.Err != nil {
		return coordinator.Err
	}
	req := &kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: true}
	for {
		resp, err := adm.Wire.Broker(int(coordinator.NodeID)).RetriableRequest(ctx, describeAnyGroupRequest{req})
		if err != nil {
			return err
		}
		groups := resp.(*kmsg.DescribeGroupsResponse).Groups
		if len(groups) != 1 {
			return orMissingResult(nil)
		}
		err = kerr.ErrorForCode(groups[0].ErrorCode)
		if !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			return cmp.Or(err, operationSet(groups[0].AuthorizedOperations).check(op, kerr.GroupAuthorizationFailed))
		}
		select {
		case <-time.After(retryBackoff):
		case <-ctx.Done():
			return err
		}
	}
}
