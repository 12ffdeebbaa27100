package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrNoRegistry means that no broker has the built-in schema registry enabled, or that the brokers are not Jocko's.
var ErrNoRegistry = errors.New("the cluster has no schema registry")

// RegistryTransport returns a transport that sends requests to the cluster's own schema registry through the Kafka
// connections, and so as the same user. It ignores a request's host and headers. RoundTrip fails with ErrNoRegistry, or if
// no broker responds.
func (adm Client) RegistryTransport() http.RoundTripper { return registryTransport{adm} }

type registryTransport struct{ adm Client }

func (t registryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	req := &protocol.DescribeClusterRequest{EndpointType: 1, RegistryMethod: r.Method, RegistryTarget: r.URL.RequestURI()}
	if r.Body != nil {
		defer r.Body.Close()
		var err error
		if req.RegistryBody, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	resp, err := t.send(r.Context(), req)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: int(resp.RegistryStatus), Status: http.StatusText(int(resp.RegistryStatus)), Request: r,
		Header: make(http.Header), ContentLength: int64(len(resp.RegistryBody)), Body: io.NopCloser(bytes.NewReader(resp.RegistryBody)),
	}, nil
}

// send tries each broker, because the registry need not be enabled on all of them.
func (t registryTransport) send(ctx context.Context, req *protocol.DescribeClusterRequest) (*protocol.DescribeClusterResponse, error) {
	var cluster protocol.DescribeClusterResponse
	err := sendExtended(ctx, t.adm.Wire, &protocol.DescribeClusterRequest{EndpointType: 1}, &cluster)
	if err != nil && IsUnsupported(err) { // Kafka before 2.8 lacks the API
		return nil, ErrNoRegistry
	}
	if err := cmp.Or(err, CodeError(cluster.ErrorCode, cluster.ErrorMessage)); err != nil {
		return nil, err
	}
	var failure error
	for _, i := range rand.Perm(len(cluster.Brokers)) {
		id := cluster.Brokers[i].BrokerId
		resp := new(protocol.DescribeClusterResponse)
		err := sendExtended(ctx, withoutTimeout{t.adm.Wire.Broker(int(id))}, req, resp)
		switch {
		case err != nil && req.RegistryMethod == http.MethodDelete: // a second attempt could delete another version
			return nil, wrapBrokerError(id, err)
		case err != nil:
			failure = cmp.Or(failure, wrapBrokerError(id, err))
		case resp.RegistryStatus == 0:
			failure = ErrNoRegistry
		default:
			return resp, nil
		}
	}
	return nil, cmp.Or(failure, errors.New("the cluster lists no broker"))
}
