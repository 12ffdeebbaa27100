package node

import (
	"errors"
	"net"
	"strconv"
	"syscall"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/ops"
)

// serveOps serves the endpoint for operators. It is the first part to start and the last to stop:
// whoever watches the broker hears of a long recovery, and doesn't take it for a dead process.
func (n *Node) serveOps(parts *parts) error {
	addr := config.AdminListener.In(n.static)
	if addr == "" {
		return nil
	}
	for again := otherAdminPorts(n); ; again-- {
		var err error
		n.ops, err = ops.Listen(ops.Options{
			Addr: addr, Listen: n.env.Listen, Metrics: n.metrics.Handler(), Ready: n.checkReady,
			Pprof: config.AdminPprofEnable.In(n.static), Log: n.env.Logger,
		})
		if err == nil {
			break
		}
		if again == 0 || !errors.Is(err, syscall.EADDRINUSE) {
			return err
		}
		addr = portAfter(addr)
	}
	if otherAdminPorts(n) > 0 && addr != config.AdminListener.In(n.static) {
		n.env.Logger.Warn("the usual port of the admin endpoint is taken: the next free one is used",
			"usual", config.AdminListener.In(n.static), "admin", addr)
	}
	parts.add("admin", n.ops.Run, nil)
	return nil
}

// otherAdminPorts is how many ports after the usual one the admin endpoint may take instead. Nodes of
// one cluster on one machine need a port each, and their settings are otherwise the same. An address
// that was chosen is never replaced, and neither is that of a node that is alone.
func otherAdminPorts(n *Node) int {
	if n.peers == nil || config.AdminListener.IsSet(n.static) {
		return 0
	}
	return 20
}

// portAfter is an address with the next port.
func portAfter(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	number, bad := strconv.Atoi(port)
	if err != nil || bad != nil {
		panic("BUG: the default address of the admin endpoint has no port: " + addr)
	}
	return net.JoinHostPort(host, strconv.Itoa(number+1))
}

// says notes why the broker isn't ready; "" says that it is.
func (n *Node) says(why string) {
	n.state.Store(&why)
	if why != "" {
		n.env.Logger.Debug(why)
	}
}

// checkReady tells what the broker waits for, nil when it serves. It waits for nothing itself.
func (n *Node) checkReady() error {
	if why := *n.state.Load(); why != "" {
		return errors.New(why)
	}
	if n.dirs.Online() == 0 {
		return errors.New("every log dir is offline")
	}
	if !hasWorkingDir(n.dirs) {
		return errors.New("every online log dir is stalled")
	}
	if n.peers != nil && n.peers.lease() <= 0 {
		if n.raft.LeaderID() == metadata.NoLeader {
			return errors.New("the cluster has no controller: a majority of the nodes that vote on its metadata has to be up")
		}
		return errors.New("the broker is fenced: it hears no controller, or the controller doesn't hear it")
	}
	if n.peers != nil {
		return n.rejoin.check(n.store.Image(), n.store.Self(), n.current.Load())
	}
	return nil
}
