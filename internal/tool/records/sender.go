package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// sendBackoff is the delay before a retry.
const sendBackoff = 100 * time.Millisecond

// batchSender sends the batches of one partition in order, with pipelining and retries. An idempotent producer's
// batches carry sequence numbers, so the broker preserves their order and drops duplicates. Without them, only one
// request may be in flight, or a retried batch could be appended after its successor.
type batchSender struct {
	client    *kgo.Client
	topic     string
	topicID   [16]byte
	partition int32
	acks      int16
	inFlight  int           // maximum in-flight requests
	deadline  time.Duration // how long to retry without progress
	timeout   time.Duration // per request
	leader    int32
	in        <-chan *batch
	results   chan sendResult
	acked     func(*batch)

	unacked      []*batch  // in order; all were sent at least once
	pending      int       // unacked batches with a request in flight
	failure      error     // retriable error that paused sending, or nil
	failingSince time.Time // first failure since the last success
}

type sendResult struct {
	batch *batch
	err   error
}

// run sends batches until in is closed and all are acknowledged, or until one fails permanently.
func (s *batchSender) run(ctx context.Context) error {
	s.results = make(chan sendResult, s.inFlight)
	in := s.in
	for in != nil || len(s.unacked) > 0 {
		next := in
		if len(s.unacked) >= s.inFlight || s.failure != nil {
			next = nil
		}
		select {
		case b, ok := <-next:
			if !ok {
				in = nil
				continue
			}
			<-b.sealed
			s.unacked = append(s.unacked, b)
			s.send(ctx, b)
		case r := <-s.results:
			s.pending--
			if err := s.handleResult(r); err != nil {
				return fmt.Errorf("partition %d: %w", s.partition, err)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if s.failure != nil && s.pending == 0 {
			if err := s.retry(ctx); err != nil {
				return fmt.Errorf("partition %d: %w", s.partition, err)
			}
		}
	}
	return nil
}

// handleResult records the outcome of a request. It returns an error only if it is not retriable.
func (s *batchSender) handleResult(r sendResult) error {
	if r.err == nil || errors.Is(r.err, kerr.DuplicateSequenceNumber) {
		s.finish(r.batch)
		return nil
	}
	first := r.batch == s.unacked[0]
	afterGap := errors.Is(r.err, kerr.OutOfOrderSequenceNumber) && (!first || s.failure != nil)
	if !afterGap && !isRetriable(r.err) {
		return r.err
	}
	if s.failure == nil {
		s.failure = r.err
	}
	return nil
}

// finish drops an acknowledged batch.
func (s *batchSender) finish(b *batch) {
	for i, u := range s.unacked {
		if u == b {
			s.unacked = append(s.unacked[:i], s.unacked[i+1:]...)
			break
		}
	}
	s.failingSince = time.Time{}
	s.acked(b)
}

// retry looks up the current leader and resends all unacknowledged batches.
func (s *batchSender) retry(ctx context.Context) error {
	if s.failingSince.IsZero() {
		s.failingSince = time.Now()
	}
	for {
		if time.Since(s.failingSince) > s.deadline {
			return fmt.Errorf("gave up after %v: %w", s.deadline, s.failure)
		}
		select {
		case <-time.After(sendBackoff):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		leader, err := s.findLeader(ctx)
		if err == nil {
			s.leader, s.failure = leader, nil
			break
		}
		s.failure = err
	}
	for _, b := range s.unacked {
		s.send(ctx, b)
	}
	return nil
}

func (s *batchSender) findLeader(ctx context.Context) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	t, err := requestTopic(ctx, s.client, s.topic, false)
	if err != nil {
		return -1, err
	}
	for _, p := range t.Partitions {
		if p.Partition == s.partition && p.Leader >= 0 {
			return p.Leader, nil
		}
	}
	return -1, kerr.LeaderNotAvailable
}

// isRetriable reports whether a failed request may succeed later. An error without a Kafka error code is treated as a
// connection failure.
func isRetriable(err error) bool {
	var code *kerr.Error
	if errors.As(err, &code) {
		return code.Retriable
	}
	return !errors.Is(err, context.Canceled)
}

// orderedProduce signals when it has been serialized for the connection. Requests are written in the order in which
// they are serialized.
type orderedProduce struct {
	*kmsg.ProduceRequest
	once       sync.Once
	serialized chan struct{}
}

func (r *orderedProduce) AppendTo(dst []byte) []byte {
	dst = r.ProduceRequest.AppendTo(dst)
	r.once.Do(func() { close(r.serialized) })
	return dst
}

// send starts a request and returns once its order on the connection is fixed. The result is delivered to s.results.
func (s *batchSender) send(ctx context.Context, b *batch) {
	s.pending++
	req := s.request(b)
	broker := s.client.Broker(int(s.leader))
	if s.acks == 0 {
		// There is no response; kgo returns once the request is written.
		_, err := broker.Request(ctx, req)
		s.results <- sendResult{b, err}
		return
	}
	ordered := &orderedProduce{ProduceRequest: req, serialized: make(chan struct{})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		resp, err := broker.Request(ctx, ordered)
		if err == nil {
			err = produceError(resp)
		}
		s.results <- sendResult{b, err}
	}()
	select {
	case <-ordered.serialized:
	case <-done:
	}
}

func (s *batchSender) request(b *batch) *kmsg.ProduceRequest {
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = s.partition, b.buf
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID, t.Partitions = s.topic, s.topicID, append(t.Partitions, p)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = s.acks, int32(s.timeout.Milliseconds()),
		append(req.Topics, t)
	return req
}

// produceError returns the error of the response's single partition.
func produceError(resp kmsg.Response) error {
	r, ok := resp.(*kmsg.ProduceResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return errors.New("response does not match the request")
	}
	p := &r.Topics[0].Partitions[0]
	message := p.ErrorMessage
	if message == nil && len(p.ErrorRecords) > 0 {
		message = p.ErrorRecords[0].ErrorMessage
	}
	return client.CodeError(p.ErrorCode, message)
}

// requestTopic returns a topic's metadata. If create is set, the cluster may auto-create the topic.
func requestTopic(ctx context.Context, wire *kgo.Client, topic string,
	create bool,
) (*kmsg.MetadataResponseTopic, error) {
	topics, err := requestTopics(ctx, wire, []string{topic}, create)
	if err != nil {
		return nil, err
	}
	return &topics[0], nil
}

// requestTopics returns the metadata of topics in request order. It fails if any topic has an error.
func requestTopics(ctx context.Context, wire *kgo.Client, names []string,
	create bool,
) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = create
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, wire)
	if err != nil {
		return nil, err
	}
	topics := make([]kmsg.MetadataResponseTopic, len(names))
	for i, name := range names {
		at := slices.IndexFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.Topic != nil && *t.Topic == name
		})
		if at < 0 {
			return nil, errors.New("response does not match the request")
		}
		topics[i] = resp.Topics[at]
		if err := kerr.ErrorForCode(topics[i].ErrorCode); err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return topics, nil
}
