package clients

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func topicID(n int) protocol.UUID { return protocol.UUID{byte(n), byte(n >> 8), byte(n >> 16), 1} }

func TestRateFollowsTheTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable()
		c := table.Connect(Identity{})
		for _, step := range []struct {
			bytes   int64 // in each tenth of a second
			seconds int
			want    float64
		}{{100, 5, 1000}, {100, 100, 1000}, {300, 60, 3000}, {0, 60, 0}} {
			for range step.seconds * 10 {
				c.NoteWrite(topicID(1), step.bytes, time.Now())
				time.Sleep(100 * time.Millisecond)
			}
			if got := slices.Collect(table.All())[0].Topics[0].WriteRate; math.Abs(got-step.want) > step.want/100 {
				t.Errorf("%+v: the rate is %v", step, got)
			}
		}
	})
}

func TestClientOutlivesItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable()
		table.Connect(Identity{ClientID: "without topics"}).Disconnect()
		first, second := table.Connect(Identity{ClientID: "job"}), table.Connect(Identity{ClientID: "job"})
		first.NoteWrite(topicID(1), 10, time.Now())
		if all := slices.Collect(table.All()); len(all) != 1 || all[0].Connections != 2 {
			t.Fatalf("while connected: %+v", all)
		}
		first.Disconnect()
		second.Disconnect()
		time.Sleep(Retention - time.Second)
		all := slices.Collect(table.All())
		want := []TopicActivity{{ID: topicID(1), WriteIdle: Retention - time.Second, ReadIdle: Never}}
		if len(all) != 1 || all[0].Connections != 0 || !slices.Equal(all[0].Topics, want) {
			t.Errorf("after leaving: %+v", all)
		}
		time.Sleep(time.Minute)
		if all := slices.Collect(table.All()); len(all)+len(table.byIdentity) != 0 || table.topicUses.Load() != 0 {
			t.Errorf("after the retention: %+v, %d entries, %d topics", all, len(table.byIdentity), table.topicUses.Load())
		}
	})
}

func TestTableIsBounded(t *testing.T) {
	table := NewTable()
	for _, topics := range []int{1, 100} {
		for i := range 2 * maxDisconnected {
			c := table.Connect(Identity{ClientID: fmt.Sprint(topics, "-", i)})
			for j := range topics {
				c.NoteRead(topicID(j), 1, time.Now())
			}
			c.Disconnect()
		}
		if len(table.byIdentity) > maxDisconnected || table.topicUses.Load() > maxTopicUses {
			t.Errorf("with %d topics each: %d clients, %d topics", topics, len(table.byIdentity), table.topicUses.Load())
		}
	}
	if slices.ContainsFunc(slices.Collect(table.All()), func(a Activity) bool { return a.LacksTopics }) {
		t.Error("clients that have left have crowded out a connected one")
	}

	greedy := table.Connect(Identity{ClientID: "greedy"})
	for i := range 2 * maxTopicUses {
		greedy.NoteWrite(topicID(i), 1, time.Now())
	}
	if a := greedy.describe(); !a.LacksTopics || table.topicUses.Load() > maxTopicUses {
		t.Errorf("%d topics are tracked; LacksTopics = %v", table.topicUses.Load(), a.LacksTopics)
	}
}

// Ten thousand clients with ten topics each are the largest workload that the manual promises to track.
func TestLargeWorkloadIsTrackedWhole(t *testing.T) {
	table := NewTable()
	for i := range 10_000 {
		c := table.Connect(Identity{ClientID: fmt.Sprint(i)})
		for j := range 10 {
			c.NoteRead(topicID(i+j), 1, time.Now())
		}
	}
	topics := 0
	for a := range table.All() {
		topics += len(a.Topics)
	}
	if topics != 100_000 {
		t.Errorf("%d topics are listed", topics)
	}
}

// BenchmarkTrackProduce measures what the table adds to a Produce request, if all producers are one client.
func BenchmarkTrackProduce(b *testing.B) {
	c, now := NewTable().Connect(Identity{}), time.Now()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			c.NoteRequest(now)
			c.NoteWrite(protocol.UUID{1}, 100, now)
		}
	})
}
