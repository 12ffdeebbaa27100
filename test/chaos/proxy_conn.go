package chaos

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// proxyConn is one connection of a client, and the proxy's to the broker for it.
type proxyConn struct {
	p              *Proxy
	client, broker net.Conn
	dial           Dialer // of the broker
	done           chan struct{}
	once           sync.Once

	mu         sync.Mutex
	unanswered []*proxiedRequest // by the client, in its order, unanswered to it
	inFlight   []*proxiedRequest // on the way to the broker and back, in the order they were sent
}

// proxiedRequest is a request under way.
type proxiedRequest struct {
	exchange
	repeat bool // the second of two: its answer is nobody's
	cut    bool // the connection ends instead of the answer
}

func (l *proxyConn) close() {
	l.once.Do(func() {
		close(l.done)
		l.client.Close()
		if l.broker != nil {
			l.broker.Close()
		}
	})
}

// run carries frames until one side is gone.
func (l *proxyConn) run() {
	frames := make(chan *proxiedRequest)
	var wg sync.WaitGroup
	wg.Go(func() { defer l.close(); defer close(frames); l.read(frames) })
	wg.Go(func() { defer l.close(); l.answer() })
	l.forward(frames)
	l.close()
	for range frames { // until read has seen that it is over
	}
	wg.Wait()
}

// read takes the client's requests.
func (l *proxyConn) read(frames chan<- *proxiedRequest) {
	for {
		b, err := readFrame(l.client)
		if err != nil || len(b) < 8 {
			return
		}
		f := &proxiedRequest{exchange: exchange{
			key:     protocol.Key(binary.BigEndian.Uint16(b)),
			version: int16(binary.BigEndian.Uint16(b[2:])), request: b,
		}}
		select {
		case frames <- f:
		case <-l.done:
			return
		}
	}
}

// forward sends requests to the broker, each with the fault that was drawn for it.
func (l *proxyConn) forward(frames <-chan *proxiedRequest) {
	for f := range frames {
		l.ask(f)
		fault := l.p.faults.draw(f.key)
		var ok bool
		switch fault.kind {
		case faultReorder:
			ok = l.overtake(f, frames, fault.after)
		case faultDelay:
			ok = l.wait(fault.after) && l.send(f)
		case faultDuplicate:
			again := *f
			again.repeat = true
			ok = l.send(f) && l.send(&again)
		case faultReplay:
			l.p.wg.Go(func() { l.p.replay(l.dial, f.request, fault.after) })
			ok = l.send(f)
		case faultDropRequest:
			ok = false
		case faultDropResponse:
			f.cut = true
			ok = l.send(f)
		default:
			ok = l.send(f)
		}
		if !ok {
			return
		}
	}
}

// overtake lets the client's next request go first, if one comes within d.
func (l *proxyConn) overtake(f *proxiedRequest, frames <-chan *proxiedRequest,
	d time.Duration,
) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case next, open := <-frames:
		if !open {
			return false
		}
		l.ask(next)
		return l.send(next) && l.send(f)
	case <-timer.C:
		return l.send(f)
	case <-l.done:
		return false
	}
}

func (l *proxyConn) wait(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.done:
		return false
	}
}

func (l *proxyConn) ask(f *proxiedRequest) {
	l.mu.Lock()
	l.unanswered = append(l.unanswered, f)
	l.mu.Unlock()
}

func (l *proxyConn) send(f *proxiedRequest) bool {
	if !l.p.pass(l) {
		return false
	}
	if l.p.observe != nil && !f.repeat {
		l.p.observe(&f.exchange)
	}
	l.mu.Lock()
	l.inFlight = append(l.inFlight, f)
	l.mu.Unlock()
	return writeFrame(l.broker, f.request) == nil
}

// answer takes the broker's answers and gives the client those it waits for, in the order in which
// it asked.
func (l *proxyConn) answer() {
	for {
		b, err := readFrame(l.broker)
		if err != nil || !l.p.pass(l) {
			return
		}
		f := l.nextInFlight()
		if f == nil || f.cut {
			return
		}
		if f.repeat {
			continue
		}
		f.answer = b
		if l.p.observe != nil {
			l.p.observe(&f.exchange)
		}
		if !l.deliver() {
			return
		}
	}
}

func (l *proxyConn) nextInFlight() *proxiedRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.inFlight) == 0 {
		return nil
	}
	f := l.inFlight[0]
	l.inFlight = l.inFlight[1:]
	return f
}

// deliver writes the answers that are next in the client's order.
func (l *proxyConn) deliver() bool {
	for {
		l.mu.Lock()
		var b []byte
		if len(l.unanswered) > 0 && l.unanswered[0].answer != nil {
			b, l.unanswered = l.unanswered[0].answer, l.unanswered[1:]
		}
		l.mu.Unlock()
		if b == nil {
			return true
		}
		if writeFrame(l.client, b) != nil {
			return false
		}
	}
}

func readFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, b)
	return b, err
}

func writeFrame(w io.Writer, b []byte) error {
	var size [4]byte
	binary.BigEndian.PutUint32(size[:], uint32(len(b)))
	buffers := net.Buffers{size[:], b}
	_, err := buffers.WriteTo(w)
	return err
}
