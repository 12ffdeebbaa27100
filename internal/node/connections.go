package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
)

const (
	// lookupTimeout bounds the lookup of a name in max.connections.per.ip.overrides, and lookupRetry separates attempts.
	lookupTimeout = 10 * time.Second
	lookupRetry   = 10 * time.Second
	// memoryPerUnauthenticated keeps unauthenticated client connections, of about 64 KiB each, to an eighth of the memory.
	memoryPerUnauthenticated = 512 << 10
)

// connectionLimits holds what applying the limits on client connections needs besides the configs.
type connectionLimits struct {
	unresolved timing.Signal // signaled when an override has a name without addresses

	mu        sync.Mutex              // also serializes applyConnectionLimits
	addresses map[string][]netip.Addr // of the names in the overrides
}

// applyConnectionLimits applies the current configs. It does not wait for DNS, because it runs while metadata is applied.
func (n *Node) applyConnectionLimits() {
	c := &n.connections
	c.mu.Lock()
	defer c.mu.Unlock()
	cfg := n.current.Load()
	limits := admission.Limits{
		Connections: toAdmissionLimit(config.MaxConnections.In(cfg)), Descriptors: clientDescriptors(n.env.Files, cfg),
		PerAddress: toAdmissionLimit(config.MaxConnectionsPerIP.In(cfg)), Overrides: c.resolveOverridesLocked(cfg),
		PerListener: make(map[string]int), Unauthenticated: config.MaxUnauthenticatedConnections.In(cfg),
	}
	if n.env.Memory > 0 && !config.MaxUnauthenticatedConnections.IsSet(cfg) {
		limits.Unauthenticated = int(min(int64(limits.Unauthenticated), max(n.env.Memory/memoryPerUnauthenticated, 1)))
	}
	if len(n.endpoints.Listen) > 1 {
		limits.ProtectedListener = n.endpoints.Listen[n.endpoints.InterBrokerIndex()].Name
	}
	rates := make(map[string]int)
	for _, e := range n.endpoints.Listen { // as in Kafka, a listener's limits default to the broker's
		own := config.ForListener(cfg, e.Name)
		limits.PerListener[e.Name] = toAdmissionLimit(config.MaxConnections.In(own))
		rates[e.Name] = config.MaxConnectionCreationRate.In(own)
	}
	n.server.SetConnectionLimits(limits)
	n.quotas.SetConnectionRates(config.MaxConnectionCreationRate.In(cfg), rates, limits.ProtectedListener)
}

// toAdmissionLimit converts one of Kafka's limits, in which the largest INT means no limit and 0 admits nothing.
func toAdmissionLimit(limit int) int {
	switch {
	case limit >= math.MaxInt32:
		return 0
	case limit == 0:
		return admission.None
	}
	return limit
}

// resolveOverridesLocked returns max.connections.per.ip.overrides as far as its names are resolved. An address that is
// listed itself takes precedence over a name.
func (c *connectionLimits) resolveOverridesLocked(cfg config.Lookup) map[netip.Addr]int {
	configured, overrides := config.AddressLimits(cfg), make(map[netip.Addr]int)
	maps.DeleteFunc(c.addresses, func(name string, _ []netip.Addr) bool {
		_, found := configured[name]
		return !found
	})
	for _, name := range slices.Sorted(maps.Keys(c.addresses)) {
		for _, address := range c.addresses[name] {
			overrides[address.Unmap().WithZone("")] = toAdmissionLimit(configured[name])
		}
	}
	for host, limit := range configured {
		if address, err := netip.ParseAddr(host); err == nil {
			overrides[address.Unmap().WithZone("")] = toAdmissionLimit(limit)
		} else if c.addresses[host] == nil {
			c.unresolved.Notify()
		}
	}
	return overrides
}

// lookUpOverrides resolves the new names in cfg's max.connections.per.ip.overrides, and returns the joined failures.
func (n *Node) lookUpOverrides(ctx context.Context, cfg config.Lookup) (failures error) {
	c := &n.connections
	for _, host := range slices.Sorted(maps.Keys(config.AddressLimits(cfg))) {
		c.mu.Lock()
		known := c.addresses[host] != nil
		c.mu.Unlock()
		if _, err := netip.ParseAddr(host); err == nil || known {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, lookupTimeout)
		addresses, err := n.env.LookupIP(limited, "ip", host)
		cancel()
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", config.MaxConnectionsPerIPOverrides.Name, err))
			continue
		}
		c.mu.Lock()
		c.addresses[host] = addresses
		c.mu.Unlock()
	}
	return failures
}

// updateOverrides resolves and applies the current overrides, and reports whether all names were resolved.
func (n *Node) updateOverrides(ctx context.Context) bool {
	err := n.lookUpOverrides(ctx, n.current.Load())
	if err != nil && ctx.Err() == nil {
		n.env.Logger.Error("failed to resolve a connection limit override; max.connections.per.ip applies to that host",
			"error", err)
	}
	n.applyConnectionLimits()
	return err == nil
}

// watchOverrides resolves the names that dynamic configs add, until ctx ends. It returns nil.
func (n *Node) watchOverrides(ctx context.Context) error {
	for {
		select {
		case <-n.connections.unresolved:
		case <-ctx.Done():
			return nil
		}
		if n.updateOverrides(ctx) {
			continue
		}
		select {
		case <-time.After(lookupRetry):
		case <-ctx.Done():
		}
	}
}

// newReporter returns the recorder of rejected connections for all listeners. The audit log must be open.
func (n *Node) newReporter() *admission.Reporter {
	return &admission.Reporter{Audit: n.audit.events, Count: n.metrics.Admission.CountRejection}
}
