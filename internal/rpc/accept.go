package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// farewell is how long a node that isn't let in may take to read why.
const farewell = time.Second

// accept takes connections until the listener is closed.
func (p *Plane) accept() error {
	for pause := firstPause; ; {
		nc, err := p.opt.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed) || err != nil && p.base.Err() != nil:
			return fmt.Errorf("listener between nodes: %w", err)
		case err != nil: // descriptors or memory ran out: others will give some back
			p.log.Error("cannot accept connections between nodes", "error", err, "retry", pause)
			select {
			case <-time.After(pause):
			case <-p.base.Done():
			}
			pause = min(2*pause, lastPause)
			continue
		}
		pause = firstPause
		nc = &wire{Conn: nc}
		if !p.own(nc) {
			continue
		}
		if dropped := p.greeting.add(nc); dropped != nil {
			_ = dropped.Close()
		}
		p.spawn(func() {
			defer p.drop(nc)
			p.greet(nc)
		})
	}
}

// greet finds out who connected and serves those that may.
func (p *Plane) greet(nc net.Conn) {
	conn := tls.Server(nc, p.server)
	err := p.shakeHands(conn)
	if err == nil {
		defer p.stats.Accepted.Add(-1)
		if p.stats.Accepted.Add(1) > int64(p.limits.Connections) {
			err = refuse(metrics.RefusedCrowded, "there are %d connections between nodes already",
				p.limits.Connections)
		}
	}
	switch {
	case p.base.Err() != nil:
	case err != nil:
		p.refused(nc.RemoteAddr().String(), err)
	case conn.ConnectionState().NegotiatedProtocol == raftProtocol:
		p.stream(conn)
	default:
		p.serve(conn)
	}
}

// shakeHands returns why the other side isn't let in, if it isn't.
func (p *Plane) shakeHands(conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(p.base, p.limits.HandshakeTimeout)
	defer cancel()
	err := conn.HandshakeContext(ctx)
	if err != nil {
		err = explain(err)
		sayWhy(conn.NetConn(), err)
	}
	if !p.greeting.remove(conn.NetConn()) {
		return refuse(metrics.RefusedCrowded, "more than %d handshakes at a time: the oldest were "+
			"dropped", p.limits.Handshakes)
	}
	return err
}

// sayWhy gives a node that was refused time to read the alert that TLS sent: a connection that is
// closed with bytes unread is reset, and takes the alert with it.
func sayWhy(nc net.Conn, err error) {
	var r refusal
	if !errors.As(err, &r) {
		return
	}
	switch r.why {
	case metrics.RefusedCertificate, metrics.RefusedSecret, metrics.RefusedClock,
		metrics.RefusedProtocol:
		_ = nc.SetReadDeadline(time.Now().Add(farewell)) // an error shows at the read
		_, _ = io.CopyN(io.Discard, nc, 64<<10)
	}
}
