package diskmonitor

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestLeaderRejectsStaleDeletion sends requests from a follower that has missed a config change.
func TestLeaderRejectsStaleDeletion(t *testing.T) {
	type request = protocol.DeleteRecordsRequestDeleteRecordsTopic
	id := protocol.UUID{1}
	pressure, share := request{TopicId: id, ForPressure: true}, request{TopicId: id}
	for _, test := range []struct {
		key, value string
		req        request
		want       error
	}{
		{"retention.ms", "1000", pressure, nil},
		{"retention.ms", "1000", request{Name: "t", ForPressure: true}, protocol.ErrUnknownTopicId},
		{"retention.ms", "-1", pressure, protocol.ErrPolicyViolation},
		{"retention.min.ms", "5", pressure, protocol.ErrPolicyViolation},
		{"retention.min.bytes", "5", pressure, protocol.ErrPolicyViolation},
		{"retention.min.bytes", "5", request{TopicId: id, ForPressure: true, RetentionMinBytes: 5}, nil},
		{"retention.percent", "10", share, nil},
		{"retention.percent", "-1", share, protocol.ErrPolicyViolation},
	} {
		img, _, err := metadata.Empty().Apply([]metadata.Record{
			&protocol.TopicRecord{Name: "t", TopicId: id},
			&protocol.PartitionRecord{TopicId: id, Leader: 1},
			&protocol.ConfigRecord{ResourceType: int8(metadata.TopicResource), ResourceName: "t", Name: test.key, Value: &test.value},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := checkDeletion(img, config.NewBroker(nil), &test.req); !errors.Is(err, test.want) {
			t.Errorf("%s=%s, %+v: got %v, want %v", test.key, test.value, test.req, err, test.want)
		}
	}
}
