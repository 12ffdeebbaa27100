package raft

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// recordingStreams records the dialed address and fails to connect.
type recordingStreams struct {
	net.Listener
	dialled string
}

func (p *recordingStreams) Dial(address string, _ time.Duration) (net.Conn, error) {
	p.dialled = address
	return nil, errors.New("no listener at address")
}

func TestDialUsesCurrentAddress(t *testing.T) {
	moved, known := protocol.UUID{1}, protocol.UUID{2}
	for name, c := range map[string]struct{ to, want string }{
		"configured address":       {Address(known, "two:1"), "two:1"},
		"changed address":          {Address(moved, "one:1"), "new:1"},
		"formerly standalone node": {ServerID(moved), "new:1"},
		"legacy server ID":         {"1-" + moved.String(), "new:1"},
		"unknown server":           {ServerID(known), ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := &recordingStreams{}
			s := streams{p, func(id protocol.UUID) string {
				if id == moved {
					return "new:1"
				}
				return ""
			}, Identity{}}
			if _, err := s.Dial(hraft.ServerAddress(c.to), time.Second); err == nil || p.dialled != c.want {
				t.Errorf("dialled %q (%v), want %q", p.dialled, err, c.want)
			}
		})
	}
}

// TestBootstrapOverTCP has three servers wait until one of them bootstraps the cluster.
func TestBootstrapOverTCP(t *testing.T) {
	var voters []Voter
	var nodes []*Node
	leaders := make(chan *Node, 8)
	for i := range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		ok(t, err)
		dir := protocol.UUID{byte(i + 1)}
		voters = append(voters, Voter{ID: ServerID(dir), Address: Address(dir, l.Addr().String())})
		o := options(memory(t), testDir)
		o.DirectoryID, o.AwaitBootstrap = dir, true
		o.Transport = Network(func() Streams { return tcp{l} },
			func(protocol.UUID) string { return "" },
			Identity{Directory: dir, Cluster: func() string { return "" }},
			slog.New(slog.DiscardHandler))
		n, err := Open(o)
		ok(t, err)
		t.Cleanup(func() { n.Close() })
		n.OnLeadership(func(isLeader bool, _ uint64) {
			if isLeader {
				leaders <- n
			}
		})
		ok(t, n.Start())
		nodes = append(nodes, n)
	}
	if err := nodes[0].Bootstrap(t.Context(), voters); err != nil {
		t.Fatal(err)
	}
	leader := <-leaders
	ok(t, leader.WaitReady(t.Context()))
	index, err := leader.Propose(t.Context(), []metadata.Record{setting("k", "v")})
	ok(t, err)
	for _, n := range nodes {
		ok(t, n.opt.Store.WaitApplied(t.Context(), index))
	}
	if len(nodes[2].Status().Voters) != 3 {
		t.Errorf("%+v", nodes[2].Status())
	}
	if err := nodes[0].Bootstrap(t.Context(), voters); err == nil {
		t.Error("cluster was bootstrapped twice")
	}
}

type tcp struct{ net.Listener }

func (tcp) Dial(address string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, timeout)
}

// TestServerAwaitingBootstrapIsNotCorrupt checks that a waiting server keeps its ID, and that its empty log is not
// reported as lost whatever its term. Once it has had entries, a missing log is reported.
func TestServerAwaitingBootstrapIsNotCorrupt(t *testing.T) {
	disk := memory(t)
	open := func() *Node {
		o := options(disk, testDir)
		o.DirectoryID, o.AwaitBootstrap = protocol.UUID{7}, true
		o.Transport = newNetwork().open("seven")
		n, err := Open(o)
		ok(t, err)
		ok(t, n.Start())
		return n
	}
	n := open()
	ok(t, n.instance.storage.votes.SetUint64([]byte(termKey), 5))
	ok(t, n.Close())
	found, err := Inspect(disk, testDir)
	if err != nil || found.Initialized || found.Corruption != nil || found.Server != (protocol.UUID{7}) {
		t.Fatalf("%+v, %v", found, err)
	}
	n = open()
	ok(t, n.instance.storage.logs.StoreLog(&hraft.Log{Index: 1, Term: 5, Type: hraft.LogNoop}))
	ok(t, n.Close())
	if found, err = Inspect(disk, testDir); err != nil || !found.Initialized || found.Corruption != nil {
		t.Fatalf("%+v, %v", found, err)
	}
	ok(t, disk.Remove(testDir+"/"+segmentsFile))
	if found, err = Inspect(disk, testDir); err != nil || found.Corruption == nil {
		t.Errorf("lost log was not detected: %+v, %v", found, err)
	}
}

// TestHandshakeRejectsWrongServerOrCluster covers a server at a lost server's address, and servers of different
// clusters.
func TestHandshakeRejectsWrongServerOrCluster(t *testing.T) {
	a, b := protocol.UUID{1}.String(), protocol.UUID{2}.String()
	self := protocol.UUID{7}
	for _, c := range []struct {
		wanted       protocol.UUID
		theirs, ours string
		accepted     bool
	}{
		{self, a, a, true},
		{self, "", a, true},
		{self, a, "", true},
		{self, "", "", true},
		{self, a, b, false},
		{self, GenerationID(a), GenerationID(a), true},
		{self, GenerationID(a), GenerationID(b), false},
		{self, GenerationID(a), a, false},
		{self, a, GenerationID(a), false},
		{self, GenerationID(a), "", false},
		{self, "", GenerationID(a), false},
		{protocol.UUID{8}, a, a, false},
		{protocol.UUID{8}, "", "", false},
	} {
		here, there := net.Pipe()
		go func() {
			if sendHandshake(there, c.wanted, c.theirs, time.Minute) == nil {
				there.Write([]byte("x"))
			}
		}()
		conn := &inboundConn{Conn: here, self: Identity{self, func() string { return c.ours }}}
		if n, err := conn.Read(make([]byte, 9)); (err == nil && n == 1) != c.accepted {
			t.Errorf("%+v: %d, %v", c, n, err)
		}
		here.Close()
		there.Close()
	}
}

// wildcardListener listens on all interfaces, which is the default.
type wildcardListener struct{ tcp }

func (wildcardListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6unspecified, Port: 9093} }

// TestVoteDistinguishesWildcardCandidates checks that candidates with the same listen address cannot share a vote.
// Raft identifies candidates by address.
func TestVoteDistinguishesWildcardCandidates(t *testing.T) {
	var voters []Voter
	var open []func() (Transport, error)
	for i := range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		ok(t, err)
		dir := protocol.UUID{byte(i + 1)}
		voters = append(voters, Voter{ID: ServerID(dir), Address: Address(dir, l.Addr().String())})
		open = append(open, Network(func() Streams { return wildcardListener{tcp{l}} },
			func(protocol.UUID) string { return "" },
			Identity{Directory: dir, Cluster: func() string { return "" }},
			slog.New(slog.DiscardHandler)))
	}
	o := options(memory(t), testDir)
	o.DirectoryID, o.Voters, o.Transport = protocol.UUID{3}, voters, open[2]
	n, err := Open(o)
	ok(t, err)
	defer n.Close()
	ok(t, n.Start())
	votes := 0
	for i, v := range voters[:2] {
		candidate, err := open[i]()
		ok(t, err)
		defer candidate.Close()
		id := hraft.ServerID(v.ID)
		request := &hraft.RequestVoteRequest{
			RPCHeader: hraft.RPCHeader{
				ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(id),
				Addr: candidate.EncodePeer(id, candidate.LocalAddr()),
			},
			Term: 100, LastLogTerm: 99, LastLogIndex: 100,
		}
		var resp hraft.RequestVoteResponse
		ok(t, candidate.RequestVote(n.id, hraft.ServerAddress(voters[2].Address), request, &resp))
		if resp.Granted {
			votes++
		}
	}
	if votes != 1 {
		t.Errorf("vote was granted to %d servers, want 1", votes)
	}
}

// TestVoteRequestsSurvivePeerRestart restarts the peer between requests, which breaks the pooled connections.
func TestVoteRequestsSurvivePeerRestart(t *testing.T) {
	var voters []Voter
	var servers []Options
	for i := range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		ok(t, err)
		at, dir := l.Addr().String(), protocol.UUID{byte(i + 1)}
		// The duplicate descriptor reserves the port while the server is down.
		socket, err := l.(*net.TCPListener).File()
		ok(t, err)
		t.Cleanup(func() { socket.Close() })
		ok(t, l.Close())
		voters = append(voters, Voter{ID: ServerID(dir), Address: Address(dir, at)})
		o := options(memory(t), testDir)
		o.DirectoryID = dir
		o.Transport = Network(func() Streams {
			l, err := net.FileListener(socket)
			ok(t, err)
			return tcp{l}
		}, func(protocol.UUID) string { return "" },
			Identity{Directory: dir, Cluster: func() string { return "" }}, slog.New(slog.DiscardHandler))
		servers = append(servers, o)
	}
	run := func(i int) *Node {
		servers[i].Voters = voters
		n, err := Open(servers[i])
		ok(t, err)
		ok(t, n.Start())
		t.Cleanup(func() { n.Close() })
		return n
	}
	requester, other := run(0), run(1)
	requestVotes := func() {
		t.Helper()
		l := requester.instance.link
		header := hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(requester.id)}
		to := hraft.ServerAddress(voters[1].Address)
		ok(t, l.RequestPreVote(other.id, to, &hraft.RequestPreVoteRequest{RPCHeader: header},
			new(hraft.RequestPreVoteResponse)))
		ok(t, l.RequestVote(other.id, to, &hraft.RequestVoteRequest{RPCHeader: header},
			new(hraft.RequestVoteResponse)))
	}
	requestVotes()
	ok(t, other.Close())
	other = run(1)
	requestVotes()
}

// failingStreams dials connections that accept writes and fail every read with err.
type failingStreams struct {
	net.Listener
	err   error
	dials int
}

func (s *failingStreams) Dial(string, time.Duration) (net.Conn, error) {
	s.dials++
	conn, _ := net.Pipe()
	return failingConn{conn, s.err}, nil
}

type failingConn struct {
	net.Conn
	err error
}

func (c failingConn) Read([]byte) (int, error)  { return 0, c.err }
func (failingConn) Write(b []byte) (int, error) { return len(b), nil }

// TestVoteRetriesOnlyBrokenConnections passes read errors through Raft's codec, which wraps them.
func TestVoteRetriesOnlyBrokenConnections(t *testing.T) {
	for cause, want := range map[error]int{
		io.EOF:              connPoolSize + 1,
		io.ErrUnexpectedEOF: connPoolSize + 1,
		&net.OpError{Op: "read", Err: syscall.ECONNRESET}: connPoolSize + 1,
		os.ErrDeadlineExceeded:                            1,
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		ok(t, err)
		s := &failingStreams{Listener: listener, err: cause}
		transport, err := Network(func() Streams { return s }, func(protocol.UUID) string { return "" },
			Identity{Cluster: func() string { return "" }}, slog.New(slog.DiscardHandler))()
		ok(t, err)
		l := &link{Transport: transport}
		err = l.RequestVote("peer", hraft.ServerAddress(Address(protocol.UUID{1}, "peer:1")),
			new(hraft.RequestVoteRequest), new(hraft.RequestVoteResponse))
		if err == nil || s.dials != want {
			t.Errorf("%v: got %d attempts and error %v, want %d failed attempts", cause, s.dials, err, want)
		}
		ok(t, transport.Close())
	}
}
