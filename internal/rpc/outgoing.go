package rpc

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/timing"
)

const (
	// A connection with calls in hand ends when nothing has come for so many of these intervals,
	// though the other node was asked for a sign of life.
	signInterval = time.Second
	maxSilence   = 6
)

// errNoAnswer says that nobody knows whether a request was carried out.
var errNoAnswer = fmt.Errorf("no answer, the request may have been carried out: %w",
	protocol.ErrRequestTimedOut)

// errSpare ends a connection that nobody needs.
var errSpare = errors.New("the connection isn't needed any more")

// outgoing is a connection by which this node calls another.
type outgoing struct {
	plane    *Plane
	conn     *tls.Conn
	versions versions      // that the other node answers
	slots    chan struct{} // one for each call that waits for its answer, urgent ones apart
	queue    chan *call    // to be sent
	done     chan struct{} // closed when the connection has ended
	link     *link
	heard    atomic.Uint64 // counts what comes

	opened       time.Time
	lastTransfer atomic.Int64 // when part of a large response last arrived, in nanoseconds since opened

	mu      sync.Mutex
	pending map[int32]*call // by correlation id; nil when the connection has ended
	last    int32           // correlation id
	err     error           // why the connection has ended
}

// call is a request and who waits for its answer.
type call struct {
	out    *protocol.Encoder // the sender's, once state is sent
	state  atomic.Int32
	urgent bool
	answer chan *protocol.Frame // takes one
}

// The states of a call.
const (
	queued    = iota
	sent      // it may have reached the other node
	withdrawn // it never will
)

// open connects to the node at the end of a link and asks for its versions.
func (l *link) open() (*outgoing, error) {
	p := l.plane
	conn, versions, err := p.connectCalls(p.base, l.way.address)
	if err != nil {
		return nil, err
	}
	conn.NetConn().(*wire).readAhead()
	return &outgoing{
		plane: p, link: l, conn: conn, versions: versions, opened: time.Now(),
		pending: make(map[int32]*call),
		slots:   make(chan struct{}, p.limits.Requests),
		queue:   make(chan *call, p.limits.Requests+urgentRequests),
		done:    make(chan struct{}),
	}, nil
}

// run reads and sends until the connection ends, and returns why it did.
func (o *outgoing) run() error {
	var sender sync.WaitGroup
	sender.Go(func() {
		if err := o.send(); err != nil {
			o.end(err)
		}
	})
	o.end(o.read())
	sender.Wait()
	o.plane.hangUp(o.conn)
	return o.err
}

// end tells all callers that wait. The first reason given counts. The link forgets the connection
// first, so a caller that tries again gets another one.
func (o *outgoing) end(err error) {
	o.link.forget(o)
	o.mu.Lock()
	first := o.pending != nil
	if first {
		o.pending, o.err = nil, err
		close(o.done)
	}
	o.mu.Unlock()
	if first {
		_ = o.conn.NetConn().Close()
	}
}

// Read implements io.Reader, and counts that something came.
func (o *outgoing) Read(b []byte) (int, error) {
	n, err := o.conn.Read(b)
	if n > 0 {
		o.heard.Add(1)
	}
	return n, err
}

func (o *outgoing) read() error {
	limit := o.plane.limits.FrameBytes
	if o.link.way.bulk {
		limit = maxFetchFrame
	}
	for {
		n, err := readSize(o, limit)
		if err != nil {
			return err
		}
		frame := protocol.GetFrame(n) // at once: this node has asked for it
		var body io.Reader = o
		if n > maxRecord { // keepalive responses are not progress
			body = transferReader{o}
		}
		if _, err := io.ReadFull(body, frame.Bytes()); err != nil {
			return fmt.Errorf("within a frame: %w", err)
		}
		id := int32(binary.BigEndian.Uint32(frame.Bytes()))
		if c := o.forget(id); c != nil {
			c.answer <- frame
		} else {
			frame.Release() // a sign of life
		}
	}
}

// forget takes a call out of those in hand; nil when it isn't there.
func (o *outgoing) forget(id int32) *call {
	o.mu.Lock()
	c := o.pending[id]
	delete(o.pending, id)
	o.mu.Unlock()
	if c != nil && !c.urgent {
		<-o.slots
	}
	return c
}

// send sends what is queued, and watches for silence.
func (o *outgoing) send() error {
	tick := time.NewTimer(timing.In(signInterval))
	defer tick.Stop()
	var w watch
	for {
		select {
		case c := <-o.queue:
			if !c.state.CompareAndSwap(queued, sent) {
				continue
			}
			if err := send(o.plane.base, o.conn, c.out); err != nil {
				return err
			}
		case <-tick.C:
			tick.Reset(timing.In(signInterval))
			if err := o.look(&w); err != nil {
				return err
			}
		case <-o.done:
			return nil
		}
	}
}

// watch is what a connection's sender saw at each signInterval.
type watch struct {
	idle   int    // intervals without a call in hand
	silent int    // intervals in which calls waited and nothing came
	heard  uint64 // outgoing.heard at the last one
}

// look returns why a connection is to end, if it is. It asks a silent node for a sign of life.
func (o *outgoing) look(w *watch) error {
	heard := o.heard.Load()
	switch {
	case !o.waiting():
		w.idle, w.silent = w.idle+1, 0
		if o.link.spare(w.idle) {
			return errSpare
		}
		return nil
	case heard != w.heard:
		w.idle, w.silent, w.heard = 0, 0, heard
		return nil
	}
	w.idle, w.silent = 0, w.silent+1
	if w.silent >= maxSilence {
		return fmt.Errorf("the node was silent for %v", maxSilence*signInterval)
	}
	return send(o.plane.base, o.conn, o.plane.versionsRequest())
}

// waiting reports whether a call is in hand.
func (o *outgoing) waiting() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.pending) > 0
}
