package metadata

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestApplyIsLinear measures allocated bytes, which unlike time do not depend on the machine's load.
func TestApplyIsLinear(t *testing.T) {
	id := TopicID{0: 1}
	for name, record := range map[string]func(i int) Record{
		"configs of one resource": func(i int) Record {
			return &protocol.ConfigRecord{ResourceType: BrokerResource, Name: strconv.Itoa(i), Value: new("1")}
		},
		"resources": func(i int) Record {
			return &protocol.ConfigRecord{ResourceType: GroupResource, ResourceName: strconv.Itoa(i), Value: new("1")}
		},
		"topics": func(i int) Record {
			return &protocol.TopicRecord{Name: strconv.Itoa(i), TopicId: TopicID{2, byte(i), byte(i >> 8)}}
		},
		"partitions and their changes": func(i int) Record {
			if i%2 == 1 {
				return &protocol.PartitionChangeRecord{TopicId: id, PartitionId: int32(i / 2), Replicas: []int32{2}}
			}
			return &protocol.PartitionRecord{TopicId: id, PartitionId: int32(i / 2), Replicas: []int32{1}}
		},
	} {
		allocated := func(n int) uint64 {
			records := []Record{&protocol.TopicRecord{Name: "t", TopicId: id}}
			for i := range n {
				records = append(records, record(i))
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if _, _, err := Empty().Apply(records); err != nil {
				t.Fatal(err)
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if small, large := allocated(500), allocated(5000); large > 30*small {
			t.Errorf("%s: allocated %d bytes for 500 records and %d for 5,000, want at most 30x", name, small, large)
		}
	}
}
