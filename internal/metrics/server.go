package metrics

import (
	"sync"
	"sync/atomic"
)

// CloseReason is the reason why a client connection was closed or rejected.
type CloseReason int

// The reasons, in the same order as closeNames.
const (
	ClosedByPeer        CloseReason = iota // closed by the client or the network
	ClosedIdle                             // idle for connections.max.idle.ms
	ClosedSlow                             // timed out reading a request
	ClosedStalled                          // timed out writing a response
	ClosedBadFrame                         // the frame size is negative, too small or above the limit
	ClosedBadRequest                       // the handler rejected the request
	ClosedByHandler                        // the handler requested the close with its response
	ClosedPanic                            // a handler panicked
	ClosedShort                            // a file was truncated while a response was being sent from it
	ClosedShutdown                         // the broker is shutting down
	ClosedDiskStall                        // a request was pending while a log directory stalled
	RejectedIP                             // max.connections.per.ip exceeded
	RejectedRate                           // connection_creation_rate exceeded
	ClosedExcess                           // least recently used while the broker was above max.connections
	ClosedHandshake                        // the TLS handshake failed
	ClosedWrongProtocol                    // plaintext on a TLS listener, or the reverse
	ClosedAuthTimeout                      // not authenticated in time
	ClosedEvicted                          // unauthenticated, and closed in favor of a new connection
	ClosedMemoryHeld                       // a waiting request held memory that other requests needed
	ClosedRevoked                          // the credential that authenticated it was changed or deleted
	ClosedOutdated                         // the client asked for metadata, and the broker's is out of date
	closeReasons
)

var closeNames = [closeReasons]string{
	"peer", "idle", "slow_request", "stalled_response", "bad_frame", "bad_request",
	"handler", "panic", "short_file", "shutdown", "disk_stall", "max_connections_per_ip",
	"connection_creation_rate", "max_connections",
	"tls_handshake", "wrong_protocol", "authentication_timeout", "unauthenticated_evicted",
	"request_memory_held", "credential_revoked", "metadata_outdated",
}

// String returns the name used in metric labels and logs.
func (c CloseReason) String() string { return closeNames[c] }

// Server holds the client connection metrics, in total and per listener.
type Server struct {
	Panics        Counter      // in handlers
	InFlightBytes atomic.Int64 // request bytes read and not yet released

	AuditSummarized Counter // audit events without a line of their own

	mu        sync.Mutex
	listeners map[string]*Listener
	logins    map[Login]uint64
}

// Login holds the labels of a SASL authentication attempt. Mechanism must not come from the client.
type Login struct {
	Listener, Mechanism       string
	Reauthentication, Success bool
}

// DeclareLogins exposes the series of a mechanism before its first attempt, so that their first increase is visible.
func (s *Server) DeclareLogins(listener, mechanism string) {
	for _, success := range []bool{false, true} {
		s.addLogins(Login{listener, mechanism, false, success}, 0)
		s.addLogins(Login{listener, mechanism, true, success}, 0)
	}
}

// CountLogin counts an authentication attempt.
func (s *Server) CountLogin(l Login) { s.addLogins(l, 1) }

func (s *Server) addLogins(l Login, n uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logins == nil {
		s.logins = make(map[Login]uint64)
	}
	s.logins[l] += n
}

// Listener holds the connection metrics of one listener.
type Listener struct {
	Accepted Counter
	Blocked  Counter // times a connection limit stopped it from accepting
	Open     atomic.Int64
	BytesIn  Counter
	BytesOut Counter

	SessionsExpired Counter // connections closed because their SASL session had expired

	name   string
	closed [closeReasons]Counter
}

// Listener returns the handle for the named listener.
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

// CountClose counts a closed or rejected connection.
func (l *Listener) CountClose(reason CloseReason) { l.closed[reason].Inc() }

// ClosedCount returns the number of connections closed for a reason.
func (l *Listener) ClosedCount(reason CloseReason) uint64 { return l.closed[reason].Load() }

// collect emits the connection metrics.
func (s *Server) collect(emit Emit) {
	emit(HandlerPanics, s.Panics.value())
	emit(AuditEventsSummarized, s.AuditSummarized.value())
	emit(RequestMemory, float64(s.InFlightBytes.Load()))
	s.mu.Lock()
	defer s.mu.Unlock()
	for l, n := range s.logins {
		metric, result := Authentications, "failure"
		if l.Reauthentication {
			metric = Reauthentications
		}
		if l.Success {
			result = "success"
		}
		emit(metric, float64(n), l.Listener, l.Mechanism, result)
	}
	for _, l := range s.listeners {
		emit(SessionsExpired, l.SessionsExpired.value(), l.name)
		emit(Connections, float64(l.Open.Load()), l.name)
		emit(ConnectionsAccepted, l.Accepted.value(), l.name)
		emit(AcceptBlocked, l.Blocked.value(), l.name)
		emit(NetworkReceived, l.BytesIn.value(), l.name)
		emit(NetworkSent, l.BytesOut.value(), l.name)
		for reason := range l.closed {
			emit(ConnectionsClosed, l.closed[reason].value(), l.name, CloseReason(reason).String())
		}
	}
}
