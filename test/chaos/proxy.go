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

// Proxy stands between clients and brokers, knows where each request and each answer ends, and
// does to them what its faults say. Clients dial it whatever address a broker gives them
// (dialOnly, Dial), so that nothing is rewritten.
type Proxy struct {
	brokers   []string
	listeners []net.Listener // one for each broker
	faults    *RequestFaults // nil passes everything on
	// nil, or called for each request before the broker has it, and for each answer before the
	// client has it
	observe func(*exchange)
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu    sync.Mutex
	conns map[*proxyConn]struct{}
	gate  chan struct{} // closed while frames pass, open while the proxy is paused
}

// exchange is a request with its answer.
type exchange struct {
	key             protocol.Key
	version         int16
	request, answer []byte      // frames without their lengths; answer is nil while there is none
	event           *GroupEvent // what an observer makes of the request
}

// NewProxy begins to accept. Without faults everything passes; observe may be nil.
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

// Addr is where clients connect to the first broker.
func (p *Proxy) Addr() string { return p.listeners[0].Addr().String() }

// Dial connects to the broker that has an address.
func (p *Proxy) Dial(ctx context.Context, network, broker string) (net.Conn, error) {
	for i, addr := range p.brokers {
		if addr == broker {
			return new(net.Dialer).DialContext(ctx, network, p.listeners[i].Addr().String())
		}
	}
	return nil, fmt.Errorf("%s isn't a broker of this proxy", broker)
}

// Close cuts all connections, takes no more, and waits until nothing runs.
func (p *Proxy) Close() {
	p.cancel()
	for _, l := range p.listeners {
		l.Close()
	}
	p.Cut()
	p.wg.Wait()
}

// Cut closes all connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.conns {
		l.close()
	}
}

// Pause holds all frames in both directions back until resume.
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

// pass waits while the proxy is paused. False: the proxy or the link is closed.
func (p *Proxy) pass(l *proxyConn) bool {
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
	if !p.pass(l) {
		return
	}
	// A client that is refused at once takes the broker for one that speaks TLS, and gives up: a
	// cut is a reset, and while the only broker is down a connection waits.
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

// sleep waits. False: the proxy is closed.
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

// replay sends a request once more, on a connection of its own, as one does that was stuck in the
// network.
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
		_, _ = readFrame(nc) // nobody wants to know
	}
}
