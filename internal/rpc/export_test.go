package rpc

import "github.com/travisjeffery/jocko/internal/protocol"

// Older has a plane answer an API up to a version only, as an earlier release does.
func (p *Plane) Older(key protocol.Key, most int16) {
	s := p.handlers[key]
	s.max = most
	p.handlers[key] = s
}
