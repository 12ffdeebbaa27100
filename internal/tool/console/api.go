package console

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// brokerTimeout bounds one Kafka request with its retries, and callTimeout all the work of an API call.
	brokerTimeout = 5 * time.Second
	callTimeout   = 30 * time.Second
	// queueTimeout bounds the wait for a slot; after it, the call fails with errBusy.
	queueTimeout = 10 * time.Second
)

// addRoutes registers the API.
func (c *Console) addRoutes() {
	c.mux.HandleFunc("GET /api/session", c.describeSession)
	c.mux.HandleFunc("POST /api/login", c.logIn)
	c.mux.HandleFunc("POST /api/logout", c.logOut)
	if c.opt.Provider != nil { // directly in /api/, which is therefore the path of the session cookie
		c.mux.HandleFunc("POST /api/sso-begin", c.beginSignOn)
		c.mux.HandleFunc("POST /api/sso-finish", c.finishSignOn)
	}
	c.limitsByPath = make(map[string]*classLimits)
	for _, r := range c.routes() {
		limits := c.classes[r.class]
		if limits.throttled {
			r.handle = c.admin.delayCalls(r.handle)
		}
		if r.class.isChange() {
			r.handle = c.changes.executeOnce(r.handle)
		}
		if r.class.isChange() && c.opt.ReadOnly {
			r.handle = rejectChange
		}
		c.limitsByPath["/api/"+r.path] = limits
		c.mux.Handle(r.method+" /api/"+r.path, c.serve(r))
	}
}

func rejectChange(context.Context, *call) (any, error) {
	return nil, statusErrorf(http.StatusForbidden, "the console is read-only")
}

// A handler executes an API call. Its result is sent as JSON, unless it is an attachment.
type handler func(ctx context.Context, call *call) (any, error)

// call is an API request together with its user's client.
type call struct {
	adm     client.Client
	session *session
	request *http.Request
	body    json.RawMessage
	// attended ends like the handler's context, and also when the browser disconnects. It is for work in the console,
	// not for requests to brokers.
	attended context.Context
}

// param returns a query parameter.
func (c *call) param(name string) string { return c.request.URL.Query().Get(name) }

// attachment is a result that the browser saves as a file.
type attachment struct {
	name       string
	data       []byte
	incomplete bool // a limit ended the export early
}

// serve returns an http.Handler that authenticates a request and executes it within the limits of the route's class.
func (c *Console) serve(route route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := c.sessions.find(r)
		if s == nil {
			c.rejectAnonymous(w)
			return
		}
		charge := &bufferCharge{buffers: c.buffers, owner: s.owner}
		defer charge.release()
		response, err := c.executeCall(route, s, charge, w, r)
		if err != nil {
			c.failCall(w, r, err)
			return
		}
		writeBody(w, http.StatusOK, response)
	})
}

// failCall sends the error of a request that may have a session, and reports it if it is due to a limit.
func (c *Console) failCall(w http.ResponseWriter, r *http.Request, err error) {
	own, _ := errors.AsType[*statusError](err)
	switch {
	case errors.Is(err, errBusy):
		ops.ReportRejection(r, "overload")
	case own != nil && (own.status == http.StatusRequestEntityTooLarge || own.status == http.StatusUnprocessableEntity):
		ops.ReportRejection(r, "too_large")
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		// The password was changed or the token has expired, so the user must log in again. Without a login, the
		// console's own credentials are wrong, and the broker's error is shown.
		hadLogin := c.sessions.remove(r)
		if hadLogin {
			err = statusErrorf(http.StatusUnauthorized, "your credentials are no longer valid")
		}
	}
	writeError(w, err)
}

// executeCall runs a route's handler and returns the body of the response. It holds its slot neither while it reads the
// request nor while the response is written, so a slow browser delays no other. Only charge covers those times.
func (c *Console) executeCall(route route, s *session, charge *bufferCharge, w http.ResponseWriter,
	r *http.Request,
) ([]byte, error) {
	limits := c.classes[route.class]
	if err := charge.add(bodySize(r, limits.body)); err != nil {
		return nil, err
	}
	body, err := readBody(w, r, limits.body)
	if err != nil {
		return nil, err
	}
	if err := limits.slots.acquireSlot(r.Context(), s.owner); err != nil {
		return nil, err
	}
	defer limits.slots.release(s.owner, 1)
	// A browser that navigates away must not interrupt a change. Canceling would also close the connection that the
	// session's other requests use.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), callTimeout)
	defer cancel()
	if route.class.isChange() && s.mechanism != nil && c.opt.WatchUser == nil {
		s.verify(ctx) // a password that was changed elsewhere must not be able to change it back
	}
	adm, err := s.acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer s.release()
	deadline, _ := ctx.Deadline()
	attended, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	result, err := route.handle(ctx, &call{adm.WithGroupMemory(c.sizes.groups), s, r, body, attended})
	if errors.Is(err, client.ErrTooLarge) {
		return nil, statusErrorf(http.StatusUnprocessableEntity, "%s; use the command line", client.ErrorText(err))
	}
	if err != nil {
		return nil, addMissingPermission(route.path, client.FlattenShardErrors(err))
	}
	response, err := encodeResult(w.Header(), result, charge, limits.responseBytes)
	if err != nil && route.class.isChange() {
		err = fmt.Errorf("the change was made, but its result cannot be shown: %w", err)
	}
	return response, err
}

// encodeResult charges a handler's result, sets its headers and returns its body. It fails like bufferCharge.addResponse.
func encodeResult(h http.Header, result any, charge *bufferCharge, limit int) ([]byte, error) {
	if file, ok := result.(*attachment); ok {
		if err := charge.addResponse(len(file.data), limit); err != nil {
			return nil, err
		}
		h.Set("Content-Type", "application/octet-stream")
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": file.name}))
		h.Set("Jocko-Incomplete", strconv.FormatBool(file.incomplete))
		return file.data, nil
	}
	if err := charge.addResponse(estimateJSONSize(reflect.ValueOf(result)), limit); err != nil {
		return nil, err
	}
	h.Set("Content-Type", "application/json")
	return encodeJSON(result)
}

// bodySize returns the most bytes that readBody keeps of a request.
func bodySize(r *http.Request, limits bodyLimits) int {
	if r.ContentLength < 0 {
		return limits.bytes
	}
	return int(min(r.ContentLength, int64(limits.bytes)))
}

// readBody returns the body of a POST request. Requiring JSON also stops forms in browsers that send no origin. Above
// a limit, the error has status 413.
func readBody(w http.ResponseWriter, r *http.Request, limits bodyLimits) ([]byte, error) {
	if r.Method != http.MethodPost {
		return nil, nil
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return nil, statusErrorf(http.StatusUnsupportedMediaType, "the content type must be application/json")
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(limits.bytes)))
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return nil, statusErrorf(http.StatusRequestEntityTooLarge, "the request is larger than %d KiB", limits.bytes>>10)
	case err != nil:
		return nil, invalidf("reading the request: %v", err)
	case countJSONValues(body) > limits.values:
		return nil, statusErrorf(http.StatusRequestEntityTooLarge, "the request has more than %d values", limits.values)
	}
	return body, nil
}

// readJSON parses the body of a POST request that needs no session into v. It fails like readBody and decodeJSON.
func readJSON(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := readBody(w, r, loginLimits)
	if err != nil {
		return err
	}
	return decodeJSON(body, v)
}

// decodeJSON parses a request into v. It rejects unknown fields, so that a misspelled one cannot turn into a default.
// The error has status 400.
func decodeJSON(body []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := mismatch.Field[strings.LastIndexByte(mismatch.Field, '.')+1:]
		if number, ok := strings.CutPrefix(mismatch.Value, "number "); ok {
			return invalidf("%s: %s is too large, or is not a whole number", field, number)
		}
	}
	if err != nil {
		return invalidf("invalid request: %s", client.ErrorText(err))
	}
	return nil
}

// statusError is an error with an HTTP status code.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return e.message }

func statusErrorf(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

func invalidf(format string, args ...any) error {
	return statusErrorf(http.StatusBadRequest, format, args...)
}

var (
	errBusy        = statusErrorf(http.StatusServiceUnavailable, "the console is busy; try again")
	errNotLoggedIn = statusErrorf(http.StatusUnauthorized, "you are not logged in")
)

// errorResponse is the body of every failed API call.
type errorResponse struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"` // Kafka's name of the error, if a broker returned it, or NO_SCHEMA_REGISTRY
	// Needs names the permission that the user lacks, such as "ALTER on the cluster", if that is known.
	Needs string `json:"needs,omitempty"`
}

// writeError sends err as an errorResponse. An error with neither a status nor a Kafka error code is a failure to reach
// the cluster, so its status is 502.
func writeError(w http.ResponseWriter, err error) {
	status := http.StatusBadGateway
	response := errorResponse{Error: client.ErrorText(err)}
	if len(response.Error) > maxErrorBytes {
		response.Error = response.Error[:maxErrorBytes] + "..."
	}
	if denial, ok := errors.AsType[*permissionError](err); ok {
		response.Needs = denial.needs
	}
	if own, ok := errors.AsType[*statusError](err); ok {
		status = own.status
	} else if code, ok := errors.AsType[*kerr.Error](err); ok {
		status = statusOf(code)
		response.Code = code.Message
	} else if errors.Is(err, client.ErrNoRegistry) {
		status = http.StatusNotFound
		response.Code = "NO_SCHEMA_REGISTRY"
	} else if rejection, ok := errors.AsType[*sr.ResponseError](err); ok {
		status = statusOfRegistry(rejection)
	} else if errors.As(err, new(*tls.CertificateVerificationError)) {
		response.Error += ". The console needs a truststore with the CA of the brokers' certificates"
	}
	writeJSON(w, status, response)
}

// statusOf returns the HTTP status for a broker's error. It never returns 401, which tells the application that its
// session has ended.
func statusOf(code *kerr.Error) int {
	switch code {
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed:
		return http.StatusForbidden
	case kerr.UnknownTopicOrPartition, kerr.GroupIDNotFound, kerr.TransactionalIDNotFound:
		return http.StatusNotFound
	}
	if code.Retriable {
		return http.StatusBadGateway
	}
	return http.StatusBadRequest
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	body, err := encodeJSON(v)
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	writeBody(w, status, body)
}

func writeBody(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the browser has disconnected
}
