package replica

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A follower has deleted all its records. After an unclean election, the leader may have others at those offsets.
func TestEmptyFollowerRestartsAtLogStart(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2, 3}, self)
	p := f.partition("t", 0)
	f.mustAppend(p, 5, 10)
	f.apply(&protocol.PartitionChangeRecord{TopicId: p.TopicID, Leader: -2, LeaderRecoveryState: -1, Isr: []int32{1, 2}})
	for follower, want := range map[metadata.BrokerID]error{2: nil, 3: protocol.ErrOffsetOutOfRange} {
		_, _, err := p.UpdateFollowerState(isr.FollowerFetch{
			Follower: follower, BrokerEpoch: -1, Position: isr.FetchPosition{Offset: 3, LogStart: 3, LastEpoch: -1},
		})
		if !errors.Is(err, want) {
			t.Errorf("follower %d: got error %v, want %v", follower, err, want)
		}
	}
}
