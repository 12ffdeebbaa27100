// Package control is the HTTP API with which a test in any language controls a local cluster. It is specified in
// docs/reference/control-api.md.
package control

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/testing/presence"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	defaultTimeout = 30 * time.Second
	pollInterval   = 20 * time.Millisecond
	// reportDelay is when a wait logs its state, before a test runner's own timeout ends the test.
	reportDelay = time.Second
	// attemptTimeout bounds one poll, whose broker may be paused in the meantime.
	attemptTimeout = 2 * time.Second
)

// Options configures an API. Token and Stop are required only to serve calls over HTTP or as lines.
type Options struct {
	Cluster  *localcluster.Cluster
	Faults   *fault.Rules      // those of Cluster
	Presence *presence.Tracker // that of Cluster
	Token    string
	Logger   *slog.Logger
	Stop     func() // ends the process
}

// API is the handler of the control API. Its exported methods are the calls that jockotest offers too.
type API struct {
	opt Options
	mux *http.ServeMux

	brokersMu sync.Mutex // serializes the actions on brokers

	// changeMu serializes /apply, SetBaseline and Reset, which tests that share a cluster may call at once. It guards baseline.
	changeMu sync.Mutex
	baseline baseline

	producer, reader keptClient
	schemas          keptSchemas
}

// New returns the API of a cluster.
func New(o Options) *API {
	a := &API{opt: o, mux: http.NewServeMux(), baseline: baseline{image: metadata.Empty()}}
	a.producer.opts = listProducerOptions()
	for pattern, call := range map[string]func(*http.Request) (any, error){
		"POST /apply":                 a.apply,
		"POST /delete-topic":          withBody(a.serveDeleteTopic),
		"POST /produce":               withBody(a.serveProduce),
		"POST /produce-all":           withBody(a.serveProduceAll),
		"POST /records":               withBody(a.serveRecords),
		"POST /baseline":              withBody(func(r *http.Request, _ wait) (any, error) { return empty{}, a.SetBaseline(r.Context()) }),
		"POST /reset":                 withBody(func(r *http.Request, _ wait) (any, error) { return empty{}, a.Reset(r.Context()) }),
		"POST /brokers/{id}/{action}": withBody(a.changeBroker),
		"POST /wait/leader":           withBody(a.awaitLeader),
		"POST /move-leader":           withBody(a.moveLeader),
		"POST /wait/group":            withBody(a.awaitGroup),
		"POST /wait/lag":              withBody(a.awaitZeroLag),
		"POST /faults":                withBody(a.addFault),
		"GET /faults/{id}":            a.describeFault,
		"DELETE /faults/{id}":         a.removeFault,
		"POST /faults/{id}/wait":      withBody(a.awaitHits),
	} {
		a.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			result, err := call(r)
			if err != nil {
				respondWithError(w, http.StatusBadRequest, client.ErrorText(err))
				return
			}
			respond(w, http.StatusOK, result)
		})
	}
	a.mux.HandleFunc("POST /stop", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // unread input would reset the connection at the exit
		respond(w, http.StatusOK, empty{})
		_ = http.NewResponseController(w).Flush() // the client may have gone
		o.Stop()
	})
	a.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		respondWithError(w, http.StatusNotFound, fmt.Sprintf("the control API has no call %s %s", r.Method, r.URL.Path))
	})
	return a
}

// Close closes the clients that calls have kept. Later calls still work, each with a new client.
func (a *API) Close() {
	a.producer.close()
	a.reader.close()
}

// StartCluster starts the brokers, waits until they know each other, and sets the baseline. It fails like localcluster.Cluster.Start.
func (a *API) StartCluster(ctx context.Context) error {
	if err := a.opt.Cluster.Start(ctx); err != nil {
		return err
	}
	if err := a.awaitMetadata(ctx); err != nil {
		return err
	}
	ctx, cancel := withTimeout(ctx, defaultTimeout)
	defer cancel()
	return a.SetBaseline(ctx)
}

// ServeHTTP checks the token and serves a call.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+a.opt.Token)) != 1 {
		respondWithError(w, http.StatusUnauthorized, "the request needs the header "+
			"Authorization: Bearer TOKEN, with the token that jocko dev printed at startup")
		return
	}
	a.mux.ServeHTTP(w, r)
}

type empty struct{}

func respond(w http.ResponseWriter, status int, result any) {
	body, _ := json.Marshal(result) // no result has a type that JSON cannot represent
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client may have gone
}

func respondWithError(w http.ResponseWriter, status int, text string) {
	respond(w, status, map[string]string{"error": text})
}

// withBody decodes the body of a call, and applies its timeout, if it has one, to the request's context.
func withBody[Body any](call func(*http.Request, Body) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body Body
		if err := decode(r.Body, &body); err != nil {
			return nil, err
		}
		limit := defaultTimeout
		if w, isWait := any(body).(interface{ limit() time.Duration }); isWait {
			limit = w.limit()
		}
		if limit <= 0 {
			return nil, errors.New("the timeout must be positive")
		}
		ctx, cancel := withTimeout(r.Context(), limit)
		defer cancel()
		return call(r.WithContext(ctx), body)
	}
}

func withTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v", limit))
}

// decode reads a JSON object, or nothing.
func decode(r io.Reader, body any) error {
	text, err := io.ReadAll(r)
	if err != nil || len(text) == 0 {
		return err
	}
	if !json.Valid(text) {
		return errors.New("the body is not valid JSON")
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(body)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := wrong.Field[strings.LastIndex(wrong.Field, ".")+1:]
		if strings.Contains(wrong.Field, "headers.") {
			field = "the " + field + " of a header"
		}
		kind := wrong.Type.Kind().String()
		want := cmp.Or(map[string]string{"slice": "array", "struct": "object"}[kind], kind)
		return fmt.Errorf("%s: got %s, want %s", cmp.Or(field, "the body"), wrong.Value, want)
	}
	return err
}

// wait is part of the body of each call that waits.
type wait struct {
	TimeoutMs *int32 `json:"timeout_ms"`
}

func (w wait) limit() time.Duration {
	if w.TimeoutMs == nil {
		return defaultTimeout
	}
	return time.Duration(*w.TimeoutMs) * time.Millisecond
}

// poll calls check until it returns nil. When ctx ends, it returns the last error that is not due to that.
func (a *API) poll(ctx context.Context, check func(context.Context) error) error {
	var last error
	report := time.After(reportDelay)
	for {
		// The client gives up shortly before a deadline, so the attempt must not know that of ctx.
		attempt, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptTimeout)
		stop := context.AfterFunc(ctx, cancel)
		err := check(attempt)
		stop()
		cancel()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%v: %s", context.Cause(ctx), client.ErrorText(last))
		case <-report:
			a.opt.Logger.Info("control call is waiting", "reason", client.ErrorText(last))
		case <-time.After(pollInterval):
		}
	}
}

// pollBrokers is like poll for a check that sends requests. Its client has cached no outdated leader.
func (a *API) pollBrokers(ctx context.Context, check func(context.Context, client.Client) error) error {
	return a.poll(ctx, func(ctx context.Context) error {
		var unmet error
		err := a.withClient(ctx, &a.reader, func(adm client.Client) bool {
			unmet = check(ctx, adm)
			return ctx.Err() == nil
		})
		return cmp.Or(err, unmet)
	})
}

// connect returns a client of the available brokers that needs no credentials. The caller must close it.
func (a *API) connect(ctx context.Context, extra ...kgo.Opt) (client.Client, error) {
	nodes, err := a.opt.Cluster.AvailableNodes()
	if err != nil {
		return client.Client{}, err
	}
	options := client.Options{Seeds: []string{nodes[0].Addr()}, Timeout: defaultTimeout, Name: "jocko-control", Version: client.KafkaRelease}
	return client.Open(ctx, options, append(extra, kgo.Dialer(a.dial))...)
}

// dial connects to the available broker that has an address.
func (a *API) dial(_ context.Context, network, addr string) (net.Conn, error) {
	nodes, _ := a.opt.Cluster.AvailableNodes() // without a node, the connection is refused
	for _, n := range nodes {
		if hasAddress(n, addr) {
			return n.DialInProcess(), nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
}

// hasAddress reports whether a node listens at a host:port, or advertises it.
func hasAddress(n *node.Node, addr string) bool {
	isAdvertised := func(l metadata.Listener) bool { return net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))) == addr }
	registered := n.Image().Broker(n.ID())
	return n.Addr() == addr || registered != nil && slices.ContainsFunc(registered.Listeners, isAdvertised)
}

// latestImage returns the newest metadata of the available brokers.
func (a *API) latestImage() (latest *metadata.Image, _ error) {
	nodes, err := a.opt.Cluster.AvailableNodes()
	for _, n := range nodes {
		if img := n.Image(); latest == nil || img.Index() > latest.Index() {
			latest = img
		}
	}
	return latest, err
}

// awaitMetadata waits until the available brokers have what any of them has, and have opened their replicas of topics.
func (a *API) awaitMetadata(ctx context.Context, topics ...string) error {
	img, err := a.latestImage()
	if err != nil {
		return err
	}
	nodes, err := a.opt.Cluster.AvailableNodes()
	for _, n := range nodes {
		if err := n.AwaitTopics(ctx, img.Index(), topics...); err != nil {
			return err
		}
	}
	return err
}
