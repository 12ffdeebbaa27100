// Package presence tracks which clients of a test's cluster are still running, and which topics they depend on. A reset of the
// cluster needs this knowledge, because a running client remembers offsets and sequence numbers that a recreated topic would not have.
// Only a local cluster has a Tracker: no config enables one.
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
	// reconnectDelay is how long a consumer may take to reconnect after an outage. The Java client pauses for at most 1.2 seconds
	// between attempts, and franz-go for at most 2.5 seconds.
	reconnectDelay = 3 * time.Second
	// retryDelay is how long a consumer may take to replace a connection that the consumer itself has closed after an outage, as the
	// Java client does while its coordinator is loading.
	retryDelay = 500 * time.Millisecond
)

// A Role is what a client does on a connection.
type Role int

// The roles that make a client depend on the cluster's state.
const (
	Member             Role = iota // joins a group or sends heartbeats to it
	Consumer                       // fetches from a topic
	IdempotentProducer             // produces to a topic with sequence numbers
)

// Clients describes the clients that are running.
type Clients struct {
	Members map[string]bool // the client IDs of group members
	Topics  map[string]bool // the topics of consumers and of idempotent producers
}

// A Tracker holds what the clients of a cluster have done on each connection. The zero value is empty. It is safe for concurrent use.
//
// A client counts as running while it has an open connection. If a broker has closed the connection, for example because the test has
// killed the broker, then the client is interrupted: it still counts as running if it returns with the same client ID.
type Tracker struct {
	mu          sync.Mutex
	open        map[any]*activity        // by connection
	interrupted map[string]*interruption // by client ID
}

// activity is what one client has done on one or more connections.
type activity struct {
	clientID   string
	isMember   bool
	isConsumer bool
	topics     map[string]bool
}

func newActivity(clientID string) *activity {
	return &activity{clientID: clientID, topics: make(map[string]bool)}
}

func (a *activity) isOnlyProducer() bool { return !a.isMember && !a.isConsumer }

func (a *activity) add(other *activity) {
	a.isMember = a.isMember || other.isMember
	a.isConsumer = a.isConsumer || other.isConsumer
	maps.Copy(a.topics, other.topics)
}

// An interruption holds the activity on the connections of one client that a broker has closed.
type interruption struct {
	*activity
	// leftAt is when the client itself last closed a connection after the interruption. It is zero if the client has not done that.
	leftAt time.Time
}

// A Reporter connects one run of a broker to the cluster's Tracker.
type Reporter struct {
	Tracker *Tracker
	// IsKilled reports whether the test has killed the broker. To the broker, a kill looks as if all clients had disconnected.
	IsKilled func() bool
}

// NoteRequest records a request on an open connection, which any comparable value may identify. A Member has no topic.
func (r *Reporter) NoteRequest(conn any, clientID string, role Role, topic string) {
	t := r.Tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = make(map[any]*activity)
		t.interrupted = make(map[string]*interruption)
	}
	a := t.open[conn]
	if a == nil {
		a = newActivity(clientID)
		t.open[conn] = a
	}
	a.isMember = a.isMember || role == Member
	a.isConsumer = a.isConsumer || role == Consumer
	if topic != "" {
		a.topics[topic] = true
	}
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
			a.add(earlier.activity)
		}
		t.interrupted[a.clientID] = &interruption{activity: a}
	}
}

// AwaitRunning returns the clients that are running. All brokers must be available. It waits for at most three seconds for the
// interrupted consumers, and then forgets those that have not returned. It stops waiting when ctx ends.
//
// An interrupted producer that is idle has no reason to return, so nothing shows whether it is still running. It counts as running
// in this call, but not in later ones.
func (t *Tracker) AwaitRunning(ctx context.Context) Clients {
	deadline := time.Now().Add(reconnectDelay)
	if t.hasOpenConnections() {
		time.Sleep(closeDelay)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.expectsConsumerLocked() && time.Now().Before(deadline) && ctx.Err() == nil {
		t.mu.Unlock()
		time.Sleep(closeDelay)
		t.mu.Lock()
	}
	running := Clients{Members: make(map[string]bool), Topics: make(map[string]bool)}
	for clientID, earlier := range t.interrupted {
		if current := t.findOpenLocked(clientID); current != nil {
			current.add(earlier.activity)
		} else if earlier.isOnlyProducer() && earlier.leftAt.IsZero() {
			maps.Copy(running.Topics, earlier.topics)
		}
	}
	clear(t.interrupted)
	for _, a := range t.open {
		maps.Copy(running.Topics, a.topics)
		if a.isMember {
			running.Members[a.clientID] = true
		}
	}
	return running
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

// expectsConsumerLocked reports whether an interrupted consumer may still return.
func (t *Tracker) expectsConsumerLocked() bool {
	for clientID, earlier := range t.interrupted {
		hasReturned := t.findOpenLocked(clientID) != nil
		hasLeft := !earlier.leftAt.IsZero() && time.Since(earlier.leftAt) > retryDelay
		if !earlier.isOnlyProducer() && !hasReturned && !hasLeft {
			return true
		}
	}
	return false
}
