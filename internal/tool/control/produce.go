package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/tool/client"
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

// Produce stores a record with acks=all, and returns the stored record. Like any producer, it creates a missing topic if
// auto.create.topics.enable is true. It fails if the key or the value does not match its schema, if the broker rejects the record,
// or when ctx ends.
func (a *API) Produce(ctx context.Context, in NewRecord) (Record, error) {
	stored, _, err := a.produce(ctx, []NewRecord{in})
	if err != nil {
		return Record{}, err
	}
	return stored[0], nil
}

// ProduceAll is like Produce for several records, which it stores in their order within each partition. An error names its record.
// If a record is invalid or does not match its schema, none is stored. If a broker rejects one, others may have been stored.
func (a *API) ProduceAll(ctx context.Context, in []NewRecord) ([]Record, error) {
	stored, failed, err := a.produce(ctx, in)
	if failed >= 0 {
		err = fmt.Errorf("record %d: %w", failed, err)
	}
	return stored, err
}

// produce also returns the index of the record that has caused its error, or -1.
func (a *API) produce(ctx context.Context, in []NewRecord) (_ []Record, failed int, err error) {
	records := make([]*kgo.Record, len(in))
	for i := range in {
		if records[i], err = a.prepareRecord(ctx, &in[i]); err != nil {
			return nil, i, err
		}
	}
	failed = -1
	var rejection error
	err = a.withClient(ctx, &a.producer, func(adm client.Client) bool {
		// An idempotent producer keeps retrying a request that it has sent, even after its context has ended.
		stop := context.AfterFunc(ctx, adm.Close)
		if r, err := send(ctx, adm.Wire, records); err != nil {
			failed, rejection = slices.Index(records, r), a.explainProduceFailure(ctx, r, err)
		}
		return stop() && rejection == nil
	})
	if err := cmp.Or(err, rejection); err != nil {
		return nil, failed, err
	}
	stored, err := a.decodeRecords(ctx, records)
	return stored, -1, err
}

// send returns the first record that fails, with its error. A broker rejects a whole batch for its size or for one bad record, and
// the client then fails the later records of that partition too. So send repeats those in halves, until they fit or one is left.
func send(ctx context.Context, wire *kgo.Client, records []*kgo.Record) (*kgo.Record, error) {
	errs := make(map[*kgo.Record]error)
	for _, result := range wire.ProduceSync(ctx, records...) {
		errs[result.Record] = result.Err
	}
	failed := slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return errs[r] == nil })
	for _, r := range failed {
		if len(failed) == 1 || !isBatchRejection(errs[r]) {
			return r, errs[r]
		}
	}
	for half := range slices.Chunk(failed, max((len(failed)+1)/2, 1)) {
		if r, err := send(ctx, wire, half); err != nil {
			return r, err
		}
	}
	return nil, nil
}

// isBatchRejection reports whether a broker has stored nothing of a batch, and might accept a part of it.
func isBatchRejection(err error) bool {
	return slices.ContainsFunc([]error{kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp},
		func(rejection error) bool { return errors.Is(err, rejection) })
}

// prepareRecord checks a record, and encodes its key and its value.
func (a *API) prepareRecord(ctx context.Context, in *NewRecord) (r *kgo.Record, err error) {
	if in.Topic == "" {
		return nil, errors.New("topic is missing")
	}
	if err := metadata.CheckTopicName(in.Topic); err != nil {
		return nil, err
	}
	r = &kgo.Record{Topic: in.Topic, Headers: in.Headers, Timestamp: in.Timestamp}
	if in.Partition != nil {
		r.Context = context.WithValue(ctx, partitionKey{}, *in.Partition)
	}
	if in.Partition != nil && a.hasTopic(in.Topic) {
		if _, err := a.lookupPartition(leaderWait{Topic: in.Topic, Partition: *in.Partition}); err != nil {
			return nil, err
		}
	}
	if r.Key, err = a.encode(ctx, in.Topic+"-key", in.Key); err != nil {
		return nil, fmt.Errorf("cannot encode the key: %w", err)
	}
	if r.Value, err = a.encode(ctx, in.Topic+"-value", in.Value); err != nil {
		return nil, fmt.Errorf("cannot encode the value: %w", err)
	}
	return r, nil
}

// partitionKey finds a record's requested partition in its context.
type partitionKey struct{}

// maxProducedBytes is far above the default of max.message.bytes, so that the topic's limit applies instead of the client's.
const maxProducedBytes = 64 << 20

func listProducerOptions() []kgo.Opt {
	partitioner := kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
		return func(r *kgo.Record, partitions int) int {
			requested, isRequested := r.Context.Value(partitionKey{}).(int32)
			switch {
			case isRequested:
				return int(requested)
			case r.Key != nil:
				return byKey.Partition(r, partitions)
			}
			return 0 // unlike a random partition, a fixed one keeps the order of a test's records
		}
	})
	return []kgo.Opt{
		kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(maxProducedBytes), kgo.RecordPartitioner(partitioner),
	}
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
