package rpc

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Every acknowledged record waits for a Fetch round trip to each follower, and waking a goroutine on an idle node
// costs more than handling the request. Both sides therefore handle Fetch on the goroutine that reads the connection.

// A Fetcher sends a follower's Fetch requests.
type Fetcher interface {
	// Fetch sends request to a leader, passes the response to next, and repeats with the request that next returns.
	// It returns nil once next returns nil, and otherwise an error like those of Caller.Call. A request times out if
	// no data arrives for its MaxWaitMs plus 10 seconds; a response may take arbitrarily long to transfer.
	//
	// next may run on another goroutine, but not after Fetch has returned.
	Fetch(ctx context.Context, to metadata.BrokerID, request *protocol.FetchRequest, next NextFetch) error
}

// NextFetch processes a response and returns the next request, or nil. response aliases frame, which may be nil. The
// next response overwrites frame unless it is retained. Other responses to the same fetcher wait until it returns.
type NextFetch func(response *protocol.FetchResponse, frame *protocol.Frame) *protocol.FetchRequest

// A FetchHandler serves a follower's Fetch request. Further requests of that fetcher wait until it returns, so it
// must not wait for records. It calls respond exactly once, at any time and on any goroutine. respond unpins the
// records, and blocks until the response is written or the connection has failed.
type FetchHandler func(from metadata.BrokerID, request *protocol.FetchRequest, respond func(*protocol.FetchResponse))

// HandleFetch sets the handler of Fetch requests. It must be called before Run.
func (p *Transport) HandleFetch(h FetchHandler) {
	p.Handle(protocol.Fetch, func(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
		return nil, protocol.ErrInvalidRequest // only Call on the local node gets here
	})
	p.handleFetch = h
}

// Fetch implements Fetcher. Each FetcherIndex has its own connection to each node, so that large responses delay neither
// heartbeats nor other fetchers. It fails as described at Fetcher.Fetch.
func (p *Transport) Fetch(ctx context.Context, to metadata.BrokerID, request *protocol.FetchRequest, next NextFetch) error {
	l, err := p.linkToNode(to, forFetches, request.FetcherIndex)
	if err != nil {
		return err
	}
	p.beginCall()
	defer func() { p.endCall(err) }()
	conn, err := l.get(ctx)
	if err == nil {
		loop := &fetchLoop{conn: conn, to: to, next: next, owner: make(chan struct{}, 1), done: make(chan error, 1)}
		err = loop.run(ctx, request)
	}
	if err != nil {
		return fmt.Errorf("node %d: %w", to, err)
	}
	return nil
}

// fetchLoop is a call of Transport.Fetch. After the first request, the connection's reader drives it.
type fetchLoop struct {
	conn    *outgoing
	to      metadata.BrokerID
	version int16
	next    NextFetch
	owner   chan struct{} // semaphore held while next runs, and permanently once run has returned
	stopped chan struct{} // closed when run has acquired owner
	done    chan error    // receives the result if the reader ends the loop

	sentAt  atomic.Int64 // of the latest request; see outgoing.now
	timeout atomic.Int64 // of the latest request, in nanoseconds
}

// run sends the first request and blocks until the loop ends.
func (l *fetchLoop) run(ctx context.Context, request *protocol.FetchRequest) (err error) {
	if l.version, err = l.conn.versions.negotiate(protocol.Fetch); err != nil {
		return err
	}
	l.stopped = make(chan struct{})
	defer func() {
		l.owner <- struct{}{}
		close(l.stopped)
	}()
	if err := l.send(request); err != nil {
		return err
	}
	for {
		remaining := l.remaining()
		if remaining <= 0 {
			return fmt.Errorf("%w (no progress)", ErrNoResponse)
		}
		select {
		case <-time.After(min(remaining, stallTimeout)): // a later request may have a shorter timeout
		case err := <-l.done:
			return err
		case <-l.conn.done:
			return fmt.Errorf("%w (connection closed: %v)", ErrNoResponse, l.conn.err)
		case <-ctx.Done():
			return fmt.Errorf("%w (%v)", ErrNoResponse, context.Cause(ctx))
		}
	}
}

// remaining returns the time until the latest request times out. Progress of any response counts, because the
// request's own may be queued behind it.
func (l *fetchLoop) remaining() time.Duration {
	if l.conn.delivering.Load() {
		return stallTimeout
	}
	return time.Duration(max(l.sentAt.Load(), l.conn.lastTransfer.Load()) + l.timeout.Load() - l.conn.now())
}

// send sends a request without waiting for the response. A fetch takes no in-flight slot, because a fetcher has at
// most two.
func (l *fetchLoop) send(request *protocol.FetchRequest) error {
	l.timeout.Store(int64(time.Duration(request.MaxWaitMs)*time.Millisecond + stallTimeout))
	l.sentAt.Store(l.conn.now())
	c := &call{urgent: true, loop: l}
	if _, err := l.conn.prepare(c, l.to, request, l.version, 0, origin{}); err != nil {
		return err
	}
	l.conn.sendOrQueue(c)
	return nil
}

// deliver passes a response to next and sends the following request. It releases frame.
func (l *fetchLoop) deliver(frame *protocol.Frame) {
	defer frame.Release()
	select {
	case l.owner <- struct{}{}:
		defer func() { <-l.owner }()
	case <-l.stopped:
		return
	}
	response, err := decodeResponse(frame.Bytes(), protocol.Fetch, l.version)
	if err == nil {
		if request := l.next(response.Message.(*protocol.FetchResponse), frame); request != nil {
			l.conn.transport.stats.Calls.Inc()
			if err = l.send(request); err == nil {
				return
			}
		}
	}
	l.done <- err
}

// serveFetch decodes a Fetch request and passes it to the handler. An error closes the connection.
func (in *incoming) serveFetch(r *request) (err error) {
	m, err := in.decode(r)
	if err != nil {
		return in.respond(r, nil, err)
	}
	defer func() {
		if v := recover(); v != nil {
			err = in.transport.recordPanic(v, protocol.Fetch, r.from)
		}
	}()
	in.transport.handleFetch(r.from, m.(*protocol.FetchRequest), func(response *protocol.FetchResponse) {
		if err := in.respond(r, response, nil); err != nil {
			in.abort(err)
		}
	})
	return nil
}
