package chaos

import (
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// durable reports whether a topic never loses records that were acknowledged with acks=all.
func durable(configs map[string]string) bool {
	return configs["write.caching"] != "true" || durableWithAcksOne(configs)
}

// durableWithAcksOne reports whether that also holds for acks=1.
func durableWithAcksOne(configs map[string]string) bool { return configs["flush.messages"] == "1" }

// TopicState is a topic's metadata.
type TopicState struct {
	ID         protocol.UUID
	Partitions int
	retention  string
	Starts     map[int32]int64
}

// ClusterView is everything a broker serves.
type ClusterView struct {
	Topics map[string]TopicState
	Views  map[Partition]PartitionView
}

// ReadCluster reads the state and the records of all topics. It fails with the error of the first request that does.
func ReadCluster(c *Client) (ClusterView, error) {
	f := ClusterView{Topics: map[string]TopicState{}, Views: map[Partition]PartitionView{}}
	topics, err := c.Topics()
	if err != nil {
		return f, err
	}
	for name, info := range topics {
		t := TopicState{ID: info.id, Partitions: info.partitions, Starts: map[int32]int64{}}
		if t.retention, err = c.Config(name, "retention.ms"); err != nil {
			return f, err
		}
		for i := range int32(info.partitions) {
			v, err := c.ReadPartition(Partition{name, i})
			if err != nil {
				return f, fmt.Errorf("%s-%d: %w", name, i, err)
			}
			f.Views[Partition{name, i}] = v
			t.Starts[i] = v.Start
		}
		f.Topics[name] = t
	}
	return f, nil
}

// differences describes how got differs from each allowed state.
func differences(got map[string]TopicState, allowed []map[string]TopicState) string {
	var out string
	for i, want := range allowed {
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if g, ok := got[name]; !ok || !sameTopics(map[string]TopicState{name: g},
				map[string]TopicState{name: want[name]}) {
				out += fmt.Sprintf(" [%d] %s is %v (there: %t), want %v;", i, name, g, ok,
					want[name])
			}
		}
		for name := range got {
			if _, ok := want[name]; !ok {
				out += fmt.Sprintf(" [%d] %s is there;", i, name)
			}
		}
	}
	return out
}

// sameTopics reports whether got matches want. A log start offset may exceed the acknowledged one.
func sameTopics(got, want map[string]TopicState) bool {
	return maps.EqualFunc(got, want, func(g, w TopicState) bool {
		for i, start := range w.Starts {
			if g.Starts[i] < start {
				return false
			}
		}
		return g.ID == w.ID && g.Partitions == w.Partitions && g.retention == w.retention
	})
}

func sameView(a, b ClusterView) bool {
	return sameTopics(a.Topics, b.Topics) && sameTopics(b.Topics, a.Topics) &&
		maps.EqualFunc(a.Views, b.Views, PartitionView.same)
}

func (v PartitionView) same(w PartitionView) bool {
	return v.Start == w.Start && v.High == w.High && slices.EqualFunc(v.Records, w.Records,
		func(r, s ServedRecord) bool {
			return r.Offset == s.Offset && string(r.Value) == string(s.Value) &&
				string(r.Key) == string(s.Key)
		})
}
