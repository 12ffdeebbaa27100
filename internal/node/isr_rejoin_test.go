package node

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestISRRejoin(t *testing.T) {
	topic := protocol.UUID{1}
	broker := func(fenced bool) metadata.Record { return (&metadata.Broker{ID: 1, Fenced: fenced}).Record() }
	partition := func(leader int32, isr ...int32) *protocol.PartitionRecord {
		return &protocol.PartitionRecord{TopicId: topic, Replicas: []int32{1, 2, 3}, Leader: leader, Isr: isr}
	}
	adding := partition(2, 2, 3)
	adding.AddingReplicas = []int32{1}
	moved := partition(2, 2, 3)
	moved.Replicas = []int32{2, 3}
	minISR := &protocol.ConfigRecord{
		ResourceType: metadata.TopicResource, ResourceName: "t", Name: "min.insync.replicas", Value: new("1"),
	}
	// Each case continues from a broker that was just unfenced, and is outside the ISR {2, 3}.
	for _, c := range []struct {
		name    string
		records []metadata.Record
		ready   bool
	}{
		{"catching up", nil, false},
		{"in the ISR", []metadata.Record{partition(2, 1, 2, 3)}, true},
		{"falls behind later", []metadata.Record{partition(2, 1, 2, 3), partition(2, 2, 3)}, true},
		{"fenced later", []metadata.Record{partition(2, 1, 2, 3), broker(true), partition(2, 2, 3), broker(false)}, false},
		{"no leader", []metadata.Record{partition(-1)}, true},
		{"leader returns", []metadata.Record{partition(-1), partition(2, 2)}, false},
		{"above min ISR", []metadata.Record{minISR}, true},
		{"drops to min ISR", []metadata.Record{minISR, partition(2, 2)}, false},
		{"reassignment target", []metadata.Record{adding}, true},
		{"reassigned away", []metadata.Record{moved}, true},
		{"topic deleted", []metadata.Record{&protocol.RemoveTopicRecord{TopicId: topic}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r isrRejoin
			img := metadata.Empty()
			start := []metadata.Record{
				broker(true), &protocol.TopicRecord{Name: "t", TopicId: topic}, partition(2, 2, 3), broker(false),
			}
			for _, record := range append(start, c.records...) {
				next, _, err := img.Apply([]metadata.Record{record})
				if err != nil {
					t.Fatal(err)
				}
				img = next
				r.apply(img, 1)
			}
			if err := r.check(img, 1, config.NewBroker(nil)); (err == nil) != c.ready {
				t.Errorf("check returned %v, want ready=%v", err, c.ready)
			}
		})
	}
}
