package raft

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
)

// TestALostLeaderIsReplacedSoon, also when the voters have waited for it at the same moment.
func TestALostLeaderIsReplacedSoon(t *testing.T) {
	for _, voters := range []int{3, 5} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQuorum(t, voters, nil)
				q.start()
				for n := range 60 {
					first := q.leader()
					time.Sleep(3*time.Second + time.Duration(n)*17*time.Millisecond)
					if !first.node.IsLeader() {
						t.Fatal("a leader was replaced for no reason")
					}
					q.net.isolate(first.addr)
					began := time.Now()
					q.leader(first)
					if took := time.Since(began); took > 1700*time.Millisecond {
						t.Errorf("loss %d: another one led after %v", n, took)
					}
					q.net.loses(nil)
				}
			})
		})
	}
}

// TestALostLeaderIsReplacedByOneThatHasTheLog: that one may ask for votes first, while the other still believes in the
// leader. The other gets no vote either, because it lacks the last entry.
func TestALostLeaderIsReplacedByOneThatHasTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 40 {
			time.Sleep(5*time.Second + time.Duration(n)*17*time.Millisecond)
			first := q.leader()
			behind, has := q.followers(first)[n%2], q.followers(first)[1-n%2]
			q.propose(first, fmt.Sprint("both have ", n), q.members...)
			q.net.isolate(behind.addr)
			q.propose(first, fmt.Sprint("one has ", n), first, has)
			q.net.isolate(first.addr)
			began := time.Now()
			if q.leader(first); time.Since(began) > 1500*time.Millisecond {
				t.Errorf("loss %d: another one led after %v", n, time.Since(began))
			}
			q.net.loses(nil)
		}
	})
}

// cutOff cuts a follower off for a while, in which the log grows. It has to have all of that within a second.
func (q *quorum) cutOff(away, leader *member, pause time.Duration) {
	q.t.Helper()
	q.net.isolate(away.addr)
	q.propose(leader, fmt.Sprint("meanwhile ", time.Now()), leader)
	time.Sleep(pause)
	q.net.loses(nil)
	began := time.Now()
	ok(q.t, away.node.opt.Store.WaitApplied(q.t.Context(), leader.node.Applied()))
	if took := time.Since(began); took > time.Second {
		q.t.Errorf("away for %v, it had the log after %v", pause, took)
	}
}

// TestAServerThatWasAwayGetsTheLogSoon: Raft would try it again after ten seconds.
func TestAServerThatWasAwayGetsTheLogSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		away := q.followers(leader)[0]
		for n := range 10 {
			q.cutOff(away, leader, 5*time.Minute+time.Duration(n)*70*time.Millisecond)
		}
		if !leader.node.IsLeader() {
			t.Error("a server that came back had the leader replaced")
		}
	})
}

// TestAServerThatWasHardlyAwayGetsTheLogSoon: Raft would try it again after one to two seconds. It may be a process
// that was killed and started again at once.
func TestAServerThatWasHardlyAwayGetsTheLogSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		away := q.followers(leader)[0]
		for n := range 20 {
			q.cutOff(away, leader, time.Duration(n)*20*time.Millisecond)
			time.Sleep(5 * time.Second)
		}
	})
}

// TestVerifyCountsNoOldAnswers: an answer that was on its way when the question was asked may come from
// a server that has followed another leader since.
func TestVerifyCountsNoOldAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		var mu sync.Mutex
		var heard time.Time // when a follower heard the leader last
		q.net.loses(func(from, _ hraft.ServerAddress) bool {
			if from == leader.addr {
				mu.Lock()
				defer mu.Unlock()
				heard = time.Now()
			}
			return false
		})
		q.net.answersTake(100 * time.Millisecond)
		for range 100 {
			time.Sleep(37 * time.Millisecond)
			asked := time.Now()
			_, err := leader.node.Verify(t.Context(), asked)
			ok(t, err)
			mu.Lock()
			if heard.Before(asked) {
				t.Errorf("the leadership was confirmed by an answer from %v before", asked.Sub(heard))
			}
			mu.Unlock()
			if _, err := leader.node.Verify(t.Context(), asked); err != nil || time.Since(asked) == 0 {
				t.Errorf("confirmed after %v: %v", time.Since(asked), err)
			}
		}
		// What was confirmed holds for a while, and nobody is asked.
		began := time.Now()
		_, err := leader.node.Verify(t.Context(), began.Add(-time.Second))
		if ok(t, err); time.Since(began) != 0 {
			t.Errorf("asked again, for %v", time.Since(began))
		}
		q.net.isolate(leader.addr)
		if _, err := leader.node.Verify(t.Context(), time.Now()); err == nil {
			t.Error("a leader that nobody hears is confirmed")
		}
		q.propose(q.leader(leader), "after", q.followers(leader)...)
		if _, err := leader.node.Verify(t.Context(), time.Now().Add(-time.Hour)); err == nil {
			t.Error("a server that leads no more is confirmed by old answers")
		}
	})
}

// TestVotersAskInTurn leaves out the lost leader and those who don't vote.
func TestVotersAskInTurn(t *testing.T) {
	servers := []hraft.Server{
		{ID: "a"}, {ID: "leader"}, {ID: "b", Suffrage: hraft.Nonvoter}, {ID: "c"}, {ID: "d"},
	}
	for id, want := range map[hraft.ServerID]int{"a": 0, "c": 1, "d": 2} {
		if got := votersBefore(servers, "leader", id); got != want {
			t.Errorf("%d ask before %s, want %d", got, id, want)
		}
	}
}

// TestOnlyVotersConfirmALeader, and only in its term.
func TestOnlyVotersConfirmALeader(t *testing.T) {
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
	if at := l.confirmed(7, servers, "a", now); !at.Equal(now.Add(-time.Second)) {
		t.Errorf("confirmed for %v before", now.Sub(at))
	}
	if at := l.confirmed(8, servers, "a", now); !at.IsZero() {
		t.Errorf("confirmed in a term of which nobody has heard, for %v before", now.Sub(at))
	}
}

// die ends the leader's process, which all others notice at once. It returns how long it took until another one
// led.
func (q *quorum) die(leader *member) time.Duration {
	q.t.Helper()
	q.net.isolate(leader.addr)
	began := time.Now()
	for _, m := range q.followers(leader) {
		m.node.Gone(leader.dir)
	}
	q.leader(leader)
	took := time.Since(began)
	q.net.loses(nil)
	return took
}

// TestADeadLeaderIsReplacedAtOnce: nobody waits for the time-out of one that may only be slow.
func TestADeadLeaderIsReplacedAtOnce(t *testing.T) {
	for _, voters := range []int{3, 5} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQuorum(t, voters, nil)
				q.start()
				for n := range 40 {
					first := q.leader()
					time.Sleep(3*time.Second + time.Duration(n)*17*time.Millisecond)
					if took := q.die(first); took > 50*time.Millisecond {
						t.Errorf("death %d: another one led after %v", n, took)
					}
				}
			})
		})
	}
}

// TestADeadLeaderIsReplacedByOneThatHasTheLog: the first to ask for votes lacks the last entry, and gets none.
func TestADeadLeaderIsReplacedByOneThatHasTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 20 {
			time.Sleep(5 * time.Second)
			first := q.leader()
			behind, has := q.followers(first)[0], q.followers(first)[1]
			q.net.isolate(behind.addr)
			q.propose(first, fmt.Sprint("v", n), first, has)
			q.net.loses(nil)
			if took := q.die(first); took > 200*time.Millisecond {
				t.Errorf("death %d: another one led after %v", n, took)
			}
			if !has.node.IsLeader() {
				t.Errorf("death %d: a server leads that lacks an entry", n)
			}
		}
	})
}

// TestOnlyTheLeadersDeathCounts, and only in its term.
func TestOnlyTheLeadersDeathCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		time.Sleep(time.Second)
		_, term := first.node.Leading()
		for _, m := range q.members {
			m.node.Gone(q.followers(first)[0].dir)
		}
		time.Sleep(5 * time.Second)
		if _, now := first.node.Leading(); now != term || !first.node.IsLeader() {
			t.Errorf("term %d after %d", now, term)
		}
		q.die(first)
		time.Sleep(5 * time.Second)
		second := q.leader()
		ok(t, second.node.TransferLeadership(t.Context()))
		time.Sleep(5 * time.Second)
		third := q.leader()
		_, term = third.node.Leading()
		time.Sleep(time.Minute)
		if _, now := third.node.Leading(); now != term {
			t.Errorf("an old death counts: term %d after %d", now, term)
		}
	})
}

// TestALeaderThatIsBackAtOnceLeadsAgain: the others haven't noticed that it was gone, and would wait for it.
func TestALeaderThatIsBackAtOnceLeadsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 10 {
			first := q.leader()
			time.Sleep(3*time.Second + time.Duration(n)*37*time.Millisecond)
			first.stop()
			began := time.Now()
			first.start()
			if q.leader(); time.Since(began) > 50*time.Millisecond {
				t.Errorf("restart %d: nobody led for %v", n, time.Since(began))
			}
		}
	})
}

// TestALeaderThatHearsNobodySaysSo: the others hear it all the time, and need no time-out of their own after its.
func TestALeaderThatHearsNobodySaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		for n := range 20 {
			first := q.leader()
			time.Sleep(3*time.Second + time.Duration(n)*37*time.Millisecond)
			q.net.loses(func(_, to hraft.ServerAddress) bool { return to == first.addr })
			began := time.Now()
			if q.leader(first); time.Since(began) > first.node.opt.Timing.Lease+50*time.Millisecond {
				t.Errorf("loss %d: another one led after %v", n, time.Since(began))
			}
			q.net.loses(nil)
		}
	})
}

// TestAnOldLeaderHandsNothingOver: what it said was on its way while another one was elected, or it itself.
func TestAnOldLeaderHandsNothingOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		q.die(first)
		time.Sleep(5 * time.Second)
		second := q.leader()
		_, term := second.node.Leading()
		l := first.node.instance.link
		l.mu.Lock()
		for _, m := range q.members {
			l.peerLocked(m.node.id).match = 1
		}
		l.mu.Unlock()
		l.handOver(first.node.instance.servers(), first.node.id, term)
		second.node.instance.link.handOver(second.node.instance.servers(), second.node.id, term-1)
		time.Sleep(5 * time.Second)
		if _, now := second.node.Leading(); now != term || !second.node.IsLeader() {
			t.Errorf("term %d after %d", now, term)
		}
	})
}
