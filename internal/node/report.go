package node

import (
	"net"
	"strconv"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
)

// Report summarizes a broker's state after startup.
type Report struct {
	Dirs       []string // log dirs, in configuration order
	Offline    []string // the unusable subset of Dirs
	Partitions int      // number of partition logs in Dirs
	Bytes      int64    // total size of their segments
	Clean      bool     // no log needed recovery from an unclean shutdown
	AllNew     bool     // every log was created during startup
	// LostTopics have a partition whose log is missing or cannot be opened, and that no other broker leads. They are sorted.
	LostTopics []string
	Listeners  []ListenerReport
	// SchemaRegistry is nil if that is disabled. Its Name is that of its security listener, and Advertised is a URL.
	SchemaRegistry *ListenerReport
	AdminTLS       bool // the admin endpoint uses TLS
	// Ceiling is the effective log.retention.disk.usage.percent; 100 disables deletion for disk space.
	Ceiling int
	// Memory is the process's memory limit in bytes, or 0 if it is unknown.
	Memory int64

	Role config.Role
	// Node is this node's ID. Nodes is the size of the cluster, including this node.
	Node, Nodes int
	// Cluster is this node's inter-node RPC address, or "" if it is standalone.
	Cluster string
}

// ListenerReport is one Kafka listener.
type ListenerReport struct {
	Name       string
	Host       string // bound host; "" means all interfaces
	Advertised string // host:port advertised to clients
	Protocol   config.SecurityProtocol
	Addr       string        // bound host:port
	Mechanisms []string      // enabled SASL mechanisms
	TLS        *certs.Server // nil unless the listener uses TLS
	// Open is set if the listener does not authenticate clients and no authorizer restricts them.
	Open bool
}

// Report returns the startup summary. It is valid once Ready is closed.
func (n *Node) Report() Report {
	r := Report{Role: n.role, AllNew: n.startedEmpty, Memory: n.env.Memory, LostTopics: n.replicas.ListLostTopics()}
	for _, d := range n.dirs.List() {
		r.Dirs = append(r.Dirs, d.Path)
		if d.Err != nil {
			r.Offline = append(r.Offline, d.Path)
		}
	}
	for _, l := range n.dirs.Logs() {
		r.Partitions++
		r.Bytes += l.Size()
	}
	r.Clean = !n.dirs.Recovered()
	r.Ceiling = config.LogRetentionDiskUsagePercent.In(n.current.Load())
	r.Node, r.Nodes = int(n.store.Self()), 1
	if n.peers != nil {
		r.Cluster, r.Nodes = n.peers.self.Address, n.peers.nodeCount()
	}
	r.AdminTLS = n.certs.admin != nil
	r.Listeners = n.reportListeners()
	for i, l := range r.Listeners {
		r.Listeners[i].Addr = n.server.Addr(l.Name).String()
	}
	r.SchemaRegistry = n.reportRegistry(r.Listeners)
	return r
}

// reportListeners omits the bound addresses.
func (n *Node) reportListeners() (reports []ListenerReport) {
	authorizes := n.authorizer != nil
	advertised, err := n.advertised()
	for i, e := range n.endpoints.Listen {
		l := ListenerReport{Name: e.Name, Host: e.Host, Protocol: e.Protocol}
		s := n.certs.byName[e.Name]
		l.TLS = s
		if e.Protocol.UsesSASL() {
			l.Mechanisms = n.sasl.servers[e.Name].Names()
		}
		l.Open = !authorizes && !e.Protocol.UsesSASL() && (s == nil || !s.RequiresClientCertificate())
		if err == nil { // otherwise registration would have failed
			at := advertised[i]
			l.Advertised = net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))
		}
		reports = append(reports, l)
	}
	return reports
}
