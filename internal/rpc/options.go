package rpc

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
)

// Options are what a Plane needs.
type Options struct {
	Listener    net.Listener // bound already; the plane closes it
	Dial        func(ctx context.Context, network, addr string) (net.Conn, error)
	Credentials Credentials
	Store       *metadata.Store // this node's id, and what it has applied
	// Address returns host:port of a node's plane, "" when that isn't known. It must not wait.
	Address func(metadata.BrokerID) string
	// Lost is told that a node may be dead: a connection with it broke, or its port refuses. It is
	// a hint, may come more than once, and is called without a lock. It must not wait. Nil: nobody
	// asks.
	Lost    func(metadata.BrokerID)
	Logger  *slog.Logger
	Metrics *metrics.Plane
	Limits  Limits
}

// Limits bound what other nodes, and whoever else reaches the port, may take. A zero field means
// the default.
type Limits struct {
	Connections int // accepted, and past their handshake; default 1,000
	// Handshakes at a time. Above it the oldest one of the address with the most is dropped;
	// default 512.
	Handshakes int
	// HandshakeTimeout is for a connection to be made, handshake included; default 5 s.
	HandshakeTimeout time.Duration
	FrameBytes       int32 // the largest request or response, except Fetch responses; default 100 MiB
	// InFlightBytes bounds the memory of large requests that are read and not yet answered; default
	// 256 MiB. Requests of up to 64 KiB never wait for it.
	InFlightBytes int64
	// Requests to one node at a time, and from one connection; more wait. Default 128.
	Requests int
	// CallTimeout ends a call whose caller would wait longer; default 1 minute.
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
