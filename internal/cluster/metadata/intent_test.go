package metadata

import (
	"reflect"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestIntentsSurviveSnapshots(t *testing.T) {
	kept, deleted := TopicID{1}, TopicID{2}
	topic := protocol.TopicIntentRecord{TopicId: kept, Managed: true, PinnedPartitions: []int32{4}, ReplicationFactor: 2, ChangingReplicationFactor: true, ShortenRetentionPartitions: []int32{4}}
	broker := protocol.BrokerIntentRecord{BrokerId: 3, Decommission: true, ShortenRetention: true}
	img, _, err := Empty().Apply([]Record{
		&protocol.TopicRecord{Name: "kept", TopicId: kept}, &topic,
		&protocol.TopicRecord{Name: "deleted", TopicId: deleted}, &protocol.TopicIntentRecord{TopicId: deleted, Managed: true},
		&protocol.RemoveTopicRecord{TopicId: deleted},
		&broker, &protocol.BrokerIntentRecord{BrokerId: 4, Maintenance: true}, &protocol.BrokerIntentRecord{BrokerId: 4},
		&protocol.RebalanceRecord{Running: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	restored, _, err := Empty().Apply(slices.Collect(img.Records()))
	if err != nil {
		t.Fatal(err)
	}
	got := []any{slices.Collect(restored.TopicIntents()), slices.Collect(restored.BrokerIntents()), restored.Rebalance().Running}
	if want := []any{[]*protocol.TopicIntentRecord{&topic}, []*protocol.BrokerIntentRecord{&broker}, true}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if _, _, err := img.Apply([]Record{&protocol.TopicIntentRecord{TopicId: deleted}}); err == nil {
		t.Error("an intent for a deleted topic was applied")
	}
}
