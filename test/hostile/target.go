package hostile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/test/authz"
)

const (
	topicPartitions = 4
	// responseTimeout is generous, because a test may run on a busy machine.
	responseTimeout = 2 * time.Minute
)

// A Target is a broker as one user reaches it.
type Target struct {
	// Dial returns a new, authenticated connection.
	Dial func() (net.Conn, error)
	// Prefix starts the names of the topics, groups and transactional IDs in requests. The user may have no ACLs for it.
	Prefix string

	topicID protocol.UUID
	serial  atomic.Int64
}

// Topic returns the name of the topic that requests refer to.
func (t *Target) Topic() string { return t.Prefix + "topic" }

// ACLs returns the ACLs that allow a user everything on the topics, groups and transactional IDs with the prefix.
func (t *Target) ACLs(user string) []acl.ACL {
	var acls []acl.ACL
	for _, kind := range []auth.ResourceType{auth.Topic, auth.Group, auth.TransactionalID} {
		acls = append(acls, acl.ACL{
			Type: kind, Name: t.Prefix, Pattern: acl.Prefixed, Principal: "User:" + user, Host: acl.Wildcard,
			Operation: auth.All, Permission: acl.Allow,
		})
	}
	return acls
}

// Prepare creates the user's topic and the coordinators' topics, if it is authorized to, and returns the broker's APIs
// that have a schema. It fails if a connection does.
func (t *Target) Prepare() ([]API, error) {
	raw, err := t.Dial()
	if err != nil {
		return nil, err
	}
	defer raw.Close()
	c := authz.Conn{Conn: raw}
	created, err := c.Do(&protocol.CreateTopicsRequest{TimeoutMs: 60_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{
		{Name: t.Topic(), NumPartitions: topicPartitions, ReplicationFactor: -1},
	}}, 7)
	if err != nil {
		return nil, err
	}
	described, err := c.Do(&protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: new(t.Topic())}}}, 12)
	if err != nil {
		return nil, err
	}
	t.topicID = described.(*protocol.MetadataResponse).Topics[0].TopicId
	if t.topicID == (protocol.UUID{}) { // an existing topic is described at once, but a new one may not be yet
		t.topicID = created.(*protocol.CreateTopicsResponse).Topics[0].TopicId
	}
	for keyType := range int8(2) {
		if _, err := c.Do(&protocol.FindCoordinatorRequest{KeyType: keyType, CoordinatorKey: t.Prefix}, 3); err != nil {
			return nil, err
		}
	}
	versions, err := c.Do(new(protocol.ApiVersionsRequest), 0)
	if err != nil {
		return nil, err
	}
	var apis []API
	for _, a := range versions.(*protocol.ApiVersionsResponse).ApiKeys {
		if key := protocol.Key(a.ApiKey); key.Valid() {
			apis = append(apis, API{key, max(a.MinVersion, key.MinVersion()), min(a.MaxVersion, key.MaxVersion())})
		}
	}
	for _, key := range protocol.Keys() {
		if key == protocol.Admin || key.IsAdminOperation() {
			apis = append(apis, API{key, key.MaxVersion(), key.MaxVersion()})
		}
	}
	return apis, nil
}

// A Session is an attack whose requests are encoded and whose connections are open, so that running it costs the
// attacker almost no memory or time.
type Session struct {
	// Bytes is the total size of the requests.
	Bytes int

	kind     Kind
	requests [][]byte
	conns    []net.Conn
}

// Open prepares an attack. It fails if the first connection does; the broker may reject further ones.
func (t *Target) Open(a Attack) (*Session, error) {
	s := &Session{kind: a.Kind}
	a.shape.count = a.Entries
	for i := range a.Requests {
		if i > 0 && a.Kind != Churn {
			s.requests = append(s.requests, s.requests[0])
		} else {
			s.requests = append(s.requests, t.build(a.Key, a.Version, a.shape, int(t.serial.Add(1))))
		}
		s.Bytes += a.Connections * len(s.requests[i])
	}
	for i := range a.Connections {
		conn, err := t.Dial()
		if err != nil && i == 0 {
			return nil, err
		} else if err != nil {
			break
		}
		s.conns = append(s.conns, conn)
	}
	return s, nil
}

// Run sends the requests. For a Flood it returns at once, and the attack lasts until Close. Otherwise it returns after
// the last response, or when the broker closes the connection. It fails only if neither happens in time.
func (s *Session) Run() error {
	for _, conn := range s.conns {
		_ = conn.SetDeadline(time.Now().Add(responseTimeout)) // fails only if the connection is closed
		go func() {
			for _, request := range s.requests {
				if _, err := conn.Write(request); err != nil {
					return
				}
			}
		}()
	}
	if s.kind == Flood {
		return nil
	}
	for range s.requests {
		var size [4]byte
		_, err := io.ReadFull(s.conns[0], size[:])
		if err == nil {
			_, err = io.CopyN(io.Discard, s.conns[0], int64(binary.BigEndian.Uint32(size[:])))
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("no response: %w", err)
		} else if err != nil {
			return nil
		}
	}
	return nil
}

// Close resets the attack's connections, which discards the requests that the broker has not read.
func (s *Session) Close() {
	for _, conn := range s.conns {
		reset(conn)
	}
}
