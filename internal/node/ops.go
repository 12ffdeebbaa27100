package node

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/security/hostcheck"
	"github.com/travisjeffery/jocko/internal/server"
)

// serveOps starts the admin endpoint. It starts first and stops last, so that monitoring can tell a long recovery
// from a dead process.
func (n *Node) serveOps(comps *components) error {
	addr := config.AdminListener.In(n.static)
	if addr == "" {
		return nil
	}
	opt := ops.Options{
		Listen: n.env.Listen, Metrics: n.metrics.Handler(), Exporter: n.metrics.ExporterHandler(n.describeCluster), Ready: n.CheckReady,
		Pprof: config.AdminPprofEnable.In(n.static), Log: n.env.Logger, Mount: n.env.Mount,
		MaxConnections: unauthenticatedPeers(n.env.Files, 256), Reporter: n.newReporter(), Hosts: n.newHostRule(),
	}
	if err := n.secureOps(comps, &opt); err != nil {
		return err
	}
	for retries := adminPortRetries(n); ; retries-- {
		var err error
		opt.Addr = addr
		n.ops, err = ops.Listen(opt)
		if err == nil {
			break
		}
		if retries == 0 || !server.IsAddrInUse(err) {
			return err
		}
		addr = withNextPort(addr)
	}
	if adminPortRetries(n) > 0 && addr != config.AdminListener.In(n.static) {
		n.env.Logger.Info("default admin port in use; using next free port",
			"default", config.AdminListener.In(n.static), "admin", addr)
		// Tools find the endpoint with DescribeConfigs.
		actual := config.Map{config.AdminListener.Name: addr}
		maps.Copy(actual, n.properties)
		n.rebound.Store(config.NewBroker(actual))
		n.resolved.last.Store(nil)
	}
	n.addIPv6Loopback(n.ops.Addr(), n.ops.AddAddress)
	comps.add("admin", n.ops.Run, nil)
	return n.recordAdminAddress(addr)
}

// newHostRule returns the host names that the node's HTTP ports accept on loopback.
func (n *Node) newHostRule() hostcheck.Rule {
	hosts := slices.Clone(config.ConsoleAllowedHosts.In(n.static))
	for _, e := range n.endpoints.Advertised {
		host := e.Host
		if host == "" || net.ParseIP(host).IsUnspecified() { // The listener advertises the host's name. If that is unknown, the node fails to start later.
			host, _ = os.Hostname()
		}
		hosts = append(hosts, host)
	}
	return hostcheck.Rule{Hosts: hosts, Setting: "the broker config " + config.ConsoleAllowedHosts.Name}
}

const (
	// imageAdminListener is the value of admin.listener in the container image's own environment.
	imageAdminListener = ":9680"
	// AdminAddressFile exists in a container whose admin endpoint has left the image's port, and holds its address.
	// Without it, the container's health check would probe another node.
	AdminAddressFile = "/tmp/jocko-admin-address"
)

func (n *Node) hasImageAdminListener() bool {
	return n.env.InImage && config.AdminListener.In(n.static) == imageAdminListener
}

// recordAdminAddress updates AdminAddressFile in a container.
func (n *Node) recordAdminAddress(addr string) error {
	if !n.hasImageAdminListener() {
		return nil
	}
	if addr == imageAdminListener {
		_ = n.env.FS.Remove(AdminAddressFile) // it exists only if an earlier run could write it
		return nil
	}
	if err := vfs.WriteAtomic(n.env.FS, AdminAddressFile, []byte(addr)); err != nil {
		return fmt.Errorf("the default port of admin.listener is in use, and the node cannot save its other "+
			"port for the container's health check: %w. Set JOCKO_ADMIN_LISTENER to a free port", err)
	}
	return nil
}

// secureOps sets the TLS and authentication options of the admin endpoint.
func (n *Node) secureOps(comps *components, opt *ops.Options) error {
	if s := n.certs.admin; s != nil {
		opt.TLS, opt.RequireCertificate = s.TLSConfig(), s.RequiresClientCertificate
	}
	path := config.AdminCredentialsFile.In(n.static)
	if path == "" {
		return nil
	}
	var current atomic.Pointer[ops.Credentials]
	file := &secretFile{key: config.AdminCredentialsFile.Name, path: path, fs: n.env.FS, log: n.env.Logger}
	file.apply = func(contents []byte) error {
		credentials, err := ops.ParseCredentials(contents)
		if err == nil {
			current.Store(credentials)
		}
		return err
	}
	if err := file.load(); err != nil {
		return err
	}
	opt.Credentials = current.Load
	comps.add("admin credentials", poll(nil, file.reload), nil)
	return nil
}

// adminPortRetries returns how many ports after the default the admin endpoint may try. Nodes on one machine need a
// port each. An explicit address is never replaced.
func adminPortRetries(n *Node) int {
	if config.AdminListener.IsSet(n.static) && !n.hasImageAdminListener() {
		return 0
	}
	return 20
}

// withNextPort returns addr with its port incremented.
func withNextPort(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	number, portErr := strconv.Atoi(port)
	if err != nil || portErr != nil {
		panic("BUG: the default address of the admin endpoint has no port: " + addr)
	}
	return net.JoinHostPort(host, strconv.Itoa(number+1))
}

// setNotReady records why the broker is not ready. An empty reason marks it ready.
func (n *Node) setNotReady(reason string) {
	n.notReadyReason.Store(&reason)
	if reason != "" {
		n.env.Logger.Debug(reason)
	}
}

// CheckReady returns nil if the broker is ready, and otherwise the reason. It does not block.
func (n *Node) CheckReady() error {
	if reason := *n.notReadyReason.Load(); reason != "" {
		return errors.New(reason)
	}
	if n.dirs.Online() == 0 {
		return errors.New("every log dir is offline")
	}
	if !hasWorkingDir(n.dirs) {
		return errors.New("every online log dir is stalled")
	}
	if n.peers != nil && n.peers.lease() <= 0 {
		if n.peers.member.Outdated() {
			return errors.New("the cluster continues without this node, which does not receive its metadata")
		}
		if n.raft.LeaderID() == metadata.NoLeader {
			return errors.New("cluster has no controller: a majority of the metadata quorum's voters must be up")
		}
		return errors.New("broker is fenced: heartbeats to the controller are failing")
	}
	if n.unprovisioned.Load() {
		return errors.New("declared resources are not applied yet: see the log")
	}
	if n.peers == nil {
		return nil
	}
	if err := n.peers.member.CheckVotersRestored(); err != nil {
		return err
	}
	return n.rejoin.check(n.store.Image(), n.store.Self(), n.current.Load())
}
