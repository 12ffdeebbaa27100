package records

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestHandleResponseMatchesTopics checks matching by topic ID, and by name before Fetch v13.
func TestHandleResponseMatchesTopics(t *testing.T) {
	for _, version := range []int16{12, 13} {
		a := &position{topic: &topicRef{name: "a", id: [16]byte{1}}, offset: 5, end: -1}
		b := &position{topic: &topicRef{name: "b", id: [16]byte{2}}, offset: 5, end: -1}
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = version
		for _, p := range []*position{b, a} {
			topic := kmsg.NewFetchResponseTopic()
			topic.TopicID = p.topic.id
			if version < 13 {
				topic.Topic, topic.TopicID = p.topic.name, [16]byte{}
			}
			part := kmsg.NewFetchResponseTopicPartition()
			part.RecordBatches = buildBatch(record.None, kgo.Record{Value: []byte(p.topic.name)})
			part.RecordBatches[7] = p.topic.id[0] + 4 // the base offset
			topic.Partitions = append(topic.Partitions, part)
			resp.Topics = append(resp.Topics, topic)
		}
		var order string
		err := new(fetcher).handleResponse([]*position{a, b}, resp, func(p *position, in batches) error {
			p.offset = in.next
			order += in.topic
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if a.offset != 6 || b.offset != 7 {
			t.Errorf("version %d: got offsets a=%d, b=%d, want 6, 7", version, a.offset, b.offset)
		}
		if order != "ba" {
			t.Errorf("version %d: got %s", version, order)
		}
	}
}
