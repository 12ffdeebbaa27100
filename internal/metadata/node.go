package metadata

import (
	"iter"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Node is a member of the cluster: a process that has the metadata log. It is a broker too once it is
// registered, by the same id.
type Node struct {
	ID        BrokerID
	Directory protocol.UUID // names its metadata log; a node that lost it comes back with another
	Address   string        // host:port of its cluster listener, as it said last
	NoVote    bool          // it gets no vote on the metadata by itself: an operator took it
}

// Record is the record that makes the node a member.
func (n *Node) Record() *protocol.NodeRecord {
	return &protocol.NodeRecord{
		NodeId: int32(n.ID), DirectoryId: n.Directory, Address: n.Address, NoVote: n.NoVote,
	}
}

// Node returns a member of the cluster, nil if there is none of that id. A node that has always been
// alone is none.
func (i *Image) Node(id BrokerID) *Node {
	n, _ := i.nodes.Get(int32(id))
	return n
}

// Nodes yields the members of the cluster by id.
func (i *Image) Nodes() iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for it := i.nodes.Iterator(); !it.Done(); {
			if _, n, _ := it.Next(); !yield(n) {
				return
			}
		}
	}
}

// NodesAt returns the members whose last known cluster listener address is address (host:port).
func (i *Image) NodesAt(address string) (nodes []*Node) {
	for n := range i.Nodes() {
		if n.Address == address {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// NodeOf returns the member that has a directory, nil if none has.
func (i *Image) NodeOf(directory protocol.UUID) *Node {
	for n := range i.Nodes() {
		if n.Directory == directory {
			return n
		}
	}
	return nil
}
