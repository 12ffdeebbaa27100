package node

import (
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// newTenantLedger creates the ledger of tenants, and connects it to the audit log and the metrics.
func (n *Node) newTenantLedger() *tenant.Ledger {
	limit := bufferSize(n.env.Memory, 4, config.ClientStateMaxBytes, n.static)
	ledger := tenant.NewLedger(limit, func(principal string, limit tenant.Limit, reason error) {
		if n.audit.events != nil {
			n.audit.events.Warn("tenant limit exceeded", "principal", principal, "limit", limit.String(),
				"reason", reason.Error())
		}
	})
	n.metrics.Collect(func(emit metrics.Emit) {
		s := ledger.Stats()
		emit(metrics.ClientState, float64(s.State))
		emit(metrics.ClientStateLargest, float64(s.LargestState))
		emit(metrics.ClientStateLimit, float64(s.MaxState))
		for limit := range tenant.NumLimits {
			emit(metrics.TenantRejections, float64(s.Rejected[limit]), limit.String())
		}
	})
	return ledger
}

// unownedAccount returns the account that the partitions without an owner share, because tenants may write to them too.
// It returns nil without an authorizer, when every client can delete those partitions anyway.
func (n *Node) unownedAccount() *tenant.Account {
	if n.authorizer == nil {
		return nil
	}
	return n.tenants.Account("Topics:unowned")
}
