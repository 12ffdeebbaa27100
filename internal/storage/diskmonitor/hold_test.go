package diskmonitor

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A leader that holds its retention deletes no records for disk pressure or for a topic's size limit, whichever replica asks.
func TestHoldPreventsDeletions(t *testing.T) {
	img, _, err := metadata.Empty().Apply([]metadata.Record{
		&protocol.TopicRecord{Name: "t", TopicId: protocol.UUID{1}},
		&protocol.ConfigRecord{ResourceType: metadata.TopicResource, ResourceName: "t", Name: "retention.percent", Value: new("10")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, forPressure := range []bool{false, true} {
		for hold, isAllowed := range map[string]bool{"off": true, config.HoldAfterRestore: false} {
			broker := config.NewBroker(config.Map{"log.retention.disk.usage.percent": "85", "log.retention.hold": hold})
			_, err := checkDeletion(img, broker, nil, &protocol.DeleteRecordsRequestDeleteRecordsTopic{TopicId: protocol.UUID{1}, ForPressure: forPressure})
			if (err == nil) != isAllowed {
				t.Errorf("hold %s, for pressure %v: got %v", hold, forPressure, err)
			}
		}
	}
}
