package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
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
	req := &protocol.QueryRegistryRequest{Method: r.Method, Target: r.URL.RequestURI()}
	if r.Body != nil {
		defer r.Body.Close()
		var err error
		if req.Body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	resp, err := t.send(r.Context(), req)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: int(resp.Status), Status: http.StatusText(int(resp.Status)), Request: r,
		Header: make(http.Header), ContentLength: int64(len(resp.Body)), Body: io.NopCloser(bytes.NewReader(resp.Body)),
	}, nil
}

// query sends a request to one broker. The status is 0 if that broker has no registry.
func (t registryTransport) query(ctx context.Context, to kmsg.Requestor, req *protocol.QueryRegistryRequest,
) (*protocol.QueryRegistryResponse, error) {
	resp := new(protocol.QueryRegistryResponse)
	err := sendOperation(ctx, to, req, resp, ErrNoRegistry)
	if errors.Is(err, envelope.ErrOutdatedBroker) {
		return queryRegistryInMixedCluster(ctx, t.adm, to, req)
	}
	return resp, err
}

// send tries further brokers if the first has no registry, which need not be enabled on all of them.
func (t registryTransport) send(ctx context.Context, req *protocol.QueryRegistryRequest) (*protocol.QueryRegistryResponse, error) {
	first, err := t.query(ctx, t.selectBroker(ctx, req.Method), req)
	if err != nil || first.Status != 0 {
		return first, err
	}
	brokers, err := t.adm.ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	if req.Method == http.MethodGet {
		resp, err := t.sendToAll(ctx, req, brokers)
		if errors.Is(err, ErrNoRegistry) {
			err = t.explainMissingRegistry(ctx)
		}
		return resp, err
	}
	for _, b := range brokers {
		to := t.adm.ToBroker(Broker{ID: b.NodeID, Host: b.Host, Port: b.Port})
		isDeletion := req.Method == http.MethodDelete
		if isDeletion { // a second attempt could delete another version
			to = t.adm.Wire.Broker(int(b.NodeID))
		}
		resp, err := t.query(ctx, to, req)
		if err == nil && resp.Status != 0 || err != nil && (isDeletion || ctx.Err() != nil) {
			return resp, err
		}
	}
	return nil, ErrNoRegistry
}

// sendToAll sends a request that changes nothing to all brokers at once, and returns the first response of a registry. Each
// producer checks for its topic's schema, and must not wait for a large cluster's brokers in turn.
func (t registryTransport) sendToAll(ctx context.Context, req *protocol.QueryRegistryRequest, brokers kadm.BrokerDetails,
) (*protocol.QueryRegistryResponse, error) {
	if len(brokers) == 1 { // That broker has responded already.
		return nil, ErrNoRegistry
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome[*protocol.QueryRegistryResponse], len(brokers))
	for _, b := range brokers {
		go func() {
			resp, err := t.query(ctx, t.adm.ToBroker(Broker{ID: b.NodeID, Host: b.Host, Port: b.Port}), req)
			outcomes <- outcome[*protocol.QueryRegistryResponse]{resp, err}
		}()
	}
	for range brokers {
		if o := <-outcomes; o.err == nil && o.value.Status != 0 || o.err != nil && ctx.Err() != nil {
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
		isJocko, err := envelope.IsJocko(ctx, t.adm.ToBroker(b))
		if err != nil {
			return nil, err
		}
		return []bool{isJocko}, nil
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
	return withoutTimeout{selectOneBroker(ctx, t.adm)}
}
