package broker

import (
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// The functions in this file report who uses the broker to Options.Clients.

// trackedClient binds a connection to its entry in the table of clients, from the first request after its login.
type trackedClient struct {
	clients.Connection
	as clientNames // under which it was bound
}

// clientNames are the parts of a client's identity that can change during a connection. A proxy may even send each request with
// another client ID.
type clientNames struct {
	principal auth.Principal
	clientID  string
	software  software
}

// trackRequest counts a request of an authenticated client, and sets rq.activity. It may only be called in Start. Only an API with
// a handler can change the principal or the software, so the requests of the hot paths compare only the client ID.
func (b *Broker) trackRequest(rq *Request) {
	c := rq.connection()
	isBound := rq.api.start != nil && c.tracked.Client() != nil && rq.shortClientID() == c.tracked.as.clientID
	if !isBound {
		b.bindClient(rq, c)
	}
	rq.activity = c.tracked.Client()
	c.tracked.NoteRequest(rq.Started)
}

func (b *Broker) bindClient(rq *Request, c *connection) {
	names := clientNames{c.principal, rq.shortClientID(), c.software}
	isTracked := (c.sasl == nil || c.sasl.established) && !rq.Conn.IsInProcess()
	if !isTracked || c.tracked.Client() != nil && names == c.tracked.as {
		return
	}
	c.tracked.Bind(b.Clients, clients.Identity{
		Principal: c.principal.String(), ClientID: names.clientID, Software: c.software.name, Version: c.software.version,
		Address: clients.ParseAddress(rq.Conn.RemoteAddr().String()),
	})
	names.clientID = c.tracked.Client().ClientID() // the request's string may be much longer than its used part
	c.tracked.as = names
}

// shortClientID returns as much of the client ID as the broker keeps.
func (rq *Request) shortClientID() string {
	id := rq.ClientID()
	return id[:min(len(id), clients.MaxNameBytes)]
}

// idleReadInterval is how often the topics of a fetch session are reported although they have no new records.
const idleReadInterval = time.Second

// trackIdleReadsLocked reports the topics that the fetch's session reads without an error, because an incremental response omits the
// partitions that have not changed. It requires fetchSession.mu.
func (f *fetch) trackIdleReadsLocked() {
	s := f.session
	if f.full || f.rq.Started.Sub(s.tracked) < idleReadInterval {
		return
	}
	s.tracked = f.rq.Started
	for _, t := range s.topics {
		for _, p := range t.partitions {
			if p.partition != nil && p.sentHW >= 0 {
				f.rq.activity.NoteRead(p.partition.TopicID, 0, f.rq.Started)
				break
			}
		}
	}
}
