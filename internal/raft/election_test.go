package raft

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/vfs"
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
