package records

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/jockotest"
)

// Every kind of consumer returns timestamps that were sent in seconds, microseconds or nanoseconds unchanged.
func TestTimestampsThatOverflowNanoseconds(t *testing.T) {
	want := []int64{1_767_225_600, 1_767_225_600_123, 1_767_225_600_123_456, 1_767_225_600_123_456_789, 5}
	synctest.Test(t, func(t *testing.T) {
		b, connect := startBroker(t, 1)
		b.CreateTopic("u", 1, jockotest.TopicConfig("message.timestamp.after.max.ms", "9223372036854775807"))
		adm := mustConnect(t, connect)
		topics, err := adm.ListTopics(t.Context(), "u")
		if err != nil {
			t.Fatal(err)
		}
		builder := record.NewBuilder(record.None, 0)
		for _, millis := range want {
			builder.Append(millis, nil, []byte("x"))
		}
		produce := kmsg.NewPtrProduceRequest()
		produce.Topics = []kmsg.ProduceRequestTopic{{
			Topic: "u", TopicID: topics["u"].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: builder.Build()}},
		}}
		produced, err := produce.RequestWith(t.Context(), adm.Wire)
		if err != nil || produced.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatalf("got %+v, %v", produced, err)
		}
		earliest := kmsg.NewPtrIncrementalAlterConfigsRequest()
		earliest.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: kadm.StringPtr("earliest")},
			},
		}}
		if _, err := earliest.RequestWith(t.Context(), adm.Wire); err != nil {
			t.Fatal(err)
		}

		o := newConsumeOptions()
		o.Topics.Names = []string{"u"}
		shared := ShareOptions{Group: "g", Topics: o.Topics, Timeout: time.Minute, OnAckError: func(err error) { t.Error(err) }}
		for name, consume := range map[string]func(Sink) error{
			"direct": func(sink Sink) error { return runConsumer(t.Context(), connect, o, sink) },
			"shared": func(sink Sink) error { return ConsumeShared(t.Context(), connect, shared, sink) },
		} {
			var got []int64
			err := consume(&testSink{onWrite: func(r *Record) error {
				got = append(got, r.timestamp)
				if len(got) == len(want) {
					return ErrStop
				}
				return nil
			}})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: got %v, %v, want %v", name, got, err, want)
			}
		}
	})
}
