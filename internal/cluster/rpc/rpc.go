// Package rpc implements inter-node RPC using Kafka protocol messages.
//
// The main types are Caller, which sends requests; Transport, which connects this node to its peers; and Local, the
// in-process transport of a standalone node. A caller cannot tell whether the target is local or remote, and must
// assume that a request without a response may still be executed.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrUnreachable means that the request was not delivered because the node is down or unknown. It is safe to retry.
var ErrUnreachable = fmt.Errorf("node is unreachable: %w", protocol.ErrNetworkException)

// ErrDead means that a node's host refused the connection, so its process is not running and others can take over
// immediately.
var ErrDead = fmt.Errorf("node process is not running: %w", ErrUnreachable)

// ErrNoResponse means that a request was sent, but the connection broke or the context ended before its response
// arrived. The request may have been executed.
var ErrNoResponse = fmt.Errorf("no response; the request may have been executed: %w", protocol.ErrRequestTimedOut)

// Caller sends requests to nodes.
type Caller interface {
	// Call sends a request and returns the response, or returns when ctx is done. The caller must check the error
	// codes inside the response. A returned error wraps a Kafka error code: a request-level one such as
	// NOT_CONTROLLER, ErrUnreachable, or REQUEST_TIMED_OUT. After a timeout it is unknown whether the request was
	// executed.
	Call(ctx context.Context, to metadata.BrokerID, request protocol.Message) (Response, error)
}

// Response is a node's response to a request.
type Response struct {
	Message protocol.Message
	// Frame is the buffer that Message aliases, or nil. The caller may Release it once nothing refers to the
	// message's data; otherwise it is garbage collected.
	Frame *protocol.Frame
	// Applied is the responder's applied index in the metadata log. A node that has reached this index sees the
	// effects of the request.
	Applied uint64
}

// Handler serves the requests of one API. from is the calling node.
type Handler func(ctx context.Context, from metadata.BrokerID, request protocol.Message) (
	protocol.Message, error)

// Handlers is a registry of handlers.
type Handlers interface {
	// Handle adds the handler of an API, before the first Call.
	Handle(protocol.Key, Handler)
}

// Local is the transport of a standalone node.
type Local struct {
	store    *metadata.Store
	handlers map[protocol.Key]Handler // fixed before the first Call
}

// NewLocal returns a transport without handlers for the node that owns store.
func NewLocal(store *metadata.Store) *Local {
	return &Local{store: store, handlers: make(map[protocol.Key]Handler)}
}

// Handle implements Handlers.
func (l *Local) Handle(key protocol.Key, h Handler) {
	if l.handlers[key] != nil {
		panic(fmt.Sprintf("BUG: two handlers for %v", key))
	}
	l.handlers[key] = h
}

// Call implements Caller by calling this node's handler, whose error it returns. It fails with ErrUnreachable for every
// other node, and with UNSUPPORTED_VERSION if the API has no handler.
func (l *Local) Call(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Response, error) {
	if to < 0 || to != l.store.Self() {
		return Response{}, fmt.Errorf("node %d: %w", to, ErrUnreachable)
	}
	h := l.handlers[request.Key()]
	if h == nil {
		return Response{}, fmt.Errorf("%v: %w", request.Key(), protocol.ErrUnsupportedVersion)
	}
	resp, err := h(ctx, to, request)
	return Response{Message: resp, Applied: l.store.Applied()}, err
}

// Backoff bounds for retrying a node.
const (
	initialBackoff = 20 * time.Millisecond
	maxBackoff     = time.Second
	// maxRetryBackoff is the maximum backoff of Retry. A failed controller is replaced within a second, and its
	// successor should be tried soon after.
	maxRetryBackoff = 100 * time.Millisecond
)

// Retry calls attempt with exponential backoff until it returns retry=false, and returns its error. It returns
// REQUEST_TIMED_OUT if ctx is done first.
func Retry(ctx context.Context, attempt func() (retry bool, err error)) error {
	policy := timing.Backoff{Min: initialBackoff, Max: maxRetryBackoff}
	for backoff := policy.Min; ; backoff = policy.Next(backoff) {
		retry, err := attempt()
		if !retry {
			return err
		}
		select {
		case <-ctx.Done():
			return protocol.ErrRequestTimedOut
		case <-time.After(backoff):
		}
	}
}

// IsRetriable reports whether a request should be retried, possibly on another node, because the target was
// unreachable or does not hold the required role.
func IsRetriable(err error) bool {
	for _, code := range [...]protocol.Error{
		protocol.ErrNetworkException, protocol.ErrNotController, protocol.ErrNotCoordinator,
		protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress,
		protocol.ErrNotLeaderOrFollower, protocol.ErrLeaderNotAvailable,
	} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}
