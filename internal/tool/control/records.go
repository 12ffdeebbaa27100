package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A Record is a record of a topic.
type Record struct {
	Topic      string
	Partition  int32
	Offset     int64
	Timestamp  time.Time
	Key, Value Data
	Headers    []kgo.RecordHeader
}

// Data is the key or the value of a Record.
type Data struct {
	Bytes []byte // as stored; nil stands for null
	// Text is the data as JSON if SchemaID is not 0. Otherwise Text equals Bytes, or is nil if Bytes is null or not UTF-8.
	Text     *string
	SchemaID int // of the registered schema with which Bytes was decoded, or 0
}

func newData(stored []byte) Data {
	if stored == nil || !utf8.Valid(stored) {
		return Data{Bytes: stored}
	}
	return Data{Bytes: stored, Text: new(string(stored))}
}

// Records waits until a topic has at least count committed records, and returns all of them. The records of a partition are in the
// order of their offsets, and the partitions are merged by timestamp. The result includes every record that was acknowledged before
// the call, except those of aborted transactions and those that follow the start of an open transaction.
//
// If count is 0, a missing topic is an error. Otherwise Records waits for the topic too. It fails when ctx ends.
func (a *API) Records(ctx context.Context, topic string, count int) ([]Record, error) {
	if topic == "" {
		return nil, errors.New("topic is missing")
	}
	if count < 0 {
		return nil, fmt.Errorf("count %d is negative", count)
	}
	if _, err := a.lookupTopic(topic); err != nil && count == 0 {
		return nil, err
	}
	if err := a.awaitEndingTransactions(ctx); err != nil {
		return nil, err
	}
	var reader topicReader
	err := a.pollBrokers(ctx, func(ctx context.Context, adm client.Client) error {
		t, err := a.lookupTopic(topic)
		if err != nil {
			return err
		}
		if err := a.readTopic(ctx, adm, t, &reader); err != nil {
			return err
		}
		return reader.checkCount(topic, count)
	})
	if err != nil {
		if outage := a.checkMajority(); outage != nil {
			return nil, fmt.Errorf("%w (%v)", err, outage)
		}
		return nil, err
	}
	// The wait may have used up nearly all of its time, so the requests for schemas get their own.
	decoding, cancel := withTimeout(context.WithoutCancel(ctx), defaultTimeout)
	defer cancel()
	return a.decodeRecords(decoding, reader.mergePartitions())
}

// awaitEndingTransactions waits until the markers of the transactions that have been committed or aborted are written. A producer's
// commit returns before that, and its records are invisible until then.
func (a *API) awaitEndingTransactions(ctx context.Context) error {
	if !a.hasTopic(metadata.TransactionTopic) {
		return nil
	}
	return a.pollBrokers(ctx, func(ctx context.Context, adm client.Client) error {
		filter := client.TransactionFilter{States: []string{"PrepareCommit", "PrepareAbort"}, LongerThan: -1}
		ending, err := client.ListTransactions(ctx, adm, filter)
		if err == nil && len(ending) > 0 {
			err = fmt.Errorf("the markers of the transaction %s are not written yet", ending[0].TransactionalID)
		}
		return err
	})
}

// A topicReader holds what the earlier attempts of a wait have read.
type topicReader struct {
	topicID    metadata.TopicID
	partitions []*partitionReader
}

type partitionReader struct {
	records []*kgo.Record
	next    int64 // the offset at which the next fetch starts
	// end is where the leader's log ended at the first fetch. A later end could keep a reader behind a fast producer forever.
	end                *int64
	hasOpenTransaction bool // it begins at next
}

func (a *API) readTopic(ctx context.Context, adm client.Client, t *metadata.Topic, reader *topicReader) error {
	if reader.topicID != t.ID {
		*reader = topicReader{topicID: t.ID}
	}
	for len(reader.partitions) < len(t.Partitions) {
		reader.partitions = append(reader.partitions, new(partitionReader))
	}
	starts, err := adm.ListStartOffsets(ctx, t.Name)
	if err := cmp.Or(err, starts.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", t.Name, err)
	}
	for partition := range int32(len(t.Partitions)) {
		p := reader.partitions[partition]
		p.next = max(p.next, starts[t.Name][partition].Offset)
		if err := a.readPartition(ctx, adm, t, partition, p); err != nil {
			return fmt.Errorf("%s: %w", client.PartitionName(t.Name, partition), err)
		}
	}
	return nil
}

// readPartition reads the committed records that follow those in p. It fails while an acknowledged record is not replicated yet.
func (a *API) readPartition(ctx context.Context, adm client.Client, t *metadata.Topic, partition int32, p *partitionReader) error {
	end, err := a.findLogEnd(t, partition)
	if err != nil {
		return err
	}
	p.end = cmp.Or(p.end, &end)
	p.hasOpenTransaction = false
	for p.next < end {
		fetched, next, err := fetchCommitted(ctx, adm, t, partition, p.next)
		switch {
		case err != nil:
			return err
		case next > p.next:
			p.records = append(p.records, fetched.Records...)
			p.next = next
		case fetched.LastStableOffset < fetched.HighWatermark:
			p.hasOpenTransaction = true
			return nil
		case p.next >= *p.end:
			return nil
		default:
			return fmt.Errorf("the records from offset %d are not replicated yet", p.next)
		}
	}
	return nil
}

func (r *topicReader) checkCount(topic string, want int) error {
	got, hint := 0, ""
	for partition, p := range r.partitions {
		got += len(p.records)
		if p.hasOpenTransaction {
			hint = fmt.Sprintf("; a transaction is open in partition %d at offset %d", partition, p.next)
		}
	}
	if got < want {
		return fmt.Errorf("topic %s has %d of %s%s", topic, got, client.Plural(int64(want), "record"), hint)
	}
	return nil
}

// mergePartitions orders the records by timestamp, as far as the order of each partition allows. Ties go to the lower partition.
func (r *topicReader) mergePartitions() (merged []*kgo.Record) {
	// A record is sorted by the highest timestamp up to its offset, so that it stays behind its predecessors.
	sortTimes := make(map[*kgo.Record]time.Time)
	for _, p := range r.partitions {
		var highest time.Time
		for _, record := range p.records {
			if record.Timestamp.After(highest) {
				highest = record.Timestamp
			}
			sortTimes[record] = highest
		}
		merged = append(merged, p.records...)
	}
	slices.SortStableFunc(merged, func(a, b *kgo.Record) int { return sortTimes[a].Compare(sortTimes[b]) })
	return merged
}

// fetchCommitted sends one Fetch with read_committed to a partition's leader. It also returns the offset at which to continue.
func fetchCommitted(ctx context.Context, adm client.Client, t *metadata.Topic, partition int32, offset int64,
) (_ kgo.FetchPartition, next int64, _ error) {
	results, err := client.Fetch(ctx, adm.Wire, int32(t.Partitions[partition].Leader),
		client.FetchOptions{IsolationLevel: client.ReadCommitted, PartitionMaxBytes: 1 << 20},
		client.FetchPosition{Topic: t.Name, TopicID: t.ID, Partition: partition, Offset: offset})
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return kgo.FetchPartition{}, offset, err
	}
	options := kgo.ProcessFetchPartitionOpts{Topic: t.Name, Partition: partition, Offset: offset, IsolationLevel: kgo.ReadCommitted()}
	var d decompressor
	defer d.close()
	fetched, next := kgo.ProcessFetchPartition(options, results[0].FetchResponseTopicPartition, &d, nil)
	return fetched, next, fetched.Err
}

// A decompressor avoids franz-go's decoder for zstd. That decoder is closed by a finalizer, which crashes a test in virtual time.
type decompressor struct {
	zstd *zstd.Decoder // nil until a batch needs it
}

func (d *decompressor) Decompress(compressed []byte, codec kgo.CompressionCodecType) (_ []byte, err error) {
	if codec != kgo.CodecZstd {
		return kgo.DefaultDecompressor().Decompress(compressed, codec)
	}
	if d.zstd == nil {
		if d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)); err != nil {
			return nil, err
		}
	}
	return d.zstd.DecodeAll(compressed, nil)
}

func (d *decompressor) close() {
	if d.zstd != nil {
		d.zstd.Close()
	}
}
