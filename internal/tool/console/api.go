package console

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// brokerTimeout bounds one Kafka request with its retries, and callTimeout all the work of an API call.
	brokerTimeout = 5 * time.Second
	callTimeout   = 30 * time.Second
	// queueTimeout bounds the wait for a slot; after it, the call fails with errBusy.
	queueTimeout = 10 * time.Second
	maxBodyBytes = 2 << 20 // of a request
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
	for _, r := range c.routes() {
		c.mux.Handle(r.method+" /api/"+r.path, c.limitRoute(r))
	}
}

// limitRoute returns the handler of a route, behind the limits of its class.
func (c *Console) limitRoute(r route) http.Handler {
	switch r.class {
	case adminRead:
		return c.serve(c.reads, c.admin.delayCalls(r.handle))
	case pageScan:
		return c.serve(c.scans, c.admin.delayCalls(r.handle))
	case recordScan:
		return c.serve(c.scans, r.handle)
	case tailScan:
		return c.limitTailScans(c.serve(c.tails.scans, c.admin.delayCalls(r.handle)))
	case tailWait:
		return c.serve(c.tails.waits, c.admin.delayCalls(r.handle))
	case pageDownload:
		return c.limitDownload(c.serve(c.scans, c.admin.delayCalls(r.handle)))
	case recordDownload:
		return c.limitDownload(c.serve(c.scans, r.handle))
	}
	if c.opt.ReadOnly {
		return c.serve(c.writes, rejectChange)
	}
	return c.serve(c.writes, r.handle)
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
}

// param returns a query parameter.
func (c *call) param(name string) string { return c.request.URL.Query().Get(name) }

// attachment is a result that the browser saves as a file.
type attachment struct {
	name       string
	data       []byte
	incomplete bool // a limit ended the export early
}

// serve returns an http.Handler that authenticates a request and executes it.
func (c *Console) serve(slots *semaphore.Weighted, handle handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := c.sessions.find(r)
		if s == nil {
			writeError(w, errNotLoggedIn)
			return
		}
		result, err := executeCall(slots, s, handle, w, r)
		// The password was changed or the token has expired, so the user must log in again. Without a login, the
		// console's own credentials are wrong, and the broker's error is shown.
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			hadLogin := c.sessions.remove(r)
			if hadLogin {
				err = statusErrorf(http.StatusUnauthorized, "your credentials are no longer valid")
			}
		}
		switch file, isFile := result.(*attachment); {
		case err != nil:
			writeError(w, err)
		case isFile:
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": file.name}))
			w.Header().Set("Jocko-Incomplete", strconv.FormatBool(file.incomplete))
			writeBody(w, http.StatusOK, file.data)
		default:
			writeJSON(w, http.StatusOK, result)
		}
	})
}

// executeCall runs handle. It holds its slot neither while it reads the request nor while the response is
// written, so a slow browser delays no other.
func executeCall(slots *semaphore.Weighted, s *session, handle handler, w http.ResponseWriter,
	r *http.Request,
) (any, error) {
	body, err := readBody(w, r)
	if err != nil {
		return nil, err
	}
	if err := acquireSlot(r.Context(), slots); err != nil {
		return nil, err
	}
	defer slots.Release(1)
	// A browser that navigates away must not interrupt a change. Canceling would also close the connection that the
	// session's other requests use.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), callTimeout)
	defer cancel()
	adm, err := s.acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer s.release()
	result, err := handle(ctx, &call{adm, s, r, body})
	return result, client.FlattenShardErrors(err)
}

// readBody returns the body of a POST request. Requiring JSON also stops forms in browsers that send no origin.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if r.Method != http.MethodPost {
		return nil, nil
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return nil, statusErrorf(http.StatusUnsupportedMediaType, "the content type must be application/json")
	}
	var body bytes.Buffer
	_, err := body.ReadFrom(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, statusErrorf(http.StatusRequestEntityTooLarge, "the request is larger than %d MiB", maxBodyBytes>>20)
	}
	if err != nil {
		return nil, invalidf("reading the request: %v", err)
	}
	return body.Bytes(), nil
}

// readJSON parses the body of a POST request into v. It fails like readBody and decodeJSON.
func readJSON(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := readBody(w, r)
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
	if err := d.Decode(v); err != nil {
		return invalidf("invalid request: %v", err)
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
	Code  string `json:"code,omitempty"` // Kafka's name of the error, if a broker returned it
}

// writeError sends err as an errorResponse. An error with neither a status nor a Kafka error code is a failure to reach
// the cluster, so its status is 502.
func writeError(w http.ResponseWriter, err error) {
	status := http.StatusBadGateway
	response := errorResponse{Error: client.ErrorText(err)}
	if own, ok := errors.AsType[*statusError](err); ok {
		status = own.status
	} else if code, ok := errors.AsType[*kerr.Error](err); ok {
		status = statusOf(code)
		response.Code = code.Message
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
