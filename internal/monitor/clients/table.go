package clients

import (
	"container/list"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// Retention is how long a Table remembers that a client has used a topic.
	Retention = 10 * time.Minute
	// MaxNameBytes is the length to which callers must cut the names that clients choose.
	MaxNameBytes = 256
	// Never is the idle time of a topic that a client has not written, or not read, within Retention.
	Never time.Duration = -1

	// maxDisconnected bounds the clients without a connection. The limit on connections bounds the others.
	maxDisconnected = 5000
	// maxTopicUses bounds the pairs of a client and a topic, which take about 130 bytes each. Disconnected clients are forgotten
	// early, so that a quarter stays available for the connected ones.
	maxTopicUses = 100_000
)

// An Identity is what the connections of one client have in common.
type Identity struct {
	Principal         string // as Type:name
	ClientID          string
	Software, Version string // empty if the client has not reported them
	Address           netip.Addr
}

// A Table has the clients of one broker. It is safe for concurrent use.
type Table struct {
	origin    time.Time    // precedes every request, so that no event has the time 0
	topicUses atomic.Int64 // of all clients

	mu           sync.Mutex // is acquired before Client.mu
	byIdentity   map[Identity]*Client
	disconnected list.List // of *Client, in the order in which they have left
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{origin: time.Now().Add(-time.Second), byIdentity: make(map[Identity]*Client)}
}

// A Client collects the activity of all connections with one Identity. A nil Client ignores activity.
type Client struct {
	table    *Table
	identity Identity

	// Guarded by Table.mu.
	connections int
	departure   *list.Element // in Table.disconnected; nil while the client has a connection

	mu       sync.Mutex
	requests meter
	topics   map[protocol.UUID]*topicUse
	pruned   time.Duration // when expired topics were last removed
	overflow time.Duration // when a topic was last left out because of maxTopicUses, or 0
}

// A topicUse measures the bytes that a client writes to a topic and reads from it.
type topicUse struct{ written, read meter }

// connect adds a connection, and returns its client.
func (t *Table) connect(id Identity) *Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byIdentity[id]
	if c == nil {
		id.ClientID = strings.Clone(id.ClientID) // it may be a part of a longer string
		c = &Client{table: t, identity: id}
		t.byIdentity[id] = c
	}
	if c.departure != nil {
		t.disconnected.Remove(c.departure)
		c.departure = nil
	}
	c.connections++
	t.evictLocked()
	return c
}

// ClientID returns the client ID of the client's Identity.
func (c *Client) ClientID() string { return c.identity.ClientID }

// disconnect removes a connection. A client that has used a topic stays for Retention, because a short job may soon return.
func (c *Client) disconnect() {
	t := c.table
	t.mu.Lock()
	defer t.mu.Unlock()
	c.connections--
	if c.connections > 0 {
		return
	}
	c.departure = t.disconnected.PushBack(c)
	if c.countTopics() == 0 {
		t.forgetLocked(c)
	}
	t.evictLocked()
}

// evictLocked forgets the clients that have left first, while they have expired or the table is short of space.
func (t *Table) evictLocked() {
	for oldest := t.disconnected.Front(); oldest != nil; oldest = t.disconnected.Front() {
		c := oldest.Value.(*Client)
		isCrowded := t.disconnected.Len() > maxDisconnected || t.topicUses.Load() > maxTopicUses/4*3
		if !isCrowded && c.countTopics() > 0 {
			return
		}
		t.forgetLocked(c)
	}
}

func (t *Table) forgetLocked(c *Client) {
	t.disconnected.Remove(c.departure)
	delete(t.byIdentity, c.identity)
	c.mu.Lock()
	defer c.mu.Unlock()
	t.topicUses.Add(-int64(len(c.topics)))
	c.topics = nil
}

// countTopics returns the number of topics that the client has used within about Retention.
func (c *Client) countTopics() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pruneLocked(time.Since(c.table.origin))
	return len(c.topics)
}

// pruneLocked removes the expired topics, at most once in a meterPeriod.
func (c *Client) pruneLocked(now time.Duration) {
	if now-c.pruned < meterPeriod {
		return
	}
	c.pruned = now
	before := len(c.topics)
	maps.DeleteFunc(c.topics, func(_ protocol.UUID, use *topicUse) bool {
		return !use.written.isRecent(now) && !use.read.isRecent(now)
	})
	c.table.topicUses.Add(int64(len(c.topics) - before))
}

func (c *Client) noteRequests(n int64, at time.Time) {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.requests.add(n, at.Sub(c.table.origin))
	c.mu.Unlock()
}

func (c *Client) noteWrite(topic protocol.UUID, bytes int64, at time.Time) {
	c.noteUse(topic, at, func(use *topicUse) *meter { return &use.written }, bytes)
}

// NoteRead counts the bytes that the client has received from a topic. A consumer that waits for records reads 0 bytes.
func (c *Client) NoteRead(topic protocol.UUID, bytes int64, at time.Time) {
	c.noteUse(topic, at, func(use *topicUse) *meter { return &use.read }, bytes)
}

func (c *Client) noteUse(topic protocol.UUID, at time.Time, selectMeter func(*topicUse) *meter, bytes int64) {
	if c == nil {
		return
	}
	now := at.Sub(c.table.origin)
	c.mu.Lock()
	defer c.mu.Unlock()
	use := c.topics[topic]
	if use == nil {
		c.pruneLocked(now)
		if c.table.topicUses.Load() >= maxTopicUses {
			c.overflow = now
			return
		}
		if c.topics == nil {
			c.topics = make(map[protocol.UUID]*topicUse)
		}
		use = new(topicUse)
		c.topics[topic] = use
		c.table.topicUses.Add(1)
	}
	selectMeter(use).add(bytes, now)
}

// An Activity is what a client has done recently. Its rates are per second, and cover the last 30 to 60 seconds.
type Activity struct {
	Identity
	Connections int
	RequestRate float64
	Topics      []TopicActivity // in no particular order
	LacksTopics bool            // the table had no space for some of the client's topics
}

// A TopicActivity is what a client has done with one topic. At most one of its idle times is Never.
type TopicActivity struct {
	ID                  protocol.UUID
	WriteIdle, ReadIdle time.Duration
	WriteRate, ReadRate float64 // in bytes
}

// All yields the activity of each client, in no particular order. It holds no lock while the caller runs.
func (t *Table) All() iter.Seq[Activity] {
	return func(yield func(Activity) bool) {
		t.mu.Lock()
		t.evictLocked()
		all := slices.Collect(maps.Values(t.byIdentity))
		t.mu.Unlock()
		for _, c := range all {
			a := c.describe()
			isPresent := a.Connections > 0 || len(a.Topics) > 0
			if isPresent && !yield(a) {
				return
			}
		}
	}
}

func (c *Client) describe() Activity {
	c.table.mu.Lock()
	a := Activity{Identity: c.identity, Connections: c.connections}
	c.table.mu.Unlock()

	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Since(c.table.origin)
	c.pruneLocked(now)
	a.RequestRate = c.requests.measureRate(now)
	a.LacksTopics = c.overflow > 0 && now-c.overflow < Retention
	for id, use := range c.topics {
		if use.written.isRecent(now) || use.read.isRecent(now) {
			a.Topics = append(a.Topics, TopicActivity{
				ID: id, WriteIdle: use.written.measureIdleTime(now), ReadIdle: use.read.measureIdleTime(now),
				WriteRate: use.written.measureRate(now), ReadRate: use.read.measureRate(now),
			})
		}
	}
	return a
}
