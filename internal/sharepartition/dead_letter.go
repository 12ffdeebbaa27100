package sharepartition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// deadLetterTimeout is how long a write to a dead-letter queue is retried before a warning is logged.
const deadLetterTimeout = 30 * time.Second

// writeDeadLetters writes the records in state Archiving to the group's dead-letter queue (KIP-1191) and then
// archives them. That state is committed first, so the next leader finishes an interrupted write, possibly with
// duplicates.
func (p *partition) writeDeadLetters() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.checkLocked() == nil {
		spans := p.window.listArchivingSpans()
		if len(spans) == 0 {
			break
		}
		// Wait until Archiving is durable. Otherwise the next leader could deliver a record that is already in the
		// queue.
		commit := p.commitLocked()
		p.mu.Unlock()
		err := commit.Wait(p.manager.ctx.Done())
		if err == nil {
			err = (&deadLetterWriter{partition: p}).write(spans)
		}
		p.mu.Lock()
		if err != nil {
			p.closeLocked(errReload)
		} else if p.closed == nil {
			p.window.archiveSpans(spans)
			p.handleStateChangeLocked()
		}
	}
	p.deadLettering = false
}

// A deadLetterWriter writes one set of records to a dead-letter queue.
type deadLetterWriter struct {
	partition *partition
	config    *groupConfig
	builder   *record.Builder
	maxBytes  int // of a batch
	source    sourceReader
}

// write returns nil once every record is in the queue or was dropped because the queue is misconfigured. It retries
// while the queue or the original records are unavailable, and fails only if the partition is closed.
func (w *deadLetterWriter) write(spans []span) error {
	p := w.partition
	w.config = p.manager.configOf(p.key.Group, nil)
	w.builder = record.NewBuilder(record.None, 0)
	w.maxBytes = int(config.MaxMessageBytes.In(w.topicConfig()))
	w.source = sourceReader{readLog: p.log.ReadInternal}
	defer w.source.close()
	for _, s := range spans {
		for offset := s.first; offset <= s.last; offset++ {
			original, err := w.readOriginal(&w.source, record.Offset(offset))
			if err != nil {
				return err
			}
			if err := w.addRecord(original, w.buildHeaders(offset, s)); err != nil {
				return err
			}
		}
	}
	return w.flushBatch()
}

// readOriginal returns the record that a dead letter copies. It retries a failed read until the partition is closed or
// the group no longer copies records.
func (w *deadLetterWriter) readOriginal(source *sourceReader, offset record.Offset) (original record.Record, err error) {
	p := w.partition
	m := p.manager
	logged := false
	err = rpc.Retry(m.ctx, func() (retry bool, err error) {
		w.config = m.configOf(p.key.Group, w.config)
		if !config.GroupErrorsDeadletterqueueCopyRecordEnable.In(m.lookupOf(p.key.Group)) {
			return false, nil
		}
		original, err = source.read(offset)
		if err == nil || p.isClosed() {
			return false, err
		}
		if !logged {
			logged = true
			m.options.Logger.Warn("failed to read record for dead-letter queue; retrying", "group", p.key.Group,
				"topic", p.log.Topic, "partition", p.key.Partition, "offset", offset, "error", err)
		}
		return true, err
	})
	return original, err
}

func (w *deadLetterWriter) topicConfig() config.Lookup {
	img := w.partition.manager.options.Store.Image()
	return config.Inherited{
		Overrides: img.Config(metadata.Resource{Type: metadata.TopicResource, Name: w.config.deadLetterTopic}),
		Broker:    w.config.broker,
	}
}

// buildHeaders returns the headers that identify a record, with the names and values that Kafka uses.
func (w *deadLetterWriter) buildHeaders(offset int64, s span) (headers []record.Header) {
	p := w.partition
	cause := "Offset delivery count exceeded the threshold."
	if s.rejected {
		cause = "Offset rejected by client."
	}
	for _, h := range [...][2]string{
		{"topic", p.log.Topic},
		{"partition", strconv.Itoa(int(p.key.Partition))},
		{"offset", strconv.FormatInt(offset, 10)},
		{"group", p.key.Group},
		{"delivery.count", strconv.Itoa(int(s.count))},
		{"message", cause},
	} {
		headers = append(headers, record.Header{Key: []byte("__dlq.errors." + h[0]), Value: []byte(h[1])})
	}
	return headers
}

// addRecord adds a record to the batch, after sending that if it is full. A record that is too large for the queue
// keeps only errorHeaders, which otherwise replace the original's headers of the same names (KAFKA-21197).
func (w *deadLetterWriter) addRecord(original record.Record, errorHeaders []record.Header) error {
	key, value := original.Key, original.Value
	var headers []record.Header
	for h := range original.Headers() {
		if len(headers) > w.maxBytes/2 { // it cannot fit, and a compressed record can have millions more
			break
		}
		if !slices.ContainsFunc(errorHeaders, func(e record.Header) bool { return bytes.Equal(e.Key, h.Key) }) {
			headers = append(headers, h)
		}
	}
	headers = append(headers, errorHeaders...)
	if w.builder.SizeWith(key, value, headers...) > w.maxBytes {
		if err := w.flushBatch(); err != nil {
			return err
		}
	}
	if w.builder.SizeWith(key, value, headers...) > w.maxBytes {
		key, value = nil, nil
		headers = errorHeaders
	}
	w.builder.Append(w.partition.manager.options.Now().UnixMilli(), key, value, headers...)
	return nil
}

// flushBatch sends the batch. It retries transient errors for as long as the partition is open, and fails with
// errReload after that. A permanent error drops the batch, because records in state Archiving hold back the window's
// start and would eventually stop all delivery.
func (w *deadLetterWriter) flushBatch() error {
	count := int64(w.builder.Count())
	if count == 0 {
		return nil
	}
	p := w.partition
	m := p.manager
	batch := w.builder.Build()
	w.builder.Reset()
	for !p.isClosed() && m.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(m.ctx, deadLetterTimeout)
		var err error
		retryErr := rpc.Retry(ctx, func() (bool, error) {
			err = w.produce(ctx, batch)
			return isTransient(err) && !p.isClosed(), nil
		})
		cancel()
		switch {
		case err == nil:
			m.stats.deadLettered.Add(count)
			return nil
		case !isTransient(err):
			m.stats.deadLettersDropped.Add(count)
			m.options.Logger.Error("cannot write to dead-letter queue; archiving records without it", "group", p.key.Group,
				"topic", p.log.Topic, "partition", p.key.Partition, "records", count, "error", err)
			return nil
		case retryErr != nil && m.ctx.Err() == nil: // deadLetterTimeout has passed
			m.options.Logger.Warn("dead-letter queue is unavailable; retrying", "group", p.key.Group,
				"topic", p.log.Topic, "partition", p.key.Partition, "error", err)
		}
	}
	return errReload
}

// isTransient reports whether err has a retriable Kafka error code. The configuration errors of findTopic have no code.
func isTransient(err error) bool {
	var code protocol.Error
	return errors.As(err, &code) && code.Retriable()
}

// produce appends a batch to the queue's partition that corresponds to the source partition. It is not idempotent, so a
// retry can duplicate dead letters.
func (w *deadLetterWriter) produce(ctx context.Context, batch record.Batch) error {
	p := w.partition
	w.config = p.manager.configOf(p.key.Group, w.config)
	topic, err := w.findTopic(ctx)
	if err != nil {
		return err
	}
	target := topic.Partitions[int(p.key.Partition)%len(topic.Partitions)]
	resp, err := p.manager.options.Nodes.Call(ctx, target.Leader, &protocol.ProduceRequest{
		Acks: -1, TimeoutMs: int32(deadLetterTimeout.Milliseconds()),
		TopicData: []protocol.ProduceRequestTopicProduceData{{
			TopicId: topic.ID, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: target.ID, Records: batch}},
		}},
	})
	if err != nil {
		return err
	}
	if code := resp.Message.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode; code != 0 {
		return protocol.Error(code)
	}
	return nil
}

// findTopic returns the group's dead-letter queue, or starts creating it. The broker writes with no principal's
// rights, so the prefix and the topic's opt-in are all that keeps a group config from granting writes to any topic.
func (w *deadLetterWriter) findTopic(ctx context.Context) (*metadata.Topic, error) {
	name := w.config.deadLetterTopic
	prefix := config.ErrorsDeadletterqueueTopicNamePrefix.In(w.config.broker)
	topic := w.partition.manager.options.Store.Image().Topic(name)
	switch {
	case name == "":
		return nil, errors.New("the group no longer has a dead-letter queue")
	case !strings.HasPrefix(name, prefix) || strings.HasPrefix(name, "__"):
		return nil, fmt.Errorf("topic %s does not have the prefix %q", name, prefix)
	case topic != nil && !config.ErrorsDeadletterqueueGroupEnable.In(w.topicConfig()):
		return nil, fmt.Errorf("topic %s does not have %s=true", name, config.ErrorsDeadletterqueueGroupEnable.Name)
	case topic != nil:
		return topic, nil
	case !config.ErrorsDeadletterqueueAutoCreateTopicsEnable.In(w.config.broker):
		return nil, fmt.Errorf("topic %s does not exist", name)
	}
	enabled := "true"
	created := w.partition.manager.options.CreateTopics(ctx, &protocol.CreateTopicsRequest{
		TimeoutMs: int32(deadLetterTimeout.Milliseconds()),
		Topics: []protocol.CreateTopicsRequestCreatableTopic{{
			Name: name, NumPartitions: -1, ReplicationFactor: -1,
			Configs: []protocol.CreateTopicsRequestCreatableTopicConfig{
				{Name: config.ErrorsDeadletterqueueGroupEnable.Name, Value: &enabled},
			},
		}},
	})
	if code := protocol.Error(created.Topics[0].ErrorCode); code != 0 && code != protocol.ErrTopicAlreadyExists {
		return nil, fmt.Errorf("create topic %s: %w", name, code)
	}
	return nil, protocol.ErrUnknownTopicOrPartition // retry with the next image
}

// A sourceReader reads the original records of dead letters, in offset order.
type sourceReader struct {
	readLog func(buf []byte, from record.Offset) ([]byte, record.Offset, error) // replica.Partition.ReadInternal
	records *record.Reader                                                      // nil if no batch is open
	current *record.Record                                                      // nil before the first record
	end     record.Offset                                                       // of the open batch, exclusive
}

// read returns a record, which is valid until the next call. It is empty if the record was deleted.
// A failed read may be retried.
func (r *sourceReader) read(offset record.Offset) (original record.Record, err error) {
	if offset >= r.end {
		r.close()
		data, _, err := r.readLog(nil, offset) // one batch
		if errors.Is(err, protocol.ErrOffsetOutOfRange) {
			return record.Record{}, nil
		}
		if err != nil || len(data) == 0 {
			return record.Record{}, err
		}
		b, _, err := record.Next(data)
		if err != nil || b.IsControl() {
			return record.Record{}, err
		}
		r.records = record.Read(b, record.NoLimits)
		r.end = b.NextOffset()
	}
	for r.current == nil || r.current.Offset < offset {
		if !r.records.Next() {
			err := r.records.Err()
			r.close()
			return record.Record{}, err
		}
		r.current = r.records.Record()
	}
	if r.current.Offset != offset {
		return record.Record{}, nil
	}
	return *r.current, nil
}

func (r *sourceReader) close() {
	if r.records != nil {
		r.records.Close()
	}
	r.records = nil
	r.current = nil
	r.end = 0
}
