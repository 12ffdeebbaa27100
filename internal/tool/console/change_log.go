package console

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/hashicorp/golang-lru/simplelru"
)

const (
	// changeIDHeader identifies one attempt at a change. A browser whose response was lost sends the request again with the
	// same value. Browsers also do that by themselves if a connection that they have reused is closed.
	changeIDHeader = "Idempotency-Key"

	maxLoggedChanges     = 256
	maxLoggedResultBytes = 16 << 10
)

var errResultNotKept = errors.New("the change was made, but its result is too large to be shown again")

// changeLog holds the outcomes of the latest changes in memory, so that a repeated request does not repeat its change.
type changeLog struct {
	mu       sync.Mutex
	outcomes *simplelru.LRU // from the digest of a request to its *changeOutcome
}

// changeOutcome is what a change returned. Its other fields are valid once done is closed.
type changeOutcome struct {
	done   chan struct{}
	result json.RawMessage
	err    error
}

func newChangeLog() *changeLog {
	outcomes, _ := simplelru.NewLRU(maxLoggedChanges, nil) // the size is valid
	return &changeLog{outcomes: outcomes}
}

// executeOnce returns a handler that executes a request unless the same principal has sent it before, with the same change ID.
// It then returns the outcome of the first request, for which it waits if necessary.
func (l *changeLog) executeOnce(handle handler) handler {
	return func(ctx context.Context, c *call) (any, error) {
		if c.request.Header.Get(changeIDHeader) == "" {
			return handle(ctx, c)
		}
		outcome, isFirst := l.findOrAdd(c)
		if !isFirst {
			<-outcome.done // callTimeout bounds the first request
			return outcome.result, outcome.err
		}
		defer close(outcome.done)
		result, err := handle(ctx, c)
		switch {
		case err != nil:
			outcome.err = err
		case estimateJSONSize(reflect.ValueOf(result)) > maxLoggedResultBytes:
			outcome.err = errResultNotKept
		default:
			outcome.result, outcome.err = encodeJSON(result)
		}
		return result, err
	}
}

// findOrAdd returns the outcome of a request. If isFirst is set, the caller must complete it.
func (l *changeLog) findOrAdd(c *call) (outcome *changeOutcome, isFirst bool) {
	request := fmt.Appendf(nil, "%q %q %q %x", c.session.owner, c.request.Header.Get(changeIDHeader), c.request.URL.Path, sha256.Sum256(c.body))
	key := sha256.Sum256(request)
	l.mu.Lock()
	defer l.mu.Unlock()
	if found, ok := l.outcomes.Get(key); ok {
		return found.(*changeOutcome), false
	}
	outcome = &changeOutcome{done: make(chan struct{})}
	l.outcomes.Add(key, outcome)
	return outcome, true
}
