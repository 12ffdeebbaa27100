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
	// smallRequest is the size in bytes up to which a request needs no part of
	// Limits.InFlightBytes: heartbeats get through when large requests queue.
	smallRequest = 64 << 10

	// urgentRequests are those that a node may have in hand beyond Limits.Requests.
	urgentRequests = 16
)

// incoming is a connection by which another node calls this one. Its requests are answered as they
// are done, not in order.
type incoming struct {
	plane *Plane
	conn  *tls.Conn
	ctx   context.Context // ends with the connection
	slots chan struct{}   // one for each request in hand
	turn  chan struct{}   // of who writes: one answer at a time
	from  atomic.Int32    // the node that calls; metadata.Unknown until it says so
}

// serve answers a node's calls until its connection ends.
func (p *Plane) serve(conn *tls.Conn) {
	ctx, cancel := context.WithCancel(p.base)
	in := &incoming{
		plane: p, conn: conn, ctx: ctx,
		slots: make(chan struct{}, p.limits.Requests+urgentRequests),
		turn:  make(chan struct{}, 1),
	}
	in.from.Store(int32(metadata.Unknown))
	conn.NetConn().(*wire).readAhead()
	var requests sync.WaitGroup
	err := in.read(&requests)
	cancel()
	_ = conn.NetConn().Close() // an answer that is being written ends, too
	requests.Wait()
	in.explain(err)
	p.lost(metadata.BrokerID(in.from.Load()))
}

// explain logs why a connection ends, if that is a bug of one of the two nodes.
func (in *incoming) explain(err error) {
	var malformed protocol.Malformed
	if errors.As(err, &malformed) {
		in.plane.log.Warn("a node sent what can't be read, closing its connection",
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
			if err := in.answer(frame); err != nil {
				in.explain(err)
				_ = in.conn.NetConn().Close() // read returns
			}
		})
	}
}

// next reads a request. release gives its memory back.
func (in *incoming) next() (frame []byte, release func(), err error) {
	p := in.plane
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

// answer carries a request out and sends the response. An error ends the connection.
func (in *incoming) answer(frame []byte) error {
	d := protocol.NewDecoder(frame)
	own := in.plane.opt.Store.Image().ClusterID()
	h := protocol.CallHeader{Cluster: own}
	if err := h.Decode(d); err != nil {
		return err
	}
	from := metadata.Unknown
	if id, err := strconv.ParseInt(h.From, 10, 32); err == nil {
		from = metadata.BrokerID(id)
		in.from.Store(int32(id))
	}
	head := protocol.AnswerHeader{CorrelationID: h.CorrelationID}
	var resp protocol.Message
	err := in.checkAddressee(&h, own)
	if err != nil {
		head.Elsewhere = true
	} else {
		resp, err = in.carryOut(&h, from, d)
	}
	head.Applied = in.plane.opt.Store.Applied()
	return in.respond(in.encode(head, &h, resp, err))
}

// checkAddressee refuses a call that is meant for another node. Ids are unique only within a cluster, so the
// clusters must match too. Calls by address pass: JoinCluster has its own answer for another cluster.
func (in *incoming) checkAddressee(h *protocol.CallHeader, own string) error {
	switch self := in.plane.opt.Store.Self(); {
	case h.To < 0:
	case h.Cluster != "" && own != "" && h.Cluster != own:
		in.plane.refused(in.conn.RemoteAddr().String(), refuse(metrics.RefusedCluster,
			"it is a node of the cluster %s, and this cluster is %s", h.Cluster, own))
		return protocol.Refuse(protocol.ErrNetworkException, fmt.Sprintf("a node of the cluster %s is there", own))
	case metadata.BrokerID(h.To) != self:
		return protocol.Refuse(protocol.ErrNetworkException, fmt.Sprintf("node %d is there", self))
	}
	return nil
}

// carryOut decodes a request and calls its handler.
func (in *incoming) carryOut(h *protocol.CallHeader, from metadata.BrokerID,
	d *protocol.Decoder,
) (protocol.Message, error) {
	p := in.plane
	if h.Key == protocol.ApiVersions {
		return p.answered(), nil
	}
	s, found := p.handlers[h.Key]
	if !found || h.Version < s.min || h.Version > s.max {
		return nil, protocol.ErrUnsupportedVersion
	}
	request := h.Key.NewRequest()
	if err := request.Decode(d, h.Version); err != nil {
		return nil, protocol.Refuse(protocol.ErrInvalidRequest, err.Error())
	}
	timeout := p.limits.CallTimeout
	if h.TimeoutMs > 0 {
		timeout = min(timeout, time.Duration(h.TimeoutMs)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(in.ctx, timeout)
	defer cancel()
	return p.handle(ctx, s.handle, from, request)
}

// encode returns the frame of an answer.
func (in *incoming) encode(head protocol.AnswerHeader, h *protocol.CallHeader,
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
	text, told := protocol.TextOf(err)
	if !told && head.ErrorCode == protocol.ErrUnknownServerError {
		text = err.Error() // an error without a code: it is told as it is
	}
	head.ErrorText = text
	head.Encode(e)
	return e
}

// encodeResponse fails for a response that is too large. One that can't be encoded is a panic of
// its handler's.
func (in *incoming) encodeResponse(e *protocol.Encoder, head *protocol.AnswerHeader,
	h *protocol.CallHeader, resp protocol.Message,
) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = in.plane.panicked(v, h.Key, metadata.BrokerID(in.from.Load()))
		}
	}()
	head.Encode(e)
	resp.Encode(e, h.Version)
	limit := in.plane.limits.FrameBytes
	if h.Key == protocol.Fetch {
		limit = maxFetchFrame
	}
	if e.Size() > int64(limit) {
		return protocol.Refuse(protocol.ErrMessageTooLarge, "the response is too large")
	}
	return nil
}

// respond sends an answer when no other is being sent.
func (in *incoming) respond(e *protocol.Encoder) error {
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
		return send(in.ctx, in.conn, e)
	case <-in.ctx.Done():
		e.Put()
		return context.Cause(in.ctx)
	}
}
