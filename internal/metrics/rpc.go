package metrics

import "sync/atomic"

// RejectReason is the reason why the inter-node transport rejected or abandoned a connection.
type RejectReason int

// The reasons, in the same order as rejectReasonNames.
const (
	RejectedNoTLS       RejectReason = iota // the peer does not speak TLS 1.3
	RejectedProtocol                        // no supported application protocol was negotiated
	RejectedCertificate                     // the certificate is missing or from an untrusted authority
	RejectedSecret                          // the certificate was derived from a different cluster.secret
	RejectedClock                           // the certificate is expired or not yet valid
	RejectedByPeer                          // the peer rejected this node
	RejectedTimeout                         // the handshake timed out
	RejectedOverload                        // too many connections or concurrent handshakes
	RejectedCluster                         // the caller belongs to another cluster
	rejectReasons
)

var rejectReasonNames = [rejectReasons]string{
	"no_tls", "protocol", "certificate", "secret", "clock", "rejected_by_peer", "timeout", "overload", "cluster",
}

// String returns the name used in metric labels and logs.
func (r RejectReason) String() string { return rejectReasonNames[r] }

// RPC holds the inter-node RPC metrics.
type RPC struct {
	Accepted      atomic.Int64 // open inbound connections
	Dialled       atomic.Int64 // open outbound connections
	Calls         Counter      // to other nodes
	InFlight      atomic.Int64 // calls awaiting a response
	Unreachable   Counter      // calls that were not delivered
	NoResponse    Counter      // calls without a response, which may have been executed
	Panics        Counter      // in handlers
	InFlightBytes atomic.Int64 // size of large requests that have been read and have no response yet

	rejected [rejectReasons]Counter
}

// CountRejection counts a rejected connection.
func (p *RPC) CountRejection(reason RejectReason) { p.rejected[reason].Inc() }

// RejectedCount returns the number of connections rejected for a reason.
func (p *RPC) RejectedCount(reason RejectReason) uint64 { return p.rejected[reason].Load() }

func (p *RPC) collect(emit Emit) {
	emit(RPCConnections, float64(p.Accepted.Load()), "accepted")
	emit(RPCConnections, float64(p.Dialled.Load()), "dialled")
	for reason := range p.rejected {
		emit(RPCRejections, p.rejected[reason].value(), RejectReason(reason).String())
	}
	emit(RPCCalls, p.Calls.value())
	emit(RPCCallsInFlight, float64(p.InFlight.Load()))
	emit(RPCCallErrors, p.Unreachable.value(), "unreachable")
	emit(RPCCallErrors, p.NoResponse.value(), "no_response")
	emit(RPCPanics, p.Panics.value())
	emit(RPCRequestMemory, float64(p.InFlightBytes.Load()))
}
