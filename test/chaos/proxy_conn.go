package chaos

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// proxyConn is a client connection and the matching connection to the broker.
type proxyConn struct {
	p              *Proxy
	client, broker net.Conn
	dial           Dialer // of the broker
	done           chan struct{}
	once           sync.Once

	mu       sync.Mutex
	pending  []*proxiedRequest // awaiting a response to the client, in the client's order
	inFlight []*proxiedRequest // awaiting a response from the broker, in send order
}

// proxiedRequest is an in-flight request.
type proxiedRequest struct {
	exchange
	duplicate    bool // an injected copy, whose response is discarded
	dropResponse bool // close the connection instead of responding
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

// run forwards frames until either side closes.
func (l *proxyConn) run() {
	frames := make(chan *proxiedRequest)
	var wg sync.WaitGroup
	wg.Go(func() { defer l.close(); defer close(frames); l.read(frames) })
	wg.Go(func() { defer l.close(); l.forwardResponses() })
	l.forward(frames)
	l.close()
	for range frames { // drain until read returns
	}
	wg.Wait()
}

// read reads the client's requests into frames.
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
		l.enqueue(f)
		fault := l.p.faults.draw(f.key)
		var ok bool
		switch fault.kind {
		case faultReorder:
			ok = l.reorder(f, frames, fault.after)
		case faultDelay:
			ok = l.wait(fault.after) && l.send(f)
		case faultDuplicate:
			again := *f
			again.duplicate = true
			ok = l.send(f) && l.send(&again)
		case faultReplay:
			l.p.wg.Go(func() { l.p.replay(l.dial, f.request, fault.after) })
			ok = l.send(f)
		case faultDropRequest:
			ok = false
		case faultDropResponse:
			f.dropResponse = true
			ok = l.send(f)
		default:
			ok = l.send(f)
		}
		if !ok {
			return
		}
	}
}

// reorder sends the client's next request before f, if one arrives within d.
func (l *proxyConn) reorder(f *proxiedRequest, frames <-chan *proxiedRequest,
	d time.Duration,
) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case next, open := <-frames:
		if !open {
			return false
		}
		l.enqueue(next)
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

func (l *proxyConn) enqueue(f *proxiedRequest) {
	l.mu.Lock()
	l.pending = append(l.pending, f)
	l.mu.Unlock()
}

func (l *proxyConn) send(f *proxiedRequest) bool {
	if !l.p.awaitResume(l) {
		return false
	}
	if l.p.observe != nil && !f.duplicate {
		l.p.observe(&f.exchange)
	}
	l.mu.Lock()
	l.inFlight = append(l.inFlight, f)
	l.mu.Unlock()
	return writeFrame(l.broker, f.request) == nil
}

// forwardResponses reads the broker's responses and delivers them in the client's request order.
func (l *proxyConn) forwardResponses() {
	for {
		b, err := readFrame(l.broker)
		if err != nil || !l.p.awaitResume(l) {
			return
		}
		f := l.nextInFlight()
		if f == nil || f.dropResponse {
			return
		}
		if f.duplicate {
			continue
		}
		f.response = b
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

// deliver writes the responses that are next in the client's order.
func (l *proxyConn) deliver() bool {
	for {
		l.mu.Lock()
		var b []byte
		if len(l.pending) > 0 && l.pending[0].response != nil {
			b, l.pending = l.pending[0].response, l.pending[1:]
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
