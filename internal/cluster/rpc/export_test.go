package rpc

import (
	"context"
	"crypto/tls"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// LimitVersion caps the supported version of an API, to simulate an older release.
func (p *Transport) LimitVersion(key protocol.Key, maxVersion int16) {
	s := p.handlers[key]
	s.max = maxVersion
	p.handlers[key] = s
}

// CallOnFetchConnection is Call on the connection that Fetch uses.
func (p *Transport) CallOnFetchConnection(ctx context.Context, to metadata.BrokerID, request protocol.Message) (Response, error) {
	l, err := p.linkToNode(to, forFetches, 0)
	if err != nil {
		return Response{}, err
	}
	return p.callLink(ctx, l, to, request)
}

// Certificate returns the certificate that credentials present to authenticated peers.
func Certificate(c Credentials) (*tls.Certificate, error) { return c.certificate() }

// Placeholder returns the certificate that credentials present to unauthenticated peers.
func Placeholder(c Credentials) *tls.Certificate { return c.placeholder() }
