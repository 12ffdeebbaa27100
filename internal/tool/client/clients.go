package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrNoClientList means that the cluster is not Jocko.
var ErrNoClientList = errors.New("this cluster does not list its clients, because Kafka's protocol has no request for that")

// A ClientFilter selects clients. The zero value selects all.
type ClientFilter struct {
	Topics []string // the clients of any of these topics, with only their traffic on them
	Users  []string // with or without the prefix User:
}

// ClientList is the output of `client list --format json`.
type ClientList struct {
	Clients []ConnectedClient `json:"clients"` // the most traffic first
	// IsRestricted means that the user may not describe the cluster, and so sees only the clients of the topics that it may describe.
	IsRestricted bool `json:"restricted"`
	// LacksTopics means that a broker had no space to track the topics of some clients.
	LacksTopics bool `json:"lacks_topics"`
}

// A ClientIdentity is what the connections of one client have in common. The client chooses its ID and the name of its software.
type ClientIdentity struct {
	User     string `json:"user"` // ANONYMOUS without a login
	ClientID string `json:"client_id"`
	Software string `json:"software"` // empty if the client does not report it, like the version
	Version  string `json:"version"`
	Address  string `json:"address"` // an IP address
}

// A ConnectedClient is a client that is connected, or has used a topic in the last ten minutes. Its rates are per second.
type ConnectedClient struct {
	ClientIdentity
	Connections int           `json:"connections"` // to all brokers; 0 for a client that has left
	Brokers     []int32       `json:"brokers"`
	Requests    *float64      `json:"requests_per_second"` // null in a restricted list
	BytesIn     float64       `json:"bytes_in_per_second"` // to Topics
	BytesOut    float64       `json:"bytes_out_per_second"`
	Topics      []ClientTopic `json:"topics"` // sorted
}

// A ClientTopic is what a client has done with a topic in the last ten minutes.
type ClientTopic struct {
	Topic       string  `json:"topic"`
	WriteIdleMs *int64  `json:"write_idle_ms"` // the time since the last write; null without one
	ReadIdleMs  *int64  `json:"read_idle_ms"`  // likewise; a consumer that waits for records is reading
	BytesIn     float64 `json:"bytes_in_per_second"`
	BytesOut    float64 `json:"bytes_out_per_second"`
}

// ListClients returns the clients of all brokers. It returns an *Incomplete if brokers are unavailable. It fails if a topic of the
// filter does not exist or is hidden by ACLs, so that a typo does not look like an unused topic, and with ErrNoClientList.
func ListClients(ctx context.Context, adm Client, filter ClientFilter) (*ClientList, error) {
	if err := checkTopicsExist(ctx, adm, filter.Topics); err != nil {
		return nil, err
	}
	return listClientsOf(ctx, adm, filter)
}

// listClientsOf is like ListClients, but finds no clients for an unknown topic.
func listClientsOf(ctx context.Context, adm Client, filter ClientFilter) (*ClientList, error) {
	brokers, err := ListRegisteredBrokers(ctx, adm)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	merger := clientMerger{users: filter.Users, list: ClientList{Clients: []ConnectedClient{}}, indexes: make(map[ClientIdentity]int)}
	// A fenced broker leads no partition, so its clients have moved to the others.
	_, err = QueryBrokers(ctx, adm, "clients", slices.DeleteFunc(brokers, isFenced), func(ctx context.Context, b Broker) ([]struct{}, error) {
		var resp protocol.ListClientsResponse
		if err := sendOperation(ctx, adm.ToBroker(b), &protocol.ListClientsRequest{Topics: filter.Topics}, &resp, ErrNoClientList); err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		merger.add(b.ID, &resp)
		return nil, nil
	})
	if errors.Is(err, ErrNoClientList) {
		return nil, ErrNoClientList
	}
	if _, isIncomplete := errors.AsType[*Incomplete](err); err != nil && !isIncomplete {
		return nil, err
	}
	return merger.finish(), err
}

func checkTopicsExist(ctx context.Context, adm Client, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	meta, err := requestMetadata(ctx, adm, topics)
	if err != nil {
		return err
	}
	for _, name := range topics {
		if err := meta.Topics[name].Err; err != nil {
			return fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return nil
}

// A clientMerger adds up what the brokers know of each client.
type clientMerger struct {
	users   []string
	list    ClientList
	indexes map[ClientIdentity]int // into list.Clients
}

func (m *clientMerger) add(broker int32, resp *protocol.ListClientsResponse) {
	m.list.IsRestricted = m.list.IsRestricted || resp.IsRestricted
	m.list.LacksTopics = m.list.LacksTopics || resp.LacksTopics
	for i := range resp.Clients {
		listed := &resp.Clients[i]
		id := ClientIdentity{strings.TrimPrefix(listed.Principal, "User:"), listed.ClientId, listed.Software, listed.SoftwareVersion, listed.Address}
		if len(m.users) > 0 && !slices.Contains(m.users, id.User) && !slices.Contains(m.users, listed.Principal) {
			continue
		}
		index, isKnown := m.indexes[id]
		if !isKnown {
			index = len(m.list.Clients)
			m.indexes[id] = index
			m.list.Clients = append(m.list.Clients, ConnectedClient{ClientIdentity: id, Topics: []ClientTopic{}})
		}
		m.list.Clients[index].add(broker, listed)
	}
}

// add leaves a topic in c.Topics once for each broker.
func (c *ConnectedClient) add(broker int32, listed *protocol.ListClientsResponseClient) {
	c.Connections += int(listed.ConnectionCount)
	c.Brokers = append(c.Brokers, broker)
	if listed.RequestRate >= 0 {
		c.Requests = new(*cmp.Or(c.Requests, new(0.0)) + listed.RequestRate)
	}
	for _, t := range listed.Topics {
		c.BytesIn += t.WriteRate
		c.BytesOut += t.ReadRate
		c.Topics = append(c.Topics, ClientTopic{t.Topic, decodeIdleTime(t.WriteIdleMs), decodeIdleTime(t.ReadIdleMs), t.WriteRate, t.ReadRate})
	}
}

func decodeIdleTime(ms int64) *int64 {
	if ms < 0 {
		return nil
	}
	return &ms
}

func (m *clientMerger) finish() *ClientList {
	for i := range m.list.Clients {
		c := &m.list.Clients[i]
		slices.Sort(c.Brokers)
		c.Topics = mergeClientTopics(c.Topics)
	}
	SortClients(m.list.Clients, ByTraffic)
	return &m.list
}

// mergeClientTopics sorts topics, and combines the entries of each in place.
func mergeClientTopics(topics []ClientTopic) []ClientTopic {
	slices.SortFunc(topics, func(a, b ClientTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	merged := topics[:0]
	for _, t := range topics {
		if len(merged) == 0 || merged[len(merged)-1].Topic != t.Topic {
			merged = append(merged, t)
			continue
		}
		last := &merged[len(merged)-1]
		last.WriteIdleMs, last.ReadIdleMs = findShorter(last.WriteIdleMs, t.WriteIdleMs), findShorter(last.ReadIdleMs, t.ReadIdleMs)
		last.BytesIn += t.BytesIn
		last.BytesOut += t.BytesOut
	}
	return merged
}

// findShorter returns the shorter of two idle times, of which nil is the longest.
func findShorter(a, b *int64) *int64 {
	if a == nil || b != nil && *b < *a {
		return b
	}
	return a
}

// IdleMs returns the time since the client last used any of its Topics, or nil if it has none.
func (c *ConnectedClient) IdleMs() (idle *int64) {
	for _, t := range c.Topics {
		idle = findShorter(idle, findShorter(t.WriteIdleMs, t.ReadIdleMs))
	}
	return idle
}

// The orders of SortClients. All but ByUser put the largest first.
const (
	ByTraffic     = "traffic"
	ByRequests    = "requests"
	ByConnections = "connections"
	ByUser        = "user"
)

// SortClients sorts clients in one of the orders, and those that are equal in it by their identity.
func SortClients(clients []ConnectedClient, order string) {
	var none float64
	measure := func(c *ConnectedClient) float64 {
		switch order {
		case ByTraffic:
			return c.BytesIn + c.BytesOut
		case ByRequests:
			return *cmp.Or(c.Requests, &none)
		case ByConnections:
			return float64(c.Connections)
		}
		return 0
	}
	slices.SortFunc(clients, func(a, b ConnectedClient) int {
		return cmp.Or(cmp.Compare(measure(&b), measure(&a)), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID),
			cmp.Compare(a.Address, b.Address), cmp.Compare(a.Software, b.Software), cmp.Compare(a.Version, b.Version))
	})
}
