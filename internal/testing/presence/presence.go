// Package presence tracks which clients of a test's cluster are still running, and which topics they depend on. A reset of the
// cluster needs this knowledge, because a running client remembers offsets, sequence numbers and leader epochs that a recreated topic
// would not have. Only a local cluster has a Tracker: no config enables one.
package presence

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	// closeDelay is how long a broker may take to notice that a client has closed a connection.
	closeDelay = 10 * time.Millisecond
	// reconnectDelay is how long a member of a group may take to reconnect after an outage. A member sends a heartbeat every five
	// seconds by default, and the Java client pauses for up to 1.2 seconds between attempts to connect.
	reconnectDelay = 7 * time.Second
	// retryDelay is how long a client may take to replace a connection that the client itself has closed after an outage, as the Java
	// client does while its coordinator is loading.
	retryDelay = 500 * time.Millisecond
	// pollInterval separates the checks whether a member has reconnected.
	pollInterval = 10 * time.Millisecond
)

// A Use is one thing that a client depends on.
type Use struct {
	Kind Kind
	Name string // the member ID for the kind Membership, and otherwise the topic
}

// Kind is how a client uses the cluster.
type Kind int

// The kinds of use.
const (
	Membership           Kind = iota // the client is a member of a group
	Consuming                        // the client remembers its offsets in the topic
	ProducingInSequence              // the client is an idempotent producer, which remembers its sequence numbers in the topic
	ProducingUnsequenced             // the client is another producer, which remembers only the topic's leader epochs
)

// Clients describes what the clients that may still be running depend on.
type Clients struct {
	// Connected holds the uses of the clients that have an open connection.
	Connected map[Use]bool
	// Missing holds the uses of the clients that have not returned since a broker closed their connections. Such a client has either
	// ended during the outage, or is idle and has no reason to reconnect.
	Missing map[Use]bool
}

// A Tracker holds what the clients of a cluster have done on each connection. The zero value is empty. It is safe for concurrent use.
//
// A client has ended when it has closed its connections. If a broker closes a connection instead, for example because the test has
// killed the broker, then the client is interrupted. The Tracker recognizes its return by its client ID.
type Tracker struct {
	mu          sync.Mutex
	open        map[any]*activity        // by connection
	interrupted map[string]*interruption // by client ID
}

// activity is what a client has done on one connection.
type activity struct {
	clientID string
	uses     map[Use]bool
}

// An interruption holds the uses on those connections of one client that a broker has closed.
type interruption struct {
	uses map[Use]bool
	// leftAt is when the client, after its return, last closed a connection itself. It is zero if the client has not done that.
	leftAt time.Time
}

func (i *interruption) isMember() bool {
	for use := range i.uses {
		if use.Kind == Membership {
			return true
		}
	}
	return false
}

// A Reporter connects one run of a broker to the cluster's Tracker.
type Reporter struct {
	Tracker *Tracker
	// IsKilled reports whether the test has killed the broker. To the broker, a kill looks as if all clients had disconnected.
	IsKilled func() bool
}

// NoteRequest records a request on an open connection, which any comparable value may identify.
func (r *Reporter) NoteRequest(conn any, clientID string, use Use) {
	t := r.Tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = make(map[any]*activity)
		t.interrupted = make(map[string]*interruption)
	}
	if t.open[conn] == nil {
		t.open[conn] = &activity{clientID: clientID, uses: make(map[Use]bool)}
	}
	t.open[conn].uses[use] = true
}

// NoteClose records the end of a connection, which either the client or the broker has closed.
func (r *Reporter) NoteClose(conn any, isClosedByClient bool) {
	isClosedByClient = isClosedByClient && !r.IsKilled()
	t := r.Tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.open[conn]
	if a == nil {
		return
	}
	delete(t.open, conn)
	earlier := t.interrupted[a.clientID]
	switch {
	case isClosedByClient && earlier != nil:
		earlier.leftAt = time.Now()
	case !isClosedByClient:
		if earlier != nil {
			maps.Copy(a.uses, earlier.uses)
		}
		t.interrupted[a.clientID] = &interruption{uses: a.uses}
	}
}

// AwaitRunning returns the clients that may still be running. All brokers must be available. It first waits for the interrupted members
// of groups to return, for at most seven seconds or until ctx ends. Later calls no longer report a client that this call finds missing.
func (t *Tracker) AwaitRunning(ctx context.Context) Clients {
	deadline := time.Now().Add(reconnectDelay)
	if t.hasOpenConnections() {
		time.Sleep(closeDelay)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.expectsMemberLocked() && time.Now().Before(deadline) && ctx.Err() == nil {
		t.mu.Unlock()
		time.Sleep(pollInterval)
		t.mu.Lock()
	}
	clients := Clients{Connected: make(map[Use]bool), Missing: make(map[Use]bool)}
	for clientID, earlier := range t.interrupted {
		if current := t.findOpenLocked(clientID); current != nil {
			maps.Copy(current.uses, earlier.uses)
		} else if earlier.leftAt.IsZero() {
			maps.Copy(clients.Missing, earlier.uses)
		}
	}
	clear(t.interrupted)
	for _, a := range t.open {
		maps.Copy(clients.Connected, a.uses)
	}
	return clients
}

func (t *Tracker) hasOpenConnections() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.open) > 0
}

// findOpenLocked returns the activity on any open connection of a client, or nil.
func (t *Tracker) findOpenLocked(clientID string) *activity {
	for _, a := range t.open {
		if a.clientID == clientID {
			return a
		}
	}
	return nil
}

// expectsMemberLocked reports whether an interrupted member of a group may still return.
func (t *Tracker) expectsMemberLocked() bool {
	for clientID, earlier := range t.interrupted {
		hasReturned := t.findOpenLocked(clientID) != nil
		hasEnded := !earlier.leftAt.IsZero() && time.Since(earlier.leftAt) > retryDelay
		if earlier.isMember() && !hasReturned && !hasEnded {
			return true
		}
	}
	return false
}
