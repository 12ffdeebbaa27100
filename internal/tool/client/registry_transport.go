package client

import (
	"bytes"
	"cmp"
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
	if req.RegistryMethod == http.MethodGet {
		resp, err := t.sendToAll(ctx, req, first)
		if errors.Is(err, ErrNoRegistry) {
			err = t.explainMissingRegistry(ctx)
		}
		return resp, err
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

// sendToAll sends a request that changes nothing to all brokers at once, and returns the first response of a registry. Each
// producer checks for its topic's schema, and must not wait for a large cluster's brokers in turn.
func (t registryTransport) sendToAll(ctx context.Context, req *protocol.DescribeClusterRequest, cluster *protocol.DescribeClusterResponse,
) (*protocol.DescribeClusterResponse, error) {
	if len(cluster.Brokers) == 1 { // That broker has responded already.
		return nil, ErrNoRegistry
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome[*protocol.DescribeClusterResponse], len(cluster.Brokers))
	for _, b := range cluster.Brokers {
		go func() {
			own, resp := *req, new(protocol.DescribeClusterResponse)
			err := sendExtended(ctx, t.adm.ToBroker(Broker{ID: b.BrokerId, Host: b.Host, Port: b.Port}), &own, resp)
			outcomes <- outcome[*protocol.DescribeClusterResponse]{resp, err}
		}()
	}
	for range cluster.Brokers {
		if o := <-outcomes; o.err == nil && o.value.RegistryStatus != 0 || o.err != nil && ctx.Err() != nil {
			return o.value, o.err
		}
	}
	return nil, ErrNoRegistry
}

// explainMissingRegistry returns ErrNoRegistry, unless a Jocko cluster has stored schemas and the registry may run on a broker that
// is unavailable. A producer would otherwise send plain text to a topic with a schema while that broker restarts.
func (t registryTransport) explainMissingRegistry(ctx context.Context) error {
	if _, _, err := LookupTopic(ctx, t.adm, "_schemas", nil); err != nil {
		return cmp.Or(ctx.Err(), ErrNoRegistry)
	}
	brokers, err := ListRegisteredBrokers(ctx, t.adm)
	if err != nil {
		return err
	}
	isJocko, unavailable := QueryBrokers(ctx, t.adm, "schema registry", brokers, func(ctx context.Context, b Broker) ([]bool, error) {
		resp, err := newAPIVersionsRequest().RequestWith(ctx, t.adm.ToBroker(b))
		if err != nil {
			return nil, err
		}
		isVersion := func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == jockoVersionFeature }
		return []bool{slices.ContainsFunc(resp.SupportedFeatures, isVersion)}, nil
	})
	if unavailable == nil || !slices.Contains(isJocko, true) {
		return ErrNoRegistry
	}
	return errors.New("the cluster has the topic _schemas, but no available broker runs the schema registry: see `jocko broker list`")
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
