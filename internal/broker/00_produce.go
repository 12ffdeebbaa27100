package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/server"
)

// Produce (key 0)
//
//   - Appends each partition's batch as its leader; partitions fail one by one.
//   - acks=0 has no response; an error then closes the connection, which is the
//     only word the producer can get. acks=1 answers after the append, acks=-1
//     when the high watermark has passed the batch or timeout.ms is over. In
//     durable mode (flush.messages=1) acks=1 waits for this broker's disk. Without
//     the controller's lease it waits for the followers (decision 0027).
//   - Batches of idempotent producers are checked against the producer's last
//     five: a known one answers with the offsets it got then, a gap is refused.
//   - A batch that belongs to a transaction is appended if its partition is part
//     of it, see verifyTxn.
//   - Topics of coordinators are theirs alone: INVALID_TOPIC_EXCEPTION.
//
// v3 batches of magic 2, transactional id. v5 log start offset. v7 zstd. v8 errors of single
// records. v9 flexible. v10 the leader to go to (KIP-951). v11 TRANSACTION_ABORTABLE. v12
// partitions are added to the transaction (KIP-890). v13 topic ids.
type produce struct {
	b       *Broker
	rq      *Request
	request protocol.ProduceRequest
	answer  protocol.ProduceResponse
	pending []pendingAppend
	checks  []txnCheck // of the partitions in order; none without a transaction
	next    int        // in checks
	refused error      // for all partitions
	failed  bool
	finish  server.Finish // finish0, bound once
}

// pendingAppend is a partition whose answer waits for the high watermark, or under acks=1 for the
// disk or a leadership check.
type pendingAppend struct {
	partition *replica.Partition
	appended  replica.Appended
	topic     *protocol.ProduceRequestTopicProduceData
	answer    *protocol.ProduceResponsePartitionProduceResponse
}

var produces = pool.NewPool(nil, func(x *produce) {
	x.b = nil
	pool.Fields(&x.request)
	pool.Fields(x.answer.Responses)
})

func getProduce() *produce {
	x := produces.Get()
	if x.finish == nil {
		x.finish = x.respond
	}
	return x
}

func (b *Broker) produce(rq *Request) (server.Finish, error) {
	p := getProduce()
	p.b, p.rq, p.failed = b, rq, false
	if err := rq.decode(&p.request); err != nil {
		p.release()
		return nil, err
	}
	p.refused = p.verifyTxn()
	now := b.Now()
	topics := p.request.TopicData
	p.answer.Responses = grow(p.answer.Responses, len(topics))
	p.answer.NodeEndpoints, p.answer.ThrottleTimeMs = nil, 0
	for i := range topics {
		p.topic(&topics[i], &p.answer.Responses[i], now)
	}
	if len(p.pending) == 0 {
		rq.Conn.NoWait()
	}
	return p.finish, nil
}

// topic appends to the partitions of one topic.
func (p *produce) topic(t *protocol.ProduceRequestTopicProduceData,
	out *protocol.ProduceResponseTopicProduceResponse, now time.Time,
) {
	out.Name, out.TopicId = t.Name, t.TopicId
	out.PartitionResponses = grow(out.PartitionResponses, len(t.PartitionData))
	denied := p.denied(t)
	for i := range t.PartitionData {
		data, answer := &t.PartitionData[i], &out.PartitionResponses[i]
		answer.Default()
		answer.Index, answer.BaseOffset = data.Index, -1
		check := txnCheck{verified: commitlog.NotOngoing, err: p.refused}
		if len(p.checks) > 0 {
			check = p.checks[p.next]
			p.next++
		}
		if check.err == nil {
			check.err = denied
		}
		if err := p.partition(t, data, &check, answer, now); err != nil {
			p.fail(answer, err)
		}
	}
}

func (p *produce) partition(t *protocol.ProduceRequestTopicProduceData, data *protocol.ProduceRequestPartitionProduceData, check *txnCheck,
	answer *protocol.ProduceResponsePartitionProduceResponse, now time.Time,
) error {
	if check.err != nil {
		return check.err
	}
	part, err := p.find(t, data.Index)
	if err != nil {
		p.leaderHint(t, part, answer, err)
		return corruptOr(err, data.Records)
	}
	if p.request.Acks < -1 || p.request.Acks > 1 {
		return cmp.Or(record.CheckShape(data.Records), error(protocol.ErrInvalidRequiredAcks))
	}
	if err := p.awaitSpace(part); err != nil {
		return err
	}
	part.Traffic.BytesIn.Add(len(data.Records))
	a, err := part.Append(data.Records, p.rq.Frame, replica.AppendOptions{
		Version: p.rq.Version(), AllISR: p.request.Acks == -1, LeaderAck: p.request.Acks == 1, Now: now,
		Verified: check.verified,
	})
	p.answer.ThrottleTimeMs = max(p.answer.ThrottleTimeMs, int32(a.Throttle.Milliseconds()))
	if err != nil {
		part.Traffic.ProduceFailed.Inc()
		p.leaderHint(t, part, answer, err)
		if outOfTurn(err) || judged(err, data.Records) {
			start, _ := part.Bounds()
			answer.LogStartOffset = int64(start)
		}
		return err
	}
	answer.BaseOffset, answer.LogAppendTimeMs, answer.LogStartOffset = int64(a.First), a.AppendTime,
		int64(a.LogStart)
	if p.request.Acks == -1 && !a.Committed || p.request.Acks == 1 && (a.Unflushed || a.Unconfirmed) {
		p.pending = append(p.pending, pendingAppend{part, a, t, answer})
	}
	return nil
}

// awaitSpace applies backpressure to a producer that outpaces early deletion, for at most the
// request's timeout. It blocks the connection's reader, which preserves the order of batches.
func (p *produce) awaitSpace(part *replica.Partition) error {
	if !p.b.Dirs.Reclaiming() {
		return nil
	}
	log := part.Log()
	if log == nil {
		return nil // the append reports it
	}
	ctx, cancel := context.WithDeadline(p.rq.Conn.Context(), p.deadline())
	defer cancel()
	return log.Space().AwaitReclaim(ctx)
}

func (p *produce) deadline() time.Time {
	return p.rq.Started.Add(time.Duration(p.request.TimeoutMs) * time.Millisecond)
}

// outOfTurn tells of a batch that the log refused because of what its producer wrote before: the
// answer says where the log starts, which may be why.
func outOfTurn(err error) bool {
	return errors.Is(err, protocol.ErrOutOfOrderSequenceNumber) ||
		errors.Is(err, protocol.ErrInvalidProducerEpoch) ||
		errors.Is(err, protocol.ErrInvalidTxnState)
}

// judged tells of a batch whose records the partition refused; Kafka says where the log starts then
// too. Bytes that are no single batch don't come that far.
func judged(err error, records []byte) bool {
	var e *record.Error
	if !errors.As(err, &e) {
		return false
	}
	switch e.Kind {
	case record.InvalidRecord, record.InvalidTimestamp, record.Undecodable:
		return record.CheckShape(records) == nil
	}
	return false
}

// corruptOr returns why a partition can't be written to, unless the bytes meant for it can't be a
// batch: that comes first.
func corruptOr(err error, records []byte) error {
	var e *record.Error
	if shape := record.CheckShape(records); errors.As(shape, &e) && e.Kind == record.Corrupt {
		return shape
	}
	return err
}

// denied is the error for a topic that the client may not write to.
func (p *produce) denied(t *protocol.ProduceRequestTopicProduceData) error {
	if p.rq.Version() >= 13 {
		return p.rq.checkTopicID(toWriteTopic, t.TopicId)
	}
	return p.rq.check(toWriteTopic, t.Name)
}

// find looks a partition up that a client may write to.
func (p *produce) find(t *protocol.ProduceRequestTopicProduceData,
	index int32,
) (*replica.Partition, error) {
	var part *replica.Partition
	var err error
	if p.rq.Version() >= 13 {
		part, err = p.b.Replicas.ByID(t.TopicId, index)
	} else {
		part, err = p.b.Replicas.ByName(t.Name, index)
	}
	if err == nil {
		err = p.checkInternal(part)
	}
	return part, err
}

// fail writes an error into a partition's answer, but for the log start offset.
func (p *produce) fail(answer *protocol.ProduceResponsePartitionProduceResponse, err error) {
	p.failed = true
	answer.ErrorCode = p.b.code(err)
	p.b.byKey[protocol.Produce].metrics.Error(answer.ErrorCode)
	answer.BaseOffset, answer.LogAppendTimeMs = -1, -1
	if text, ok := protocol.TextOf(err); ok {
		answer.ErrorMessage = &text
	}
	var invalid *record.Error
	if !errors.As(err, &invalid) {
		return
	}
	message := invalid.Error()
	answer.ErrorMessage = &message
	for _, r := range invalid.Records {
		text := r.Message
		answer.RecordErrors = append(answer.RecordErrors,
			protocol.ProduceResponseBatchIndexAndErrorMessage{
				BatchIndex: int32(r.Index), BatchIndexErrorMessage: &text,
			})
	}
}

// leaderHint says who leads instead, and where (KIP-951).
func (p *produce) leaderHint(t *protocol.ProduceRequestTopicProduceData, part *replica.Partition,
	answer *protocol.ProduceResponsePartitionProduceResponse, err error,
) {
	if p.rq.Version() < 10 || errors.Is(err, protocol.ErrFencedLeaderEpoch) {
		return
	}
	key := topicKey{name: t.Name, id: t.TopicId}
	at, moved := p.rq.movedTo(err, key, p.rq.Version() >= 13, answer.Index, part)
	if !moved {
		return
	}
	answer.CurrentLeader.LeaderId, answer.CurrentLeader.LeaderEpoch = int32(at.leader),
		int32(at.epoch)
	known := slices.ContainsFunc(p.answer.NodeEndpoints,
		func(e protocol.ProduceResponseNodeEndpoint) bool { return e.NodeId == int32(at.leader) })
	if at.address.Port != 0 && !known {
		p.answer.NodeEndpoints = append(p.answer.NodeEndpoints,
			protocol.ProduceResponseNodeEndpoint{
				NodeId: int32(at.leader), Host: at.address.Host, Port: at.address.Port,
				Rack: at.rack,
			})
	}
}

// respond waits for what acks=-1 asks for and writes the response.
func (p *produce) respond(ctx context.Context, out *protocol.Encoder) server.After {
	defer p.release()
	deadline := p.deadline()
	for i := range p.pending {
		w := &p.pending[i]
		await := w.partition.AwaitCommitted
		if p.request.Acks == 1 {
			await = w.partition.AwaitLeaderAck
		}
		if err := await(ctx, w.appended, deadline); err != nil {
			w.answer.LogStartOffset = -1
			p.leaderHint(w.topic, w.partition, w.answer, err)
			p.fail(w.answer, err)
		}
	}
	var after server.After
	if ms := p.answer.ThrottleTimeMs; ms > 0 && !p.failed { // enforced for clients that ignore it (KIP-219)
		after.PauseUntil = time.Now().Add(time.Duration(ms) * time.Millisecond)
	}
	if p.request.Acks == 0 {
		p.b.end(p.rq)
		after.Close = p.failed
		return after
	}
	p.b.write(p.rq, &p.answer, out)
	return after
}

func (p *produce) release() {
	clear(p.pending)
	p.pending = p.pending[:0]
	clear(p.checks)
	p.checks, p.next = p.checks[:0], 0
	p.rq, p.refused = nil, nil
	produces.Put(p)
}

// grow returns s with length n, keeping what its elements hold for reuse.
func grow[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}
