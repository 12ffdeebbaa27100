package admission

import (
	"log/slog"
	"net"
)

// The reasons that several listeners have in common. A listener may report others.
const (
	ReasonAddressLimit = "max_connections_per_ip"
	ReasonEvicted      = "unauthenticated_evicted"
	ReasonBytes        = "unauthenticated_bytes"
	ReasonTimeout      = "authentication_timeout"
)

// Reporter records rejected connections. A nil Reporter records nothing.
type Reporter struct {
	Audit *slog.Logger // must aggregate, because anyone can cause events; nil if there is no audit log
	Count func(listener, reason string)
}

// CountOnly is Report without the audit event, for traffic whose source address can be forged.
func (r *Reporter) CountOnly(listener, reason string) {
	if r != nil {
		r.Count(listener, reason)
	}
}

// Report counts and audits a connection that was rejected, or closed before it had authenticated. reason becomes a
// metric label, so it must not come from the peer. Report does not block.
func (r *Reporter) Report(listener string, peer net.Addr, reason string) {
	if r == nil {
		return
	}
	r.Count(listener, reason)
	if r.Audit != nil {
		r.Audit.Info("connection rejected", "listener", listener, "address", peer.String(), "reason", reason)
	}
}
