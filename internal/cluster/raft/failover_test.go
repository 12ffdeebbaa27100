package raft

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
)

// TestPartitionedLeaderIsReplacedQuickly checks failover time, even though the voters' timeouts start together.
func TestPartitionedLeaderIsReplacedQuickly(t *testing.T) {
	for _, voters := range []int{3, 5} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQuorum(t, voters, nil)
				q.start()
				for n := range 60 {
					first := q.leader()
					time.Sleep(3*time.Second + time.Duration(n)*17*time.Millisecond)
					if !first.node.IsLeader() {
						t.Fatal("healthy leader was replaced")
					}
					q.net.isolate(first.addr)
					began := time.Now()
					q.leader(first)
					if took := time.Since(began); took > 1700*time.Millisecond {
						t.Errorf("leader loss %d: failover took %v, want at most 1.7s", n, took)
					}
					q.net.setDrop(nil)
				}
			})
		})
	}
}

// TestPartitionedLeaderIsReplacedByUpToDateVoter covers the case in which the up-to-date voter campaigns while the
// other still has a leader, and the other cannot win because it lacks the last entry.
func TestPartitionedLeaderIsReplacedByUpToDateVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 40 {
			time.Sleep(5*time.Second + time.Duration(n)*17*time.Millisecond)
			first := q.leader()
			behind, upToDate := q.followers(first)[n%2], q.followers(first)[1-n%2]
			q.propose(first, fmt.Sprint("both have ", n), q.members...)
			q.net.isolate(behind.addr)
			q.propose(first, fmt.Sprint("one has ", n), first, upToDate)
			q.net.isolate(first.addr)
			began := time.Now()
			q.leader(first)
			if time.Since(began) > 1500*time.Millisecond {
				t.Errorf("leader loss %d: failover took %v, want at most 1.5s", n, time.Since(began))
			}
			q.net.setDrop(nil)
		}
	})
}

// partitionFollower isolates a follower while the log grows. It must catch up within a second of reconnecting.
func (q *quorum) partitionFollower(isolated, leader *member, duration time.Duration) {
	q.t.Helper()
	q.net.isolate(isolated.addr)
	q.propose(leader, fmt.Sprint("meanwhile ", time.Now()), leader)
	time.Sleep(duration)
	q.net.setDrop(nil)
	began := time.Now()
	ok(q.t, isolated.node.opt.Store.WaitApplied(q.t.Context(), leader.node.Applied()))
	if took := time.Since(began); took > time.Second {
		q.t.Errorf("partitioned for %v, caught up after %v", duration, took)
	}
}

// TestCatchUpAfterLongPartition checks that Raft's ten-second backoff is bypassed.
func TestCatchUpAfterLongPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		isolated := q.followers(leader)[0]
		for n := range 10 {
			q.partitionFollower(isolated, leader, 5*time.Minute+time.Duration(n)*70*time.Millisecond)
		}
		if !leader.node.IsLeader() {
			t.Error("rejoining server caused a leader change")
		}
	})
}

// TestCatchUpAfterShortPartition checks that Raft's one- to two-second retry delay is bypassed, as after a quick
// restart.
func TestCatchUpAfterShortPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		isolated := q.followers(leader)[0]
		for n := range 20 {
			q.partitionFollower(isolated, leader, time.Duration(n)*20*time.Millisecond)
			time.Sleep(5 * time.Second)
		}
	})
}

// TestVerifyIgnoresStaleResponses checks that a response already in flight does not count: its sender may have
// followed another leader since.
func TestVerifyIgnoresStaleResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		var mu sync.Mutex
		var lastContact time.Time // when the leader last sent to a follower
		q.net.setDrop(func(from, _ hraft.ServerAddress) bool {
			if from == leader.addr {
				mu.Lock()
				defer mu.Unlock()
				lastContact = time.Now()
			}
			return false
		})
		q.net.setResponseDelay(100 * time.Millisecond)
		for range 100 {
			time.Sleep(37 * time.Millisecond)
			requested := time.Now()
			_, err := leader.node.Verify(t.Context(), requested)
			ok(t, err)
			mu.Lock()
			if lastContact.Before(requested) {
				t.Errorf("leadership was confirmed by a response from %v earlier", requested.Sub(lastContact))
			}
			mu.Unlock()
			if _, err := leader.node.Verify(t.Context(), requested); err != nil || time.Since(requested) == 0 {
				t.Errorf("confirmed after %v: %v", time.Since(requested), err)
			}
		}
		// A recent confirmation is reused without a new request.
		began := time.Now()
		_, err := leader.node.Verify(t.Context(), began.Add(-time.Second))
		ok(t, err)
		if time.Since(began) != 0 {
			t.Errorf("confirmation was repeated and took %v", time.Since(began))
		}
		q.net.isolate(leader.addr)
		if _, err := leader.node.Verify(t.Context(), time.Now()); err == nil {
			t.Error("a partitioned leader was confirmed")
		}
		q.propose(q.leader(leader), "after", q.followers(leader)...)
		if _, err := leader.node.Verify(t.Context(), time.Now().Add(-time.Hour)); err == nil {
			t.Error("a deposed leader was confirmed by stale responses")
		}
	})
}

// TestCampaignOrder checks that the order skips the failed leader and non-voters.
func TestCampaignOrder(t *testing.T) {
	servers := []hraft.Server{
		{ID: "a"}, {ID: "leader"}, {ID: "b", Suffrage: hraft.Nonvoter}, {ID: "c"}, {ID: "d"},
	}
	for id, want := range map[hraft.ServerID]int{"a": 0, "c": 1, "d": 2} {
		if got := votersBefore(servers, "leader", id); got != want {
			t.Errorf("%d voters campaign before %s, want %d", got, id, want)
		}
	}
}

// TestOnlyVotersConfirmLeadership also checks that confirmations apply only to their term.
func TestOnlyVotersConfirmLeadership(t *testing.T) {
	now := time.Now()
	l := &link{peers: map[hraft.ServerID]*peer{
		"b": {term: 7, confirmed: now.Add(-time.Second)},
		"c": {term: 6, confirmed: now},
		"d": {term: 7, confirmed: now},
		"e": {term: 7, confirmed: now},
	}}
	servers := []hraft.Server{
		{ID: "a"},
		{ID: "b"},
		{ID: "c"},
		{ID: "d", Suffrage: hraft.Nonvoter},
		{ID: "e", Suffrage: hraft.Nonvoter},
	}
	if at := l.quorumConfirmedAt(7, servers, "a", now); !at.Equal(now.Add(-time.Second)) {
		t.Errorf("quorum confirmed %v ago, want 1s", now.Sub(at))
	}
	if at := l.quorumConfirmedAt(8, servers, "a", now); !at.IsZero() {
		t.Errorf("confirmed in an unknown term, %v earlier", now.Sub(at))
	}
}

// killLeader simulates the leader's death, reports it to all followers, and returns the failover time.
func (q *quorum) killLeader(leader *member) time.Duration {
	q.t.Helper()
	q.net.isolate(leader.addr)
	synctest.Wait() // a message that is still in flight would contradict the report, and leave failover to the timeout
	began := time.Now()
	for _, m := range q.followers(leader) {
		m.node.ReportDead(leader.dir)
	}
	q.leader(leader)
	took := time.Since(began)
	q.net.setDrop(nil)
	return took
}

// TestDeadLeaderIsReplacedImmediately checks that failover does not wait for the heartbeat timeout.
func TestDeadLeaderIsReplacedImmediately(t *testing.T) {
	for _, voters := range []int{3, 5} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQuorum(t, voters, nil)
				q.start()
				for n := range 40 {
					first := q.leader()
					time.Sleep(3*time.Second + time.Duration(n)*17*time.Millisecond)
					if took := q.killLeader(first); took > 50*time.Millisecond {
						t.Errorf("leader crash %d: failover took %v, want at most 50ms", n, took)
					}
				}
			})
		})
	}
}

// TestDeadLeaderIsReplacedByUpToDateVoter covers a first candidate that lacks the last entry and gets no votes.
func TestDeadLeaderIsReplacedByUpToDateVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 20 {
			time.Sleep(5 * time.Second)
			first := q.leader()
			behind, upToDate := q.followers(first)[0], q.followers(first)[1]
			q.net.isolate(behind.addr)
			q.propose(first, fmt.Sprint("v", n), first, upToDate)
			synctest.Wait()
			if took := q.killLeader(first); took > 200*time.Millisecond {
				t.Errorf("leader crash %d: failover took %v, want at most 200ms", n, took)
			}
			if !upToDate.node.IsLeader() {
				t.Errorf("leader crash %d: the up-to-date server was not elected", n)
			}
		}
	})
}

// TestReportDeadIgnoresFollowersAndOldTerms checks that only the current leader's death triggers an election.
func TestReportDeadIgnoresFollowersAndOldTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		time.Sleep(time.Second)
		_, term := first.node.Leading()
		for _, m := range q.members {
			m.node.ReportDead(q.followers(first)[0].dir)
		}
		time.Sleep(5 * time.Second)
		if _, now := first.node.Leading(); now != term || !first.node.IsLeader() {
			t.Errorf("term %d after %d", now, term)
		}
		q.killLeader(first)
		time.Sleep(5 * time.Second)
		second := q.leader()
		ok(t, second.node.TransferLeadership(t.Context()))
		time.Sleep(5 * time.Second)
		third := q.leader()
		_, term = third.node.Leading()
		time.Sleep(time.Minute)
		if _, now := third.node.Leading(); now != term {
			t.Errorf("earlier leader crash triggered an election: got term %d, want %d", now, term)
		}
	})
}

// TestRestartedLeaderCampaignsImmediately restarts a leader before the others notice, so they would otherwise wait
// for it.
func TestRestartedLeaderCampaignsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 10 {
			first := q.leader()
			time.Sleep(3*time.Second + time.Duration(n)*37*time.Millisecond)
			first.stop()
			began := time.Now()
			first.start()
			q.leader()
			if time.Since(began) > 50*time.Millisecond {
				t.Errorf("restart %d: no leader for %v", n, time.Since(began))
			}
		}
	})
}

// TestLeaderWithoutResponsesTransfersLeadership drops all messages to the leader. Its heartbeats still arrive, but
// the followers must not need their own timeout after its lease expires.
func TestLeaderWithoutResponsesTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 20 {
			first := q.leader()
			time.Sleep(3*time.Second + time.Duration(n)*37*time.Millisecond)
			q.net.setDrop(func(_, to hraft.ServerAddress) bool { return to == first.addr })
			began := time.Now()
			q.leader(first)
			if time.Since(began) > first.node.opt.Timing.Lease+50*time.Millisecond {
				t.Errorf("leader loss %d: failover took %v, want at most the lease plus 50ms", n, time.Since(began))
			}
			q.net.setDrop(nil)
		}
	})
}

// TestStaleLeadershipTransferIsIgnored delivers a TimeoutNow that was delayed past an election, won by another
// server or by its sender.
func TestStaleLeadershipTransferIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		q.killLeader(first)
		time.Sleep(5 * time.Second)
		second := q.leader()
		_, term := second.node.Leading()
		l := first.node.instance.link
		l.mu.Lock()
		for _, m := range q.members {
			l.peerLocked(m.node.id).match = 1
		}
		l.mu.Unlock()
		l.transferLeadership(first.node.instance.servers(), first.node.id, term)
		second.node.instance.link.transferLeadership(second.node.instance.servers(), second.node.id, term-1)
		time.Sleep(5 * time.Second)
		if _, now := second.node.Leading(); now != term || !second.node.IsLeader() {
			t.Errorf("term %d after %d", now, term)
		}
	})
}
