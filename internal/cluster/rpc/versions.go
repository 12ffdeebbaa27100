package rpc

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// apiVersionsVersion is the ApiVersions version used between nodes. Every release supports it.
	apiVersionsVersion = 3

	// keepaliveID is the correlation ID of that request, which also serves as the keepalive.
	keepaliveID = -1
)

// versions holds the version range that a node supports for each API.
type versions map[protocol.Key]protocol.ApiVersionsResponseApiVersion

// negotiate returns the highest version of an API that both nodes support.
func (vs versions) negotiate(key protocol.Key) (int16, error) {
	peer, found := vs[key]
	v := min(peer.MaxVersion, key.MaxVersion())
	if !found || v < peer.MinVersion || v < key.MinVersion() {
		return 0, fmt.Errorf("peer does not support %v: %w", key,
			protocol.ErrUnsupportedVersion)
	}
	return v, nil
}

// connectCalls opens an RPC connection and fetches the peer's API versions. Close it with closeDialed.
func (p *Transport) connectCalls(ctx context.Context, to route) (*frameConn, versions, error) {
	protocols := []string{callProtocol}
	if to.kind == forFetches && p.opt.UnencryptedFetch {
		protocols = []string{unencryptedProtocol, callProtocol}
	}
	secure, err := p.connect(ctx, to.address, protocols...)
	if err != nil {
		return nil, nil, err
	}
	conn := &frameConn{secure, secure.NetConn().(*bufferedConn)}
	stop := context.AfterFunc(ctx, func() { _ = conn.socket.Close() })
	vs, err := p.fetchVersions(conn)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		err = classifyHandshakeError(err)
		p.recordRejection(to.address, err)
		p.closeDialed(conn.socket)
		return nil, nil, err
	}
	if secure.ConnectionState().NegotiatedProtocol == unencryptedProtocol {
		conn.Conn = conn.socket
	}
	return conn, vs, nil
}

// fetchVersions performs the first exchange. Only its response proves that the peer accepted this node.
func (p *Transport) fetchVersions(conn *frameConn) (versions, error) {
	// Read reports a closed connection.
	_ = conn.SetReadDeadline(time.Now().Add(p.limits.HandshakeTimeout))
	sendErr := conn.send(p.base, p.versionsRequest())
	n, err := readSize(conn, p.limits.FrameBytes) // after a failed send, the read returns the cause
	if err != nil {
		return nil, errors.Join(err, sendErr)
	}
	frame, err := readBody(conn, n)
	if err != nil {
		return nil, err
	}
	response, err := decodeResponse(frame, protocol.ApiVersions, apiVersionsVersion)
	if err != nil {
		return nil, err
	}
	vs := make(versions)
	for _, v := range response.Message.(*protocol.ApiVersionsResponse).ApiKeys {
		vs[protocol.Key(v.ApiKey)] = v
	}
	return vs, conn.SetReadDeadline(time.Time{})
}

func (p *Transport) versionsRequest() *protocol.Encoder {
	e := newFrame()
	p.header(protocol.ApiVersions, apiVersionsVersion, keepaliveID, metadata.Unknown, 0).Encode(e)
	protocol.NewApiVersionsRequest().Encode(e, apiVersionsVersion)
	return e
}

// header returns a request header. A timeout of 0 means none.
func (p *Transport) header(key protocol.Key, version int16, id int32, to metadata.BrokerID,
	timeout time.Duration,
) *protocol.CallHeader {
	h := &protocol.CallHeader{
		Key: key, Version: version, CorrelationID: id, To: int32(to),
		TimeoutMs: int32(min(timeout, time.Hour).Milliseconds()),
		Cluster:   p.clusterName(),
	}
	if self := p.opt.Store.Self(); self >= 0 {
		h.From = strconv.Itoa(int(self))
	}
	return h
}

// clusterName returns the value that the nodes of one cluster generation share, or "" if it is not known yet.
func (p *Transport) clusterName() string {
	if p.opt.Generation != nil {
		if name := p.opt.Generation(); name != "" {
			return name
		}
	}
	return p.opt.Store.Image().ClusterID()
}

// apiVersions returns the ApiVersions response listing this node's handlers.
func (p *Transport) apiVersions() *protocol.ApiVersionsResponse {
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
