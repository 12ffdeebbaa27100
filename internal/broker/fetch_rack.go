package broker

import "github.com/travisjeffery/jocko/internal/partition/replica"

// clientLocation returns the client's rack and listener, or nil if it should read only from leaders.
func (f *fetch) clientLocation() *replica.ClientLocation {
	if !f.b.rackAware || f.request.RackId == "" {
		return nil
	}
	f.near = replica.ClientLocation{Rack: f.request.RackId, Listener: f.rq.Conn.Listener()}
	return &f.near
}
