package replication

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// scriptedFollower sends the fetches of broker 2, which is not running, for partition 0 of a leader.
type scriptedFollower struct {
	*broker
	epoch     int32
	roundTrip time.Duration
}

func newScriptedFollower(t *testing.T, roundTrip time.Duration) *scriptedFollower {
	w := newTestCluster(t, 1)
	w.startThreeBrokers()
	w.lead(1)
	w.kill(2, vfs.Written)
	w.waitFor("without broker 2", func() bool { return len(w.partition(0).ISR) == 2 })
	time.Sleep(time.Second)
	return &scriptedFollower{broker: w.leader(), roundTrip: roundTrip}
}

// fetchFrom returns the response to a long poll, one round trip after the previous response.
func (f *scriptedFollower) fetchFrom(offset, highWatermark record.Offset) *protocol.FetchResponse {
	f.Helper()
	time.Sleep(f.roundTrip)
	leaderEpoch := int32(f.partition(0).LeaderEpoch)
	m := fetch(f.replica().TopicID, 1000, f.epoch, f.store.Image().Broker(2).Epoch, leaderEpoch, 500)
	p := &m.Topics[0].Partitions[0]
	p.FetchOffset, p.HighWatermark, p.LogStartOffset = int64(offset), int64(highWatermark), 0
	f.epoch++
	if offset > 0 {
		p.LastFetchedEpoch = int32(f.replica().Log().EpochFor(offset - 1))
	}
	resp, err := f.handlers[protocol.Fetch](f.Context(), 2, m)
	if err != nil {
		f.Fatal(err)
	}
	return resp.(*protocol.FetchResponse)
}

// bytesFrom returns the size of the records in the response to a long poll.
func (f *scriptedFollower) bytesFrom(offset record.Offset) int {
	f.Helper()
	records := f.fetchFrom(offset, offset).Responses[0].Partitions[0].Records
	defer records.Unpin()
	return int(records.Size())
}

// commitBytes commits about n bytes in batches of about 8 KiB.
func (f *scriptedFollower) commitBytes(n int) {
	for n > 0 {
		b := batch(1000, 0, 0)
		n -= len(b)
		f.commit(b)
	}
}

func TestCatchUpLimit(t *testing.T) {
	for roundTrip, limit := range map[time.Duration]int{100 * time.Microsecond: 128 << 10, 4 * time.Millisecond: 524 << 10} {
		synctest.Test(t, func(t *testing.T) {
			f := newScriptedFollower(t, roundTrip)
			f.commitBytes(2 << 20)
			want := func(when string, got, want int) {
				t.Helper()
				if got < want-20<<10 || got > want+20<<10 {
					t.Errorf("round trip %v, %s: got %d bytes, want about %d", roundTrip, when, got, want)
				}
			}
			time.Sleep(throttle.ProducerWindow)
			want("without producers", f.bytesFrom(0), 1<<20)

			// The same partition stands in for one that is in sync: the follower is at its end when a record arrives.
			end := f.replica().Log().End()
			time.AfterFunc(100*time.Millisecond, func() { f.write(1) })
			f.bytesFrom(end)
			want("beside a producer", f.bytesFrom(0), limit)

			f.commitBytes(300 << 10)
			f.bytesFrom(0)
			want("after the log has grown", f.bytesFrom(0), limit+300<<10)
			want("once it has stopped growing", f.bytesFrom(0), limit)

			time.Sleep(throttle.ProducerWindow)
			want("after the producer has stopped", f.bytesFrom(0), 1<<20)
		})
	}
}

// TestCatchUpLimitIgnoresTransferTime checks that large responses, which are slow, do not justify more of them.
func TestCatchUpLimitIgnoresTransferTime(t *testing.T) {
	var c catchUpLimit
	now, limit := time.Now(), 10<<20
	c.recordResponse(now, 0, 0)
	now = now.Add(50 * time.Millisecond) // the follower is starting
	c.recordPoll(now)
	for i := range 20 {
		c.recordResponse(now, limit, 1000)
		now = now.Add(100*time.Microsecond + time.Duration(limit)*4) // 250 MB/s
		c.recordPoll(now)
		if limit = c.computeLimit(10 << 20); i >= maxLargeResponses && limit != minCatchUpBytes {
			t.Fatalf("got a limit of %d bytes, want %d", limit, minCatchUpBytes)
		}
	}
	c.recordResponse(now, 3<<20, 3<<20)
	if c.computeLimit(10<<20) != 3<<20 {
		t.Errorf("got a limit of %d bytes beside 3 MiB of new records, want as much", c.computeLimit(10<<20))
	}
}

// TestCatchUpWithLargeBatches checks that a batch above the limit is sent although another partition always comes first.
func TestCatchUpWithLargeBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedFollower(t, 0)
		f.commit(batch(30_000, 0, 0))
		f.commit(batch(30_000, 0, 0))
		f.bytesFrom(0)
		synctest.Wait()
		s := f.moves.sessions.byFollower[2].byFetcher[0]
		b := responseBuilder{
			session: s, remainingBytes: 10 << 20, catchUpBytes: minCatchUpBytes,
			topics: make([]protocol.FetchResponseFetchableTopicResponse, 1),
		}
		for _, sp := range s.partitions {
			var p protocol.FetchResponsePartitionData
			b.read(sp, &p, false)
			if p.Records.Size() <= minCatchUpBytes || p.Records.Size() > 3*minCatchUpBytes {
				t.Errorf("got %d bytes, want one batch", p.Records.Size())
			}
			p.Records.Unpin()
		}
	})
}

func TestCatchUpBelowMinISRGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedFollower(t, 0)
		f.write(1)
		for minISR, want := range map[string]bool{"2": false, "3": true} {
			f.configure(f.broker, "min.insync.replicas", minISR)
			f.bytesFrom(0)
			synctest.Wait()
			sp := *f.moves.sessions.byFollower[2].byFetcher[0].partitions[keyOf(f.replica())]
			var q catchUpQueue
			q.push(&sessionPartition{})
			q.push(&sp)
			if got := q.pop() == &sp; got != want {
				t.Errorf("min.insync.replicas=%s: got first=%v, want %v", minISR, got, want)
			}
		}
	})
}

// A session must stay free to send new records while old ones are read from a slow device.
func TestCatchUpReadDoesNotHoldSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedFollower(t, 0)
		f.commitBytes(1 << 20)
		f.bytesFrom(0)
		session := f.moves.sessions.byFollower[2].byFetcher[0]
		f.readTime.Store(int64(50 * time.Millisecond))
		defer f.readTime.Store(0)
		time.AfterFunc(10*time.Millisecond, func() {
			if len(session.owner) > 0 {
				t.Error("the session waits for the read")
			}
		})
		began := time.Now()
		if n := f.bytesFrom(0); n == 0 || time.Since(began) < 50*time.Millisecond {
			t.Errorf("got %d bytes after %v, want the records of the slow read", n, time.Since(began))
		}
	})
}

func TestCatchUpGivesWayToProducers(t *testing.T) { testCatchUpPauses(t, "2", true) }

func TestCatchUpBelowMinISRDoesNotPause(t *testing.T) { testCatchUpPauses(t, "3", false) }

func testCatchUpPauses(t *testing.T, minISR string, mayPause bool) {
	synctest.Test(t, func(t *testing.T) {
		f := newFetcherFixtureOn(t, vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteAt && op.Len > 5000 {
				time.Sleep(5 * time.Millisecond)
			}
			return nil
		}), minISR)
		for _, step := range []struct {
			name          string
			partition     int32
			highWatermark int64
			wantPause     bool
		}{
			{"behind, without producers", 0, 50_000, false},
			{"in sync", 1, 0, false},
			{"behind", 0, 50_000, true},
			{"still in sync", 1, 1000, false},
			{"losing ground", 0, 51_500, false},
			{"regaining it", 0, 51_500, false},
			{"gaining again", 0, 51_500, true},
		} {
			state := f.stateOf(step.partition)
			f.deliver(partitionData(step.partition, batch(1000, state.partition.Log().End(), 3), step.highWatermark))
			if got, want := state.busy.Load(), mayPause && step.wantPause; got != want {
				t.Errorf("%s: got pause=%v, want %v", step.name, got, want)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// A follower that was in sync a moment ago, and that now has a backlog or no quota, delays no commit.
func TestProducersDoNotWaitForCatchUp(t *testing.T) {
	for _, rate := range []int64{0, 100_000} {
		for _, side := range []string{"leader", "follower"} {
			synctest.Test(t, func(t *testing.T) {
				w := newTestCluster(t, 1)
				leader := w.startThreeBrokers()
				w.configure(leader, side+".replication.throttled.replicas", "*")
				leader.write(1)
				id := leader.id%3 + 1
				disk := w.kill(id, vfs.Written)
				w.waitFor("without it", func() bool { return len(w.partition(0).ISR) == 2 })
				for range 6 {
					leader.commit(batch(30_000, 0, 0))
				}
				leader.moves.Leader.Set(rate)
				w.start(id, disk).moves.Follower.Set(rate)
				for range 600 {
					began := time.Now()
					leader.write(1)
					if took := time.Since(began); took > 100*time.Millisecond {
						t.Fatalf("%s throttled to %d: a write took %v", side, rate, took)
					}
					time.Sleep(100 * time.Millisecond)
				}
				if rate > 0 && !w.fullyReplicated(1) {
					t.Errorf("%s throttled to %d: the follower has not rejoined", side, rate)
				}
			})
		}
	}
}

// TestHighWatermarkDelay checks how long a high watermark waits for records to be sent with.
func TestHighWatermarkDelay(t *testing.T) {
	for followerReads, want := range map[bool]time.Duration{false: maxOffsetDelay, true: minOffsetDelay} {
		synctest.Test(t, func(t *testing.T) {
			f := newScriptedFollower(t, 0)
			f.write(3)
			synctest.Wait()
			f.moves.Limits.FollowerReads = followerReads
			began := time.Now()
			p := f.fetchFrom(3, 0).Responses[0].Partitions[0]
			if took := time.Since(began); took != want || p.HighWatermark != 3 {
				t.Errorf("got high watermark %d after %v, want 3 after %v", p.HighWatermark, took, want)
			}
		})
	}
}

// TestIdleSessionExpires checks that a follower that is gone leaves no watches behind.
func TestIdleSessionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedFollower(t, 0)
		f.fetchFrom(0, 0)
		watches := f.replica().WatchCount()
		time.Sleep(sessionIdleTimeout + time.Second)
		if n := f.replica().WatchCount(); n != watches-1 {
			t.Errorf("got %d watches, want %d", n, watches-1)
		}
		if code := protocol.Error(f.fetchFrom(0, 0).ErrorCode); code != protocol.ErrFetchSessionIdNotFound {
			t.Errorf("fetch in the expired session: got %v, want FETCH_SESSION_ID_NOT_FOUND", code)
		}
	})
}

// TestSessionsForgetDeletedTopics checks that long-lived sessions do not grow with topic churn.
func TestSessionsForgetDeletedTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		leader.write(3)
		name := "t"
		leader.client.DeleteTopics(t.Context(), &protocol.DeleteTopicsRequest{
			TimeoutMs: 1000, Topics: []protocol.DeleteTopicsRequestDeleteTopicState{{Name: &name}},
		})
		time.Sleep(10 * time.Second)
		synctest.Wait()
		for id, follower := range leader.moves.sessions.byFollower {
			for _, s := range follower.byFetcher {
				if s != nil && len(s.partitions) > 0 {
					t.Errorf("session of broker %d has %d partitions, want 0", id, len(s.partitions))
				}
			}
		}
	})
}

func TestPanicFailsOnlyTheRead(t *testing.T) {
	var log strings.Builder
	withoutPartition := readRequest{logger: slog.New(slog.NewTextHandler(&log, nil))}
	res := readForFollower(withoutPartition)
	if res.err == nil || !strings.Contains(log.String(), "nil pointer") {
		t.Errorf("got error %v and log %q, want an error and the panic", res.err, log.String())
	}
}
