package broker

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// GetTelemetrySubscriptions (key 71, KIP-714)
//
//   - Like PushTelemetry, it is served only if client.telemetry.otlp.endpoint is set.
//   - Returns the union of the metrics of all matching client-metrics configs, with their shortest interval. A
//     client without an ID is assigned one.
//   - Repeating the request within the interval returns THROTTLING_QUOTA_EXCEEDED.
func (b *Broker) getTelemetrySubscriptions(_ context.Context, rq *Request,
	m *protocol.GetTelemetrySubscriptionsRequest,
) *protocol.GetTelemetrySubscriptionsResponse {
	resp := &protocol.GetTelemetrySubscriptionsResponse{}
	id := m.ClientInstanceId
	if id == (protocol.UUID{}) {
		id = b.NewID()
	}
	s := b.subscriptionOf(rq, id)
	now := rq.Started
	b.telemetry.mu.Lock()
	defer b.telemetry.mu.Unlock()
	c := b.telemetry.clients[id]
	if c != nil && c.subscription == s.id && now.Sub(c.lastSubscribed) < c.interval &&
		now.Sub(c.lastPushed) < c.interval {
		resp.ErrorCode = int16(protocol.ErrThrottlingQuotaExceeded)
		return resp
	}
	if c == nil {
		c = b.telemetry.addLocked(id, rq.account, now)
	}
	c.subscription, c.interval, c.lastSubscribed = s.id, s.interval, now
	resp.ClientInstanceId, resp.SubscriptionId, resp.PushIntervalMs = id, s.id,
		int32(s.interval/time.Millisecond)
	resp.AcceptedCompressionTypes, resp.DeltaTemporality, resp.RequestedMetrics = []int8{telemetryGzip}, true, s.metrics
	resp.TelemetryMaxBytes = int32(config.TelemetryMaxBytes.In(b.config(rq)))
	return resp
}
