package node

import (
	"net"
	"os"
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/server"
)

// serverListeners returns the addresses to bind, with their security settings.
func (n *Node) serverListeners() (listeners []server.Listener) {
	for _, e := range n.endpoints.Listen {
		l := server.Listener{
			Name: e.Name, Addr: e.Addr(), RequireAuth: e.Protocol.UsesSASL(),
			MaxUnauthenticatedBytes: int32(max(config.SASLServerMaxReceiveSize.In(config.ForListener(n.static, e.Name)), 0)),
		}
		if s := n.certs.byName[e.Name]; s != nil {
			l.TLS = s.TLSConfig()
			if !l.RequireAuth { // otherwise SASL determines the principal
				l.PrincipalName = s.PrincipalName
			}
		}
		listeners = append(listeners, l)
	}
	return listeners
}

// addIPv6Loopback calls add with the same port on ::1 if a listener is bound to 127.0.0.1. "localhost" resolves to both
// on most systems, and librdkafka tries either first. A failure does not stop the node, because many hosts and
// containers have no IPv6.
func (n *Node) addIPv6Loopback(bound net.Addr, add func(addr string) error) {
	host, port, _ := net.SplitHostPort(bound.String())
	if !n.env.HasIPv6Loopback || host != "127.0.0.1" {
		return
	}
	addr := net.JoinHostPort("::1", port)
	for _, e := range n.endpoints.Listen {
		if e.Addr() == addr { // an IPv4 and an IPv6 listener may share a port (KIP-797)
			return
		}
	}
	switch err := add(addr); {
	case server.IsAddrInUse(err):
		n.env.Logger.Warn("port in use on ::1; clients of localhost may reach another process", "error", err)
	case err != nil:
		n.env.Logger.Debug("not listening on ::1", "error", err)
	}
}

// advertised returns the listeners advertised to clients. As in Kafka, port 0 becomes the bound port, and an empty
// or wildcard host becomes the host name.
func (n *Node) advertised() ([]metadata.Listener, error) {
	out := make([]metadata.Listener, len(n.endpoints.Advertised))
	for i, e := range n.endpoints.Advertised {
		if e.Port == 0 && n.server != nil { // CheckStart binds no port.
			_, port, err := net.SplitHostPort(n.server.Addr(e.Name).String())
			if err != nil {
				return nil, err
			}
			if e.Port, err = strconv.Atoi(port); err != nil {
				return nil, err
			}
		}
		if ip := net.ParseIP(e.Host); e.Host == "" || ip != nil && ip.IsUnspecified() {
			host, err := os.Hostname()
			if err != nil {
				return nil, err
			}
			e.Host = host
		}
		out[i] = metadata.Listener{Name: e.Name, Host: e.Host, Port: int32(e.Port), Protocol: int16(e.Protocol)}
	}
	return out, nil
}
