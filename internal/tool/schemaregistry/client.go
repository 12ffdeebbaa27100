package schemaregistry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// maxResponseBytes leaves space for the names of a million subjects.
const maxResponseBytes = 64 << 20

// Config describes the connection to a registry.
type Config struct {
	// URL is the registry's http or https address, or several separated by commas, which are tried in order.
	// Username and Password are for HTTP basic authentication, and optional.
	URL, Username, Password string

	// Transport sends the requests. Nil trusts the system's CAs.
	Transport http.RoundTripper
	// Timeout bounds each request. 0 selects 5 seconds.
	Timeout time.Duration
}

// Client reads and changes a registry. It is safe for concurrent use and needs no cleanup.
//
// If the registry rejects a request, the error wraps an *sr.ResponseError. If the client is for a cluster that has no
// registry, the error is client.ErrNoRegistry.
type Client struct {
	api    *sr.Client
	loader schemaLoader // like api, but its responses have at most maxSchemaBytes
	// cluster predicts authorization in dry runs. It is nil for an external registry, whose rules are unknown.
	cluster *client.Client
}

// schemaLoader is the part of an sr.Client that a Decoder needs.
type schemaLoader interface {
	SchemaByID(ctx context.Context, id int) (sr.Schema, error)
	SchemaByVersion(ctx context.Context, subject string, version int) (sr.SubjectSchema, error)
}

// NewClient returns a client of an external registry, or an error if the URL is invalid. It does no I/O.
func NewClient(c Config) (*Client, error) {
	var urls []string
	for address := range strings.SplitSeq(c.URL, ",") {
		u, err := url.Parse(strings.TrimSpace(address))
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			// The address is not quoted, because it may contain a password.
			return nil, errors.New("invalid schema registry URL: want http://host:port or https://host:port")
		}
		urls = append(urls, u.String())
	}
	if c.Transport == nil {
		// Requests are rare, and without idle connections a Client needs no Close method.
		c.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	}
	return newClient(c, urls), nil
}

// ForCluster returns a client of a cluster's own registry, which it reaches through adm and with adm's credentials.
func ForCluster(adm client.Client) *Client {
	c := newClient(Config{Transport: adm.RegistryTransport(), Timeout: adm.Timeout()}, clusterURLs)
	c.cluster = &adm
	return c
}

// IsBuiltIn reports whether c is a result of ForCluster.
func (c *Client) IsBuiltIn() bool { return c.cluster != nil }

// ForConnector is like ForCluster for a connection that may not be open yet. It calls connect for each request, and then
// release unless connect failed. Its dry runs do not check permissions.
func ForConnector(connect func(context.Context) (adm client.Client, release func(), err error)) *Client {
	return newClient(Config{Transport: connector(connect)}, clusterURLs)
}

// clusterURLs only satisfies net/http: a cluster's transport ignores the host.
var clusterURLs = []string{"http://jocko"}

type connector func(context.Context) (adm client.Client, release func(), err error)

func (connect connector) RoundTrip(req *http.Request) (*http.Response, error) {
	adm, release, err := connect(req.Context())
	if err != nil {
		return nil, err
	}
	defer release()
	return adm.RegistryTransport().RoundTrip(req)
}

func newClient(c Config, urls []string) *Client {
	newAPI := func(maxBytes int64) *sr.Client {
		opts := []sr.ClientOpt{
			sr.URLs(urls...), sr.UserAgent("jocko"),
			sr.HTTPClient(&http.Client{Transport: limitedTransport{c.Transport, maxBytes}, Timeout: cmp.Or(c.Timeout, requestTimeout)}),
		}
		if c.Username != "" || c.Password != "" {
			opts = append(opts, sr.BasicAuth(c.Username, c.Password))
		}
		api, _ := sr.NewClient(opts...) // fails only without a URL
		return api
	}
	return &Client{api: newAPI(maxResponseBytes), loader: newAPI(maxSchemaBytes)}
}

// limitedTransport limits the size of response bodies.
type limitedTransport struct {
	http.RoundTripper
	maxBytes int64
}

func (t limitedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, t.maxBytes)
	}
	return resp, err
}

// describeError returns the error of a request as Client documents it, or nil for nil.
func describeError(err error) error {
	if errors.Is(err, client.ErrNoRegistry) {
		return client.ErrNoRegistry
	}
	if r, ok := errors.AsType[*sr.ResponseError](err); ok && r.ErrorCode == 0 {
		// This is not the response of a registry, and may be a whole page of HTML.
		short := *r
		short.Message = fmt.Sprintf("%s %s: HTTP %d: %.200q", r.Method, r.URL, r.StatusCode, r.Error())
		return &short
	}
	if failure, ok := errors.AsType[*url.Error](err); ok {
		if strings.HasPrefix(failure.URL, clusterURLs[0]+"/") {
			return fmt.Errorf("schema registry: %w", failure.Err)
		}
		// The cause is not wrapped, or it would be taken for a failure to reach a broker.
		return fmt.Errorf("schema registry: %v", failure)
	}
	return err
}

// hasCode reports whether err is a registry's response with one of the error codes.
func hasCode(err error, codes ...*sr.Error) bool {
	r, ok := errors.AsType[*sr.ResponseError](err)
	return ok && slices.Contains(codes, r.SchemaError())
}

// TopicOf returns the topic whose ACLs apply to a subject: T for T-key and T-value, and otherwise the subject itself.
func TopicOf(subject string) string {
	if topic, ok := strings.CutSuffix(subject, "-value"); ok {
		return topic
	}
	return strings.TrimSuffix(subject, "-key")
}

// checkPermission predicts whether the registry would authorize op on a subject, or on its global settings for "".
func (c *Client) checkPermission(ctx context.Context, subject string, op kmsg.ACLOperation) error {
	if c.cluster == nil {
		return nil
	}
	if subject == "" {
		return client.CheckAlterClusterConfigs(ctx, *c.cluster)
	}
	topic := TopicOf(subject)
	if err := client.CheckTopic(ctx, *c.cluster, topic, op); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	return nil // the topic need not exist, or even have a valid name
}
