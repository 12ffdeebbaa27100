package metrics

import "sync/atomic"

// Refusal is why the plane between nodes didn't let a connection in, or gave one up.
type Refusal int

// The reasons, in the order of their names below.
const (
	RefusedNoTLS       Refusal = iota // what came is no TLS, or no TLS 1.3
	RefusedProtocol                   // TLS, but none of the plane's protocols
	RefusedCertificate                // no certificate, or one of an authority that isn't trusted
	RefusedSecret                     // a certificate made from another cluster.secret
	RefusedClock                      // a certificate that isn't valid now
	RefusedByPeer                     // the other node refused this one
	RefusedSlow                       // the handshake didn't end in time
	RefusedCrowded                    // too many connections, or too many handshakes at a time
	RefusedCluster                    // a call from a node of another cluster
	refusals
)

var refusalNames = [refusals]string{
	"no_tls", "protocol", "certificate", "secret", "clock", "refused_by_peer", "slow", "crowded", "cluster",
}

// String returns the reason as its label and as logs print it.
func (r Refusal) String() string { return refusalNames[r] }

// Plane is what the plane between nodes counts.
type Plane struct {
	Accepted      atomic.Int64 // open connections that other nodes began
	Dialled       atomic.Int64 // open connections that this node began
	Calls         Counter      // to other nodes
	InFlight      atomic.Int64 // calls that wait for their answer
	Unreachable   Counter      // calls that the other node didn't get
	Unanswered    Counter      // calls without an answer, which may have been carried out
	Panics        Counter      // in handlers
	InFlightBytes atomic.Int64 // of large requests, read and not yet answered

	refused [refusals]Counter
}

// Refused counts a refusal.
func (p *Plane) Refused(why Refusal) { p.refused[why].Inc() }

// RefusedCount returns how many connections were refused for a reason.
func (p *Plane) RefusedCount(why Refusal) uint64 { return p.refused[why].Load() }

func (p *Plane) collect(emit Emit) {
	emit(PlaneConnections, float64(p.Accepted.Load()), "accepted")
	emit(PlaneConnections, float64(p.Dialled.Load()), "dialled")
	for why := range p.refused {
		emit(PlaneRefusals, p.refused[why].value(), Refusal(why).String())
	}
	emit(PlaneCalls, p.Calls.value())
	emit(PlaneCallsInFlight, float64(p.InFlight.Load()))
	emit(PlaneCallErrors, p.Unreachable.value(), "unreachable")
	emit(PlaneCallErrors, p.Unanswered.value(), "no_answer")
	emit(PlanePanics, p.Panics.value())
	emit(PlaneRequestMemory, float64(p.InFlightBytes.Load()))
}
