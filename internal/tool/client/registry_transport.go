package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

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

// send tries further brokers if the first has no registry, which need not be enabled on all of them.
func (t registryTransport) send(ctx context.Context, req *protocol.DescribeClusterRequest) (*protocol.DescribeClusterResponse, error) {
	first := new(protocol.DescribeClusterResponse)
	err := sendExtended(ctx, t.selectBroker(ctx, req.RegistryMethod), req, first)
	if err != nil && IsUnsupported(err) { // Kafka before 2.8 lacks the API
		return nil, ErrNoRegistry
	}
	if err != nil || first.RegistryStatus != 0 {
		return first, err
	}
	for _, b := range first.Brokers {
		to := t.adm.ToBroker(Broker{ID: b.BrokerId, Host: b.Host, Port: b.Port})
		isDeletion := req.RegistryMethod == http.MethodDelete
		if isDeletion { // a second attempt could delete another version
			to = t.adm.Wire.Broker(int(b.BrokerId))
		}
		resp := new(protocol.DescribeClusterResponse)
		err := sendExtended(ctx, to, req, resp)
		if err == nil && resp.RegistryStatus != 0 || err != nil && (isDeletion || ctx.Err() != nil) {
			return resp, err
		}
	}
	return nil, ErrNoRegistry
}

// selectBroker avoids a broker that hangs. Only a GET request may reach two brokers.
func (t registryTransport) selectBroker(ctx context.Context, method string) kmsg.Requestor {
	if method == http.MethodGet {
		return t.adm.AnyBroker()
	}
	if b := findResponsiveBroker(ctx, t.adm); b != nil {
		return withoutTimeout{b}
	}
	return withoutTimeout{slices.Concat(t.adm.Wire.DiscoveredBrokers(), t.adm.Wire.SeedBrokers())[0]}
}
