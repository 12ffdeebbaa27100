package broker

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// SaslHandshake (key 17, KIP-43)
//
//   - Selects a mechanism and lists the enabled ones. Any other fails with UNSUPPORTED_SASL_MECHANISM, and the
//     connection is closed.
//   - Begins a re-authentication if the connection's session has a lifetime (KIP-368). If it selects another
//     mechanism, the connection is closed at the next message.
//   - Otherwise, and on a listener without SASL, returns ILLEGAL_SASL_STATE and no mechanisms. The connection stays
//     open unless an exchange is in progress.
//
// v0 the client continues with raw SASL messages. v1 it continues with SaslAuthenticate.
func (b *Broker) saslHandshake(_ context.Context, rq *Request,
	m *protocol.SaslHandshakeRequest,
) *protocol.SaslHandshakeResponse {
	illegal := &protocol.SaslHandshakeResponse{ErrorCode: int16(protocol.ErrIllegalSaslState), Mechanisms: []string{}}
	s := rq.connection().sasl
	switch {
	case s == nil || s.state == authenticated && !s.mayReauthenticate(rq):
		return illegal
	case s.state == awaitingMessage:
		b.failLogin(rq, s, &sasl.Error{Reason: "SaslHandshake request during the SASL exchange"})
		return illegal
	case s.state == authenticated:
		s.lastReauth = rq.Started
	}
	resp := &protocol.SaslHandshakeResponse{Mechanisms: s.server.Names()}
	mechanism := s.server.Mechanism(m.Mechanism)
	if mechanism == nil {
		b.failLogin(rq, s, &sasl.Error{Reason: fmt.Sprintf("mechanism %.32q is not enabled", m.Mechanism)})
		resp.ErrorCode = int16(protocol.ErrUnsupportedSaslMechanism)
		return resp
	}
	s.state = awaitingMessage
	if rq.Version() == 0 {
		s.state = awaitingRawToken
	}
	if s.established && mechanism != s.mechanism {
		s.rejection = &sasl.Error{Reason: "re-authentication with another mechanism"}
		b.recordFailure(rq, s, s.rejection)
		return resp
	}
	peer, _ := netip.ParseAddrPort(rq.Conn.RemoteAddr().String()) // zero without an IP address
	s.mechanism, s.exchange = mechanism, mechanism.NewExchange(peer.Addr())
	return resp
}
