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
// A client counts as running until the client itself closes its connections. If a broker closes a connection instead, for example
// because the test has killed the broker, the next connection with the same client ID inherits the activity of the closed one.
type Tracker struct {
	mu          sync.Mutex
	open        map[any]*activity    // by connection
	interrupted map[string]*activity // of the connections that a broker has closed, by client ID
}

// activity is what one client has done on one or more connections.
type activity struct {
	clientID   string
	isMember   bool
	isConsumer bool
	topics     map[string]bool
}

func (a *activity) isOnlyProducer() bool { return !a.isMember && !a.isConsumer }

func (a *activity) add(other *activity) {
	a.isMember = a.isMember || other.isMember
	a.isConsumer = a.isConsumer || other.isConsumer
	maps.Copy(a.topics, other.topics)
}

// NoteRequest records a request on an open connection, which any comparable value may identify. A Member has no topic.
func (t *Tracker) NoteRequest(conn any, clientID string, role Role, topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = make(map[any]*activity)
		t.interrupted = make(map[string]*activity)
	}
	a := t.open[conn]
	if a == nil {
		a = &activity{clientID: clientID, topics: make(map[string]bool)}
		t.open[conn] = a
	}
	if earlier := t.interrupted[clientID]; earlier != nil {
		a.add(earlier)
		delete(t.interrupted, clientID)
	}
	a.isMember = a.isMember || role == Member
	a.isConsumer = a.isConsumer || role == Consumer
	if topic != "" {
		a.topics[topic] = true
	}
}

// NoteClose records the end of a connection, which either the client or the broker has closed.
func (t *Tracker) NoteClose(conn any, isClosedByClient bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.open[conn]
	delete(t.open, conn)
	if a == nil || isClosedByClient {
		return
	}
	if earlier := t.interrupted[a.clientID]; earlier != nil {
		a.add(earlier)
	}
	t.interrupted[a.clientID] = a
}

// AwaitRunning returns the clients that are running. All brokers must be available. It waits for at most three seconds for the
// consumers whose connections a broker has closed, and then forgets those that have not reconnected. It stops waiting when ctx ends.
//
// An idle producer has no reason to reconnect, so nothing shows whether it is still running. It counts as running in this call only.
func (t *Tracker) AwaitRunning(ctx context.Context) Clients {
	deadline := time.Now().Add(reconnectDelay)
	for isWaiting := t.hasOpenConnections() || t.expectsConsumer(); isWaiting && ctx.Err() == nil; {
		time.Sleep(closeDelay)
		isWaiting = t.expectsConsumer() && time.Now().Before(deadline)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	running := Clients{Members: make(map[string]bool), Topics: make(map[string]bool)}
	for _, a := range t.interrupted {
		if a.isOnlyProducer() {
			maps.Copy(running.Topics, a.topics)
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

// expectsConsumer reports whether an interrupted consumer has yet to reconnect.
func (t *Tracker) expectsConsumer() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.interrupted {
		if !a.isOnlyProducer() {
			return true
		}
	}
	return false
}
