package clients

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Connection collects small writes and requests for its Client. Taking the client's lock for each would cost a broker with unbatched
// producers over 1% of its CPU. What it holds back is too little to show in a rate, and never includes the first write to a topic.
//
// One goroutine owns it. The zero value belongs to no client, and notes nothing.
type Connection struct {
	client *Client

	reported      time.Time // when the counts were last passed to client
	writeReported time.Time // when they last included a write
	requests      int64
	topic         protocol.UUID // of the latest write
	bytes         int64         // written to topic
}

// A Connection reports its counts when it reaches any of these.
const (
	maxUnreportedTime     = 100 * time.Millisecond
	maxUnreportedRequests = 32
	maxUnreportedBytes    = 32 << 10
)

// Client returns the connection's client, or nil.
func (c *Connection) Client() *Client { return c.client }

// Bind moves the connection to the client with an identity. The caller must call Close when the connection has ended.
func (c *Connection) Bind(t *Table, id Identity) {
	c.Close()
	c.client = t.connect(id)
}

// Close leaves the connection without a client.
func (c *Connection) Close() {
	if c.client != nil {
		c.report(c.reported)
		c.client.disconnect()
	}
	*c = Connection{}
}

// NoteRequest counts a request that began at the given time.
func (c *Connection) NoteRequest(at time.Time) {
	c.requests++
	if c.requests >= maxUnreportedRequests || at.Sub(c.reported) >= maxUnreportedTime {
		c.report(at)
	}
}

// NoteWrite counts the bytes that the latest request has sent to a topic that exists, and that the client may write.
func (c *Connection) NoteWrite(topic protocol.UUID, bytes int64, at time.Time) {
	isDue := topic != c.topic || at.Sub(c.writeReported) >= maxUnreportedTime || c.bytes+bytes >= maxUnreportedBytes
	if topic != c.topic {
		c.report(c.reported)
		c.topic = topic
	}
	c.bytes += bytes
	if isDue {
		c.report(c.reported)
	}
}

// report passes on the counts. The bytes are dated to the previous report, which preceded them by less than maxUnreportedTime, because
// at can be minutes later.
func (c *Connection) report(at time.Time) {
	if c.requests > 0 {
		c.client.noteRequests(c.requests, at)
	}
	if c.bytes > 0 {
		c.client.noteWrite(c.topic, c.bytes, c.reported)
		c.writeReported = c.reported
	}
	c.reported, c.requests, c.bytes = at, 0, 0
}
