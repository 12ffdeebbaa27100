package chaos

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Proxy sits between clients and brokers, parses request and response frames, and injects faults into them. Clients
// dial it regardless of the advertised broker address (see dialOnly and Dial), so it does not rewrite responses.
type Proxy struct {
	brokers   []string
	listeners []net.Listener // one for each broker
	faults    *RequestFaults // nil injects no faults
	// observe, if not nil, is called for each request and response before it is forwarded.
	observe func(*exchange)
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu    sync.Mutex
	conns map[*proxyConn]struct{}
	gate  chan struct{} // closed while frames pass, open while the proxy is paused
}

// exchange is a request and its response.
type exchange struct {
	key               protocol.Key
	version           int16
	request, response []byte      // without length prefixes; response is nil until it arrives
	event             *GroupEvent // the observer's event for the request
}

// NewProxy starts a proxy for brokers. Both m and observe may be nil.
func NewProxy(t *testing.T, brokers []string, m *RequestFaults, observe func(*exchange)) *Proxy {
	p := &Proxy{
		brokers: brokers, faults: m, observe: observe, conns: map[*proxyConn]struct{}{},
		gate: make(chan struct{}),
	}
	close(p.gate)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	t.Cleanup(p.Close)
	for _, broker := range brokers {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		Must(t, err)
		p.listeners = append(p.listeners, l)
		p.wg.Go(func() { p.accept(l, TCP(broker)) })
	}
	return p
}

// Addr returns the proxy address of the first broker.
func (p *Proxy) Addr() string { return p.listeners[0].Addr().String() }

// Dial connects through the proxy to the broker with the given address. It fails if the address is not one of the
// proxy's brokers, or if the connection to the proxy fails.
func (p *Proxy) Dial(ctx context.Context, network, broker string) (net.Conn, error) {
	for i, addr := range p.brokers {
		if addr == broker {
			return new(net.Dialer).DialContext(ctx, network, p.listeners[i].Addr().String())
		}
	}
	return nil, fmt.Errorf("%s isn't a broker of this proxy", broker)
}

// Close closes the listeners and all connections, and waits for the proxy's goroutines.
func (p *Proxy) Close() {
	p.cancel()
	for _, l := range p.listeners {
		l.Close()
	}
	p.CloseConnections()
	p.wg.Wait()
}

// CloseConnections closes all open connections.
func (p *Proxy) CloseConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.conns {
		l.close()
	}
}

// Pause holds all frames in both directions until Resume.
func (p *Proxy) Pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gate = make(chan struct{})
}

// Resume lets frames pass again.
func (p *Proxy) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.gate)
}

// awaitResume blocks while the proxy is paused. It returns false if the proxy or the connection is closed.
func (p *Proxy) awaitResume(l *proxyConn) bool {
	p.mu.Lock()
	gate := p.gate
	p.mu.Unlock()
	select {
	case <-gate:
		return true
	case <-l.done:
	case <-p.ctx.Done():
	}
	return false
}

func (p *Proxy) accept(l net.Listener, broker Dialer) {
	for {
		nc, err := l.Accept()
		if err != nil {
			return
		}
		p.wg.Go(func() { p.serve(nc, broker) })
	}
}

func (p *Proxy) serve(client net.Conn, dial Dialer) {
	defer client.Close()
	l := &proxyConn{p: p, client: client, dial: dial, done: make(chan struct{})}
	if !p.awaitResume(l) {
		return
	}
	// A client whose connection is closed immediately assumes that the broker requires TLS and gives up. So close
	// with a reset, and hold the connection while the only broker is down.
	_ = client.(*net.TCPConn).SetLinger(0)
	for {
		broker, err := dial()
		if err == nil {
			l.broker = broker
			break
		}
		if len(p.brokers) > 1 || !p.sleep(50*time.Millisecond) {
			return
		}
	}
	p.mu.Lock()
	p.conns[l] = struct{}{}
	p.mu.Unlock()
	if p.ctx.Err() == nil {
		l.run()
	}
	l.close()
	p.mu.Lock()
	delete(p.conns, l)
	p.mu.Unlock()
}

// sleep waits for d. It returns false if the proxy is closed first.
func (p *Proxy) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-p.ctx.Done():
		return false
	}
}

// replay resends a request on a new connection after a delay, as if it had been stuck in the network.
func (p *Proxy) replay(dial Dialer, request []byte, after time.Duration) {
	if !p.sleep(after) {
		return
	}
	nc, err := dial()
	if err != nil {
		return
	}
	defer nc.Close()
	stop := context.AfterFunc(p.ctx, func() { nc.Close() })
	defer stop()
	_ = nc.SetDeadline(time.Now().Add(CallTimeout))
	if writeFrame(nc, request) == nil {
		_, _ = readFrame(nc) // discard the response
	}
}
