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
		c := table.connect(Identity{})
		for _, step := range []struct {
			bytes   int64 // in each tenth of a second
			seconds int
			want    float64
		}{{100, 5, 1000}, {100, 100, 1000}, {300, 60, 3000}, {0, 60, 0}} {
			for range step.seconds * 10 {
				c.noteWrite(topicID(1), step.bytes, time.Now())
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
		table.connect(Identity{ClientID: "without topics"}).disconnect()
		first, second := table.connect(Identity{ClientID: "job"}), table.connect(Identity{ClientID: "job"})
		first.noteWrite(topicID(1), 10, time.Now())
		if all := slices.Collect(table.All()); len(all) != 1 || all[0].Connections != 2 {
			t.Fatalf("while connected: %+v", all)
		}
		first.disconnect()
		second.disconnect()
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
			c := table.connect(Identity{ClientID: fmt.Sprint(topics, "-", i)})
			for j := range topics {
				c.NoteRead(topicID(j), 1, time.Now())
			}
			c.disconnect()
		}
		if len(table.byIdentity) > maxDisconnected || table.topicUses.Load() > maxTopicUses {
			t.Errorf("with %d topics each: %d clients, %d topics", topics, len(table.byIdentity), table.topicUses.Load())
		}
	}
	if slices.ContainsFunc(slices.Collect(table.All()), func(a Activity) bool { return a.LacksTopics }) {
		t.Error("clients that have left have crowded out a connected one")
	}

	greedy := table.connect(Identity{ClientID: "greedy"})
	for i := range 2 * maxTopicUses {
		greedy.noteWrite(topicID(i), 1, time.Now())
	}
	if a := greedy.describe(); !a.LacksTopics || table.topicUses.Load() > maxTopicUses {
		t.Errorf("%d topics are tracked; LacksTopics = %v", table.topicUses.Load(), a.LacksTopics)
	}
}

// Ten thousand clients with ten topics each are the largest workload that the manual promises to track.
func TestLargeWorkloadIsTrackedWhole(t *testing.T) {
	table := NewTable()
	for i := range 10_000 {
		c := table.connect(Identity{ClientID: fmt.Sprint(i)})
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

func TestConnectionHoldsBackLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable()
		var c Connection
		c.Bind(table, Identity{})
		write := func(topic int) {
			c.NoteRequest(time.Now())
			c.NoteWrite(topicID(topic), 100, time.Now())
		}
		for range 20_000 {
			time.Sleep(time.Millisecond)
			write(1)
		}
		a := c.Client().describe()
		if math.Abs(a.RequestRate-1000) > 10 || math.Abs(a.Topics[0].WriteRate-100_000) > 1000 {
			t.Errorf("a fast producer: %+v", a)
		}
		time.Sleep(time.Millisecond)
		write(2)
		if topics := c.Client().describe().Topics; len(topics) != 2 {
			t.Errorf("after the first write to another topic: %+v", topics)
		}
		time.Sleep(time.Millisecond)
		write(2)
		time.Sleep(5 * time.Minute)
		c.NoteRequest(time.Now())
		for _, use := range c.Client().describe().Topics {
			if use.WriteIdle < 5*time.Minute {
				t.Errorf("a later request has renewed a write: %+v", use)
			}
		}
		time.Sleep(time.Hour)
		c.NoteRequest(time.Now())
		time.Sleep(time.Millisecond)
		write(2)
		if topics := c.Client().describe().Topics; len(topics) != 1 || topics[0].WriteIdle > maxUnreportedTime {
			t.Errorf("after a single write: %+v", topics)
		}
	})
}
