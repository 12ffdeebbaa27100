// Package rpc is the plane between nodes: what one node asks another goes through it, as
// messages of Kafka's protocol.
//
// Its main types are Caller, which asks; Plane, which connects this node with the others; and Local,
// the plane of a node that is alone: its own node answers it. The invariant: who asks can't tell from the call where the other node is, and treats
// an answer that doesn't come as one that may come yet.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrUnreachable says that a node didn't get the request, because it isn't there or isn't known. It
// can be asked again.
var ErrUnreachable = fmt.Errorf("the node can't be reached: %w", protocol.ErrNetworkException)

// ErrDead says that a node's process is gone: its host answers, and its port refuses. Nothing of it
// runs any more, so others can take over at once.
var ErrDead = fmt.Errorf("the node's process is gone: %w", ErrUnreachable)

// Caller sends requests to nodes.
type Caller interface {
	// Call asks a node and returns its response, whose error codes are the caller's to read. It
	// returns when ctx ends at the latest. The error wraps the code to answer a client with: of the
	// node as a whole, such as NOT_CONTROLLER, ErrUnreachable, or REQUEST_TIMED_OUT. After the last
	// nobody knows whether the request was carried out.
	Call(ctx context.Context, to metadata.BrokerID, request protocol.Message) (Answer, error)
}

// Answer is a node's response to a request.
type Answer struct {
	Message protocol.Message
	// Frame is what Message aliases; nil: nothing. Whoever is done with the message, and with all that
	// was taken from it, may Release the frame. Otherwise the garbage collector gets it.
	Frame *protocol.Frame
	// Applied is the index of the last entry of the metadata log that the node had applied when it
	// answered. Whoever has that entry too has seen what the request changed.
	Applied uint64
}

// Handler answers requests of one kind. from is the node that asks.
type Handler func(ctx context.Context, from metadata.BrokerID, request protocol.Message) (
	protocol.Message, error)

// Handlers are where a node's handlers are told of.
type Handlers interface {
	// Handle adds the handler of an API, before the first Call.
	Handle(protocol.Key, Handler)
}

// Local is the plane of a node that is alone.
type Local struct {
	store    *metadata.Store
	handlers map[protocol.Key]Handler // fixed before the first Call
}

// NewLocal returns a plane without handlers. store is this node's.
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

// Call has this node's handler answer. Every other node is unreachable.
func (l *Local) Call(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Answer, error) {
	if to < 0 || to != l.store.Self() {
		return Answer{}, fmt.Errorf("node %d: %w", to, ErrUnreachable)
	}
	h := l.handlers[request.Key()]
	if h == nil {
		return Answer{}, fmt.Errorf("%v: %w", request.Key(), protocol.ErrUnsupportedVersion)
	}
	resp, err := h(ctx, to, request)
	return Answer{Message: resp, Applied: l.store.Applied()}, err
}

// The pause before a node is tried again grows from the first to the last.
const (
	firstPause = 20 * time.Millisecond
	lastPause  = time.Second
	// lastAskPause is the longest pause of Retry. A lost controller is replaced within a second, and its
	// successor is to be asked soon after that.
	lastAskPause = 100 * time.Millisecond
)

// Retry calls ask until it says that it is through, with a growing pause in between, and returns its
// error; or REQUEST_TIMED_OUT when ctx ends. It is the one rule for asking again.
func Retry(ctx context.Context, ask func() (again bool, err error)) error {
	for pause := firstPause; ; pause = min(2*pause, lastAskPause) {
		again, err := ask()
		if !again {
			return err
		}
		select {
		case <-ctx.Done():
			return protocol.ErrRequestTimedOut
		case <-time.After(pause):
		}
	}
}

// Moved reports whether an error says that another node is to be asked, or the same one later: the
// role that was asked for isn't there, or the node couldn't be reached.
func Moved(err error) bool {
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
