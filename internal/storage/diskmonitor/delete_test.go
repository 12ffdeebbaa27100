package diskmonitor

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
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
		if _, err := checkDeletion(img, config.NewBroker(nil), nil, &test.req); !errors.Is(err, test.want) {
			t.Errorf("%s=%s, %+v: got %v, want %v", test.key, test.value, test.req, err, test.want)
		}
	}
}

// TestLeaderRejectsDeletionWithoutOptIn requests a deletion for pressure from broker 1, which has enabled early
// deletion, for a partition whose other replica is on broker 2.
func TestLeaderRejectsDeletionWithoutOptIn(t *testing.T) {
	const key = "log.retention.disk.usage.percent"
	id := protocol.UUID{1}
	for _, test := range []struct {
		static             bool // of broker 2
		perBroker, cluster string
		want               error
	}{
		{want: protocol.ErrPolicyViolation},
		{static: true},
		{perBroker: "85"},
		{cluster: "85"},
		{static: true, cluster: "100", want: protocol.ErrPolicyViolation},
		{perBroker: "100", cluster: "85", want: protocol.ErrPolicyViolation},
	} {
		follower := &protocol.RegisterBrokerRecord{BrokerId: 2, Fenced: true}
		if test.static {
			follower.Features = []protocol.RegisterBrokerRecordBrokerFeature{{Name: metadata.EarlyDeletionFeature}}
		}
		records := []metadata.Record{
			follower,
			&protocol.RegisterBrokerRecord{BrokerId: 3}, // has no replica
			&protocol.TopicRecord{Name: "t", TopicId: id},
			&protocol.PartitionRecord{TopicId: id, Leader: 1, Replicas: []int32{1, 2}, Isr: []int32{1}},
		}
		for broker, value := range map[string]string{"2": test.perBroker, "": test.cluster} {
			if value != "" {
				records = append(records,
					&protocol.ConfigRecord{ResourceType: metadata.BrokerResource, ResourceName: broker, Name: key, Value: &value})
			}
		}
		img, _, err := metadata.Empty().Apply(records)
		if err != nil {
			t.Fatal(err)
		}
		leader := config.NewBroker(config.Map{key: "85"})
		_, err = checkDeletion(img, leader, listVetoes(img, 1, leader), &protocol.DeleteRecordsRequestDeleteRecordsTopic{
			TopicId: id, ForPressure: true, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{}},
		})
		if !errors.Is(err, test.want) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
