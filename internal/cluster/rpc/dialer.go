package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// lookupGrace is how long a lookup may take before dials use the previous result instead.
	lookupGrace = 100 * time.Millisecond
	// fallbackDelay is the head start of one address over the next (RFC 8305).
	fallbackDelay = 250 * time.Millisecond
)

// Dialer opens connections without letting slow DNS consume the caller's timeout. A dial starts a lookup,
// or joins the one in flight. The lookup outlives the dial, so a retry benefits from it. While DNS is slow
// or failing, dials use the last known addresses (as in RFC 8767). A Dialer is safe for concurrent use. It
// keeps one entry per host name indefinitely.
type Dialer struct {
	// LookupHost returns at least one address or an error, and must time out by itself.
	LookupHost func(host string) ([]string, error)
	// DialIP connects to an ip:port address.
	DialIP func(ctx context.Context, network, addr string) (net.Conn, error)

	mu      sync.Mutex
	lookups map[string]*lookup // the latest for each host
}

// lookup is one resolution of a host name.
type lookup struct {
	started time.Time
	cached  []string      // last known addresses when it started
	done    chan struct{} // closed once ips and err are set
	ips     []string      // equals cached after a temporary failure
	err     error
}

// Dial connects to a host:port address. It implements Options.Dial.
//
// It fails if addr is malformed, if ctx ends during the lookup, or if the lookup fails and no address is cached. If no
// address accepts the connection, it returns DialIP's error for the first one. That error cannot be matched if the
// addresses came from the cache.
func (d *Dialer) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return d.DialIP(ctx, network, addr)
	}
	l := d.startLookup(host)
	var grace <-chan time.Time
	if len(l.cached) > 0 {
		grace = time.After(lookupGrace - time.Since(l.started))
	}
	select {
	case <-ctx.Done():
		return nil, fmt.Errorf("lookup %s: %w", host, context.Cause(ctx))
	case <-l.done:
		if l.err == nil {
			return d.dialAny(ctx, network, l.ips, port)
		}
		if len(l.ips) == 0 {
			return nil, l.err
		}
	case <-grace:
	}
	conn, err := d.dialAny(ctx, network, l.cached, port)
	if err != nil {
		// Not wrapped: the node may have moved, so ECONNREFUSED must not make Probe report it dead.
		return nil, fmt.Errorf("cached address of %s: %s", host, describeNetError(err))
	}
	return conn, nil
}

// startLookup returns the lookup in flight for host, starting one if necessary.
func (d *Dialer) startLookup(host string) *lookup {
	d.mu.Lock()
	defer d.mu.Unlock()
	var cached []string
	if last := d.lookups[host]; last != nil {
		select {
		case <-last.done:
			cached = last.ips
		default:
			return last
		}
	}
	l := &lookup{started: time.Now(), cached: cached, done: make(chan struct{})}
	if d.lookups == nil {
		d.lookups = make(map[string]*lookup)
	}
	d.lookups[host] = l
	go func() {
		defer close(l.done)
		l.ips, l.err = d.LookupHost(host)
		var dns *net.DNSError
		if notFound := errors.As(l.err, &dns) && dns.IsNotFound; l.err != nil && !notFound {
			l.ips = cached
		}
	}()
	return l
}

// dialAny returns the first connection established to any of ips, or the error of the first address. Each
// attempt starts when the previous one has failed or taken fallbackDelay.
func (d *Dialer) dialAny(ctx context.Context, network string, ips []string, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var attempts sync.WaitGroup
	winner := make(chan net.Conn, 1)
	errs := make([]error, len(ips))
	for i := 0; i < len(ips) && len(winner) == 0; i++ {
		done := make(chan struct{})
		attempts.Go(func() {
			defer close(done)
			conn, err := d.DialIP(ctx, network, net.JoinHostPort(ips[i], port))
			if err != nil {
				errs[i] = err
				return
			}
			select {
			case winner <- conn:
				cancel()
			default:
				_ = conn.Close()
			}
		})
		select {
		case <-done:
		case <-time.After(fallbackDelay):
		}
	}
	attempts.Wait()
	if len(winner) == 0 {
		return nil, errs[0]
	}
	return <-winner, nil
}
