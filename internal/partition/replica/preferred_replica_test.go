package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestPreferredReadReplica uses leader 1 and broker 7 in rack a, 2 and 3 in b, 4 in c, the fenced 5 in d, and 6,
// which lacks the client's listener, in e.
func TestPreferredReadReplica(t *testing.T) {
	var records []metadata.Record
	for i, rack := range []string{"a", "b", "b", "c", "d", "e", "a"} {
		b := metadata.Broker{
			ID: metadata.BrokerID(i + 1), Epoch: 1, Rack: &rack, Fenced: rack == "d",
			Listeners: []metadata.Listener{{Name: "L"}},
		}
		if rack == "e" {
			b.Listeners[0].Name = "OTHER"
		}
		records = append(records, b.Record())
	}
	img, delta, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	store := metadata.NewStore()
	store.Publish(img, delta, 1)
	now := time.Now()
	l := &leader{}
	for id, o := range map[metadata.BrokerID]isr.Progress{
		2: {End: 8, LogStart: 2, LastCaughtUp: now.Add(-time.Second)},
		3: {End: 8, LogStart: 4, LastCaughtUp: now},
		4: {End: 8, LogStart: 0},
		5: {End: 8, LogStart: 0},
		6: {End: 8, LogStart: 0},
		7: {End: 8, LogStart: 0},
	} {
		o.ID = id
		l.Followers = append(l.Followers, &o)
	}
	p := &Partition{
		replicas: &Replicas{store: store}, role: l, state: isr.State{
			Leader: 1, ISRState: isr.ISRState{ISR: []metadata.BrokerID{1, 2, 3, 5, 6, 7}},
		},
	}
	for _, c := range []struct {
		rack string
		at   record.Offset
		want metadata.BrokerID
	}{
		{"a", 5, -1}, // the leader's own rack
		{"b", 5, 3},  // caught up more recently
		{"b", 3, 2},  // the other one has deleted it
		{"b", 1, -1},
		{"b", 8, 3},
		{"b", 9, -1}, // none has it yet
		{"c", 5, -1}, // not in sync
		{"d", 5, -1},
		{"e", 5, -1},
		{"f", 5, -1},
	} {
		r := ReadParams{Offset: c.at, Client: &ClientLocation{Rack: c.rack, Listener: "L"}}
		if got, ok := p.preferredReadReplicaLocked(r); got != c.want || ok != (c.want >= 0) {
			t.Errorf("from rack %s at %d: %d, %t, want %d", c.rack, c.at, got, ok, c.want)
		}
	}
}

func TestFollowerChecksEpochBeforeRole(t *testing.T) {
	p := &Partition{replicas: &Replicas{}, role: &follower{epoch: 5}}
	p.config.Store(new(topicConfig))
	for epoch, want := range map[record.LeaderEpoch]error{
		-1: protocol.ErrNotLeaderOrFollower,
		4:  protocol.ErrFencedLeaderEpoch,
		5:  protocol.ErrNotLeaderOrFollower,
		6:  protocol.ErrUnknownLeaderEpoch,
	} {
		_, readErr := p.Read(nil, ReadParams{CurrentEpoch: epoch})
		_, listErr := p.ListOffset(-1, epoch, false)
		_, endErr := p.EpochEnd(epoch, 0)
		if !errors.Is(readErr, want) || !errors.Is(listErr, want) || !errors.Is(endErr, want) {
			t.Errorf("epoch %d: got %v, %v and %v, want %v", epoch, readErr, listErr, endErr, want)
		}
	}
}
