package replication

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// read performs a consumer fetch. rack is the client's rack, or "".
func (b *broker) read(at record.Offset, epoch record.LeaderEpoch, rack string) (replica.ReadResult,
	error,
) {
	r := replica.ReadParams{
		Offset: at, MaxBytes: 1 << 20, MinOne: true, CurrentEpoch: epoch, LastFetchedEpoch: -1,
		AllowFollower: true,
	}
	if rack != "" {
		r.Client = &replica.ClientLocation{Rack: rack, Listener: "CLIENTS"}
	}
	res, err := b.replica().Read(nil, r)
	res.Records.Unpin()
	return res, err
}

// TestFetchFromFollower checks that a leader redirects a consumer only to an in-sync replica in its rack that has
// the offset (KIP-392). A follower exposes only committed records and validates epochs like the leader.
func TestFetchFromFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		w.bumpLeaderEpoch()
		leader.write(5)
		time.Sleep(time.Second) // the high watermark goes to the followers
		var follower, other *broker
		for _, b := range w.alive() {
			if b != leader {
				follower, other = b, follower
			}
		}
		sent := func(what string, at record.Offset, rack string, want metadata.BrokerID) {
			t.Helper()
			res, err := leader.read(at, -1, rack)
			to := metadata.BrokerID(metadata.NoLeader)
			if res.HasPreferredReplica {
				to = res.PreferredReplica
			}
			if err != nil || to != want || res.HasPreferredReplica && res.Bytes > 0 {
				t.Errorf("%s: sent to %d with %d bytes, %v, want %d", what, to, res.Bytes, err, want)
			}
		}
		rack := *w.store.Image().Broker(follower.id).Rack
		sent("in the follower's rack", 2, rack, follower.id)
		sent("at the end", 5, rack, follower.id)
		sent("in the leader's rack", 2, *w.store.Image().Broker(leader.id).Rack, metadata.NoLeader)
		sent("in another rack", 2, "elsewhere", metadata.NoLeader)
		sent("nowhere", 2, "", metadata.NoLeader)

		epoch := w.partition(0).LeaderEpoch
		for _, c := range []struct {
			what  string
			at    record.Offset
			epoch record.LeaderEpoch
			want  error
			bytes bool
		}{
			{"a record", 4, epoch, nil, true},
			{"without an epoch", 0, -1, nil, true},
			{"the end", 5, epoch, nil, false},
			{"beyond the end", 6, epoch, protocol.ErrOffsetOutOfRange, false},
			{"in an older epoch", 4, epoch - 1, protocol.ErrFencedLeaderEpoch, false},
			{"in a newer epoch", 4, epoch + 1, protocol.ErrUnknownLeaderEpoch, false},
		} {
			res, err := follower.read(c.at, c.epoch, rack)
			if !errors.Is(err, c.want) || res.HasPreferredReplica || res.Bytes > 0 != c.bytes ||
				err == nil && res.HighWatermark != 5 {
				t.Errorf("%s: %+v, %v", c.what, res, err)
			}
		}
		p := follower.replica()
		if _, err := p.Read(nil, replica.ReadParams{
			CurrentEpoch: -1, LastFetchedEpoch: -1,
		}); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("leader-only fetch from a follower: got %v, want ErrNotLeaderOrFollower", err)
		}
		if _, err := p.ListOffset(-1, -1, false); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("ListOffset on a follower: got %v, want ErrNotLeaderOrFollower", err)
		}
		if at, err := p.ListOffsetUncommitted(-1, -1); err != nil || at.Offset != 5 {
			t.Errorf("ListOffsetUncommitted = %+v, %v", at, err)
		}

		// It has what was deleted since, and isn't in sync any more.
		if _, err := leader.replica().DeleteRecords(3); err != nil {
			t.Fatal(err)
		}
		w.isolate(follower.id)
		time.Sleep(2 * testSession)
		sent("in the rack of an unreachable replica", 4, rack, metadata.NoLeader)
		if _, err := follower.read(4, -1, rack); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("read from a follower without a lease: %v", err)
		}
		sent("in the rack of a live replica", 4, *w.store.Image().Broker(other.id).Rack, other.id)
	})
}
