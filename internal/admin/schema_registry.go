package admin

import (
	"bytes"
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// queryRegistry leaves the authorization and the auditing to the registry.
func (s *Service) queryRegistry(ctx context.Context, rq Request, m *protocol.QueryRegistryRequest,
) (*protocol.QueryRegistryResponse, error) {
	if !s.Registry.Enabled() {
		return new(protocol.QueryRegistryResponse), nil
	}
	tenant.EndTurn(ctx)
	sender := rq.Sender()
	result := s.Registry.Call(ctx, &protocol.CallSchemaRegistryRequest{
		Method: m.Method, Target: m.Target,
		Body:      bytes.Clone(m.Body), // The call may outlive the request's frame.
		Principal: sender.Principal, Groups: sender.Groups, Address: sender.Address, IsTrusted: sender.IsOwnProcess,
		DenyIgnoresCase: sender.DenyIgnoresCase,
	})
	return &protocol.QueryRegistryResponse{Status: result.Status, Body: result.Body}, nil
}
