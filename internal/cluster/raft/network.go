package raft

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Streams provides the connections between the servers of a cluster.
type Streams interface {
	net.Listener
	Dial(address string, timeout time.Duration) (net.Conn, error)
}

// streamTimeout limits the wait for a response. Raft scales it with the request size.
const streamTimeout = 3 * time.Second

// connPoolSize is the number of idle connections kept per server.
const connPoolSize = 2

// Identity identifies a server to its peers.
type Identity struct {
	Directory protocol.UUID // Options.DirectoryID
	Cluster   func() string // returns the cluster ID or a GenerationID, or "" if there is none yet
}

// generationPrefix starts a GenerationID. No cluster ID has it.
const generationPrefix = '!'

// GenerationID returns the value of Identity.Cluster for the cluster generation with the given name. It has the length
// of a cluster ID, so a version without generations takes it for another cluster. Unlike a cluster ID, it is not
// accepted by a server that has none yet.
func GenerationID(name string) string {
	sum := sha256.Sum256([]byte(name))
	return string(generationPrefix) + base64.RawURLEncoding.EncodeToString(sum[:])[:clusterIDBytes-1]
}

// Network builds Options.Transport on top of stream connections. open is called once per Transport. address resolves
// a directory ID to host:port; if it returns "", the address in the Raft configuration is used.
//
// A server accepts only connections addressed to its own directory ID. The address may now belong to another server,
// such as a node that lost its disk, whose vote on behalf of the old one could elect a leader that lacks committed
// entries. Connections between different clusters are also rejected.
//
// The returned function never fails.
func Network(open func() Streams, address func(directory protocol.UUID) string, self Identity,
	log *slog.Logger,
) func() (Transport, error) {
	return func() (Transport, error) {
		return hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{
			Stream: streams{open(), address, self}, MaxPool: connPoolSize, Timeout: streamTimeout,
			Logger: newLogger(log), MsgpackUseNewTimeFormat: true,
		}), nil
	}
}

// addressSeparator separates the directory ID from host:port in a server's Raft address.
const addressSeparator = "@"

// Address returns the value for Voter.Address. It includes the directory ID because Raft addresses must be unique,
// while a node that lost its disk returns at the same host:port.
func Address(directory protocol.UUID, address string) string {
	return directory.String() + addressSeparator + address
}

// streams adapts Streams to Raft's stream layer.
type streams struct {
	Streams
	resolve func(directory protocol.UUID) string // returns a server's current address, or ""
	self    Identity
}

// Addr returns the address that this server puts in its messages. It includes the directory ID because Raft
// identifies candidates and leaders by address, and all servers listening on the wildcard address would look the
// same.
func (s streams) Addr() net.Addr { return serverAddr{s.Streams.Addr(), s.self.Directory} }

// serverAddr is a network address qualified with a directory ID.
type serverAddr struct {
	net.Addr
	directory protocol.UUID
}

func (n serverAddr) String() string { return Address(n.directory, n.Addr.String()) }

// Dial connects to a server by its Raft address. For a server that started standalone, that address is just its
// server ID.
func (s streams) Dial(to hraft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	server, address, _ := strings.Cut(string(to), addressSeparator)
	_, directory, err := parseServerID(server)
	if err != nil {
		return nil, fmt.Errorf("invalid directory ID in server address %q: %w", to, err)
	}
	if current := s.resolve(directory); current != "" {
		address = current
	}
	if address == "" {
		return nil, fmt.Errorf("no known address for server %s", server)
	}
	conn, err := s.Streams.Dial(address, timeout)
	if err != nil {
		return nil, err
	}
	if err := sendHandshake(conn, directory, s.self.Cluster(), timeout); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// Accept returns an inbound connection. Its first Read verifies the handshake.
func (s streams) Accept() (net.Conn, error) {
	conn, err := s.Streams.Accept()
	if err != nil {
		return nil, err
	}
	return &inboundConn{Conn: conn, self: s.self}, nil
}

// A connection starts with a handshake that names the intended recipient:
//
//	directory (16) | cluster (22)      the cluster ID as text, or zeros if the dialer has none yet
const (
	clusterIDBytes = 22
	handshakeBytes = len(protocol.UUID{}) + clusterIDBytes
)

func sendHandshake(conn net.Conn, directory protocol.UUID, cluster string, timeout time.Duration) error {
	var handshake [handshakeBytes]byte
	copy(handshake[:], directory[:])
	if len(cluster) == clusterIDBytes {
		copy(handshake[len(directory):], cluster)
	}
	if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(handshake[:]); err != nil {
		return err
	}
	return conn.SetWriteDeadline(time.Time{})
}

// inboundConn is a connection from another server.
type inboundConn struct {
	net.Conn
	self     Identity
	verified bool // accessed only by the reading goroutine
}

func (a *inboundConn) Read(b []byte) (int, error) {
	if !a.verified {
		var handshake [handshakeBytes]byte
		if _, err := io.ReadFull(a.Conn, handshake[:]); err != nil {
			return 0, err
		}
		if err := a.self.verify(handshake); err != nil {
			return 0, err
		}
		a.verified = true
	}
	return a.Conn.Read(b)
}

// verify rejects a handshake addressed to another server or cluster.
func (i Identity) verify(handshake [handshakeBytes]byte) error {
	directory := protocol.UUID(handshake[:len(protocol.UUID{})])
	if directory != i.Directory {
		return fmt.Errorf("connection is for directory ID %s, but this server is %s", directory, i.Directory)
	}
	theirs, ours := string(handshake[len(directory):]), i.Cluster()
	if theirs != ours && (theirs[0] == generationPrefix || ours != "" && ours[0] == generationPrefix) {
		return errors.New("connection is from another cluster, or from another generation of this cluster")
	}
	if ours != "" && theirs[0] != 0 && theirs != ours {
		return fmt.Errorf("connection is from cluster %s, but this server is in cluster %s", theirs, ours)
	}
	return nil
}
