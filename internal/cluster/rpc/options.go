package rpc

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
)

// Options configures a Transport.
type Options struct {
	Listener    net.Listener // already bound; the transport closes it
	Dial        func(ctx context.Context, network, addr string) (net.Conn, error)
	Credentials Credentials
	Store       *metadata.Store // provides this node's ID and applied index
	// Generation, if not nil, returns the name of this node's cluster generation, or "" for the first. A name replaces
	// the cluster ID in calls, so that generations reject each other. It must not block.
	Generation func() string
	// Address returns a node's inter-node host:port, or "" if unknown. It must not block.
	Address func(metadata.BrokerID) string
	// OnPeerLost, if not nil, is called when a node may be dead: a connection to it broke or was refused. It is only
	// a hint and may repeat. It is called without locks held and must not block.
	OnPeerLost func(metadata.BrokerID)
	Logger     *slog.Logger
	Metrics    *metrics.RPC
	Reporter   *admission.Reporter // may be nil
	Limits     Limits
	// UnencryptedFetch lets Fetch requests and responses bypass TLS once the connection is authenticated. It applies
	// only between two nodes that both set it.
	UnencryptedFetch bool
}

// Limits bounds the resources that peers, authenticated or not, can use. A zero field means the default.
type Limits struct {
	Connections int // accepted connections past the handshake; default 1,000
	// Handshakes limits concurrent handshakes. Above it, the oldest one from the host with the most is dropped;
	// default 512.
	Handshakes int
	// HandshakeTimeout bounds connection setup, including the TLS handshake; default 5 s.
	HandshakeTimeout time.Duration
	FrameBytes       int32 // the largest request or response, except Fetch responses; default 100 MiB
	// InFlightBytes bounds the memory of large requests being processed; default 256 MiB. Requests of up to 64 KiB
	// are exempt.
	InFlightBytes int64
	// Requests limits concurrent requests per connection, in each direction; further ones wait. Default 128.
	Requests int
	// CallTimeout is the maximum duration of a call; default 1 minute.
	CallTimeout time.Duration
}

func (l Limits) withDefaults() Limits {
	orDefault(&l.Connections, 1000)
	orDefault(&l.Handshakes, 512)
	orDefault(&l.HandshakeTimeout, 5*time.Second)
	orDefault(&l.FrameBytes, 100<<20)
	orDefault(&l.InFlightBytes, 256<<20)
	orDefault(&l.Requests, 128)
	orDefault(&l.CallTimeout, time.Minute)
	return l
}

func orDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}
