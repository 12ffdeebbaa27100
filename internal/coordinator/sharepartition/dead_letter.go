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

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// deadLetterTimeout bounds one attempt to write to a dead-letter queue.
const deadLetterTimeout = 30 * time.Second

var deadLetterBackoff = timing.Backoff{Min: 10 * time.Millisecond, Max: time.Second}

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
	// sentEnd and builtEnd are the offsets after the last record that is in the queue, and that is in the queue or in builder.
	sentEnd, builtEnd int64
	hasOmission       bool // a record in builder lacks its original, because that exceeds maxBytes
}

// errLimitChanged means that the unsent dead letters must be built again, for another max.message.bytes of the queue.
var errLimitChanged = errors.New("the limit of the dead-letter queue has changed")

// write returns nil once every record is in the queue, or the group no longer has one. It retries while the queue or the
// original records are unusable, and fails only if the partition must be loaded again.
func (w *deadLetterWriter) write(spans []span) error {
	for {
		if err := w.writeUnsent(spans); err != errLimitChanged {
			return err
		}
	}
}

func (w *deadLetterWriter) writeUnsent(spans []span) error {
	p := w.partition
	w.config = p.manager.configOf(p.key.Group, nil)
	w.builder = record.NewBuilder(record.None, 0)
	w.maxBytes = w.readMaxBytes()
	w.source = sourceReader{readLog: p.log.ReadInternal}
	defer w.source.close()
	for _, s := range spans {
		for offset := max(s.first, w.sentEnd); offset <= s.last; offset++ {
			original, err := w.readOriginal(record.Offset(offset))
			if err != nil {
				return err
			}
			if err := w.addRecord(original, w.buildHeaders(offset, s)); err != nil {
				return err
			}
			w.builtEnd = offset + 1
		}
	}
	return w.flushBatch()
}

// readOriginal returns the record that a dead letter copies. It retries a failed read until the partition is closed or
// the group no longer copies records.
func (w *deadLetterWriter) readOriginal(offset record.Offset) (original record.Record, _ error) {
	p := w.partition
	err := w.retry(func() (err error) {
		if !config.GroupErrorsDeadletterqueueCopyRecordEnable.In(p.manager.lookupOf(p.key.Group)) {
			return nil
		}
		if original, err = w.source.read(offset); err != nil {
			return fmt.Errorf("reading the record at offset %d: %w", offset, err)
		}
		return nil
	})
	return original, err
}

// readMaxBytes returns the size of the largest batch that the queue accepts now.
func (w *deadLetterWriter) readMaxBytes() int { return int(config.MaxMessageBytes.In(w.topicConfig())) }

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
		w.hasOmission = true
	}
	w.builder.Append(w.partition.manager.options.Now().UnixMilli(), key, value, headers...)
	return nil
}

// flushBatch sends the batch. It retries for as long as the partition is open, because an operator can correct any error, and fails
// with errReload after that. Meanwhile the records hold back the window's start, so delivery eventually stops. Only the removal of the
// queue from the group's config drops the batch.
func (w *deadLetterWriter) flushBatch() error {
	count := int64(w.builder.Count())
	if count == 0 {
		return nil
	}
	p := w.partition
	m := p.manager
	batch := w.builder.Build()
	hasOmission := w.hasOmission
	w.builder.Reset()
	w.hasOmission = false
	err := w.retry(func() error {
		if w.config.deadLetterTopic == "" {
			m.stats.deadLettersDropped.Add(count)
			m.options.Logger.Warn("group no longer has a dead-letter queue; archiving records without it", "group", p.key.Group,
				"topic", p.log.Topic, "partition", p.key.Partition, "records", count)
			return nil
		}
		if limit := w.readMaxBytes(); limit != w.maxBytes && (hasOmission || len(batch) > limit) {
			return errLimitChanged
		}
		ctx, cancel := context.WithTimeout(m.ctx, deadLetterTimeout)
		defer cancel()
		if err := w.produce(ctx, batch); err != nil {
			return fmt.Errorf("writing to %s: %w", w.config.deadLetterTopic, err)
		}
		m.stats.deadLettered.Add(count)
		return nil
	})
	if err == nil {
		w.sentEnd = w.builtEnd
	}
	return err
}

// retry calls attempt with the group's current config until it succeeds or returns errLimitChanged. It returns errReload if the
// partition is closed first. Failures that last for health.Patience are logged, and are a fault of the broker until retry returns.
func (w *deadLetterWriter) retry(attempt func() error) error {
	p := w.partition
	m := p.manager
	defer p.deadLetterFailure.Store(nil)
	began := time.Now()
	for delay := deadLetterBackoff.Min; !p.isClosed() && m.ctx.Err() == nil; delay = deadLetterBackoff.Next(delay) {
		w.config = m.configOf(p.key.Group, w.config)
		err := attempt()
		if err == nil || err == errLimitChanged {
			return err
		}
		if time.Since(began) > health.Patience && m.ctx.Err() == nil && p.deadLetterFailure.Swap(&err) == nil {
			m.options.Logger.Warn("cannot write dead letter; retrying", "group", p.key.Group,
				"topic", p.log.Topic, "partition", p.key.Partition, "error", err)
		}
		timing.Sleep(m.ctx, delay)
	}
	return errReload
}

// Faults returns a fault for each share partition whose dead letters cannot be written.
func (m *Manager) Faults() (faults []health.Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.partitions {
		if err := p.deadLetterFailure.Load(); err != nil {
			detail := fmt.Sprintf("group %q, partition %s-%d: %v", p.key.Group, p.log.Topic, p.key.Partition, *err)
			faults = append(faults, health.Fault{
				Kind: health.DeadLettersBlocked, Subject: health.Subject{Broker: int32(m.options.Store.Self()), Detail: detail},
			})
		}
	}
	slices.SortFunc(faults, func(a, b health.Fault) int { return strings.Compare(a.Detail, b.Detail) })
	return faults
}

// produce appends a batch to the queue's partition that corresponds to the source partition. It is not idempotent, so a
// retry can duplicate dead letters.
func (w *deadLetterWriter) produce(ctx context.Context, batch record.Batch) error {
	p := w.partition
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
	switch result := &resp.Message.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0]; {
	case result.ErrorCode == 0:
		return nil
	case result.ErrorMessage != nil:
		return fmt.Errorf("%w: %s", protocol.Error(result.ErrorCode), *result.ErrorMessage)
	default:
		return protocol.Error(result.ErrorCode)
	}
}

// findTopic returns the group's dead-letter queue, or starts creating it. The broker writes with no principal's
// rights, so the prefix and the topic's opt-in are all that keeps a group config from granting writes to any topic.
func (w *deadLetterWriter) findTopic(ctx context.Context) (*metadata.Topic, error) {
	name := w.config.deadLetterTopic
	prefix := config.ErrorsDeadletterqueueTopicNamePrefix.In(w.config.broker)
	topic := w.partition.manager.options.Store.Image().Topic(name)
	switch {
	case !strings.HasPrefix(name, prefix) || strings.HasPrefix(name, "__"):
		return nil, fmt.Errorf("its name does not have the prefix %q", prefix)
	case topic != nil && !config.ErrorsDeadletterqueueGroupEnable.In(w.topicConfig()):
		return nil, fmt.Errorf("the topic does not have %s=true", config.ErrorsDeadletterqueueGroupEnable.Name)
	case topic != nil:
		return topic, nil
	case !config.ErrorsDeadletterqueueAutoCreateTopicsEnable.In(w.config.broker):
		return nil, errors.New("the topic does not exist")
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
		return nil, fmt.Errorf("creating the topic: %w", code)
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
