package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/monitor/healthmonitor"
	"github.com/travisjeffery/jocko/internal/registry"
)

// newHealthMonitor creates the monitor, and registers its handlers and metrics.
func (n *Node) newHealthMonitor() *healthmonitor.Monitor {
	m := healthmonitor.New(healthmonitor.Options{
		Store: n.store, Nodes: n.transport, Probe: n.probeBroker, Broker: n.brokerConfig, Quorum: quorum{n}.Status,
		MetadataAge: n.metadataAge, Outdated: n.metadataOutdated, Serving: n.serving.Load, ServiceFaults: n.listServiceFaults,
		Dirs: n.dirs, Replicas: n.replicas, Repairs: n.repairs, Disks: n.disks,
		Coordinators: map[string]*coordinator.Runtime{
			group.Topic: n.groups.Runtime, txn.Topic: n.txns.Runtime, share.Topic: n.shares.Runtime,
			registry.Topic: n.registry.Runtime,
		},
	})
	m.Register(n.transport)
	n.metrics.CollectAsync(m.Collect)
	return m
}

// listServiceFaults returns the faults of the Kafka listeners, and the broker's own.
func (n *Node) listServiceFaults() []health.Fault {
	faults := slices.Concat(n.broker.Faults(), n.registry.Faults(), n.mirrors.Faults(), n.remoteStorage.Faults(), n.sharePartitions.Faults(),
		n.listRetentionHold(), n.listClockFault(), n.lockouts.Faults(int32(n.store.Self())))
	if declared := n.provisionFaults.Load(); declared != nil {
		faults = append(faults, *declared...)
	}
	add := func(kind health.Kind, detail string) {
		faults = append(faults, health.Fault{Kind: kind, Subject: health.Subject{Broker: int32(n.store.Self()), Detail: detail}})
	}
	if n.server.BlockedFor() > health.Patience {
		add(health.ConnectionLimit, "it has reached max.connections, or the share of its open files that clients may use")
	}
	for _, v := range n.tenants.ListPersistent(health.Patience) {
		add(health.ClientLimit, v.String())
	}
	for _, name := range slices.Sorted(maps.Keys(n.sasl.servers)) {
		if err := n.sasl.servers[name].KeysError(); err != nil {
			add(health.OAuthKeysStale, fmt.Sprintf("listener %s uses its previous keys: %v", name, redact.Error(err)))
		}
		if err := n.sasl.servers[name].KeytabError(); err != nil {
			add(health.KeytabUnusable, fmt.Sprintf("listener %s uses its previous keys: %v", name, err))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.certs.byName)) {
		// An expired CA is still trusted, as in Kafka.
		if at := n.certs.byName[name].Expiry().Keystore; time.Now().After(at) {
			add(health.CertificateExpired, fmt.Sprintf("the keystore of listener %s expired at %s", name, at.UTC().Format(time.RFC3339)))
		}
	}
	return faults
}

// probeBroker is peers.probe. A standalone node cannot examine the other brokers that its metadata may still list.
func (n *Node) probeBroker(ctx context.Context, id metadata.BrokerID) error {
	if n.peers == nil {
		return rpc.ErrUnreachable
	}
	return n.peers.probe(ctx, id)
}

// metadataAge returns the time since the controller last answered this broker. It is 0 on a standalone node.
func (n *Node) metadataAge() time.Duration {
	if n.peers == nil {
		return 0
	}
	if s := n.peers.session.Load(); s != nil {
		return s.Silence()
	}
	return 0
}
