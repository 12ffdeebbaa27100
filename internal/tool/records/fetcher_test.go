package records

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A broker that throttles the client may omit a partition, which must not end the command.
func TestHandlePartition(t *testing.T) {
	batch := buildBatch(record.None, kgo.Record{Value: []byte("a")})
	batch[7] = 5 // the base offset
	for name, c := range map[string]struct {
		result client.FetchResult
		next   int64
		err    error
	}{
		"a batch": {client.FetchResult{FetchResponseTopicPartition: &kmsg.FetchResponseTopicPartition{RecordBatches: batch}}, 6, nil},
		"omitted": {client.FetchResult{Err: client.ErrOmitted}, 5, nil},
		"an error code": {
			client.FetchResult{FetchResponseTopicPartition: new(kmsg.FetchResponseTopicPartition), Err: kerr.NotLeaderForPartition},
			5, kerr.NotLeaderForPartition,
		},
	} {
		p := &position{topic: &topicRef{name: "a"}, offset: 5, end: -1}
		err := new(fetcher).handlePartition(p, c.result, func(p *position, in batches) error {
			p.offset = in.next
			return nil
		})
		if !errors.Is(err, c.err) || p.offset != c.next {
			t.Errorf("%s: got offset %d and %v, want %d and %v", name, p.offset, err, c.next, c.err)
		}
	}
}
