package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The roles of QuorumNode.
const (
	RoleLeader   = "leader"
	RoleVoter    = "voter"
	RoleObserver = "observer" // replicates the metadata log but does not vote
)

// QuorumNode is a node that replicates the metadata log.
type QuorumNode struct {
	Node      int32  `json:"node"` // -1 if its directory belongs to no member, for example after a replacement
	Role      string `json:"role"`
	Directory string `json:"directory"` // directory ID of its metadata log
	Address   string `json:"address"`   // inter-node host:port; empty if not reported
	Lag       int64  `json:"lag"`       // log entries not yet replicated; -1 if unknown
	// CaughtUp is when the node was last caught up, in Unix milliseconds, or -1 if unknown.
	CaughtUp int64 `json:"caught_up_timestamp"`

	awaitsPromotion bool // it is an observer, and an even number of voters is waiting for one
}

// ErrNoController means that the brokers know of no active controller.
var ErrNoController = errors.New("the cluster has no controller")

// DescribeVoters returns the voters and observers of the metadata quorum, sorted by ID. It fails with ErrNoController
// if the quorum elects no leader in time, or with the request's error.
func DescribeVoters(ctx context.Context, adm Client) ([]QuorumNode, error) {
	before, err := adm.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := requestQuorum(ctx, adm) // waits for an election
	if err != nil && before.Controller < 0 {
		return nil, ErrNoController // err may only describe the last attempt, on a broker that is down.
	}
	if err != nil {
		return nil, err
	}
	return listQuorumNodes(resp), nil
}

// DescribeLastKnownVoters is like DescribeVoters, but does not wait for an election. If the controller is unavailable, it
// returns an *Incomplete and the last known voters, of which only Node and Role are known. Their Lag is -1.
func DescribeLastKnownVoters(ctx context.Context, adm Client) ([]QuorumNode, error) {
	cluster, err := describeRegistrations(ctx, adm)
	if err != nil {
		return nil, err
	}
	resp, err := requestQuorumOf(ctx, adm, cluster)
	if err == nil {
		return listQuorumNodes(resp), nil
	}
	if !isUnavailable(err) {
		return nil, err
	}
	var incomplete Incomplete
	incomplete.add(Missing{What: "details of the metadata quorum", Broker: cluster.Controller}, err)
	nodes := []QuorumNode{}
	if report := requestOwnReport(ctx, adm); report != nil {
		for _, id := range report.Voters {
			nodes = append(nodes, QuorumNode{Node: id, Role: RoleVoter, Lag: -1, CaughtUp: -1})
		}
	}
	return nodes, &incomplete
}

func listQuorumNodes(resp *protocol.DescribeQuorumResponse) []QuorumNode {
	addresses := make(map[int32]string)
	for _, n := range resp.Nodes {
		if len(n.Listeners) > 0 {
			l := n.Listeners[0]
			addresses[n.NodeId] = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
		}
	}
	p := resp.Topics[0].Partitions[0]
	var nodes []QuorumNode
	add := func(states []protocol.DescribeQuorumResponseReplicaState, role string) {
		for _, s := range states {
			n := QuorumNode{
				Node: s.ReplicaId, Role: role, Directory: s.ReplicaDirectoryId.String(),
				Address: addresses[s.ReplicaId], CaughtUp: s.LastCaughtUpTimestamp, awaitsPromotion: s.AwaitsPromotion,
			}
			if s.LogEndOffset >= 0 {
				n.Lag = max(0, p.HighWatermark-s.LogEndOffset)
			}
			if s.ReplicaId == p.LeaderId {
				n.Role = RoleLeader
			}
			nodes = append(nodes, n)
		}
	}
	add(p.CurrentVoters, RoleVoter)
	add(p.Observers, RoleObserver)
	slices.SortFunc(nodes, func(a, b QuorumNode) int { return cmp.Compare(a.Node, b.Node) })
	return nodes
}

// requestQuorum sends DescribeQuorum for the metadata log. A successful response has exactly one partition.
func requestQuorum(ctx context.Context, adm Client) (*protocol.DescribeQuorumResponse, error) {
	return requestQuorumFrom(ctx, adm.Wire)
}

// requestQuorumOf is like requestQuorum, but fails instead of waiting if the controller is unavailable.
func requestQuorumOf(ctx context.Context, adm Client, cluster *Cluster) (*protocol.DescribeQuorumResponse, error) {
	if cluster.Controller < 0 {
		return nil, ErrNoController
	}
	ctx, cancel := adm.withStepDeadline(ctx)
	defer cancel()
	for _, b := range cluster.Brokers {
		if b.ID == cluster.Controller && !b.Fenced {
			return requestQuorumAt(ctx, adm, b)
		}
	}
	return requestQuorum(ctx, adm) // the controller does not serve clients on this listener
}

// requestQuorumAt sends DescribeQuorum to the controller. If the connection fails, which it may for this client only,
// another broker gets a short time to forward the request.
func requestQuorumAt(ctx context.Context, adm Client, controller Broker) (*protocol.DescribeQuorumResponse, error) {
	resp, err := requestQuorumFrom(ctx, adm.ToBroker(controller))
	if !IsConnectionError(err) {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(ctx, outageRetryWindow)
	defer cancel()
	if forwarded, forwardErr := requestQuorumFrom(ctx, adm.AnyBroker()); forwardErr == nil {
		return forwarded, nil
	}
	return nil, err
}

func requestQuorumFrom(ctx context.Context, to kmsg.Requestor) (*protocol.DescribeQuorumResponse, error) {
	req := &protocol.DescribeQuorumRequest{Topics: []protocol.DescribeQuorumRequestTopicData{{
		TopicName: "__cluster_metadata", Partitions: []protocol.DescribeQuorumRequestPartitionData{{}},
	}}}
	resp := &protocol.DescribeQuorumResponse{}
	if err := sendExtended(ctx, to, req, resp); err != nil {
		return nil, err
	}
	if err := CodeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the cluster did not report its metadata quorum")
	}
	q := &resp.Topics[0].Partitions[0]
	return resp, CodeError(q.ErrorCode, q.ErrorMessage)
}

// VoteChange is the result of `cluster voters --add` or `--remove`.
type VoteChange struct {
	Node   int32  `json:"node"`
	Result string `json:"result"` // added, removed or planned
}

// AddVoter promotes a node to voter. It returns when the change is committed or ctx is done. It fails if the node is
// unknown or the controller rejects the change. After a timeout, the node may still become a voter.
func AddVoter(ctx context.Context, adm Client, node int32) (*VoteChange, error) {
	n, err := metadataDirectoryID(ctx, adm, node)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID, req.AckWhenCommitted = node, n, true
	req.TimeoutMillis = 15_000
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, fmt.Errorf("node %d may still become a voter after it has been healthy for ten seconds: %w", node, err)
	}
	return &VoteChange{node, "added"}, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// RemoveVoter demotes a voter to observer. The node keeps its copy of the log. It fails if the node is unknown, the
// request fails or the controller rejects the change.
func RemoveVoter(ctx context.Context, adm Client, node int32) (*VoteChange, error) {
	n, err := metadataDirectoryID(ctx, adm, node)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = node, n
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	return &VoteChange{node, "removed"}, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// metadataDirectoryID returns the directory ID of a node's metadata log.
func metadataDirectoryID(ctx context.Context, adm Client, node int32) (directory [16]byte, err error) {
	resp, err := requestQuorum(ctx, adm)
	if err != nil {
		return directory, err
	}
	p := &resp.Topics[0].Partitions[0]
	for _, s := range slices.Concat(p.CurrentVoters, p.Observers) {
		if s.ReplicaId == node {
			return s.ReplicaDirectoryId, nil
		}
	}
	return directory, notQuorumMemberError(node)
}

func notQuorumMemberError(node int32) error {
	return fmt.Errorf("node %d is not a member of the metadata quorum", node)
}

// NodeRemoval is the result of `cluster remove`.
type NodeRemoval struct {
	Node   int32  `json:"node"`
	Result string `json:"result"` // removed or planned
	// Lost counts the partitions that have no other complete replica.
	Lost int `json:"lost_partitions"`
	// UnderReplicated counts the other partitions that lost a replica.
	UnderReplicated int `json:"under_replicated_partitions"`
}

// RemoveNode permanently removes a node's broker registration and quorum membership. It fails while the
// node is alive. Unless force is set, it also fails if any partition has a replica on the node; the error
// lists those partitions.
func RemoveNode(ctx context.Context, adm Client, node int32, force bool) (*NodeRemoval, error) {
	out, err := describeRemoval(ctx, adm, node, force)
	if err != nil {
		return nil, err
	}
	controller, err := unregisterController(ctx, adm, node)
	if err != nil {
		return nil, err
	}
	// The controller checks that a quorum member has stopped. A standalone broker is none, and would unregister itself.
	if !controller {
		cluster, err := describeBrokers(ctx, adm)
		if err != nil {
			return nil, err
		}
		if err := cluster.checkStopped(node); err != nil {
			return nil, err
		}
	}
	broker := kmsg.NewPtrUnregisterBrokerRequest()
	broker.BrokerID = node
	resp, err := broker.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	err = CodeError(resp.ErrorCode, resp.ErrorMessage)
	if controller && errors.Is(err, kerr.BrokerIDNotRegistered) {
		err = nil // The node never registered as a broker.
	}
	return out, err
}

// checkStopped returns kerr.InvalidRequest if node is a live Jocko node. Apache Kafka permits the removal of a live one.
func (d *Cluster) checkStopped(node int32) error {
	_, isJocko := d.Features[jockoVersionFeature]
	if fenced, found := d.findNode(node); isJocko && found && !fenced {
		return WithMessage(kerr.InvalidRequest, fmt.Sprintf("node %d is alive: stop it before removing it", node))
	}
	return nil
}

// describeRemoval returns the result of removing a node. Unless force is set, it fails if the node has a replica.
func describeRemoval(ctx context.Context, adm Client, node int32, force bool) (*NodeRemoval, error) {
	impact, err := assessRemoval(ctx, adm, node)
	if err == nil && !force {
		err = impact.check(node)
	}
	if err != nil {
		return nil, err
	}
	lost := impact.onlyReplica + impact.onlyEligible
	return &NodeRemoval{Node: node, Result: "removed", Lost: lost, UnderReplicated: impact.total - lost}, nil
}

// unregisterController removes a node from the metadata quorum and reports whether it was a member. It returns false
// if the cluster does not support the request.
func unregisterController(ctx context.Context, adm Client, node int32) (bool, error) {
	req := kmsg.NewPtrUnregisterControllerRequest()
	req.ControllerID = node
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		if IsUnsupported(err) {
			err = nil
		}
		return false, err
	}
	if resp.ErrorCode == int16(protocol.ErrControllerIdNotRegistered) {
		return false, nil
	}
	return true, CodeError(resp.ErrorCode, resp.ErrorMessage)
}
