package node

import (
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// newTenantLedger creates the ledger of tenants, and connects it to the logs and the metrics.
func (n *Node) newTenantLedger() *tenant.Ledger {
	limiter := throttle.NewLogLimiter(1, time.Minute)
	ledger := tenant.NewLedger(func(v tenant.Violation) {
		suppressed, ok := limiter.Allow(v.Limit.String()+" "+v.Principal, time.Now())
		if !ok {
			return
		}
		n.env.Logger.Warn("client limit reached", "principal", v.Principal, "limit", v.Limit.String(),
			"reason", v.Reason, "fix", v.Limit.Remedy(), "suppressed", suppressed)
		if n.audit.events != nil && v.Principal != "" {
			n.audit.events.Warn("tenant limit exceeded", "principal", v.Principal, "limit", v.Limit.String(), "reason", v.Reason)
		}
	})
	n.metrics.Collect(func(emit metrics.Emit) {
		for limit := range tenant.NumLimits {
			emit(metrics.TenantRejections, float64(ledger.Count(limit)), limit.String())
		}
	})
	return ledger
}

// sessionMemory returns the limit on the bytes of the fetch sessions, and on those of the share sessions.
func (n *Node) sessionMemory() int {
	return int(min(bufferSize(n.env.Memory, 4, config.FetchSessionMemoryMaxBytes, n.static), math.MaxInt))
}
