package records

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestHandleResponseMatchesTopics checks matching by topic ID, and by name before Fetch v13.
func TestHandleResponseMatchesTopics(t *testing.T) {
	for _, version := range []int16{12, 13} {
		a := &Position{topic: &TopicRef{Name: "a", id: [16]byte{1}}, offset: 5, end: -1}
		b := &Position{topic: &TopicRef{Name: "b", id: [16]byte{2}}, offset: 5, end: -1}
		f := &Fetcher{Out: make(chan Batches, 2)}
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = version
		for _, p := range []*Position{b, a} {
			topic := kmsg.NewFetchResponseTopic()
			if topic.TopicID = p.topic.id; version < 13 {
				topic.Topic, topic.TopicID = p.topic.Name, [16]byte{}
			}
			full := newBatch([]Message{{value: []byte(p.topic.Name)}})
			full.seal(nil, nil, 1<<20, ProducerIdentity{-1, -1})
			part := kmsg.NewFetchResponseTopicPartition()
			part.RecordBatches = full.buf
			part.RecordBatches[7] = p.topic.id[0] + 4 // the base offset
			topic.Partitions = append(topic.Partitions, part)
			resp.Topics = append(resp.Topics, topic)
		}
		if err := f.handleResponse(t.Context(), []*Position{a, b}, resp); err != nil {
			t.Fatal(err)
		}
		if a.offset != 6 || b.offset != 7 {
			t.Errorf("version %d: got offsets a=%d, b=%d, want 6, 7", version, a.offset, b.offset)
		}
		close(f.Out)
		var order string
		for in := range f.Out {
			order += in.topic
		}
		if order != "ba" {
			t.Errorf("version %d: got %s", version, order)
		}
	}
}
