package metadata

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestOwnedBytesFollowTheResource(t *testing.T) {
	const bob = "User:bob"
	id, resource := TopicID{1}, Resource{TopicResource, "t"}
	fixed := EstimateResource(resource, bob)
	steps := []struct {
		records []Record
		want    int64
	}{
		{[]Record{
			&protocol.TopicRecord{Name: "t", TopicId: id},
			&protocol.PartitionRecord{TopicId: id, PartitionId: 0, Replicas: []int32{1}},
			&protocol.PartitionRecord{TopicId: id, PartitionId: 1, Replicas: []int32{2}},
			&protocol.ConfigRecord{ResourceType: TopicResource, ResourceName: "t", Name: "k", Value: new("v")},
			&protocol.OwnershipRecord{ResourceType: TopicResource, ResourceName: "t", Owners: []Owner{{
				Principal: bob, Partitions: []protocol.OwnershipRecordPartitionRange{{Count: 2}}, Configs: []string{"k"},
			}}},
		}, fixed + EstimatePartitions(2, 1) + EstimateConfig("k", "v")},
		{[]Record{
			&protocol.PartitionChangeRecord{TopicId: id, PartitionId: 1, Leader: -2, Replicas: []int32{1}},
		}, fixed + EstimatePartitions(2, 2) + EstimateConfig("k", "v")},
		{[]Record{
			&protocol.ConfigRecord{ResourceType: TopicResource, ResourceName: "t", Name: "k", Value: new("longer")},
		}, fixed + EstimatePartitions(2, 2) + EstimateConfig("k", "longer")},
		{[]Record{&protocol.RemoveTopicRecord{TopicId: id}, &protocol.TopicRecord{Name: "t", TopicId: TopicID{2}}}, 0},
	}
	img := Empty()
	for i, step := range steps {
		next, delta, err := img.Apply(step.records)
		if err != nil {
			t.Fatal(err)
		}
		restored, _, err := Empty().Apply(slices.Collect(next.Records()))
		if err != nil {
			t.Fatal(err)
		}
		if next.OwnedBytes(bob) != step.want || restored.OwnedBytes(bob) != step.want {
			t.Errorf("step %d: %d bytes, and %d from a snapshot, want %d", i, next.OwnedBytes(bob), restored.OwnedBytes(bob), step.want)
		}
		for _, d := range []*Delta{delta, Diff(img, restored)} {
			if !slices.Equal(d.ChangedOwners, []string{bob}) {
				t.Errorf("step %d: changed owners are %v", i, d.ChangedOwners)
			}
		}
		img = next
	}
}
