package control

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// A NewRecord is the input of Produce.
type NewRecord struct {
	Topic string
	// Key and Value are null if they are nil, and a []byte is stored unchanged. Anything else is encoded with the latest schema of the
	// subject TOPIC-key or TOPIC-value. If that subject does not exist, a string is stored as text, and other types as JSON.
	Key, Value any
	Headers    []kgo.RecordHeader
	Partition  *int32    // nil selects the partition that the Java client would choose for the key, or 0 for a null key
	Timestamp  time.Time // the zero value stands for the current time
}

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

// Produce stores a record with acks=all, and returns the stored record. Like any producer, it creates a missing topic if
// auto.create.topics.enable is true. It fails if the key or the value does not match its schema, if the broker rejects the record,
// or when ctx ends.
func (a *API) Produce(ctx context.Context, in NewRecord) (Record, error) {
	if in.Topic == "" {
		return Record{}, errors.New("topic is missing")
	}
	if err := metadata.CheckTopicName(in.Topic); err != nil {
		return Record{}, err
	}
	if in.Partition != nil && a.hasTopic(in.Topic) {
		if _, err := a.lookupPartition(leaderWait{Topic: in.Topic, Partition: *in.Partition}); err != nil {
			return Record{}, err
		}
	}
	adm, err := a.connect(ctx, kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(maxProducedBytes), kgo.RecordPartitioner(newPartitioner(in.Partition)))
	if err != nil {
		return Record{}, err
	}
	defer adm.Close()
	r := &kgo.Record{Topic: in.Topic, Headers: in.Headers, Timestamp: in.Timestamp}
	if r.Key, err = a.encode(ctx, adm, in.Topic+"-key", in.Key); err != nil {
		return Record{}, fmt.Errorf("cannot encode the key: %w", err)
	}
	if r.Value, err = a.encode(ctx, adm, in.Topic+"-value", in.Value); err != nil {
		return Record{}, fmt.Errorf("cannot encode the value: %w", err)
	}
	// An idempotent producer keeps retrying a request that it has sent, even after its context has ended.
	defer context.AfterFunc(ctx, adm.Close)()
	if err := adm.Wire.ProduceSync(ctx, r).FirstErr(); err != nil {
		return Record{}, a.explainProduceFailure(ctx, r, err)
	}
	produced, err := a.decodeRecords(ctx, []*kgo.Record{r})
	if err != nil {
		return Record{}, err
	}
	return produced[0], nil
}

// maxProducedBytes is far above the default of max.message.bytes, so that the topic's limit applies instead of the client's.
const maxProducedBytes = 64 << 20

func newPartitioner(requested *int32) kgo.Partitioner {
	return kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
		return func(r *kgo.Record, partitions int) int {
			switch {
			case requested != nil:
				return int(*requested)
			case r.Key != nil:
				return byKey.Partition(r, partitions)
			}
			return 0 // unlike a random partition, a fixed one keeps the order of a test's records
		}
	})
}

func (a *API) explainProduceFailure(ctx context.Context, r *kgo.Record, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) && !a.hasTopic(r.Topic) {
		return fmt.Errorf("topic %q does not exist, and the broker has not created it automatically", r.Topic)
	}
	if errors.Is(err, kerr.InvalidRecord) && r.Key == nil {
		return fmt.Errorf("producing to %s: the broker has rejected a record without a key, as it does if the topic is compacted: %w", r.Topic, err)
	}
	if ctx.Err() == nil {
		return fmt.Errorf("producing to %s: %w", r.Topic, err)
	}
	return fmt.Errorf("producing to %s: %v: the partition needs an available leader and min.insync.replicas replicas in sync",
		r.Topic, context.Cause(ctx))
}

// encode converts a key or a value as NewRecord describes.
func (a *API) encode(ctx context.Context, adm client.Client, subject string, data any) ([]byte, error) {
	if stored, isBytes := data.([]byte); isBytes || data == nil {
		return stored, nil
	}
	asJSON, err := marshalJSON(data)
	if err != nil {
		return nil, err
	}
	encoders, err := a.findEncoders(ctx, adm, subject)
	text, isText := data.(string)
	switch {
	case err != nil:
		return nil, err
	case encoders == nil && isText:
		return append([]byte{}, text...), nil
	case encoders == nil:
		if a.hasTopic(registry.Topic) { // the test uses schemas, so plain JSON may be a surprise
			a.opt.Logger.Info("data is stored as plain JSON, because its subject does not exist", "subject", subject)
		}
		return asJSON, nil
	}
	encoded, err := encodeWithFirstMatch(encoders, asJSON)
	if err != nil && isText && json.Valid([]byte(text)) { // the schema is not that of a string, so the string holds the JSON to encode
		encoded, err = encodeWithFirstMatch(encoders, []byte(text))
	}
	if err != nil {
		return nil, fmt.Errorf("the data does not match the latest schema of the subject %s: "+
			"%w. To store the data without a schema, pass it as bytes", subject, err)
	}
	return encoded, nil
}

func encodeWithFirstMatch(encoders []*schemaregistry.Encoder, text []byte) ([]byte, error) {
	var reasons []string
	for _, encoder := range encoders {
		encoded, err := encoder.Encode(text)
		if err == nil {
			return encoded, nil
		}
		reasons = append(reasons, err.Error())
	}
	return nil, errors.New(strings.Join(reasons, "; "))
}

// marshalJSON is like json.Marshal, but leaves the characters <, > and & unescaped.
func marshalJSON(value any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), err
}

// findEncoders returns an encoder for a subject's latest schema or, for Protobuf, one for each of its top-level messages. It returns
// nil if the subject does not exist.
func (a *API) findEncoders(ctx context.Context, adm client.Client, subject string) ([]*schemaregistry.Encoder, error) {
	if !a.hasTopic(registry.Topic) {
		return nil, nil
	}
	schemas := schemaregistry.ForCluster(adm)
	if exists, err := schemas.HasSubject(ctx, subject); !exists || err != nil {
		return nil, err
	}
	selector := schemaregistry.Selector{Subject: subject, Version: schemaregistry.Latest}
	first, err := schemas.NewEncoder(ctx, selector)
	if err != nil {
		return nil, err
	}
	encoders := []*schemaregistry.Encoder{first}
	for i := 1; i < len(first.Messages); i++ {
		selector.Message = first.Messages[i]
		next, err := schemas.NewEncoder(ctx, selector)
		if err != nil {
			return nil, err
		}
		encoders = append(encoders, next)
	}
	return encoders, nil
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
	fetched, next := kgo.ProcessFetchPartition(options, results[0].FetchResponseTopicPartition, decompressor{}, nil)
	return fetched, next, fetched.Err
}

// decompressor avoids franz-go's decoder for zstd. That decoder is closed by a finalizer, which crashes a test in virtual time.
type decompressor struct{}

func (decompressor) Decompress(compressed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec != kgo.CodecZstd {
		return kgo.DefaultDecompressor().Decompress(compressed, codec)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	return decoder.DecodeAll(compressed, nil)
}

// decodeRecords fails only if the registry is unavailable. Data that does not match its schema stays undecoded, because tests
// produce such data on purpose.
func (a *API) decodeRecords(ctx context.Context, stored []*kgo.Record) ([]Record, error) {
	decoder := schemaregistry.NewDecoder(schemaregistry.ForConnector(func(ctx context.Context) (client.Client, func(), error) {
		adm, err := a.connect(ctx)
		return adm, func() { adm.Close() }, err
	}))
	hasSchemas := a.hasTopic(registry.Topic)
	records := make([]Record, len(stored))
	for i, r := range stored {
		records[i] = Record{r.Topic, r.Partition, r.Offset, r.Timestamp, newData(r.Key), newData(r.Value), r.Headers}
		for _, data := range []*Data{&records[i].Key, &records[i].Value} {
			if !hasSchemas || !schemaregistry.HasHeader(data.Bytes) {
				continue
			}
			decoded, err := decoder.Decode(ctx, data.Bytes)
			switch {
			case err == nil:
				data.Text, data.SchemaID = new(string(decoded.JSON)), decoded.SchemaID
			case errors.Is(err, schemaregistry.ErrNotEncoded):
			case errors.Is(err, schemaregistry.ErrUnavailable) || ctx.Err() != nil:
				return nil, fmt.Errorf("decoding %s at offset %d: %w", client.PartitionName(r.Topic, r.Partition), r.Offset, err)
			default:
				a.opt.Logger.Info("record does not match its schema, so it is returned undecoded",
					"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "error", err)
			}
		}
	}
	return records, nil
}
