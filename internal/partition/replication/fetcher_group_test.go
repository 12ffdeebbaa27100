package replication

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

func TestChooseFetcherCount(t *testing.T) {
	for _, c := range []struct{ configured, cpus, brokers, descriptors, want int }{
		{cpus: 2, brokers: 3, want: 1},
		{cpus: 16, brokers: 1, want: 1},
		{cpus: 16, brokers: 2, want: 4},
		{cpus: 16, brokers: 5, want: 4},
		{cpus: 16, brokers: 9, want: 2},
		{cpus: 16, brokers: 100, want: 1},
		{cpus: 192, brokers: 3, want: 8},
		{configured: 1, cpus: 64, brokers: 3, want: 1},
		{configured: 16, cpus: 2, brokers: 3, want: 16},
		{configured: 1000, cpus: 2, brokers: 3, want: 64},
		{configured: 16, cpus: 2, brokers: 101, want: 5},
		{configured: 16, cpus: 2, brokers: 600, want: 1},
		{configured: 64, cpus: 2, brokers: 3, descriptors: 64, want: 16},
		{cpus: 192, brokers: 17, descriptors: 64, want: 2},
		{cpus: 192, brokers: 100, descriptors: 64, want: 1},
		{cpus: 192, brokers: 17, descriptors: 6250, want: 8},
	} {
		if got := chooseFetcherCount(c.configured, c.brokers, &Limits{CPUs: c.cpus, Descriptors: c.descriptors}); got != c.want {
			t.Errorf("%+v: got %d fetchers", c, got)
		}
	}
}

func TestFetchersShareTheMemoryForResponses(t *testing.T) {
	l := Limits{Bytes: 10 << 20, BytesPerLeader: 32 << 20}
	if one, eight := l.responseBytes(1), l.responseBytes(8); one != 10<<20 || eight != 4<<20 {
		t.Errorf("got responses of %d bytes for one fetcher and %d for eight, want 10 MiB and 4 MiB", one, eight)
	}
}

// A follower starts while broker 2 is down, so broker 1 leads the partitions of both, which alternate.
func TestPlacementStaysEvenAfterFailover(t *testing.T) {
	id := metadata.TopicID{1}
	records := []metadata.Record{&protocol.TopicRecord{Name: "t", TopicId: id}}
	for i := range int32(48) {
		replicas := []int32{1 + i%2, 2 - i%2, 3}
		records = append(records, &protocol.PartitionRecord{TopicId: id, PartitionId: i, Replicas: replicas, Isr: replicas, Leader: 1})
	}
	img, _, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	pl := placement{self: 3, fetcherCount: 4}
	var chosen []int
	ownPartitions := make([]int, 4)
	for i := range int32(48) {
		chosen = append(chosen, pl.place(img, protocol.TopicIDPartition{TopicID: id, Partition: i}))
		if i%2 == 0 {
			ownPartitions[chosen[i]]++
		}
	}
	if !slices.Equal(ownPartitions, []int{6, 6, 6, 6}) {
		t.Errorf("the fetchers have %v of broker 1's own partitions, want six each", ownPartitions)
	}

	for i := range 1000 { // These topics no longer exist.
		pl.place(img, protocol.TopicIDPartition{TopicID: metadata.TopicID{2, byte(i), byte(i >> 8)}})
	}
	if len(pl.topics) > 3 {
		t.Errorf("the placement remembers %d topics, of which one exists", len(pl.topics))
	}
	for i, want := range slices.Backward(chosen) {
		if got := pl.place(img, protocol.TopicIDPartition{TopicID: id, Partition: int32(i)}); got != want {
			t.Errorf("partition %d has moved from fetcher %d to %d", i, want, got)
		}
	}
}

// The partitions of four topics arrive in turn, as they may when the number of fetchers changes.
func TestPlacementUsesAllFetchersForSmallTopics(t *testing.T) {
	var records []metadata.Record
	for topic := range byte(4) {
		records = append(records, &protocol.TopicRecord{Name: fmt.Sprint("t", topic), TopicId: metadata.TopicID{1, topic}})
		for i := range int32(2) {
			replicas := []int32{1, 2}
			records = append(records, &protocol.PartitionRecord{TopicId: metadata.TopicID{1, topic}, PartitionId: i, Replicas: replicas, Isr: replicas, Leader: 1})
		}
	}
	img, _, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	pl := placement{self: 2, fetcherCount: 8}
	used := make(map[int]bool)
	for i := range int32(2) {
		for topic := range byte(4) {
			used[pl.place(img, protocol.TopicIDPartition{TopicID: metadata.TopicID{1, topic}, Partition: i})] = true
		}
	}
	if len(used) != 8 {
		t.Errorf("eight partitions use %d of eight fetchers", len(used))
	}
}

// parallelPartitions gives each of three brokers eight partitions to lead.
const parallelPartitions = 24

// withFourFetchers runs a test on three brokers, of which leader is broker 1.
func withFourFetchers(t *testing.T, test func(w *testCluster, leader *broker)) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.lossless.Store(true)
		w.fetcherCount = 4
		for id := range metadata.BrokerID(3) {
			w.start(id+1, vfs.NewMem())
		}
		time.Sleep(testSession)
		w.create(w.alive()[0], parallelPartitions, false)
		w.waitFor("whole", func() bool { return w.fullyReplicated(parallelPartitions) })
		time.Sleep(time.Second)
		test(w, w.alive()[0])
	})
}

// countCommitted appends a batch to each partition that b leads, and returns how many are committed after a second.
func (b *broker) countCommitted() (committed int) {
	b.Helper()
	appended := make(map[*replica.Partition]replica.Appended)
	b.replicas.All(func(p *replica.Partition) bool {
		a, err := p.Append(batch(1, 0, 0), nil, replica.AppendOptions{Version: 12, Now: time.UnixMilli(1000), Verified: commitlog.NotOngoing})
		if err == nil {
			appended[p] = a
		}
		return true
	})
	time.Sleep(time.Second)
	for p, a := range appended {
		if p.HighWatermark() > a.Last {
			committed++
		}
	}
	return committed
}

// expectSessions checks that b's eight partitions are committed, and how many each of broker 2's sessions has.
func (b *broker) expectSessions(when, want string) {
	b.Helper()
	if n := b.countCommitted(); n != 8 {
		b.Errorf("%s: %d partitions have committed their records, want 8", when, n)
	}
	synctest.Wait()
	var sizes []int
	for _, s := range b.moves.sessions.byFollower[2].byFetcher {
		if s != nil {
			sizes = append(sizes, len(s.partitions))
		}
	}
	slices.Sort(sizes)
	if got := fmt.Sprint(sizes); got != want {
		b.Errorf("%s: the sessions have %s partitions, want %s", when, got, want)
	}
}

// Kafka has left partitions with their previous fetchers after a change of the number (KAFKA-13772).
func TestKafka13772(t *testing.T) {
	withFourFetchers(t, func(w *testCluster, leader *broker) {
		leader.expectSessions("at the start", "[2 2 2 2]")
		for _, step := range []struct {
			count int
			want  string
		}{{3, "[2 3 3]"}, {1, "[8]"}, {16, "[1 1 1 1 1 1 1 1]"}, {4, "[2 2 2 2]"}} {
			w.alive()[1].moves.SetFetcherCount(step.count)
			leader.expectSessions(fmt.Sprint("with ", step.count, " fetchers"), step.want)
		}
	})
}

func TestStalledFetcherDelaysOnlyItsPartitions(t *testing.T) {
	withFourFetchers(t, func(w *testCluster, leader *broker) {
		w.alive()[1].stallFetcher(1, 3*testLag)
		if n := leader.countCommitted(); n != 6 {
			t.Errorf("%d of 8 partitions have committed their records, want the 6 of the other fetchers", n)
		}
		time.Sleep(2 * testLag)
		if n := leader.countCommitted(); n != 8 || w.fullyReplicated(parallelPartitions) {
			t.Errorf("%d of 8 partitions commit records, want the follower to have left the ISRs of the stalled ones", n)
		}
		w.waitFor("whole", func() bool { return w.fullyReplicated(parallelPartitions) })
		leader.expectSessions("after the stall", "[2 2 2 2]")
	})
}

// The leader is rolled back and upgraded again, while the follower keeps running.
func TestLeaderWithOneSessionGetsOneFetcher(t *testing.T) {
	withFourFetchers(t, func(_ *testCluster, leader *broker) {
		leader.lacksFetchers.Store(true)
		leader.expectSessions("after the rollback", "[8]")
		leader.lacksFetchers.Store(false)
		leader.countCommitted()
		leader.expectSessions("after the upgrade", "[2 2 2 2]")
	})
}

// A stalled connection delivers the requests of an earlier generation, in which the partition had another fetcher.
func TestLateFetchOfEarlierGenerationIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScriptedFollower(t, 0)
		send := func(id isr.FetcherID, session, epoch int32) protocol.Error {
			m := fetch(f.replica().TopicID, session, epoch, f.store.Image().Broker(2).Epoch, int32(f.partition(0).LeaderEpoch), 0)
			m.FetcherGeneration, m.FetcherIndex = id.Generation, id.Index
			resp, err := f.handlers[protocol.Fetch](t.Context(), 2, m)
			if err != nil || !resp.(*protocol.FetchResponse).SupportsFetchers {
				t.Fatalf("got the response %+v and the error %v", resp, err)
			}
			return protocol.Error(resp.(*protocol.FetchResponse).ErrorCode)
		}
		for _, step := range []struct {
			what           string
			fetcher        isr.FetcherID
			session, epoch int32
			want           protocol.Error
		}{
			{"a first fetcher", isr.FetcherID{Generation: 5, Index: 3}, 11, 0, 0},
			{"a second fetcher, with a lower session ID", isr.FetcherID{Generation: 5, Index: 1}, 10, 0, 0},
			{"the first fetcher again", isr.FetcherID{Generation: 5, Index: 3}, 11, 1, 0},
			{"a new generation", isr.FetcherID{Generation: 6}, 13, 0, 0},
			{"a session of the old generation", isr.FetcherID{Generation: 5, Index: 3}, 11, 2, protocol.ErrFetchSessionIdNotFound},
			{"a late start of the old generation", isr.FetcherID{Generation: 5, Index: 2}, 12, 0, protocol.ErrFetchSessionIdNotFound},
			{"an index above the limit", isr.FetcherID{Generation: 6, Index: maxFetchers}, 14, 0, protocol.ErrInvalidRequest},
			{"a negative index", isr.FetcherID{Generation: 6, Index: -1}, 14, 0, protocol.ErrInvalidRequest},
			{"the new generation again", isr.FetcherID{Generation: 6}, 13, 1, 0},
		} {
			if got := send(step.fetcher, step.session, step.epoch); got != step.want {
				t.Errorf("%s: got %v, want %v", step.what, got, step.want)
			}
		}
	})
}

// A session of the old generation is blocked on the disk, and may still record its fetch position.
func TestNewGenerationWaitsForBlockedSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := beginGeneration(fetcherGeneration{number: 1}, nil)
		old.owners[3] <- struct{}{}
		next := beginGeneration(fetcherGeneration{number: 2}, old)
		synctest.Wait()
		if len(next.owners[0]) == 0 {
			t.Error("a session of the new generation may already be processed")
		}
		<-old.owners[3]
		next.awaitIdle()
	})
}

func TestNewFetcherWaitsForTruncation(t *testing.T) {
	withFetcher(t, func(s *fetcherFixture) {
		fs := s.stateOf(0)
		mayEnd := make(chan struct{})
		s.truncateAsync(fs, func() error { <-mayEnd; return nil })
		fs.partition.Unwatch(fs.watch.Load())

		successor := newFetcher(s.group, isr.FetcherID{Generation: 1}, 1<<20)
		successor.adopt(fs)
		countPositions := func() int {
			m := protocol.NewFetchRequest()
			successor.collectDirty()
			successor.addDirtyPartitions(m)
			return len(m.Topics)
		}
		if countPositions() != 0 {
			t.Error("the new fetcher reports a position that the truncation may still change")
		}
		close(mayEnd)
		synctest.Wait()
		if countPositions() != 1 {
			t.Error("the new fetcher does not report the position after the truncation")
		}
	})
}
