package broker

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator/sharepartition"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
)

// ShareFetch (key 78)
//
//   - Applies acknowledgements like ShareAcknowledge and, once they are committed, acquires records from the
//     partitions of the share session (KIP-932).
//   - Responds when it has acquired records, a partition has an error, or max.wait.ms expires. Members that wait for
//     the same partition are served in arrival order.
//   - Session epoch 0 opens the session, and -1 closes it. It is also closed with the connection that opened it.
//   - A session's first response lists all partitions; later ones, those with acknowledgements, records or an error.
//   - A client that exceeds a quota acquires nothing, but its acknowledgements are applied.
//
// v2 strict record limits (KIP-1206), lock renewal (KIP-1222).
type shareFetch struct {
	b         *Broker
	rq        *Request
	request   protocol.ShareFetchRequest
	response  protocol.ShareFetchResponse
	session   *sharepartition.Session
	requested []protocol.TopicIDPartition
	acks      []acknowledgeResult
	endpoints shareEndpoints

	topics     map[protocol.UUID]int             // index into response.Responses
	partitions map[protocol.TopicIDPartition]int // index into the topic's Partitions
}

// The values of ShareAcquireMode.
const (
	acquireBatchOptimized = 0
	acquireRecordLimit    = 1
)

func (b *Broker) shareFetch(rq *Request) (server.Finish, error) {
	f := &shareFetch{b: b, rq: rq}
	if err := b.decode(rq, &f.request); err != nil {
		return nil, err
	}
	defer rq.chargeTime(rq.Started)
	if err := f.updateSession(); err != nil {
		f.response.ErrorCode, f.response.ErrorMessage = protocol.CodeAndText(err)
		if errors.Is(err, sharepartition.ErrSessionMemory) {
			b.Tenants.Report(rq.connection().principal.String(), tenant.Sessions, err)
		}
		if errors.Is(err, protocol.ErrShareSessionLimitReached) {
			f.requested = nil
			f.releaseRequest()
			return f.respondAtDeadline, nil
		}
		return b.respond(rq, &f.response), nil
	}
	// Acknowledgements are applied now, in request order, so that the records that they finish make space in the window
	// before this request acquires more. Only the wait for their commit is deferred to respond.
	for _, t := range f.request.Topics {
		for _, p := range t.Partitions {
			if len(p.AcknowledgementBatches) == 0 {
				continue
			}
			acks := make([]sharepartition.Acknowledgement, len(p.AcknowledgementBatches))
			for i, a := range p.AcknowledgementBatches {
				acks[i] = sharepartition.Acknowledgement(a)
			}
			tp := protocol.TopicIDPartition{TopicID: t.TopicId, Partition: p.PartitionIndex}
			f.acks = append(f.acks, rq.acknowledge(f.session, tp, acks, f.request.IsRenewAck))
		}
	}
	// Closing releases the member's remaining records, so it must follow the acknowledgements.
	if f.request.ShareSessionEpoch == sharepartition.FinalEpoch {
		f.session.Close()
	}
	// Unless the request repeats or invents partitions, what it keeps is in proportion to its session.
	if len(f.requested) <= rq.Image.PartitionCount() {
		f.releaseRequest()
	}
	return f.respond, nil
}

// releaseRequest drops the request's lists and their charge, so that its wait delays no other request.
func (f *shareFetch) releaseRequest() {
	f.request.Topics = nil
	f.request.ForgottenTopicsData = nil
	f.rq.Conn.ReleaseCharges()
}

// updateSession validates the request, finds or opens its session, and applies its partition changes.
func (f *shareFetch) updateSession() (err error) {
	m := &f.request
	if err := f.rq.checkShareMember(m.GroupId, m.MemberId); err != nil {
		return err
	}
	hasAcks := false
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			f.requested = append(f.requested, protocol.TopicIDPartition{TopicID: t.TopicId, Partition: p.PartitionIndex})
			hasAcks = hasAcks || len(p.AcknowledgementBatches) > 0
		}
	}
	switch {
	case m.IsRenewAck && (m.MaxBytes != 0 || m.MinBytes != 0 || m.MaxRecords != 0 || m.MaxWaitMs != 0):
		return protocol.Reject(protocol.ErrInvalidRequest,
			"A request that renews locks must have MaxBytes, MinBytes, MaxRecords and MaxWaitMs set to 0.")
	case m.ShareAcquireMode != acquireBatchOptimized && m.ShareAcquireMode != acquireRecordLimit:
		return protocol.Reject(protocol.ErrInvalidRequest, "Unknown ShareAcquireMode.")
	case m.ShareSessionEpoch != sharepartition.InitialEpoch:
		f.session, err = f.b.Shares.ContinueSession(*m.GroupId, *m.MemberId, m.ShareSessionEpoch)
	case hasAcks:
		return protocol.Reject(protocol.ErrInvalidRequest, "The first request of a session cannot have acknowledgements.")
	default:
		f.session, err = f.b.Shares.OpenSession(tenant.NewContext(f.rq.Conn.Context(), f.rq.account), *m.GroupId, *m.MemberId)
	}
	if err != nil || m.ShareSessionEpoch == sharepartition.FinalEpoch {
		return err
	}
	var forgotten []protocol.TopicIDPartition
	for _, t := range m.ForgottenTopicsData {
		for _, index := range t.Partitions {
			forgotten = append(forgotten, protocol.TopicIDPartition{TopicID: t.TopicId, Partition: index})
		}
	}
	return f.session.Update(f.requested, forgotten)
}

func (f *shareFetch) deadline() time.Time { return f.rq.fetchDeadline(f.request.MaxWaitMs) }

// respondAtDeadline delays an error response, as Kafka does, because clients retry without a backoff.
func (f *shareFetch) respondAtDeadline(ctx context.Context, out *protocol.Encoder) server.After {
	select {
	case <-time.After(time.Until(f.deadline())):
	case <-f.rq.Conn.Stopping():
	case <-ctx.Done():
	}
	return f.b.respond(f.rq, &f.response)(ctx, out)
}

// respond waits for the acknowledgements to commit and for records, and writes the response.
func (f *shareFetch) respond(ctx context.Context, out *protocol.Encoder) server.After {
	f.topics, f.partitions = make(map[protocol.UUID]int), make(map[protocol.TopicIDPartition]int)
	for _, a := range f.acks {
		p := f.partition(a.TopicIDPartition)
		if err := a.wait(ctx); err != nil {
			p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage = protocol.CodeAndText(err)
			p.CurrentLeader = f.endpoints.addLeader(f.b, f.rq, a.TopicIDPartition, err)
		}
	}
	if f.request.ShareSessionEpoch == sharepartition.InitialEpoch {
		for _, tp := range f.requested {
			f.partition(tp)
		}
	}
	// A throttled client would hold the locks of acquired records during its pause, while other members could process
	// them. A renewal comes from a client that is still busy with its records (KIP-1222).
	if f.request.ShareSessionEpoch != sharepartition.FinalEpoch && !f.request.IsRenewAck && !f.rq.quotas.exceeded() {
		f.fetch(ctx)
	}
	f.response.AcquisitionLockTimeoutMs = int32(f.session.LockDuration().Milliseconds())
	f.response.NodeEndpoints = f.endpoints
	f.response.ThrottleTimeMs = f.b.throttleMs(f.rq)
	f.b.write(f.rq, &f.response, out)
	return pauseFor(f.response.ThrottleTimeMs)
}

// fetch acquires records and adds them to the response.
func (f *shareFetch) fetch(ctx context.Context) {
	m, rq := &f.request, f.rq
	results := f.session.Fetch(ctx, sharepartition.FetchParams{
		MaxRecords: int64(m.MaxRecords), Strict: m.ShareAcquireMode == acquireRecordLimit, BatchSize: int64(m.BatchSize),
		MinBytes: int64(m.MinBytes),
		MaxBytes: min(int64(m.MaxBytes), f.b.fetchMaxBytes.Load(), int64(rq.quotas.usage.Capacity())),
		Deadline: f.deadline(), Stopping: rq.Conn.Stopping(), Authorize: f.authorize, Charge: rq.chargeTime,
		Throttled: rq.quotas.exceeded,
	})
	var bytes int64
	for i := range results {
		r := &results[i]
		if r.Err == nil && r.WasPolled {
			rq.activity.NoteRead(r.TopicID, r.Records.Size(), rq.Started)
		}
		if r.Err == nil && len(r.Acquired) == 0 {
			continue
		}
		p := f.partition(r.TopicIDPartition)
		p.Records, p.AcquiredRecords = r.Records, r.Acquired
		bytes += r.Records.Size()
		if r.Err != nil {
			p.ErrorCode, p.ErrorMessage = protocol.CodeAndText(r.Err)
			p.CurrentLeader = f.endpoints.addLeader(f.b, rq, r.TopicIDPartition, r.Err)
			rq.api.metrics.CountError(p.ErrorCode)
		}
	}
	if rq.quotas.usage != nil {
		rq.quotas.usage.Charge(int(bytes))
	}
}

// authorize checks the latest ACLs, so that a revocation also applies to a waiting fetch.
func (f *shareFetch) authorize(topic protocol.UUID) error {
	f.b.readmit(f.rq)
	if !f.rq.authorized(toReadGroup, *f.request.GroupId) {
		return protocol.ErrTopicAuthorizationFailed // clients accept no group error for a partition
	}
	return f.rq.checkTopicID(toReadTopic, topic)
}

// partition returns the response's entry for a partition, adding it if necessary. It is valid until the next call.
func (f *shareFetch) partition(tp protocol.TopicIDPartition) *protocol.ShareFetchResponsePartitionData {
	t, found := f.topics[tp.TopicID]
	if !found {
		t = len(f.response.Responses)
		f.topics[tp.TopicID] = t
		f.response.Responses = append(f.response.Responses,
			protocol.ShareFetchResponseShareFetchableTopicResponse{TopicId: tp.TopicID})
	}
	topic := &f.response.Responses[t]
	i, found := f.partitions[tp]
	if !found {
		i = len(topic.Partitions)
		f.partitions[tp] = i
		topic.Partitions = append(topic.Partitions, protocol.ShareFetchResponsePartitionData{PartitionIndex: tp.Partition})
	}
	return &topic.Partitions[i]
}
