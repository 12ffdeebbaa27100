package replica

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const testSession = 3 * time.Second

// withoutLease runs test on the leader of a partition with three committed records, whose broker has
// just lost its lease.
func withoutLease(t *testing.T, replicas []int32, test func(*testing.T, *fixture, *Partition)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, fixtureOptions{})
		f.createOn("t", 1, replicas, self)
		p := f.partition("t", 0)
		f.mustAppend(p, 3, 10)
		for _, id := range replicas[1:] {
			fetchAsFollower(t, p, id, 0)
		}
		f.replicas.lease, f.replicas.session = func() time.Duration { return 0 }, testSession
		test(t, f, p)
	})
}

// fetchAsFollower reports a caught-up follower that acknowledges a round.
func fetchAsFollower(t *testing.T, p *Partition, id int32, round isr.Round) {
	t.Helper()
	_, end := p.Bounds()
	report := isr.FollowerFetch{Follower: metadata.BrokerID(id), Round: round, Position: isr.FetchPosition{Offset: end}}
	if _, _, err := p.UpdateFollowerState(report); err != nil {
		t.Fatal(err)
	}
}

func readAt(p *Partition, offset record.Offset, lastEpoch record.LeaderEpoch) error {
	res, err := p.Read(nil, ReadParams{Offset: offset, MaxBytes: 1000, CurrentEpoch: -1, LastFetchedEpoch: lastEpoch})
	res.Records.Unpin()
	return err
}

func TestIsolatedLeaderServesOnlyCommittedRecords(t *testing.T) {
	withoutLease(t, []int32{self, 2, 3}, func(t *testing.T, f *fixture, p *Partition) {
		time.Sleep(testSession)
		fetchAsFollower(t, p, 2, 0) // follower 3 may be the leader by now
		if err := readAt(p, 1, -1); err != nil {
			t.Errorf("committed read: %v", err)
		}
		for name, request := range map[string]func() error{
			"read at the log end":      func() error { return readAt(p, 3, -1) },
			"read beyond the log end":  func() error { return readAt(p, 4, -1) },
			"read after a later epoch": func() error { return readAt(p, 1, 1) },
			"end of a later epoch":     func() error { _, err := p.EpochEnd(-1, 1); return err },
			"leadership check":         func() error { return p.CheckLeadership(-1).Await(t.Context()) },
			"append":                   func() error { _, err := f.append(p, 1, 10, false); return err },
			"append with acks=all":     func() error { _, err := f.append(p, 1, 10, true); return err },
			"coordinator write":        func() error { _, err := p.Writable(-1); return err },
			"DeleteRecords":            func() error { _, err := p.DeleteRecords(1); return err },
		} {
			if err := request(); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
				t.Errorf("%s: got %v, want NOT_LEADER_OR_FOLLOWER", name, err)
			}
		}
		fetchAsFollower(t, p, 3, 0)
		if err := readAt(p, 3, -1); err != nil {
			t.Errorf("read at the log end while all followers fetch: %v", err)
		}
	})
}

func TestLeadershipCheckNeedsLaterFetches(t *testing.T) {
	withoutLease(t, []int32{self, 2, 3}, func(t *testing.T, _ *fixture, p *Partition) {
		result := make(chan error, 1)
		check := p.CheckLeadership(-1)
		go func() { result <- check.Await(t.Context()) }()
		fetchAsFollower(t, p, 2, 1)
		fetchAsFollower(t, p, 3, 0) // sent before the round started
		synctest.Wait()
		if len(result) > 0 {
			t.Fatalf("check completed without follower 3: %v", <-result)
		}
		fetchAsFollower(t, p, 3, 1)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyPossibleSuccessorsConfirm(t *testing.T) {
	withoutLease(t, []int32{self}, func(t *testing.T, _ *fixture, p *Partition) {
		time.Sleep(time.Hour)
		if err := p.CheckLeadership(-1).Await(t.Context()); err != nil {
			t.Errorf("sole replica: %v", err)
		}
	})
	withoutLease(t, []int32{self, 2}, func(t *testing.T, f *fixture, p *Partition) {
		shrink := f.change(p)
		shrink.Isr = []int32{self}
		f.apply(shrink)
		time.Sleep(time.Hour)
		if err := p.CheckLeadership(-1).Await(t.Context()); err != nil {
			t.Errorf("sole ISR member: %v", err)
		}
		f.config(int8(metadata.TopicResource), "t", "unclean.leader.election.enable", "true")
		if err := p.CheckLeadership(-1).Await(t.Context()); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("sole ISR member with unclean elections: got %v, want ErrNotLeaderOrFollower", err)
		}
		fetchAsFollower(t, p, 2, 0)
		a := f.mustAppend(p, 1, 10)
		if err := p.AwaitCommitted(t.Context(), a, time.Now().Add(time.Second)); err == nil {
			t.Error("acks=all was acknowledged although replica 2 may have been elected since its fetch")
		}
	})
	withoutLease(t, []int32{self, 2, 3}, func(t *testing.T, f *fixture, p *Partition) {
		shrink := f.change(p)
		shrink.Isr = []int32{self, 2}
		f.apply(shrink)
		f.config(int8(metadata.TopicResource), "t", "unclean.leader.election.enable", "true")
		time.Sleep(time.Hour)
		fetchAsFollower(t, p, 2, 0)
		if _, err := f.append(p, 1, 10, true); err != nil {
			t.Errorf("whole ISR is fetching, with unclean elections: %v", err)
		}
	})
}

// A follower in durable mode leaves a partition out of its fetches until it has flushed.
func TestFlushingFollowerDoesNotIsolateLeader(t *testing.T) {
	withoutLease(t, []int32{self, 2}, func(t *testing.T, f *fixture, p *Partition) {
		f.replicas.maxLag = 10 * time.Second
		for _, want := range []error{nil, nil, protocol.ErrNotLeaderOrFollower} {
			time.Sleep(4 * time.Second)
			f.replicas.RecordFetch(2, 0, isr.FetcherID{})
			if _, err := f.append(p, 1, 10, true); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

// The partition's own fetcher may have a stuck connection, whatever the follower's other fetchers do.
func TestOtherFetcherDoesNotEndIsolation(t *testing.T) {
	for name, other := range map[string]fetcherKey{
		"another index":        {2, 0, isr.FetcherID{Index: 1}},
		"a later generation":   {2, 0, isr.FetcherID{Generation: 1}},
		"a restarted follower": {2, 1, isr.FetcherID{}},
	} {
		withoutLease(t, []int32{self, 2}, func(t *testing.T, f *fixture, p *Partition) {
			f.replicas.maxLag = 10 * time.Second
			time.Sleep(4 * time.Second)
			f.replicas.RecordFetch(other.follower, other.brokerEpoch, other.fetcher)
			if _, err := f.append(p, 1, 10, true); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
				t.Errorf("after a fetch of %s: got %v, want an isolated leader", name, err)
			}
		})
	}
}
