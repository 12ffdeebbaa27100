package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// describeTopics returns the name, the leader epoch and the configs of each topic, with the counts of the image.
func describeTopics(img *Image) string {
	lines := []string{fmt.Sprint(img.TopicCount(), " topics, ", img.PartitionCount(), " partitions")}
	for t := range img.Topics() {
		name := strings.ReplaceAll(t.Name, t.ID.String(), fmt.Sprint(t.ID[0]))
		lines = append(lines, fmt.Sprint(name, " ", t.Partitions[0].LeaderEpoch, " ", img.Config(Resource{TopicResource, t.Name})))
	}
	return strings.Join(lines, "; ")
}

func TestExchangeOfHiddenTopics(t *testing.T) {
	live, restored := TopicID{1}, TopicID{2}
	create := func(name string, id TopicID, retention string) []Record {
		return []Record{
			&protocol.TopicRecord{Name: name, TopicId: id, IsAutomatic: id == live},
			&protocol.PartitionRecord{TopicId: id, Replicas: []int32{1}, Isr: []int32{1}, Leader: 1},
			&protocol.ConfigRecord{ResourceType: TopicResource, ResourceName: name, Name: "retention.ms", Value: &retention},
		}
	}
	trim := &protocol.TrimRecord{TopicId: live, Start: 5, ReleasedTo: 2}
	steps := []struct {
		records            []Record
		want, wantVisible  string
		wantVanished       []string
		wantHeldTrimsCount int
	}{
		{
			records: slices.Concat(create("t", live, "1"), create(HiddenName("t", restored), restored, "2"),
				[]Record{&protocol.HiddenTopicRecord{TopicId: restored, State: protocol.HiddenReplacement, Name: "t", ReplacedId: live}, trim}),
			want:               "2 topics, 2 partitions; t 0 map[retention.ms:1]; t~2 0 map[retention.ms:2]",
			wantVisible:        "1 topics, 1 partitions; t 0 map[retention.ms:1]",
			wantHeldTrimsCount: 1,
		},
		{
			records: []Record{
				&protocol.HiddenTopicRecord{TopicId: live, State: protocol.HiddenDeleted, Name: "t"},
				&protocol.HiddenTopicRecord{TopicId: restored, State: protocol.HiddenNone, Name: "t"},
			},
			want:               "2 topics, 2 partitions; t 1 map[retention.ms:2]; t~1 1 map[retention.ms:1]",
			wantVisible:        "1 topics, 1 partitions; t 1 map[retention.ms:2]",
			wantVanished:       []string{"t"},
			wantHeldTrimsCount: 1,
		},
		{
			records:     []Record{&protocol.RemoveTopicRecord{TopicId: live}},
			want:        "1 topics, 1 partitions; t 1 map[retention.ms:2]",
			wantVisible: "1 topics, 1 partitions; t 1 map[retention.ms:2]",
		},
	}
	img := Empty()
	for i, step := range steps {
		next, delta, err := img.Apply(step.records)
		if err != nil {
			t.Fatal(err)
		}
		snapshot, _, err := Empty().Apply(slices.Collect(next.Records()))
		if err != nil {
			t.Fatal(err)
		}
		for _, got := range []*Image{next, snapshot} {
			if describeTopics(got) != step.want || describeTopics(got.Visible()) != step.wantVisible {
				t.Errorf("step %d: got %q, of which %q is visible", i, describeTopics(got), describeTopics(got.Visible()))
			}
			if held := slices.Collect(got.HeldTrims()); len(held) != step.wantHeldTrimsCount {
				t.Errorf("step %d: got the trims %+v", i, held)
			}
			if topic := got.TopicByID(live); topic != nil && !topic.IsAutomatic {
				t.Errorf("step %d: the topic no longer counts as automatic", i)
			}
		}
		for _, d := range []*Delta{delta, Diff(img, snapshot)} {
			if got := names(d.VanishedTopics()); !slices.Equal(got, step.wantVanished) {
				t.Errorf("step %d: got the vanished topics %v", i, got)
			}
		}
		img = next
	}
}

func TestHiddenNameFitsAndIsNoValidName(t *testing.T) {
	for _, name := range []string{"t", strings.Repeat("t", maxTopicName)} {
		hidden := HiddenName(name, TopicID{1})
		if len(hidden) > maxTopicName || CheckTopicName(hidden) == nil || hidden == HiddenName(name, TopicID{2}) {
			t.Errorf("got %s", hidden)
		}
	}
}
