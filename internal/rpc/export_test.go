package rpc

import "github.com/travisjeffery/jocko/internal/protocol"

// LimitVersion caps the supported version of an API, to simulate an older release.
func (p *Transport) LimitVersion(key protocol.Key, maxVersion int16) {
	s := p.handlers[key]
	s.max = maxVersion
	p.handlers[key] = s
}
