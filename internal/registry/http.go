package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	brokerconfig "github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/hostcheck"
)

// ListenerName identifies the HTTP endpoint in metrics and in the audit log.
const ListenerName = "schema-registry"

const (
	// Bodies above smallBodyBytes share maxLargeBodyBytes. The limit on connections bounds the others.
	smallBodyBytes    = 64 << 10
	maxLargeBodyBytes = 8 * maxRequestBytes
)

// Security is how a Kafka listener authenticates its clients. The zero value makes every client anonymous.
type Security struct {
	SASL *sasl.Server  // nil if the listener does not use SASL
	TLS  *certs.Server // nil if it does not use TLS
}

type handler struct {
	registry    *Registry
	security    Security
	largeBodies *semaphore.Weighted
	origins     http.CrossOriginProtection
	hosts       hostcheck.Rule
}

// Handler returns the REST API, for an ops.Server. hosts has the names under which a web page on this host may call it.
func (r *Registry) Handler(s Security, hosts hostcheck.Rule) http.Handler {
	return &handler{registry: r, security: s, hosts: hosts, largeBodies: semaphore.NewWeighted(maxLargeBodyBytes)}
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp, err := h.serve(w, r)
	if err != nil {
		resp = toAPIError(err).response()
		h.registry.countResponse(int(resp.Status))
	}
	if resp.Status == http.StatusUnauthorized {
		w.Header().Set("Www-Authenticate", `Basic realm="jocko"`)
	}
	w.Header().Set("Content-Type", negotiateContentType(r.Header.Values("Accept")))
	w.Header().Set("Vary", "Accept")
	w.Header().Set("Content-Length", strconv.Itoa(len(resp.Body)))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(int(resp.Status))
	_, _ = w.Write(resp.Body) // fails only if the client has disconnected
}

// contentTypes are names for the same JSON, in the order in which Confluent's registry prefers them.
var contentTypes = [...]string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"}

// negotiateContentType returns the first of the contentTypes with the highest weight in the Accept headers. If they name
// none, it disregards them, as RFC 9110 allows.
func negotiateContentType(accept []string) string {
	var weights [len(contentTypes)]float64
	for element := range strings.SplitSeq(strings.ToLower(strings.Join(accept, ",")), ",") {
		name, parameters, _ := strings.Cut(element, ";")
		name = strings.TrimSpace(name)
		weight := 1.0
		for parameter := range strings.SplitSeq(parameters, ";") {
			if q, ok := strings.CutPrefix(strings.TrimSpace(parameter), "q="); ok {
				weight, _ = strconv.ParseFloat(q, 64) // an invalid weight is 0
			}
		}
		for i, t := range contentTypes {
			if weight > weights[i] && (name == t || name == "application/*" || name == "*/*") {
				weights[i] = weight
			}
		}
	}
	return contentTypes[slices.Index(weights[:], slices.Max(weights[:]))]
}

func (h *handler) serve(w http.ResponseWriter, r *http.Request) (*protocol.CallSchemaRegistryResponse, error) {
	if h.origins.Check(r) != nil || h.isRebinding(r) {
		return nil, forbidden.errorf("A web page from another origin is not allowed to change schemas.")
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	identity, failure := h.authenticate(ctx, r)
	if failure != nil {
		return nil, h.rejectLogin(r, failure)
	}
	ops.SetAuthenticated(r)
	h.registry.opt.Lockouts.NoteLogin(identity.Principal.Name, r.UserAgent(), clients.ParseAddress(r.RemoteAddr))
	size := r.ContentLength
	switch {
	case size > maxRequestBytes:
		return nil, errRequestTooLarge
	case size < 0:
		size = maxRequestBytes
	case size <= smallBodyBytes:
		size = 0
	}
	if size > 0 {
		if h.largeBodies.Acquire(ctx, size) != nil {
			return nil, unavailable.errorf("The schema registry is busy with other large requests. Retry the request.")
		}
		defer h.largeBodies.Release(size)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, errRequestTooLarge
	}
	if err != nil {
		return nil, badRequest.errorf("The request's body could not be read: %v", err)
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	return h.registry.Call(ctx, &protocol.CallSchemaRegistryRequest{
		Method: method, Target: r.URL.RequestURI(), Body: body,
		Principal: identity.Principal.String(), Groups: identity.Groups, DenyIgnoresCase: identity.DenyIgnoresCase, Address: r.RemoteAddr,
	}), nil
}

// isRebinding reports whether a web page reaches this host's loopback interface under a domain name of its own (DNS
// rebinding), which makes the browser treat the registry as the same origin. This matters for a registry that listens on
// all interfaces, because an ops.Server checks every request's Host only on a loopback address.
func (h *handler) isRebinding(r *http.Request) bool {
	if r.Header.Get("Origin") == "" || r.TLS != nil {
		return false
	}
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value is not loopback
	return peer.Addr().IsLoopback() && !h.hosts.Allows(r.Host)
}

// errNoCredentials is not a failed login: some clients send credentials only after a 401 response.
var errNoCredentials = &sasl.Error{Reason: "no credentials"}

// authenticate identifies the client as the Kafka listener would.
func (h *handler) authenticate(ctx context.Context, r *http.Request) (*sasl.Identity, *sasl.Error) {
	server := h.security.SASL
	if server == nil {
		return h.identifyByCertificate(r)
	}
	img := h.registry.opt.Store.Image()
	if user, password, ok := r.BasicAuth(); ok {
		peer, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value stands for an unknown address
		return server.CheckPassword(ctx, img, user, password, peer.Addr())
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return server.CheckBearerToken(ctx, token)
	}
	return nil, errNoCredentials
}

func (h *handler) identifyByCertificate(r *http.Request) (*sasl.Identity, *sasl.Error) {
	identity := &sasl.Identity{Principal: auth.Anonymous}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 { // the handshake has enforced ssl.client.auth
		return identity, nil
	}
	name, err := h.security.TLS.PrincipalName(r.TLS.PeerCertificates[0])
	if err != nil {
		return nil, &sasl.Error{Reason: err.Error()}
	}
	identity.Principal.Name = name
	return identity, nil
}

// rejectLogin records a failed login, and returns its error after connection.failed.authentication.delay.ms.
func (h *handler) rejectLogin(r *http.Request, failure *sasl.Error) error {
	if failure == errNoCredentials {
		return unauthorized.errorf("Unauthorized: send the name and password of a Kafka user, or a bearer token.")
	}
	o := &h.registry.opt
	o.Metrics.Admission.CountRejection(ListenerName, "credentials")
	o.Audit.Warn("authentication failed", "address", r.RemoteAddr, "listener", ListenerName,
		"user", fmt.Sprintf("%.256s", failure.User), "reason", failure.Reason)
	o.Lockouts.NoteRejection(clients.Rejection{
		Kind: health.LoginFailing, User: failure.User, ClientID: r.UserAgent(), Address: clients.ParseAddress(r.RemoteAddr),
		Reason: failure.Reason + ", at the schema registry",
	})
	select {
	case <-time.After(brokerconfig.FailedAuthenticationDelayMs.In(o.Config(o.Store.Image()))):
	case <-r.Context().Done():
	}
	return unauthorized.errorf("Unauthorized: the credentials are not valid.")
}
