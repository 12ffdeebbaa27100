package metadata

import (
	"iter"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Node is a cluster member: a process that replicates the metadata log. Once registered, it is also a broker with
// the same ID. So is a dedicated controller, which needs the session and the feature levels of a registration.
type Node struct {
	ID        BrokerID
	Directory protocol.UUID // identifies its metadata log; changes if the log is lost
	Address   string        // last reported host:port of its cluster listener
	Role      config.Role
	NoVote    bool // barred by an operator from being a voter
	// BackupDirectory is the node's Directory in the backup that began the cluster generation, if that was replaced
	// before it ran in this generation. It is zero otherwise.
	BackupDirectory protocol.UUID
}

// Record returns the record that makes the node a member.
func (n *Node) Record() *protocol.NodeRecord {
	return &protocol.NodeRecord{
		NodeId: int32(n.ID), DirectoryId: n.Directory, Address: n.Address, NoVote: n.NoVote,
		BackupDirectoryId: n.BackupDirectory, Role: int8(n.Role),
	}
}

// MayVote reports whether the node's role and the operator allow it to be a voter.
func (n *Node) MayVote() bool { return !n.NoVote && n.Role != config.BrokerOnly }

// IsDedicatedController reports whether a node is a member that has only the controller role.
func (i *Image) IsDedicatedController(id BrokerID) bool {
	n := i.Node(id)
	return n != nil && n.Role == config.ControllerOnly
}

// DataBrokers is like Brokers, but omits the registrations of dedicated controllers.
func (i *Image) DataBrokers() iter.Seq[*Broker] {
	return func(yield func(*Broker) bool) {
		for b := range i.Brokers() {
			if !i.IsDedicatedController(b.ID) && !yield(b) {
				return
			}
		}
	}
}

// DataBrokerCount returns the number of brokers that DataBrokers yields.
func (i *Image) DataBrokerCount() (n int) {
	for range i.DataBrokers() {
		n++
	}
	return n
}

// Node returns the member with the given ID, or nil. A node that has always been standalone is not a member.
func (i *Image) Node(id BrokerID) *Node {
	n, _ := i.nodes.Get(int32(id))
	return n
}

// Nodes yields the cluster members in ID order.
func (i *Image) Nodes() iter.Seq[*Node] { return values(i.nodes) }

// HasNodes reports whether the cluster has any member. It is false on a node that has always been standalone.
func (i *Image) HasNodes() bool { return i.nodes.Len() > 0 }

// NodesAt returns the members whose last known cluster listener address is address (host:port).
func (i *Image) NodesAt(address string) (nodes []*Node) {
	for n := range i.Nodes() {
		if n.Address == address {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// NodeOf returns the member with the given directory ID, or nil.
func (i *Image) NodeOf(directory protocol.UUID) *Node {
	for n := range i.Nodes() {
		if n.Directory == directory {
			return n
		}
	}
	return nil
}
