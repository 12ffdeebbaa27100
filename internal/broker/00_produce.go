package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Produce (key 0)
//
//   - Appends each partition's batch on its leader. Partitions fail independently.
//   - acks=0 has no response, so an error closes the connection. acks=1 responds after the append, and acks=-1 when
//     the high watermark passes the batch or timeout.ms expires. Without write caching, the batch is then on the
//     disks of the in-sync replicas. With flush.messages=1, acks=1 waits for the local flush.
//     Without the controller's lease, it waits for the followers (decision 0027).
//   - A batch from an idempotent producer is checked against that producer's last five. A duplicate returns its
//     original offsets, and a sequence gap is rejected. A producer without state may start at any sequence, but not
//     above that of a batch that it has yet to retry; see rejectedBatches.
//   - A transactional batch is appended only if its partition is in the transaction; see verifyTxn.
//   - Writes to coordinator topics fail with INVALID_TOPIC_EXCEPTION.
//
// v3 magic 2 batches, transactional ID. v5 log start offset. v7 zstd. v8 per-record errors. v9 flexible. v10 current
// leader (KIP-951). v11 TRANSACTION_ABORTABLE. v12 partitions are added to the transaction (KIP-890). v13 topic IDs.
type produce struct {
	b            *Broker
	rq           *Request
	request      protocol.ProduceRequest
	response     protocol.ProduceResponse
	pending      []pendingAppend
	checks       []txnCheck // one per partition, in order; empty without a transaction
	next         int        // index into checks
	requestErr   error      // fails all partitions
	failed       bool
	mustClose    bool          // after the response; see rejectedBatches.update
	recordErrors int           // in the response
	waited       bool          // the request has waited before an append, so its permissions must be checked again
	finish       server.Finish // cached method value of respond
}

// pendingAppend is an append whose response waits for the high watermark or, with acks=1, for a flush or a
// leadership check.
type pendingAppend struct {
	partition *replica.Partition
	appended  replica.Appended
	topic     *protocol.ProduceRequestTopicProduceData
	response  *protocol.ProduceResponsePartitionProduceResponse
}

var produces = pool.NewPool(nil, func(x *produce) {
	x.b = nil
	pool.PoisonFields(&x.request)
	pool.PoisonFields(x.response.Responses)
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
	if rq.Conn.IsShortOfMemory() && isOversized(p.countCapacity(), 0) { // decoding may wait, and these arrays are not charged
		*p = produce{finish: p.finish}
	}
	p.b, p.rq, p.failed = b, rq, false
	err := b.decode(rq, &p.request)
	if isOversized(p.countCapacity(), rq.decoder.Elements()) {
		p.shrink()
	}
	if err == nil {
		err = p.chargeDecompression()
	}
	if err != nil {
		p.release()
		return nil, err
	}
	p.requestErr = p.verifyTxn()
	now := b.Now()
	topics := p.request.TopicData
	p.response.Responses = grow(p.response.Responses, len(topics))
	p.response.NodeEndpoints, p.response.ThrottleTimeMs = nil, 0
	for i := range topics {
		p.topic(&topics[i], &p.response.Responses[i], now)
	}
	rq.quotas.usage.Charge(len(rq.Frame.Bytes()))
	rq.chargeTime(rq.Started)
	if rq.quotas.exceeded() {
		rq.Conn.NoOverlap() // the throttle begins with this response, and later requests must not overtake it
	}
	if len(p.pending) == 0 {
		rq.Conn.NoWait()
	}
	return p.finish, nil
}

// countCapacity returns the number of elements in the arrays of the request or the response, whichever is more.
func (p *produce) countCapacity() int {
	return max(
		countCapacity(p.request.TopicData, func(t *protocol.ProduceRequestTopicProduceData) int { return cap(t.PartitionData) }),
		countCapacity(p.response.Responses, func(t *protocol.ProduceResponseTopicProduceResponse) int { return cap(t.PartitionResponses) }),
	)
}

// shrink drops the arrays of earlier uses, once the request has been decoded.
func (p *produce) shrink() {
	topics := slices.Clone(p.request.TopicData)
	for i := range topics {
		topics[i].PartitionData = slices.Clone(topics[i].PartitionData)
	}
	p.request.TopicData = topics
	p.response = protocol.ProduceResponse{}
	p.pending = nil
	p.checks = nil
}

// freeDecoderMemory is the decoder memory that is not charged, because the decompression slots bound its total.
const freeDecoderMemory = 2 << 20

// chargeDecompression charges the largest decoder that the request needs. Its batches are validated one at
// a time.
func (p *produce) chargeDecompression() error {
	largest := 0
	for i := range p.request.TopicData {
		for _, data := range p.request.TopicData[i].PartitionData {
			largest = max(largest, record.DecoderMemory(data.Records))
		}
	}
	if largest <= freeDecoderMemory {
		return nil
	}
	// A small batch can ask for a huge decoder. A large message may need one in proportion to its size.
	p.rq.memory.unlimited = false
	p.rq.memory.limit += decodedCopies * int64(len(p.rq.Frame.Bytes()))
	if err := p.rq.charge(largest); err != nil {
		return err
	}
	return p.b.readmitAfterCharges(p.rq)
}

// topic appends to the partitions of one topic.
func (p *produce) topic(t *protocol.ProduceRequestTopicProduceData,
	out *protocol.ProduceResponseTopicProduceResponse, now time.Time,
) {
	out.Name, out.TopicId = t.Name, t.TopicId
	out.PartitionResponses = grow(out.PartitionResponses, len(t.PartitionData))
	authErr := p.authorize(t)
	for i := range t.PartitionData {
		data, result := &t.PartitionData[i], &out.PartitionResponses[i]
		result.Default()
		result.Index, result.BaseOffset = data.Index, -1
		check := txnCheck{verified: commitlog.NotOngoing, err: p.requestErr}
		if len(p.checks) > 0 {
			check = p.checks[p.next]
			p.next++
		}
		if check.err == nil {
			check.err = authErr
		}
		err := p.partition(t, data, &check, result, now)
		p.recordResult(t, data, err)
		if err != nil {
			p.fail(result, err)
		}
		data.Records = nil // a waiting request must not keep its frame from the garbage collector
	}
}

func (p *produce) partition(t *protocol.ProduceRequestTopicProduceData, data *protocol.ProduceRequestPartitionProduceData, check *txnCheck,
	response *protocol.ProduceResponsePartitionProduceResponse, now time.Time,
) error {
	if check.err != nil {
		return check.err
	}
	part, err := p.find(t, data.Index)
	if err != nil {
		p.leaderHint(t, part, response, err)
		return corruptOr(err, data.Records)
	}
	if p.request.Acks < -1 || p.request.Acks > 1 {
		return cmp.Or(record.CheckShape(data.Records), error(protocol.ErrInvalidRequiredAcks))
	}
	if p.b.Presence != nil {
		p.b.noteProducer(p.rq, topicKey{name: t.Name, id: t.TopicId}, data.Records)
	}
	if err := p.b.injectFault(p.rq, topicKey{name: t.Name, id: t.TopicId}, data.Index); err != nil {
		return err
	}
	if err := p.awaitSpace(part); err != nil {
		return err
	}
	pass, err := p.awaitDecompression(data.Records)
	if err != nil {
		return err
	}
	if p.waited {
		if err := p.reauthorize(t, data.Records); err != nil {
			pass.Leave()
			return err
		}
	}
	part.Traffic.BytesIn.Add(len(data.Records))
	p.rq.connection().tracked.NoteWrite(part.TopicID, int64(len(data.Records)), p.rq.Started)
	a, err := part.Append(data.Records, p.rq.Frame, replica.AppendOptions{
		Version: p.rq.Version(), AllISR: p.request.Acks == -1, LeaderAck: p.request.Acks == 1, Now: now,
		Verified: check.verified, Validated: pass.Leave, MayOvertake: p.mayOvertake(t, data),
	})
	p.response.ThrottleTimeMs = max(p.response.ThrottleTimeMs, int32(a.Throttle.Milliseconds()))
	if err != nil {
		part.Traffic.ProduceFailed.Inc()
		p.leaderHint(t, part, response, err)
		if isProducerStateError(err) || isRecordValidationError(err, data.Records) {
			response.LogStartOffset = int64(part.Start())
		}
		return err
	}
	p.b.Clock.Witness(now, record.Batch(data.Records).BaseTimestamp()) // LogAppendTime has left this timestamp unchanged
	response.BaseOffset, response.LogAppendTimeMs, response.LogStartOffset = int64(a.First), a.AppendTime,
		int64(a.LogStart)
	if p.request.Acks == -1 && !a.Committed || p.request.Acks == 1 && (a.Unflushed || a.Unconfirmed) {
		p.pending = append(p.pending, pendingAppend{part, a, t, response})
	}
	return nil
}

// awaitSpace applies backpressure to a producer that outpaces the deletion of files, for at most the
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
	p.waited = true
	p.rq.Conn.EndTurn()
	return log.Space().AwaitReclaim(ctx)
}

// awaitDecompression keeps a tenant from occupying all decompression slots. It fails if the connection closes.
func (p *produce) awaitDecompression(records []byte) (tenant.Pass, error) {
	if p.rq.account == nil || !record.IsCompressed(records) {
		return tenant.Pass{}, nil
	}
	pass, err := p.rq.account.Enter(p.rq.Conn.Context(), tenant.Decompression)
	p.waited = p.waited || pass.Waited
	return pass, err
}

func (p *produce) deadline() time.Time { return p.rq.deadline(p.request.TimeoutMs) }

// isProducerStateError reports whether a batch was rejected because of its producer's state. The response then
// includes the log start offset, which may explain the error.
func isProducerStateError(err error) bool {
	return errors.Is(err, protocol.ErrOutOfOrderSequenceNumber) ||
		errors.Is(err, protocol.ErrInvalidProducerEpoch) ||
		errors.Is(err, protocol.ErrInvalidTxnState)
}

// isRecordValidationError reports whether a well-formed batch was rejected because of its records. Kafka returns the
// log start offset in that case too.
func isRecordValidationError(err error, records []byte) bool {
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

// corruptOr returns a corruption error if records cannot be a batch, and otherwise err.
func corruptOr(err error, records []byte) error {
	var e *record.Error
	if shape := record.CheckShape(records); errors.As(shape, &e) && e.Kind == record.Corrupt {
		return shape
	}
	return err
}

// authorize returns an error if the client may not write to the topic.
func (p *produce) authorize(t *protocol.ProduceRequestTopicProduceData) error {
	if p.rq.Version() >= 13 {
		return p.rq.checkTopicID(toWriteTopic, t.TopicId)
	}
	return p.rq.check(toWriteTopic, t.Name)
}

// reauthorize returns an error if the client may no longer append records to the topic.
func (p *produce) reauthorize(t *protocol.ProduceRequestTopicProduceData, records []byte) error {
	p.b.readmit(p.rq)
	if _, transactional := txnBatch(records); transactional { // verifyTxn has rejected a null ID
		if err := p.rq.check(toWriteTxnID, *p.request.TransactionalId); err != nil {
			return err
		}
	}
	return p.authorize(t)
}

// find returns the partition if clients may write to it.
func (p *produce) find(t *protocol.ProduceRequestTopicProduceData,
	index int32,
) (*replica.Partition, error) {
	var part *replica.Partition
	var err error
	if p.rq.Version() >= 13 {
		part, err = p.b.Replicas.VisibleByID(t.TopicId, index)
	} else {
		part, err = p.b.Replicas.ByName(t.Name, index)
	}
	if err == nil {
		err = p.checkInternal(part)
	}
	return part, err
}

// maxRecordErrors is the number of record errors in a response after which a partition lists only one.
const maxRecordErrors = 1000

// fail sets the error in a partition's response. It leaves the log start offset unchanged.
func (p *produce) fail(response *protocol.ProduceResponsePartitionProduceResponse, err error) {
	p.failed = true
	response.ErrorCode = p.b.code(err)
	p.b.byKey[protocol.Produce].metrics.CountError(response.ErrorCode)
	response.BaseOffset, response.LogAppendTimeMs = -1, -1
	if text, ok := protocol.TextOf(err); ok {
		response.ErrorMessage = &text
	}
	var invalid *record.Error
	if !errors.As(err, &invalid) {
		return
	}
	message := invalid.Error()
	response.ErrorMessage = &message
	// A few compressed bytes can hold a thousand invalid records.
	listed := invalid.Records[:min(len(invalid.Records), max(maxRecordErrors-p.recordErrors, 1))]
	p.recordErrors += len(listed)
	for _, r := range listed {
		text := r.Message
		response.RecordErrors = append(response.RecordErrors,
			protocol.ProduceResponseBatchIndexAndErrorMessage{
				BatchIndex: int32(r.Index), BatchIndexErrorMessage: &text,
			})
	}
}

// leaderHint adds the current leader and its endpoint to the response (KIP-951).
func (p *produce) leaderHint(t *protocol.ProduceRequestTopicProduceData, part *replica.Partition,
	response *protocol.ProduceResponsePartitionProduceResponse, err error,
) {
	if p.rq.Version() < 10 || errors.Is(err, protocol.ErrFencedLeaderEpoch) {
		return
	}
	key := topicKey{name: t.Name, id: t.TopicId}
	at, moved := p.rq.currentLeader(err, key, p.rq.Version() >= 13, response.Index, part)
	if !moved {
		return
	}
	response.CurrentLeader.LeaderId, response.CurrentLeader.LeaderEpoch = int32(at.leader),
		int32(at.epoch)
	known := slices.ContainsFunc(p.response.NodeEndpoints,
		func(e protocol.ProduceResponseNodeEndpoint) bool { return e.NodeId == int32(at.leader) })
	if at.address.Port != 0 && !known {
		p.response.NodeEndpoints = append(p.response.NodeEndpoints,
			protocol.ProduceResponseNodeEndpoint{
				NodeId: int32(at.leader), Host: at.address.Host, Port: at.address.Port,
				Rack: at.rack,
			})
	}
}

// respond waits for pending acknowledgments and writes the response.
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
			w.response.LogStartOffset = -1
			p.leaderHint(w.topic, w.partition, w.response, err)
			p.fail(w.response, err)
		}
	}
	// The response may already have a throttle time because of disk pressure. It is not enforced after an error.
	pause := p.b.throttleMs(p.rq)
	p.response.ThrottleTimeMs = max(p.response.ThrottleTimeMs, pause)
	if !p.failed {
		pause = p.response.ThrottleTimeMs
	}
	after := pauseFor(pause)
	if p.request.Acks == 0 {
		p.b.end(p.rq)
		after.Close = p.failed
		return after
	}
	after.Close = p.mustClose
	p.b.write(p.rq, &p.response, out)
	return after
}

func (p *produce) release() {
	clear(p.pending)
	p.pending = p.pending[:0]
	clear(p.checks)
	p.checks, p.next = p.checks[:0], 0
	p.rq, p.requestErr = nil, nil
	p.waited = false
	p.mustClose = false
	p.recordErrors = 0
	produces.Put(p)
}

// grow resizes s to n elements, keeping their contents for reuse.
func grow[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}
