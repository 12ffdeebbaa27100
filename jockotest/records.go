package jockotest

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/control"
)

// A Record is a record of a topic.
type Record struct {
	Topic     string
	Partition int32
	Offset    int64
	Timestamp time.Time
	// Key and Value are JSON if they were decoded with a schema of the cluster's registry. Otherwise they hold the stored bytes,
	// and are "" for null.
	Key, Value string
	// KeyBytes and ValueBytes are the stored bytes. They are nil for null.
	KeyBytes, ValueBytes []byte
	// KeySchemaID and ValueSchemaID identify the schemas with which Key and Value were decoded. They are 0 without a schema.
	KeySchemaID, ValueSchemaID int
	// Headers holds the last value of each header. A null value is "".
	Headers map[string]string
}

func newRecord(r control.Record) Record {
	format := func(d control.Data) string {
		if d.SchemaID != 0 {
			return *d.Text
		}
		return string(d.Bytes)
	}
	headers := make(map[string]string)
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	return Record{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Headers: headers,
		Key: format(r.Key), KeyBytes: r.Key.Bytes, KeySchemaID: r.Key.SchemaID,
		Value: format(r.Value), ValueBytes: r.Value.Bytes, ValueSchemaID: r.Value.SchemaID,
	}
}

// A RecordOption sets a part of the record that Produce stores.
type RecordOption func(*recordOptions)

type recordOptions struct{ control.NewRecord }

// Key sets the record's key, which is encoded like a value but with the subject TOPIC-key. The default is null.
func Key(key any) RecordOption { return func(o *recordOptions) { o.Key = key } }

// Header adds a header to the record.
func Header(name, value string) RecordOption {
	return func(o *recordOptions) {
		o.Headers = append(o.Headers, kgo.RecordHeader{Key: name, Value: append([]byte{}, value...)})
	}
}

// Partition selects the record's partition. The default is the partition that the Java client and franz-go choose for the key, or
// partition 0 for a null key.
func Partition(partition int32) RecordOption {
	return func(o *recordOptions) { o.Partition = &partition }
}

// Timestamp sets the record's timestamp. The default is the current time.
func Timestamp(t time.Time) RecordOption { return func(o *recordOptions) { o.Timestamp = t } }

// Produce stores a record with acks=all, and returns the stored record. It needs no credentials, and no fault rule affects it.
//
// A nil value is null, and a []byte is stored unchanged. Any other value is encoded with the latest schema of the subject TOPIC-value,
// for which a string may hold JSON. If that subject does not exist, a string is stored as text, and other types as JSON.
//
// A missing topic is created if auto.create.topics.enable is true. Produce fails the test if the value does not match its schema, if
// the broker rejects the record, or after 30 seconds.
func (c *Cluster) Produce(topic string, value any, opts ...RecordOption) Record {
	c.tb.Helper()
	var stored control.Record
	withWaitTimeout(c.tb, func(ctx context.Context) (err error) {
		stored, err = c.api.Produce(ctx, NewRecord(topic, value, opts...).fields)
		return err
	})
	return newRecord(stored)
}

// A PendingRecord is an input of ProduceAll.
type PendingRecord struct{ fields control.NewRecord }

// NewRecord returns the record that Produce would store for the same arguments.
func NewRecord(topic string, value any, opts ...RecordOption) PendingRecord {
	o := recordOptions{control.NewRecord{Topic: topic, Value: value}}
	for _, opt := range opts {
		opt(&o)
	}
	return PendingRecord{o.NewRecord}
}

// ProduceAll is like Produce for several records, and much faster than a call for each. It returns the stored records in the same
// order. If one does not match its schema, none is stored.
func (c *Cluster) ProduceAll(records ...PendingRecord) (stored []Record) {
	c.tb.Helper()
	in := make([]control.NewRecord, len(records))
	for i, r := range records {
		in[i] = r.fields
	}
	withWaitTimeout(c.tb, func(ctx context.Context) error {
		produced, err := c.api.ProduceAll(ctx, in)
		for _, r := range produced {
			stored = append(stored, newRecord(r))
		}
		return err
	})
	return stored
}

// Records returns the committed records that a topic has now. The records of a partition are in the order of their offsets, and the
// partitions are merged by timestamp. It needs no credentials, and no fault rule affects it. It fails the test if the topic does not
// exist, or if a partition has no available leader for 30 seconds.
func (c *Cluster) Records(topic string) []Record {
	c.tb.Helper()
	return c.WaitForRecords(topic, 0)
}

// WaitForRecords waits until a topic exists and has at least count committed records, and then returns all of them, like Records.
// It fails the test after 30 seconds.
func (c *Cluster) WaitForRecords(topic string, count int) (records []Record) {
	c.tb.Helper()
	withWaitTimeout(c.tb, func(ctx context.Context) error {
		stored, err := c.api.Records(ctx, topic, count)
		for _, r := range stored {
			records = append(records, newRecord(r))
		}
		return err
	})
	return records
}

// Produce is Cluster.Produce for the broker's cluster.
func (b *Broker) Produce(topic string, value any, opts ...RecordOption) Record {
	b.tb.Helper()
	return b.cluster.Produce(topic, value, opts...)
}

// ProduceAll is Cluster.ProduceAll for the broker's cluster.
func (b *Broker) ProduceAll(records ...PendingRecord) []Record {
	b.tb.Helper()
	return b.cluster.ProduceAll(records...)
}

// Records is Cluster.Records for the broker's cluster.
func (b *Broker) Records(topic string) []Record {
	b.tb.Helper()
	return b.cluster.Records(topic)
}

// WaitForRecords is Cluster.WaitForRecords for the broker's cluster.
func (b *Broker) WaitForRecords(topic string, count int) []Record {
	b.tb.Helper()
	return b.cluster.WaitForRecords(topic, count)
}
