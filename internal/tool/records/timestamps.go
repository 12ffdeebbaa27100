package records

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// timestampReader recovers the timestamps that kgo cannot represent. kgo converts them to nanoseconds, which overflow
// outside the years 1678 to 2262, as they do for a producer that sent microseconds by mistake.
type timestampReader struct {
	fetcher *fetcher
	decoder decoder

	// The result of the last fetch, since neighboring records usually have the same problem.
	partition protocol.TopicPartition
	millis    map[int64]int64 // by offset
}

func newTimestampReader(wire *kgo.Client, timeout time.Duration) *timestampReader {
	f := newFetcher(wire, false, timeout)
	f.partitionMaxBytes = pollPartitionMaxBytes
	return &timestampReader{fetcher: f, decoder: decoder{decompressor: kgo.DefaultDecompressor()}}
}

// hasOverflowed reports whether r's timestamp is wrong. A correct one is a whole number of milliseconds. One that has
// wrapped around is not, unless it has done so a multiple of 15,625 times.
func hasOverflowed(r *kgo.Record) bool { return r.Timestamp.Nanosecond()%int(time.Millisecond) != 0 }

// read returns the timestamp of a record of topic in Unix milliseconds, from its raw batch. It fails with the error of
// the fetch, or if the record has been deleted in the meantime.
func (tr *timestampReader) read(topic *topicRef, r *kgo.Record) (int64, error) {
	p := &position{topic: topic, partition: r.Partition, offset: r.Offset, end: -1}
	if millis, cached := tr.millis[r.Offset]; cached && tr.partition == p.id() {
		return millis, nil
	}
	// An interrupt does not cancel the fetch, because the records that were polled are still written.
	ctx, cancel := context.WithTimeout(context.Background(), tr.fetcher.timeout)
	defer cancel()
	fetched, err := tr.fetchWithRetries(ctx, p)
	if err != nil {
		return 0, fmt.Errorf("reading the timestamp at offset %d: %w", r.Offset, err)
	}
	tr.partition = p.id()
	tr.millis = make(map[int64]int64)
	err = tr.decoder.decode(fetched, func(raw *Record) error {
		tr.millis[raw.Offset] = raw.timestamp
		return nil
	})
	millis, found := tr.millis[r.Offset]
	switch {
	case found:
		return millis, nil
	case err != nil:
		return 0, fmt.Errorf("reading the timestamp at offset %d: %w", r.Offset, err)
	}
	return 0, fmt.Errorf("the record at offset %d was deleted while it was read", r.Offset)
}

// fetchWithRetries returns the batches at p. It retries until ctx ends, because the leader may have changed since the
// record was polled.
func (tr *timestampReader) fetchWithRetries(ctx context.Context, p *position) (batches, error) {
	for {
		fetched, err := tr.fetcher.peek(ctx, []*position{p})
		if err == nil || !IsRetriable(err) {
			return fetched[p], err
		}
		select {
		case <-time.After(retryBackoff):
		case <-ctx.Done():
			return batches{}, err
		}
	}
}

// convert replaces the contents of to with the record from, which belongs to topic. It fails as read does.
func (tr *timestampReader) convert(topic *topicRef, from *kgo.Record, to *Record) (err error) {
	to.set(from)
	if hasOverflowed(from) {
		to.timestamp, err = tr.read(topic, from)
	}
	return err
}
