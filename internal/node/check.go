package node

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
)

// Check performs the steps of a node's startup that validate its configuration, with the dynamic configs in img. It
// reads keystores and secrets and downloads OAuth keys, but opens no port and writes nothing. It returns the error with
// which New or Run would fail.
func Check(ctx context.Context, static config.Map, img *metadata.Image, env Env) (err error) {
	n, err := New(static, env)
	if err != nil {
		return err
	}
	comps := new(components)
	defer func() { err = errors.Join(err, comps.stop()) }()
	n.metrics = n.newMetrics()
	n.store.SetSelf(metadata.BrokerID(config.ID(static)))
	checkAdmin := func(comps *components) error { return n.secureOps(comps, new(ops.Options)) }
	if err := n.loadConfig(ctx, comps, checkAdmin); err != nil {
		return err
	}
	if n.peers != nil {
		if _, err := n.peers.credentials(); err != nil {
			return err
		}
	}
	return n.loadDynamicCertificates(img)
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
