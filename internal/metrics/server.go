package metrics

import (
	"sync"
	"sync/atomic"
)

// Why a connection ended, or was never begun.
type Close int

// The reasons, in the order of their names below.
const (
	ClosedByPeer     Close = iota // the client closed it, or the network did
	ClosedIdle                    // nothing for connections.max.idle.ms
	ClosedSlow                    // a request that didn't arrive in time
	ClosedStalled                 // a response that wasn't read in time
	ClosedBadFrame                // a size that is negative, too small or above the limit
	ClosedBadRequest              // the handler refused what it read
	ClosedByHandler               // the handler asked for it with its answer
	ClosedPanic                   // a panic of ours
	ClosedShort                   // bytes of a response went away while it was sent
	ClosedShutdown                // this broker stops
	ClosedDiskStall               // a request was pending while a log directory stalled
	RefusedIP                     // above max.connections.per.ip
	closeReasons
)

var closeNames = [closeReasons]string{
	"peer", "idle", "slow_request", "stalled_response", "bad_frame", "bad_request",
	"handler", "panic", "short_file", "shutdown", "disk_stall", "max_connections_per_ip",
}

// String returns the reason as its label and as logs print it.
func (c Close) String() string { return closeNames[c] }

// Server is what connections count, of all listeners together and of each.
type Server struct {
	Panics        Counter      // in handlers
	InFlightBytes atomic.Int64 // request bytes read and not yet let go

	mu        sync.Mutex
	listeners map[string]*Listener
}

// Listener is what one listener's connections count.
type Listener struct {
	Accepted Counter
	Blocked  Counter // times a connection limit stopped it from accepting
	Open     atomic.Int64
	BytesIn  Counter
	BytesOut Counter

	name   string
	closed [closeReasons]Counter
}

// Listener returns the handle of a listener's name.
func (s *Server) Listener(name string) *Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.listeners[name]
	if l == nil {
		l = &Listener{name: name}
		s.listeners[name] = l
	}
	return l
}

// Closed counts the end of a connection, or its refusal.
func (l *Listener) Closed(why Close) { l.closed[why].Inc() }

// ClosedCount returns how many ended for a reason.
func (l *Listener) ClosedCount(why Close) uint64 { return l.closed[why].Load() }

// collect emits what the connections counted.
func (s *Server) collect(emit Emit) {
	emit(HandlerPanics, s.Panics.value())
	emit(RequestMemory, float64(s.InFlightBytes.Load()))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		emit(Connections, float64(l.Open.Load()), l.name)
		emit(ConnectionsAccepted, l.Accepted.value(), l.name)
		emit(AcceptBlocked, l.Blocked.value(), l.name)
		emit(NetworkReceived, l.BytesIn.value(), l.name)
		emit(NetworkSent, l.BytesOut.value(), l.name)
		for why := range l.closed {
			emit(ConnectionsClosed, l.closed[why].value(), l.name, Close(why).String())
		}
	}
}
