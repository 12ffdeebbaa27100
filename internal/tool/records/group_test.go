package records

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestStartOffset(t *testing.T) {
	for _, test := range []struct{ committed, start, end, reset, want int64 }{
		{-1, 0, 10, 0, 0},
		{-1, 0, 10, 10, 10},
		{-1, 0, 10, -1, 10},
		{5, 0, 10, 0, 5},
		{10, 0, 10, 0, 10},
		{11, 0, 10, 0, 0},
		{4, 5, 10, 5, 5},
		{0, 0, 0, 0, 0},
	} {
		if got := startOffset(test.committed, test.start, test.end, test.reset); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

// sumCommitted returns the sum of the committed offsets of the group "g".
func sumCommitted(t *testing.T, connect Connect) (sum int) {
	t.Helper()
	offsets, err := mustConnect(t, connect).FetchOffsets(t.Context(), "g")
	if err != nil {
		t.Fatal(err)
	}
	offsets.Each(func(o kadm.OffsetResponse) { sum += int(o.At) })
	return sum
}

// forEachProtocol runs a test in virtual time, with the options of a member of the group "g".
func forEachProtocol(t *testing.T, test func(*testing.T, ConsumeOptions)) {
	for _, protocol := range []string{client.GroupClassic, client.GroupConsumer} {
		t.Run(protocol, func(t *testing.T) {
			o := newConsumeOptions()
			o.Group = &client.GroupOptions{ID: "g", Protocol: protocol}
			synctest.Test(t, func(t *testing.T) { test(t, o) })
		})
	}
}

// TestMemberCommitsOnlyFlushedRecords checks the commits after a failed output, and after a sink that has had enough.
func TestMemberCommitsOnlyFlushedRecords(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, o ConsumeOptions) {
		_, connect := startBroker(t, 3)
		fillTopic(t, connect, "t", 30)
		err := runConsumer(t.Context(), connect, o, &testSink{onFlush: func() error { return syscall.EPIPE }})
		if got := sumCommitted(t, connect); !errors.Is(err, syscall.EPIPE) || got != 0 {
			t.Errorf("closed pipe: committed %d records, %v", got, err)
		}
		written := 0
		err = runConsumer(t.Context(), connect, o, &testSink{onWrite: func(*Record) error {
			written++
			if written == 17 {
				return ErrStop
			}
			return nil
		}})
		if got := sumCommitted(t, connect); err != nil || got != 17 || written != 17 {
			t.Errorf("limit of 17: wrote %d records and committed %d, %v", written, got, err)
		}
	})
}

func TestMemberCommitsPeriodically(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, o ConsumeOptions) {
		_, connect := startBroker(t, 1)
		fillTopic(t, connect, "t", 3)
		o.End = End{}
		stop := startMember(t, connect, o)
		time.Sleep(3 * commitInterval)
		if got := sumCommitted(t, connect); got != 3 {
			t.Errorf("committed %d records, want 3", got)
		}
		stop()
	})
}

// startMember runs a consumer until stop is called, which returns what it has read.
func startMember(t *testing.T, connect Connect, o ConsumeOptions) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var sink testSink
	done := make(chan error, 1)
	go func() { done <- runConsumer(ctx, connect, o, &sink) }()
	return func() []string {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		return sink.flushed
	}
}

// TestRebalanceDeliversOnce adds and removes a member while records arrive.
func TestRebalanceDeliversOnce(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, o ConsumeOptions) {
		_, connect := startBroker(t, 4)
		o.End = End{}
		produced := 0
		produceFor := func(seconds int) {
			for range seconds {
				fillTopic(t, connect, "t", 8)
				produced += 8
				time.Sleep(time.Second)
			}
		}
		stopFirst := startMember(t, connect, o)
		produceFor(7)
		stopSecond := startMember(t, connect, o)
		produceFor(17)
		first := stopFirst()
		produceFor(12)
		second := stopSecond()
		all := slices.Sorted(slices.Values(slices.Concat(first, second)))
		if distinct := len(slices.Compact(slices.Clone(all))); len(all) != produced || distinct != produced {
			t.Errorf("read %d and %d records, %d distinct; want %d", len(first), len(second), distinct, produced)
		}
	})
}

// TestMemberWaitsForGroup checks that a member with an end does not return before the others have committed up to it.
func TestMemberWaitsForGroup(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, o ConsumeOptions) {
		_, connect := startBroker(t, 2)
		fillTopic(t, connect, "t", 10)
		opts := []kgo.Opt{
			kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
			kgo.Balancers(kgo.CooperativeStickyBalancer()),
		}
		if o.Group.Protocol == client.GroupConsumer {
			opts = append(opts, kgo.ServerSideBalancer())
		}
		idle := mustConnect(t, connect, opts...)
		time.Sleep(10 * time.Second)
		var sink testSink
		done := make(chan error, 1)
		go func() { done <- runConsumer(t.Context(), connect, o, &sink) }()
		time.Sleep(30 * time.Second)
		if got := sumCommitted(t, connect); len(done) > 0 || got == 0 || got == 10 {
			t.Errorf("committed %d records and returned %d times, want one partition and no return", got, len(done))
		}
		idle.Close()
		if err := <-done; err != nil || len(sink.flushed) != 10 {
			t.Errorf("read %v, %v", sink.flushed, err)
		}
	})
}

// A commit that fails while the coordinator restarts is repeated later.
func TestMemberSurvivesCoordinatorRestart(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, o ConsumeOptions) {
		b, connect := startBroker(t, 1)
		fillTopic(t, connect, "t", 3)
		o.End = End{}
		o.Timeout = time.Minute // so that the refused connection ends the commit, and not the timeout
		stopped := make(chan struct{})
		sink := &testSink{onFlush: sync.OnceValue(func() error {
			b.Stop()
			close(stopped)
			return nil
		})}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- runConsumer(ctx, connect, o, sink) }()
		<-stopped
		time.Sleep(25 * time.Second)
		b.Start()
		time.Sleep(15 * time.Second)
		b.Stop() // The time limit starts again.
		time.Sleep(15 * time.Second)
		b.Start()
		time.Sleep(time.Minute)
		cancel()
		if err := <-done; err != nil || sumCommitted(t, connect) != 3 {
			t.Errorf("got %v and committed offset %d, want 3", err, sumCommitted(t, connect))
		}
	})
}

// TestMemberWaitsForOfflinePartition checks that a member reads its other partitions meanwhile, and the offline one when it
// is back, whether that went offline before or after it was assigned.
func TestMemberWaitsForOfflinePartition(t *testing.T) {
	for name, offlineFirst := range map[string]bool{"before joining": true, "after joining": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testMemberWaits(t, offlineFirst) })
		})
	}
}

func testMemberWaits(t *testing.T, offlineFirst bool) {
	cluster := jockotest.StartCluster(t, 3, jockotest.Config("offsets.topic.num.partitions", "1"))
	cluster.CreateTopic("t", 3, jockotest.ReplicationFactor(1))
	connect := newConnect(cluster.Brokers[0].Addr(), kgo.Dialer(cluster.Dial))
	fillTopic(t, connect, "t", 3) // one record in each partition
	if offlineFirst {
		cluster.Brokers[2].Stop()
	}
	var read, waits atomic.Int32
	o := newConsumeOptions()
	o.Group = &client.GroupOptions{ID: "g", Protocol: client.GroupConsumer}
	o.End = End{}
	o.MaxWait = 5 * time.Second
	o.OnWait = func(error) { waits.Add(1) }
	sink := &testSink{onWrite: func(*Record) error {
		if read.Add(1) == 6 {
			return ErrStop
		}
		return nil
	}}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- runConsumer(ctx, connect, o, sink) }()
	wantRead := int32(2)
	if !offlineFirst {
		time.Sleep(5 * time.Second)
		cluster.Brokers[2].Stop()
		wantRead = 3
	}

	time.Sleep(fetchRetryTimeout + 10*time.Second)
	if len(done) > 0 {
		t.Fatalf("the member ended: %v", <-done)
	}
	if read.Load() != wantRead || waits.Load() != 1 {
		t.Errorf("read %d records and reported %d waits, want %d and 1", read.Load(), waits.Load(), wantRead)
	}
	cluster.Brokers[2].Start()
	fillTopic(t, connect, "t", 3)
	err := <-done
	if got := sumCommitted(t, connect); err != nil || got != 6 {
		t.Errorf("read %v and committed %d records, %v", sink.flushed, got, err)
	}
}
