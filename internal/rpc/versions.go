package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// versionsVersion is the version in which nodes ask each other for versions. Every release
	// answers it.
	versionsVersion = 3

	// signID is the correlation id of that request, which also asks for a sign of life.
	signID = -1
)

// versions are what a node answers, by API.
type versions map[protocol.Key]protocol.ApiVersionsResponseApiVersion

// newest returns the newest version that both that node and this one have.
func (vs versions) newest(key protocol.Key) (int16, error) {
	theirs, found := vs[key]
	v := min(theirs.MaxVersion, key.MaxVersion())
	if !found || v < theirs.MinVersion || v < key.MinVersion() {
		return 0, fmt.Errorf("that node's release doesn't answer %v: %w", key,
			protocol.ErrUnsupportedVersion)
	}
	return v, nil
}

// connectCalls opens a connection for calls and asks what the node there answers. Close it with
// hangUp.
func (p *Plane) connectCalls(ctx context.Context, addr string) (*tls.Conn, versions, error) {
	conn, err := p.connect(ctx, addr, callProtocol)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })
	vs, err := p.askVersions(conn)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		err = explain(err)
		p.refused(addr, err)
		p.hangUp(conn)
		return nil, nil, err
	}
	return conn, vs, nil
}

// askVersions is the first exchange. Only its answer shows that the other node let this one in.
func (p *Plane) askVersions(conn *tls.Conn) (versions, error) {
	// An error shows at the read.
	_ = conn.SetReadDeadline(time.Now().Add(p.limits.HandshakeTimeout))
	sendErr := send(p.base, conn, p.versionsRequest())
	n, err := readSize(conn, p.limits.FrameBytes) // after a failed send it tells why
	if err != nil {
		return nil, errors.Join(err, sendErr)
	}
	frame, err := readBody(conn, n)
	if err != nil {
		return nil, err
	}
	answer, err := decodeAnswer(frame, protocol.ApiVersions, versionsVersion)
	if err != nil {
		return nil, err
	}
	vs := make(versions)
	for _, v := range answer.Message.(*protocol.ApiVersionsResponse).ApiKeys {
		vs[protocol.Key(v.ApiKey)] = v
	}
	return vs, conn.SetReadDeadline(time.Time{})
}

func (p *Plane) versionsRequest() *protocol.Encoder {
	e := newFrame()
	p.header(protocol.ApiVersions, versionsVersion, signID, metadata.Unknown, 0).Encode(e)
	protocol.NewApiVersionsRequest().Encode(e, versionsVersion)
	return e
}

// header is that of a request to a node. A timeout of 0 is none.
func (p *Plane) header(key protocol.Key, version int16, id int32, to metadata.BrokerID,
	timeout time.Duration,
) *protocol.CallHeader {
	h := &protocol.CallHeader{
		Key: key, Version: version, CorrelationID: id, To: int32(to),
		TimeoutMs: int32(min(timeout, time.Hour).Milliseconds()),
		Cluster:   p.opt.Store.Image().ClusterID(),
	}
	if self := p.opt.Store.Self(); self >= 0 {
		h.From = strconv.Itoa(int(self))
	}
	return h
}

// answered is the answer to ApiVersions: what this node has handlers for.
func (p *Plane) answered() *protocol.ApiVersionsResponse {
	resp := protocol.NewApiVersionsResponse()
	for _, key := range protocol.Keys() {
		if s, found := p.handlers[key]; found {
			resp.ApiKeys = append(resp.ApiKeys, protocol.ApiVersionsResponseApiVersion{
				ApiKey: int16(key), MinVersion: s.min, MaxVersion: s.max,
			})
		}
	}
	return resp
}
