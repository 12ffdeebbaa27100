package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// smallRequest is the size in bytes up to which a request is exempt from Limits.InFlightBytes, so that
	// heartbeats get through while large requests wait.
	smallRequest = 64 << 10

	// urgentRequests is the number of in-flight requests allowed beyond Limits.Requests.
	urgentRequests = 16
)

// incoming is the server side of an RPC connection. Responses are sent in completion order.
type incoming struct {
	transport *Transport
	conn      *tls.Conn
	ctx       context.Context // ends with the connection
	slots     chan struct{}   // one per in-flight request
	writeLock chan struct{}   // serializes responses
	from      atomic.Int32    // the calling node, or metadata.Unknown until it identifies itself
}

// serve handles requests until the connection closes.
func (p *Transport) serve(conn *tls.Conn) {
	ctx, cancel := context.WithCancel(p.base)
	in := &incoming{
		transport: p, conn: conn, ctx: ctx,
		slots:     make(chan struct{}, p.limits.Requests+urgentRequests),
		writeLock: make(chan struct{}, 1),
	}
	in.from.Store(int32(metadata.Unknown))
	conn.NetConn().(*bufferedConn).enableReadBuffer()
	var requests sync.WaitGroup
	err := in.read(&requests)
	cancel()
	_ = conn.NetConn().Close() // also aborts a response being written
	requests.Wait()
	in.logIfMalformed(err)
	p.notifyLost(metadata.BrokerID(in.from.Load()))
}

// logIfMalformed logs protocol errors, which indicate a bug in one of the two nodes.
func (in *incoming) logIfMalformed(err error) {
	var malformed protocol.Malformed
	if errors.As(err, &malformed) {
		in.transport.log.Warn("malformed inter-node request; closing connection",
			"from", in.from.Load(), "address", in.conn.RemoteAddr(), "error", err)
	}
}

func (in *incoming) read(requests *sync.WaitGroup) error {
	for {
		frame, release, err := in.next()
		if err != nil {
			return err
		}
		select {
		case in.slots <- struct{}{}:
		case <-in.ctx.Done():
			release()
			return context.Cause(in.ctx)
		}
		requests.Go(func() {
			defer func() {
				release()
				<-in.slots
			}()
			if err := in.handleRequest(frame); err != nil {
				in.logIfMalformed(err)
				_ = in.conn.NetConn().Close() // unblocks read
			}
		})
	}
}

// next reads a request. release returns its share of the memory budget.
func (in *incoming) next() (frame []byte, release func(), err error) {
	p := in.transport
	n, err := readSize(in.conn, p.limits.FrameBytes)
	if err != nil {
		return nil, nil, err
	}
	release = func() {}
	if n > smallRequest {
		claim := min(int64(n), p.limits.InFlightBytes)
		if err = p.memory.Acquire(in.ctx, claim); err != nil {
			return nil, nil, err
		}
		p.stats.InFlightBytes.Add(claim)
		release = func() {
			p.stats.InFlightBytes.Add(-claim)
			p.memory.Release(claim)
		}
	}
	if frame, err = readBody(stallReader{in.conn}, n); err != nil {
		release()
		return nil, nil, err
	}
	_ = in.conn.SetReadDeadline(time.Time{})
	return frame, release, nil
}

// handleRequest processes a request and sends the response. An error closes the connection.
func (in *incoming) handleRequest(frame []byte) error {
	d := protocol.NewDecoder(frame)
	clusterID := in.transport.opt.Store.Image().ClusterID()
	h := protocol.CallHeader{Cluster: clusterID}
	if err := h.Decode(d); err != nil {
		return err
	}
	from := metadata.Unknown
	if id, err := strconv.ParseInt(h.From, 10, 32); err == nil {
		from = metadata.BrokerID(id)
		in.from.Store(int32(id))
	}
	head := protocol.CallResponseHeader{CorrelationID: h.CorrelationID}
	var resp protocol.Message
	err := in.checkDestination(&h, clusterID)
	if err != nil {
		head.WrongNode = true
	} else {
		resp, err = in.dispatch(&h, from, d)
	}
	head.Applied = in.transport.opt.Store.Applied()
	return in.respond(in.encode(head, &h, resp, err))
}

// checkDestination rejects a call meant for another node. Node IDs are unique only within a cluster, so the cluster
// IDs must match too. Calls by address are exempt: JoinCluster reports a cluster mismatch itself.
func (in *incoming) checkDestination(h *protocol.CallHeader, clusterID string) error {
	switch self := in.transport.opt.Store.Self(); {
	case h.To < 0:
	case h.Cluster != "" && clusterID != "" && h.Cluster != clusterID:
		in.transport.recordRejection(in.conn.RemoteAddr().String(), reject(metrics.RejectedCluster,
			"peer belongs to cluster %s, but this node belongs to cluster %s", h.Cluster, clusterID))
		return protocol.Reject(protocol.ErrNetworkException, fmt.Sprintf("reached a node of cluster %s", clusterID))
	case metadata.BrokerID(h.To) != self:
		return protocol.Reject(protocol.ErrNetworkException, fmt.Sprintf("reached node %d", self))
	}
	return nil
}

// dispatch decodes a request and calls its handler.
func (in *incoming) dispatch(h *protocol.CallHeader, from metadata.BrokerID,
	d *protocol.Decoder,
) (protocol.Message, error) {
	p := in.transport
	if h.Key == protocol.ApiVersions {
		return p.apiVersions(), nil
	}
	s, found := p.handlers[h.Key]
	if !found || h.Version < s.min || h.Version > s.max {
		return nil, protocol.ErrUnsupportedVersion
	}
	request := h.Key.NewRequest()
	if err := request.Decode(d, h.Version); err != nil {
		return nil, protocol.Reject(protocol.ErrInvalidRequest, err.Error())
	}
	timeout := p.limits.CallTimeout
	if h.TimeoutMs > 0 {
		timeout = min(timeout, time.Duration(h.TimeoutMs)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(in.ctx, timeout)
	defer cancel()
	return p.handle(ctx, s.handle, from, request)
}

// encode returns the response frame.
func (in *incoming) encode(head protocol.CallResponseHeader, h *protocol.CallHeader,
	resp protocol.Message, err error,
) *protocol.Encoder {
	e := newFrame()
	if err == nil {
		if err = in.encodeResponse(e, &head, h, resp); err == nil {
			return e
		}
		e.Put()
		e = newFrame()
	}
	head.ErrorCode = protocol.Error(protocol.CodeOf(err))
	text, hasText := protocol.TextOf(err)
	if !hasText && head.ErrorCode == protocol.ErrUnknownServerError {
		text = err.Error() // pass on the text of an error that has no code
	}
	head.ErrorText = text
	head.Encode(e)
	return e
}

// encodeResponse encodes resp and fails if it is too large. A panic during encoding counts as a handler panic.
func (in *incoming) encodeResponse(e *protocol.Encoder, head *protocol.CallResponseHeader,
	h *protocol.CallHeader, resp protocol.Message,
) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = in.transport.recordPanic(v, h.Key, metadata.BrokerID(in.from.Load()))
		}
	}()
	head.Encode(e)
	resp.Encode(e, h.Version)
	limit := in.transport.limits.FrameBytes
	if h.Key == protocol.Fetch {
		limit = maxFetchFrame
	}
	if e.Size() > int64(limit) {
		return protocol.Reject(protocol.ErrMessageTooLarge, "response is too large")
	}
	return nil
}

// respond sends a response, one at a time per connection.
func (in *incoming) respond(e *protocol.Encoder) error {
	select {
	case in.writeLock <- struct{}{}:
		defer func() { <-in.writeLock }()
		return send(in.ctx, in.conn, e)
	case <-in.ctx.Done():
		e.Put()
		return context.Cause(in.ctx)
	}
}
