package node

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
)

// bind opens the inter-node RPC and gossip listeners. Firewalls and published ports depend on their defaults, so a node
// leaves a default only for another node on its host.
func (p *peers) bind(comps *components) error {
	listen, gossip := p.selectAddresses()
	err := p.bindOrSpare(config.ClusterListener.Name, listen, p.conf.SpareListen, func(addr string) (err error) {
		p.listener, err = p.n.env.Listen("tcp", addr)
		return err
	})
	if err != nil {
		return err
	}
	comps.add("cluster listener", nil, func() error { return closeListener(p.listener) })
	err = p.bindOrSpare(config.SerfListener.Name, gossip, p.conf.SpareGossip, func(addr string) (err error) {
		p.gossip, err = p.n.env.Gossip(addr)
		return err
	})
	if err != nil {
		return err
	}
	comps.add("gossip", nil, func() error {
		if p.serf != nil {
			return nil // Serf has shut down the transport
		}
		return serf.CloseUnused(p.gossip)
	})
	p.bindSeedPort(comps)
	return nil
}

// selectAddresses returns the addresses to try first. If the seeds show that another node on this host may be configured
// with a default port, that is avoided even while it is free, because the other node may start later.
func (p *peers) selectAddresses() (listen, gossip config.Endpoint) {
	c := p.conf
	switch {
	case c.SpareListen.Port == 0:
	case c.Tunnel && slices.ContainsFunc(c.Join, p.isOwnListenAddress):
		return c.SpareListen, c.SpareGossip
	case !c.Tunnel && p.n.env.InImage && p.hasOnlyLocalSeeds(): // client ports are often consecutive
		return c.SpareListen, c.Gossip
	}
	return c.Listen, c.Gossip
}

// isOwnListenAddress reports whether a seed is on this host, at the port of cluster.listener.
func (p *peers) isOwnListenAddress(seed string) bool {
	host, port := splitSeed(seed)
	return port == strconv.Itoa(p.conf.Listen.Port) && p.n.env.IsLocal(host)
}

// hasOnlyLocalSeeds reports whether the seeds describe several nodes that all run on this host. A single name may be that
// of this node.
func (p *peers) hasOnlyLocalSeeds() bool {
	list, _ := p.n.static.Lookup(config.ClusterJoin.Key) // Join lacks repeated entries
	for _, seed := range p.conf.Join {
		host, _ := splitSeed(seed)
		if !config.IsLoopback(host) && (!strings.Contains(list, ",") || !p.n.env.IsLocal(host)) {
			return false
		}
	}
	return len(p.conf.Join) > 0
}

// splitSeed returns the parts of an entry of cluster.join. The port may be empty.
func splitSeed(seed string) (host, port string) {
	host, port, err := net.SplitHostPort(seed)
	if err != nil {
		return strings.Trim(seed, "[]"), ""
	}
	return host, port
}

// bindOrSpare binds the address of key. If that fails for a node whose configuration was written for Kafka, which has no
// such port, it tries the spare. The error is that of the first attempt.
func (p *peers) bindOrSpare(key string, first, spare config.Endpoint, bind func(addr string) error) error {
	err := bind(first.Addr())
	if err == nil {
		return nil
	}
	if p.mayUseSpare(spare) {
		if spareErr := bind(spare.Addr()); spareErr == nil {
			p.n.env.Logger.Info("default inter-node port unavailable; using another", "key", key, "address", spare.Addr(), "error", err)
			return nil
		}
	}
	return fmt.Errorf("%s: %w", key, err)
}

func (p *peers) mayUseSpare(spare config.Endpoint) bool {
	return spare.Port != 0 && (p.conf.Tunnel || p.n.env.InImage)
}

// bindSeedPort lets a container accept joins on Serf's default port too, if the seeds have no ports. Its own Serf port
// follows from its client port, which the other nodes do not know.
func (p *peers) bindSeedPort(comps *components) {
	lacksPort := func(seed string) bool {
		_, port := splitSeed(seed)
		return port == ""
	}
	if !p.n.env.InImage || p.conf.SpareGossip.Port == 0 || !slices.ContainsFunc(p.conf.Join, lacksPort) {
		return
	}
	l, err := p.n.env.Listen("tcp", net.JoinHostPort(p.conf.Gossip.Host, strconv.Itoa(serf.DefaultPort)))
	if err != nil {
		return // This node or another one on its host has the port, and one is enough.
	}
	p.seedPort = l
	comps.add("seed listener", nil, func() error { return closeListener(l) })
}

// closeListener closes a listener that its user may have closed already.
func closeListener(l net.Listener) error {
	if err := l.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
