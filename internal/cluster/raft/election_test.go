package raft

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// slowSyncs makes each fdatasync of a member take latency nanoseconds.
func slowSyncs(m *member, latency *atomic.Int64) {
	m.opt.FS = vfs.NewFault(m.disk, func(op vfs.Op) error {
		if op.Kind == vfs.OpDatasync {
			time.Sleep(time.Duration(latency.Load()))
		}
		return nil
	})
}

// TestStallTimeoutBacksOff checks that a leader tolerates a write latency that it has seen recently, and no longer
// does after fast writes or a long pause.
func TestStallTimeoutBacksOff(t *testing.T) {
	for _, after := range []string{"fast writes", "a pause"} {
		synctest.Test(t, func(t *testing.T) {
			latency := make(map[*member]*atomic.Int64)
			q := newQuorum(t, 3, func(m *member) {
				latency[m] = new(atomic.Int64)
				slowSyncs(m, latency[m])
			})
			q.start()
			leader := q.leader()
			propose := func(d time.Duration) error {
				latency[leader].Store(int64(d))
				_, err := leader.node.Propose(t.Context(), []metadata.Record{setting("k", "v")})
				return err
			}
			ok(t, propose(3*time.Second))
			ok(t, propose(6*time.Second))
			ok(t, propose(6*time.Second))
			if after == "a pause" {
				time.Sleep(latencyExpiry + time.Minute)
			} else {
				for range 10 {
					ok(t, propose(0))
				}
			}
			if err := propose(6 * time.Second); !errors.Is(err, ErrOutcomeUnknown) {
				t.Errorf("slow write after %s: got %v, want ErrOutcomeUnknown", after, err)
			}
		})
	}
}

// fastPathTransport exposes the heartbeat handler that Raft installs.
type fastPathTransport struct {
	Transport
	handler *func(hraft.RPC)
}

func (w fastPathTransport) SetHeartbeatHandler(h func(hraft.RPC)) { *w.handler = h }

// TestHeartbeatDoesNotRevertTerm delivers a heartbeat of term 11 while a server is persisting term 12.
func TestHeartbeatDoesNotRevertTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var latency atomic.Int64
		var heartbeat func(hraft.RPC)
		q := newQuorum(t, 3, nil)
		m, candidate, leader := q.members[0], q.members[1], q.members[2]
		slowSyncs(m, &latency)
		open := m.opt.Transport
		m.opt.Transport = func() (Transport, error) {
			w, err := open()
			return fastPathTransport{w, &heartbeat}, err
		}
		m.start()
		header := func(from *member) hraft.RPCHeader {
			return hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(from.voter().ID), Addr: []byte(from.addr)}
		}
		latency.Store(int64(100 * time.Millisecond))
		vote, ack := make(chan hraft.RPCResponse, 1), make(chan hraft.RPCResponse, 1)
		q.net.at[m.addr].rpcs <- hraft.RPC{RespChan: vote, Command: &hraft.RequestVoteRequest{
			RPCHeader: header(candidate), Term: 12, LastLogTerm: 10, LastLogIndex: 10,
		}}
		synctest.Wait()
		heartbeat(hraft.RPC{RespChan: ack, Command: &hraft.AppendEntriesRequest{RPCHeader: header(leader), Term: 11}})
		granted := (<-vote).Response.(*hraft.RequestVoteResponse).Granted
		accepted := (<-ack).Response.(*hraft.AppendEntriesResponse).Success
		if term := m.node.Term(); !granted || accepted || term != 12 {
			t.Errorf("got vote granted %v, heartbeat accepted %v, term %d; want true, false, 12", granted, accepted, term)
		}
	})
}

// TestPromotedServerIsElectedWithoutTheLeader stops the leader when one follower still lacks the entries that made another
// server a voter. That follower must vote for the server, because the two are a majority.
func TestPromotedServerIsElectedWithoutTheLeader(t *testing.T) {
	for _, missed := range []string{"promotion", "addition and promotion"} {
		t.Run(missed, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQuorum(t, 3, nil)
				q.start()
				leader := q.leader()
				lagging := q.followers(leader)[0]
				promoted := q.newMember(4)
				promoted.opt.AwaitBootstrap = true
				promoted.start()
				if missed != "promotion" {
					q.net.isolate(lagging.addr)
				}
				ok(t, leader.node.AddNonvoter(t.Context(), promoted.voter()))
				q.catchUp(promoted)
				q.net.isolate(lagging.addr)
				ok(t, leader.node.AddVoter(t.Context(), promoted.voter()))
				replaced := q.followers(leader)[1]
				ok(t, leader.node.RemoveServer(t.Context(), replaced.dir))
				q.catchUp(promoted)
				replaced.stop()
				leader.stop()
				q.net.setDrop(nil)

				if elected := q.leader(); elected != promoted {
					t.Fatalf("server %d was elected, want the promoted server %d", elected.id, promoted.id)
				}
				q.propose(promoted, "after", lagging)
			})
		})
	}
}

// TestRemovedServerCannotRaiseTheTerm sends the vote request of a server that does not know of its removal.
func TestRemovedServerCannotRaiseTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		removed := q.followers(leader)[0]
		q.catchUp(removed)
		stale := removed.node.Status()
		removed.stop()
		ok(t, leader.node.RemoveServer(t.Context(), removed.dir))

		vote := make(chan hraft.RPCResponse, 1)
		q.net.at[leader.addr].rpcs <- hraft.RPC{RespChan: vote, Command: &hraft.RequestVoteRequest{
			RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(removed.voter().ID), Addr: []byte(removed.addr)},
			Term:      stale.Term + 1, LastLogTerm: stale.Term, LastLogIndex: stale.LastIndex, LeadershipTransfer: true,
		}}
		granted := (<-vote).Response.(*hraft.RequestVoteResponse).Granted
		if term := leader.node.Term(); granted || term != stale.Term {
			t.Errorf("got vote granted %v and term %d, want false and %d", granted, term, stale.Term)
		}
	})
}
