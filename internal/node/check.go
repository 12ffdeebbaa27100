package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Check performs the steps of a node's startup that validate its configuration, with the dynamic configs in img. It
// reads keystores and secrets and downloads OAuth keys, but opens no port and writes nothing. It returns the error with
// which New or Run would fail.
func Check(ctx context.Context, static config.Map, img *metadata.Image, env Env) error {
	n, err := New(static, env)
	if err != nil {
		return err
	}
	n.store.SetSelf(metadata.BrokerID(config.ID(static)))
	if err := n.checkConfig(ctx); err != nil {
		return err
	}
	return n.loadDynamicCertificates(img)
}

// CheckStart is like Check for the metadata in the node's own directories, which it examines too. It returns the part of the Report that is
// known before a start, and logs the warnings. Another process may be running the node. The Node cannot run afterwards.
func (n *Node) CheckStart(ctx context.Context) (Report, error) {
	if err := n.checkConfig(ctx); err != nil {
		return Report{}, err
	}
	if err := cmp.Or(n.checkPortsDiffer(), n.checkAuditFile()); err != nil {
		return Report{}, err
	}
	found, err := n.checkOwnership()
	if err != nil {
		return Report{}, err
	}
	img := found.Image
	if n.imported.pending {
		img = n.imported.seed.Image
	}
	cfg := n.brokerConfig(img)
	r := Report{Role: n.role, Dirs: config.Dirs(n.static), Ceiling: config.LogRetentionDiskUsagePercent.In(cfg), Node: int(n.store.Self())}
	for _, path := range r.Dirs {
		contents, _ := commitlog.InspectDir(n.env.FS, path) // checkOwnership has met that error.
		r.Partitions += contents.Partitions
		if contents.Err != nil {
			n.env.Logger.Warn("log directory is unreadable, and would be offline", "dir", path, "error", contents.Err)
			r.Offline = append(r.Offline, path)
		}
	}
	n.startedEmpty = r.Partitions == 0
	if err := cmp.Or(n.checkProtections(img), n.loadDynamicCertificates(img)); err != nil {
		return r, err
	}
	logConfigProblems(&n.env, nil, cfg)
	n.logAuthorizerProblems(img)
	r.Listeners = n.reportListeners()
	index, addr, err := n.findRegistryAddress()
	if addr != "" {
		r.SchemaRegistry = describeRegistry(r.Listeners[index], addr)
	}
	return r, err
}

// checkConfig is loadConfig without the admin endpoint.
func (n *Node) checkConfig(ctx context.Context) (err error) {
	comps := new(components)
	defer func() { err = errors.Join(err, comps.stop()) }()
	n.metrics = n.newMetrics()
	checkAdmin := func(comps *components) error { return n.secureOps(comps, new(ops.Options)) }
	if err := n.loadConfig(ctx, comps, checkAdmin); err != nil || n.peers == nil {
		return err
	}
	_, err = n.peers.credentials()
	return err
}

// loadConfig loads the files, keys and addresses that the static configuration refers to. It calls startAdmin before the
// steps that use the network, so that liveness probes succeed meanwhile.
func (n *Node) loadConfig(ctx context.Context, comps *components, startAdmin func(*components) error) error {
	if err := n.loadCertificates(comps); err != nil {
		return err
	}
	if err := startAdmin(comps); err != nil {
		return err
	}
	if err := n.loadSASL(ctx, comps); err != nil {
		return err
	}
	if err := n.lookUpOverrides(ctx, n.static); err != nil || n.peers == nil {
		return err
	}
	return n.peers.loadSecrets()
}
