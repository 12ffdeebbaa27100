package serf

import (
	"fmt"
	"strconv"

	hserf "github.com/hashicorp/serf/serf"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Node is a node's state as published in gossip.
type Node struct {
	Directory protocol.UUID // directory ID of its metadata log; its gossip name
	ID        int32         // -1 if not yet assigned
	Cluster   string        // cluster ID, or "" if it has not joined one
	Rack      string
	Address   string // host:port of its cluster listener
	// Expect is the node count it requires to bootstrap a cluster, or 0 if it will not bootstrap.
	Expect int
	// Import is the position of the metadata that it imported from Apache Kafka, until it has joined the cluster.
	Import string
	// Tunnel is set if gossip must be sent to Address, because the node's Serf port may be unreachable.
	Tunnel bool
	Alive  bool // according to gossip
}

// The tags are short, because all of them have to fit into 512 bytes.
const (
	tagID      = "id"
	tagCluster = "cluster"
	tagRack    = "rack"
	tagAddress = "addr"
	tagExpect  = "expect"
	tagImport  = "import"
	tagTunnel  = "tunnel"
)

// maxRack truncates the rack so that it fits in the tags. The tag is informational; the broker registration is
// authoritative.
const maxRack = 128

func (n Node) tags() map[string]string {
	tags := map[string]string{
		tagID: strconv.Itoa(int(n.ID)), tagCluster: n.Cluster,
		tagRack:    n.Rack[:min(len(n.Rack), maxRack)],
		tagAddress: n.Address, tagExpect: strconv.Itoa(n.Expect),
	}
	if n.Import != "" {
		tags[tagImport] = n.Import
	}
	if n.Tunnel {
		tags[tagTunnel] = "1"
	}
	return tags
}

func nodeOf(m hserf.Member) (Node, error) {
	n := Node{
		Cluster: m.Tags[tagCluster], Rack: m.Tags[tagRack], Address: m.Tags[tagAddress],
		Import: m.Tags[tagImport], Tunnel: m.Tags[tagTunnel] != "", Alive: m.Status == hserf.StatusAlive,
	}
	var err error
	if n.Directory, err = protocol.ParseUUID(m.Name); err != nil {
		return n, fmt.Errorf("invalid name %q: %w", m.Name, err)
	}
	id, err := strconv.ParseInt(m.Tags[tagID], 10, 32)
	if err != nil {
		return n, fmt.Errorf("invalid id tag %q", m.Tags[tagID])
	}
	n.ID = int32(id)
	n.Expect, err = strconv.Atoi(m.Tags[tagExpect])
	if err != nil {
		return n, fmt.Errorf("invalid expect tag %q", m.Tags[tagExpect])
	}
	return n, nil
}
