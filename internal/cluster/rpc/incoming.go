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

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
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
	conn      *frameConn
	ctx       context.Context // ends with the connection
	slots     chan struct{}   // one per in-flight request
	writeLock chan struct{}   // serializes responses
	from      atomic.Int32    // the calling node, or metadata.Unknown until it identifies itself
}

// serve handles requests until the connection closes.
func (p *Transport) serve(conn *tls.Conn) {
	ctx, cancel := context.WithCancel(p.base)
	in := &incoming{
		transport: p, conn: &frameConn{conn, conn.NetConn().(*bufferedConn)}, ctx: ctx,
		slots:     make(chan struct{}, p.limits.Requests+urgentRequests),
		writeLock: make(chan struct{}, 1),
	}
	in.from.Store(int32(metadata.Unknown))
	var requests sync.WaitGroup
	var err error
	if conn.ConnectionState().NegotiatedProtocol == unencryptedProtocol {
		err = in.stopEncrypting()
	}
	if err == nil {
		err = in.read(&requests)
	}
	cancel()
	_ = conn.NetConn().Close() // also aborts a response being written
	requests.Wait()
	in.logIfMalformed(err)
	p.notifyLost(metadata.BrokerID(in.from.Load()))
}

// stopEncrypting serves the first request, which is ApiVersions, and then bypasses TLS. The peer waits for the
// response, so TLS has not read ahead.
func (in *incoming) stopEncrypting() error {
	r, err := in.next()
	if err != nil {
		return err
	}
	defer in.release(r)
	if r.Key != protocol.ApiVersions {
		return protocol.Malformed("first request is not ApiVersions")
	}
	err = in.handleRequest(r)
	in.conn.Conn = in.conn.socket
	in.transport.log.Info("replicating to follower without encryption", "follower", r.from, "address", in.conn.RemoteAddr())
	return err
}

// abort closes the connection after an error, which unblocks read.
func (in *incoming) abort(err error) {
	in.logIfMalformed(err)
	_ = in.conn.socket.Close()
}

// logIfMalformed logs protocol errors, which indicate a bug in one of the two nodes.
func (in *incoming) logIfMalformed(err error) {
	var malformed protocol.Malformed
	if errors.As(err, &malformed) {
		in.transport.log.Warn("malformed inter-node request; closing connection",
			"from", in.from.Load(), "address", in.conn.RemoteAddr(), "error", err)
	}
}

// request is a request whose header has been decoded.
type request struct {
	protocol.CallHeader
	from      metadata.BrokerID // metadata.Unknown if the caller has no ID yet
	body      *protocol.Decoder
	claim     int64 // bytes of Limits.InFlightBytes that it holds
	wrongNode error // why it is meant for another node, or nil
}

// read serves Fetch requests itself, and every other request on a new goroutine.
func (in *incoming) read(requests *sync.WaitGroup) error {
	for {
		r, err := in.next()
		if err != nil {
			return err
		}
		if r.Key == protocol.Fetch && in.transport.handleFetch != nil {
			err = in.serveFetch(r)
			in.release(r)
			if err != nil {
				return err
			}
			continue
		}
		select {
		case in.slots <- struct{}{}:
		case <-in.ctx.Done():
			in.release(r)
			return context.Cause(in.ctx)
		}
		requests.Go(func() {
			defer func() {
				in.release(r)
				<-in.slots
			}()
			if err := in.handleRequest(r); err != nil {
				in.abort(err)
			}
		})
	}
}

// next reads a request and decodes its header. The caller must release it.
func (in *incoming) next() (*request, error) {
	p := in.transport
	n, err := readSize(in.conn, p.limits.FrameBytes)
	if err != nil {
		return nil, err
	}
	r := &request{from: metadata.Unknown}
	if n > smallRequest {
		claim := min(int64(n), p.limits.InFlightBytes)
		if err = p.memory.Acquire(in.ctx, claim); err != nil {
			return nil, err
		}
		r.claim = claim
		p.stats.InFlightBytes.Add(claim)
	}
	frame, err := readBody(stallReader{in.conn}, n)
	if err == nil {
		_ = in.conn.SetReadDeadline(time.Time{})
		err = in.decodeHeader(r, frame)
	}
	if err != nil {
		in.release(r)
		return nil, err
	}
	return r, nil
}

// release returns a request's share of the memory budget.
func (in *incoming) release(r *request) {
	r.body = nil
	if r.claim > 0 {
		in.transport.stats.InFlightBytes.Add(-r.claim)
		in.transport.memory.Release(r.claim)
	}
}

// decodeHeader fills in r from its frame. An error closes the connection.
func (in *incoming) decodeHeader(r *request, frame []byte) error {
	clusterID := in.transport.clusterName()
	r.body, r.Cluster = protocol.NewDecoder(frame), clusterID
	if err := r.Decode(r.body); err != nil {
		return err
	}
	if in.conn.unencrypted() && r.Key != protocol.Fetch && r.Key != protocol.ApiVersions {
		return protocol.Malformed(fmt.Sprintf("%v request on an unencrypted connection", r.Key))
	}
	if id, err := strconv.ParseInt(r.From, 10, 32); err == nil {
		r.from = metadata.BrokerID(id)
	}
	if known := metadata.BrokerID(in.from.Load()); in.conn.unencrypted() && r.from != known {
		return protocol.Malformed(fmt.Sprintf("request from node %d on the unencrypted connection of node %d", r.from, known))
	}
	if r.from != metadata.Unknown {
		in.from.Store(int32(r.from))
	}
	r.wrongNode = in.checkDestination(&r.CallHeader, clusterID)
	return nil
}

// handleRequest processes a request and sends the response. An error closes the connection.
func (in *incoming) handleRequest(r *request) error {
	resp, err := in.dispatch(r)
	return in.respond(r, resp, err)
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

// decode returns the body of a request, or the error to respond with.
func (in *incoming) decode(r *request) (protocol.Message, error) {
	if r.wrongNode != nil {
		return nil, r.wrongNode
	}
	if s, found := in.transport.handlers[r.Key]; !found || r.Version < s.min || r.Version > s.max {
		return nil, protocol.ErrUnsupportedVersion
	}
	m := r.Key.NewRequest()
	if err := m.Decode(r.body, r.Version); err != nil {
		return nil, protocol.Reject(protocol.ErrInvalidRequest, err.Error())
	}
	return m, nil
}

// dispatch decodes a request and calls its handler.
func (in *incoming) dispatch(r *request) (protocol.Message, error) {
	p := in.transport
	if r.Key == protocol.ApiVersions && r.wrongNode == nil {
		return p.apiVersions(), nil
	}
	m, err := in.decode(r)
	if err != nil {
		return nil, err
	}
	timeout := p.limits.CallTimeout
	if r.TimeoutMs > 0 {
		timeout = min(timeout, time.Duration(r.TimeoutMs)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(in.ctx, timeout)
	defer cancel()
	ctx = WithRequestID(WithTenant(ctx, r.Tenant), r.RequestID)
	return p.handle(ctx, p.handlers[r.Key].handle, r.from, m)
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

// respond sends resp, or err if it is not nil. Responses are sent one at a time per connection.
func (in *incoming) respond(r *request, resp protocol.Message, err error) error {
	e := in.encode(protocol.CallResponseHeader{
		CorrelationID: r.CorrelationID, WrongNode: r.wrongNode != nil, Applied: in.transport.opt.Store.Applied(),
	}, &r.CallHeader, resp, err)
	select {
	case in.writeLock <- struct{}{}:
		defer func() { <-in.writeLock }()
		return in.conn.send(in.ctx, e)
	case <-in.ctx.Done():
		e.Put()
		return context.Cause(in.ctx)
	}
}
