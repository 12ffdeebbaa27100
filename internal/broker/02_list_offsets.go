package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// ListOffsets (key 2)
//
//   - Returns, per partition, the first record at or after a timestamp. Negative timestamps are special: -1 is the
//     end (the high watermark, or the last stable offset for read_committed), -2 the log start offset, -3 the record
//     with the largest timestamp (decision 0010), -4 the start of the local log, -5 the end of the tiered log, and -6
//     the earliest offset not uploaded.
//   - If nothing matches, the offset is -1 without an error. Without tiered storage, -4 equals -2, and -5 and -6
//     match nothing. A lookup by timestamp that tiered storage fails, or delays for too long, has KAFKA_STORAGE_ERROR.
//   - Until a new leader's high watermark reaches the start of its epoch, results above it fail with
//     OFFSET_NOT_AVAILABLE (LEADER_NOT_AVAILABLE before v5).
//   - Without the controller's lease, a result that depends on the log end waits until the followers confirm the
//     leadership (decision 0027).
//   - With replica ID -2, followers also respond, and the end is the log end offset.
//   - A duplicate partition or an unknown isolation level fails with INVALID_REQUEST. A special timestamp that the
//     request's version lacks fails with UNSUPPORTED_VERSION.
//   - A Jocko-specific tagged field requests the age of the records at given offsets, for lag in seconds. Like a lookup
//     by timestamp, it reveals only timestamps.
//   - Another requests an estimate wherever a lookup by timestamp would need tiered storage, so that monitoring costs nothing there.
//
// v2 isolation level. v4 leader epochs. v5 OFFSET_NOT_AVAILABLE (KIP-207). v6 flexible. v7 -3 (KIP-734). v8 -4
// (KIP-405). v9 -5 (KIP-1005). v10 timeout.ms (KIP-1075). v11 -6 (KIP-1023).
func (b *Broker) listOffsets(ctx context.Context, rq *Request,
	m *protocol.ListOffsetsRequest,
) *protocol.ListOffsetsResponse {
	resp := &protocol.ListOffsetsResponse{}
	duplicate := duplicates(m)
	unconfirmed := b.confirmLeaders(ctx, rq, m)
	var remoteLookups sync.WaitGroup // they wait for the bucket together
	for i := range m.Topics {
		t := &m.Topics[i]
		out := protocol.ListOffsetsResponseListOffsetsTopicResponse{Name: t.Name, Partitions: make([]offsetResult, len(t.Partitions))}
		authErr := rq.check(toDescribeTopic, t.Name)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			result := &out.Partitions[j]
			*result = offsetResult{PartitionIndex: p.PartitionIndex, Timestamp: -1, Offset: -1, LeaderEpoch: -1, LogStartOffset: -1}
			part, err := b.Replicas.ByName(t.Name, p.PartitionIndex)
			since, isSpecial := specialTimestampMinVersion[p.Timestamp]
			switch {
			case authErr != nil:
				err = authErr
			case duplicate[protocol.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}], !validIsolationLevel(m.IsolationLevel):
				err = protocol.ErrInvalidRequest
			case p.Timestamp < 0 && (!isSpecial || rq.Version() < since):
				err = protocol.ErrUnsupportedVersion
			case err != nil:
			case part.IsRemoteLookup(p.Timestamp): // it would hold a tenant's slot while it waits
				remoteLookups.Go(func() { b.finishLookup(rq, p, result, b.listOffset(rq, m, part, p, result), unconfirmed[p]) })
				continue
			default:
				err = b.listLocalOffset(rq, m, part, p, result)
			}
			b.finishLookup(rq, p, result, err, unconfirmed[p])
		}
		resp.Topics = append(resp.Topics, out)
	}
	remoteLookups.Wait()
	return resp
}

type (
	offsetQuery  = protocol.ListOffsetsRequestListOffsetsPartition
	offsetResult = protocol.ListOffsetsResponseListOffsetsPartitionResponse
)

// finishLookup sets a result's error code. unconfirmed is the error of the partition's leadership check.
func (b *Broker) finishLookup(rq *Request, p *offsetQuery, result *offsetResult, err, unconfirmed error) {
	// A committed record that was found by its timestamp is the same on every leader.
	if unconfirmed != nil && err == nil && (p.Timestamp < 0 || result.Offset < 0) {
		err, result.Offset, result.Timestamp, result.LeaderEpoch = unconfirmed, -1, -1, -1
	}
	if errors.Is(err, protocol.ErrOffsetNotAvailable) && rq.Version() < 5 {
		err = protocol.ErrLeaderNotAvailable // the equivalent that older clients know
	}
	result.ErrorCode = b.code(err)
}

// confirmLeaders checks the leadership of the partitions whose result may depend on the log end, all at
// once, and returns the errors. It returns immediately while the broker holds the controller's lease.
func (b *Broker) confirmLeaders(ctx context.Context, rq *Request, m *protocol.ListOffsetsRequest,
) map[*offsetQuery]error {
	if m.ReplicaId == debuggingReplica {
		return nil
	}
	checks := make(map[*offsetQuery]replica.LeadershipCheck)
	for i := range m.Topics {
		t := &m.Topics[i]
		if !rq.hasPermission(toDescribeTopic, t.Name) {
			continue
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			part, err := b.Replicas.ByName(t.Name, p.PartitionIndex)
			if earliest := p.Timestamp == protocol.EarliestTimestamp || p.Timestamp == protocol.EarliestLocalTimestamp; err != nil || earliest {
				continue
			}
			if check := part.CheckLeadership(record.LeaderEpoch(p.CurrentLeaderEpoch)); check != (replica.LeadershipCheck{}) {
				checks[p] = check
			}
		}
	}
	errs := make(map[*offsetQuery]error, len(checks))
	for p, check := range checks {
		errs[p] = check.Await(ctx)
	}
	return errs
}

// validIsolationLevel reports whether level is read_uncommitted (0) or read_committed (1).
func validIsolationLevel(level int8) bool { return level == 0 || level == 1 }

// debuggingReplica is the replica id of tools that compare replicas.
const debuggingReplica = -2

// specialTimestampMinVersion maps each special timestamp to the version that introduced it.
var specialTimestampMinVersion = map[int64]int16{
	protocol.LatestTimestamp: 1, protocol.EarliestTimestamp: 1, protocol.MaxTimestamp: 7, protocol.EarliestLocalTimestamp: 8,
	protocol.LatestTieredTimestamp: 9, protocol.EarliestPendingUploadTimestamp: 11,
}

func (b *Broker) listLocalOffset(rq *Request, m *protocol.ListOffsetsRequest, part *replica.Partition, p *offsetQuery, out *offsetResult) error {
	if protocol.IsRecordLookup(p.Timestamp) {
		pass, err := rq.account.Enter(rq.Conn.Context(), tenant.Lookups)
		if err != nil {
			return err
		}
		defer pass.Leave()
	}
	return b.listOffset(rq, m, part, p, out)
}

func (b *Broker) listOffset(rq *Request, m *protocol.ListOffsetsRequest, part *replica.Partition, p *offsetQuery, out *offsetResult) (err error) {
	var found replica.OffsetAt
	epoch := record.LeaderEpoch(p.CurrentLeaderEpoch)
	switch {
	case m.ReplicaId == debuggingReplica:
		found, err = part.ListOffsetUncommitted(p.Timestamp, epoch)
	case m.EstimateEvicted:
		found, err = part.EstimateOffset(p.Timestamp, epoch, m.IsolationLevel == 1)
	default:
		found, err = part.ListOffset(p.Timestamp, epoch, m.IsolationLevel == 1)
	}
	if err != nil || !found.Found {
		return err
	}
	out.Offset, out.Timestamp, out.LeaderEpoch = int64(found.Offset), found.Timestamp,
		int32(found.Epoch)
	if p.Timestamp == protocol.LatestTimestamp && len(p.AgeOffsets) > 0 {
		out.AgesMs, err = b.lookupAges(rq, part, p.AgeOffsets, found)
	}
	return err
}

const (
	// maxAgeOffsets bounds the reads that a client can request in one partition.
	maxAgeOffsets = 1000
	// ageBudget is how long a request may read logs for ages. The remaining ones are unknown.
	ageBudget = 2 * time.Second
)

// lookupAges returns the age of the oldest record from each offset up to end. Each lookup takes its own slot, so that a
// long list delays no other tenant.
func (b *Broker) lookupAges(rq *Request, part *replica.Partition, offsets []int64, end replica.OffsetAt) ([]int64, error) {
	if len(offsets) > maxAgeOffsets {
		return nil, protocol.ErrInvalidRequest
	}
	ages := make([]int64, len(offsets))
	for i, offset := range offsets {
		pass, err := rq.account.Enter(rq.Conn.Context(), tenant.Lookups)
		if err != nil {
			return nil, err
		}
		ages[i] = b.Lag.LookupAge(part, record.Offset(offset), end, rq.Started.Add(ageBudget))
		pass.Leave()
	}
	return ages, nil
}

// duplicates maps each partition of the request to whether it appears more than once.
func duplicates(m *protocol.ListOffsetsRequest) map[protocol.TopicPartition]bool {
	seen := make(map[protocol.TopicPartition]bool)
	for i := range m.Topics {
		for j := range m.Topics[i].Partitions {
			tp := protocol.TopicPartition{Topic: m.Topics[i].Name, Partition: m.Topics[i].Partitions[j].PartitionIndex}
			_, repeated := seen[tp]
			seen[tp] = repeated
		}
	}
	return seen
}
