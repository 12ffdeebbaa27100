package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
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

			time.Sleep(catchUpLimitDuration)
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
		if limit = c.computeLimit(now, 10<<20); i >= maxLargeResponses && limit != minCatchUpBytes {
			t.Fatalf("got a limit of %d bytes, want %d", limit, minCatchUpBytes)
		}
	}
	c.recordResponse(now, 3<<20, 3<<20)
	if c.computeLimit(now, 10<<20) != 3<<20 {
		t.Errorf("got a limit of %d bytes beside 3 MiB of new records, want as much", c.computeLimit(now, 10<<20))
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
		s := f.moves.sessions.byFollower[2]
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
		for id, s := range leader.moves.sessions.byFollower {
			if n := len(s.partitions); n > 0 {
				t.Errorf("session of broker %d has %d partitions, want 0", id, n)
			}
		}
	})
}
