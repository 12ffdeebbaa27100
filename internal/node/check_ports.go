package node

import (
	"fmt"
	"net"

	"github.com/travisjeffery/jocko/internal/config"
)

// A fixedAddress is one that a start binds, and cannot replace by another.
type fixedAddress struct{ key, address string }

func (n *Node) listFixedAddresses() (all []fixedAddress) {
	if adminPortRetries(n) == 0 {
		all = append(all, fixedAddress{config.AdminListener.Name, config.AdminListener.In(n.static)})
	}
	for _, e := range n.endpoints.Listen {
		all = append(all, fixedAddress{"listener " + e.Name, e.Addr()})
	}
	if _, address, err := n.findRegistryAddress(); err == nil {
		all = append(all, fixedAddress{config.SchemaRegistryListener.Name, address})
	}
	if p := n.peers; p != nil {
		listen, gossip := p.selectAddresses()
		if !p.mayUseSpare(p.conf.SpareListen) {
			all = append(all, fixedAddress{config.ClusterListener.Name, listen.Addr()})
		}
		if !p.mayUseSpare(p.conf.SpareGossip) {
			all = append(all, fixedAddress{config.SerfListener.Name, gossip.Addr()})
		}
	}
	return all
}

// checkPortsDiffer fails if the node would try to bind one port twice. It opens none.
func (n *Node) checkPortsDiffer() error {
	all := n.listFixedAddresses()
	for i, a := range all {
		for _, b := range all[:i] {
			if overlap(a.address, b.address) {
				return fmt.Errorf("%s and %s would both listen on %s: give one of them another port", b.key, a.key, a.address)
			}
		}
	}
	return nil
}

// overlap reports whether two addresses certainly cannot be bound together. An empty address is bound nowhere.
func overlap(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	return portA == portB && portA != "" && portA != "0" && (hostA == hostB || hostA == "" || hostB == "")
}
