package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// PushTelemetry (key 72, KIP-714)
//
//   - Forwards a client's OTLP metrics unchanged to the receiver.
//   - Rejects a wrong subscription (UNKNOWN_SUBSCRIPTION_ID), more than telemetry.max.bytes (TELEMETRY_TOO_LARGE), a
//     compression type that was not offered, an early push, and a push after the terminating one (INVALID_REQUEST).
func (b *Broker) pushTelemetry(_ context.Context, rq *Request,
	m *protocol.PushTelemetryRequest,
) *protocol.PushTelemetryResponse {
	return &protocol.PushTelemetryResponse{ErrorCode: b.code(b.push(rq, m))}
}

func (b *Broker) push(rq *Request, m *protocol.PushTelemetryRequest) error {
	if m.ClientInstanceId == (protocol.UUID{}) {
		return protocol.ErrInvalidRequest
	}
	if err := b.telemetry.admit(m, b.subscriptionOf(rq, m.ClientInstanceId),
		rq.Started); err != nil {
		return err
	}
	switch {
	case m.CompressionType != telemetryPlain && m.CompressionType != telemetryGzip:
		return protocol.ErrUnsupportedCompressionType
	case int64(len(m.Metrics)) > config.TelemetryMaxBytes.In(b.config(rq)):
		return protocol.ErrTelemetryTooLarge
	case len(m.Metrics) == 0:
		return nil
	}
	return b.telemetry.forward(rq.account, m.CompressionType == telemetryGzip, m.Metrics)
}
