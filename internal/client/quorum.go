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
	RoleObserver = "observer" // it has the metadata log, and no vote
)

// QuorumNode is a node that has the metadata log.
type QuorumNode struct {
	Node      int32  `json:"node"`
	Role      string `json:"role"`
	Directory string `json:"directory"` // the id of its metadata log
	Address   string `json:"address"`   // host:port where other nodes reach it, "" if that isn't told
	Lag       int64  `json:"lag"`       // entries of the log that it hasn't got yet
	// CaughtUp is when it last had all of the log, in milliseconds since 1970; -1: not known.
	CaughtUp int64 `json:"caught_up_timestamp"`
}

// ErrNoController says that the brokers know of no active controller.
var ErrNoController = errors.New("the cluster has no controller")

// DescribeVoters returns the nodes that have the metadata log, by id.
func DescribeVoters(ctx context.Context, adm Client) ([]QuorumNode, error) {
	before, err := adm.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := askQuorum(ctx, adm) // which waits for an election
	if err != nil && before.Controller < 0 {
		return nil, ErrNoController // err may only tell of the last attempt, at a broker that is down
	}
	if err != nil {
		return nil, err
	}
	addresses := make(map[int32]string)
	for _, n := range resp.Nodes {
		if len(n.Listeners) > 0 {
			l := n.Listeners[0]
			addresses[n.NodeID] = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
		}
	}
	p := resp.Topics[0].Partitions[0]
	var nodes []QuorumNode
	add := func(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState, role string) {
		for _, s := range states {
			n := QuorumNode{
				Node: s.ReplicaID, Role: role, Directory: protocol.UUID(s.ReplicaDirectoryID).String(),
				Address: addresses[s.ReplicaID], CaughtUp: s.LastCaughtUpTimestamp,
			}
			if s.LogEndOffset >= 0 {
				n.Lag = max(0, p.HighWatermark-s.LogEndOffset)
			}
			if s.ReplicaID == p.LeaderID {
				n.Role = RoleLeader
			}
			nodes = append(nodes, n)
		}
	}
	add(p.CurrentVoters, RoleVoter)
	add(p.Observers, RoleObserver)
	slices.SortFunc(nodes, func(a, b QuorumNode) int { return cmp.Compare(a.Node, b.Node) })
	return nodes, nil
}

// askQuorum asks for the metadata quorum. The response has its one partition.
func askQuorum(ctx context.Context, adm Client) (*kmsg.DescribeQuorumResponse, error) {
	p := kmsg.NewDescribeQuorumRequestTopicPartition()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic, t.Partitions = "__cluster_metadata", append(t.Partitions, p)
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	if err := CodeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the cluster tells nothing of its metadata quorum")
	}
	q := &resp.Topics[0].Partitions[0]
	return resp, CodeError(q.ErrorCode, q.ErrorMessage)
}

// VoteChange is what `cluster voters --add` and `--remove` did.
type VoteChange struct {
	Node   int32  `json:"node"`
	Result string `json:"result"` // added or removed
}

// AddVoter gives a node a vote on the metadata, and returns when it has it or ctx ends.
func AddVoter(ctx context.Context, adm Client, node int32) (*VoteChange, error) {
	n, err := quorumNode(ctx, adm, node)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID, req.AckWhenCommitted = node, n, true
	req.TimeoutMillis = 15_000
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, fmt.Errorf("node %d may still get its vote, once it has been healthy for ten seconds: %w", node, err)
	}
	return &VoteChange{node, "added"}, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// RemoveVoter takes a node's vote on the metadata. The node keeps its copy of the log.
func RemoveVoter(ctx context.Context, adm Client, node int32) (*VoteChange, error) {
	n, err := quorumNode(ctx, adm, node)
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

// quorumNode returns the directory of a node's metadata log.
func quorumNode(ctx context.Context, adm Client, node int32) (directory [16]byte, err error) {
	resp, err := askQuorum(ctx, adm)
	if err != nil {
		return directory, err
	}
	p := &resp.Topics[0].Partitions[0]
	for _, s := range slices.Concat(p.CurrentVoters, p.Observers) {
		if s.ReplicaID == node {
			return s.ReplicaDirectoryID, nil
		}
	}
	return directory, fmt.Errorf("node %d has no copy of the metadata log", node)
}

// NodeRemoval is what `cluster remove` prints.
type NodeRemoval struct {
	Node   int32  `json:"node"`
	Result string `json:"result"` // removed
	// Lost are partitions that have no other complete copy.
	Lost int `json:"lost_partitions"`
	// UnderReplicated counts the other partitions that lost a replica.
	UnderReplicated int `json:"under_replicated_partitions"`
}

// RemoveNode permanently removes a node's broker registration and quorum membership. It fails while the
// node is alive. Unless force is set, it also fails if any partition has a replica on the node; the error
// lists those partitions.
func RemoveNode(ctx context.Context, adm Client, node int32, force bool) (*NodeRemoval, error) {
	impact, err := assessRemoval(ctx, adm, node)
	if err == nil && !force {
		err = impact.check(node)
	}
	if err != nil {
		return nil, err
	}
	lost := impact.only + impact.awaited
	out := &NodeRemoval{Node: node, Result: "removed", Lost: lost, UnderReplicated: impact.total - lost}
	controller, err := unregisterController(ctx, adm, node)
	if err != nil {
		return nil, err
	}
	broker := kmsg.NewPtrUnregisterBrokerRequest()
	broker.BrokerID = node
	resp, err := broker.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	err = CodeError(resp.ErrorCode, resp.ErrorMessage)
	if controller && errors.Is(err, kerr.BrokerIDNotRegistered) {
		err = nil // it had not come so far
	}
	return out, err
}

// unregisterController reports whether the node was a member. A cluster that doesn't know the request
// keeps no such members.
func unregisterController(ctx context.Context, adm Client, node int32) (bool, error) {
	req := kmsg.NewPtrUnregisterControllerRequest()
	req.ControllerID = node
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		if IsTooOld(err) {
			err = nil
		}
		return false, err
	}
	if resp.ErrorCode == int16(protocol.ErrControllerIdNotRegistered) {
		return false, nil
	}
	return true, CodeError(resp.ErrorCode, resp.ErrorMessage)
}
