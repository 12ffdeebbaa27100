package diskmonitor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

const (
	deleteTimeout = 2 * time.Second // of a DeleteRecords request to a leader
	deleteBackoff = time.Second
)

// deletion is a planned deletion and its result.
type deletion struct {
	retention.Deletion
	log       *logState
	oldStart  int64
	lastEpoch record.LeaderEpoch // of the last deleted record
	err       error
}

var errDiskBlocked = errors.New("log directory is blocked")

func isEviction(d retention.Deletion) bool { return d.Reason == retention.Eviction }

// applyEvictions needs no leader, because the partitions keep their start offsets.
func (m *Monitor) applyEvictions(ctx context.Context, s *snapshot, plan *retention.Plan) {
	var logs []*commitlog.Log
	hasEvicted := make([]bool, len(s.disks))
	for _, d := range plan.Deletions {
		if !isEviction(d) {
			continue
		}
		l := s.logs[d.Log]
		if err, ok := callDir(m, l.Health(), func() error { return l.Evict(record.Offset(d.NewStart)) }); err != nil || !ok {
			l.retryAt = time.Now().Add(deleteBackoff) // the log reports its own failure
			continue
		}
		l.usage.Bytes -= d.Bytes
		m.evictedBytes.Add(d.Bytes)
		logs = append(logs, l.Log)
		hasEvicted[s.state.Logs[d.Log].Disk] = true
	}
	m.removeSegments(logs)
	for i, d := range s.disks {
		if hasEvicted[i] {
			m.emptyTrash(ctx, d)
		}
	}
}

// EvictedBytes returns the bytes that tiered topics have evicted for their shares or for space, since the broker started.
func (m *Monitor) EvictedBytes() int64 { return m.evictedBytes.Load() }

// applyDeletions advances the log start offsets, with one request per leader, and removes the
// segments. A later pass retries what fails.
func (m *Monitor) applyDeletions(ctx context.Context, s *snapshot, plan *retention.Plan) {
	deletions := slices.DeleteFunc(slices.Clone(plan.Deletions), isEviction)
	if len(deletions) == 0 {
		return
	}
	all := make([]deletion, len(deletions))
	byLeader := make(map[metadata.BrokerID][]*deletion)
	for i, planned := range deletions {
		l := s.logs[planned.Log]
		all[i] = deletion{Deletion: planned, log: l, oldStart: int64(l.Start())}
		epoch, ok := callDir(m, l.Health(), func() record.LeaderEpoch {
			return l.EpochFor(record.Offset(planned.NewStart - 1))
		})
		all[i].lastEpoch = epoch
		if !ok {
			all[i].err = errDiskBlocked
			continue
		}
		leader := l.partition().Leader
		byLeader[leader] = append(byLeader[leader], &all[i])
	}
	var wg sync.WaitGroup
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		wg.Go(func() { m.advanceLogStarts(ctx, leader, byLeader[leader]) })
	}
	wg.Wait()
	var logs []*commitlog.Log
	for i := range all {
		del := &all[i]
		disk := s.state.Logs[all[i].Log].Disk
		if del.err != nil {
			s.disks[disk].revertDeletion(del.log.topic.Name, del.Bytes, &s.state.Disks[disk])
			del.log.retryAt = time.Now().Add(deleteBackoff)
			m.history.logFailure(del)
			continue
		}
		d := s.disks[disk]
		if del.Reason == retention.Pressure {
			d.limitAtLastDeletion = d.model.LogLimit()
		}
		del.log.usage.Bytes -= del.Bytes // so that it does not offset the topic's growth
		logs = append(logs, del.log.Log)
		m.history.add(m.Store.Self(), d.Dirs[0], del, m.Now())
	}
	m.removeSegments(logs)
	for _, d := range s.disks {
		if d.underPressure() {
			m.emptyTrash(ctx, d)
		}
	}
}

// advanceLogStarts applies deletions on their leader and then locally, and sets their err fields.
func (m *Monitor) advanceLogStarts(ctx context.Context, leader metadata.BrokerID, deletions []*deletion) {
	req := &protocol.DeleteRecordsRequest{TimeoutMs: int32(deleteTimeout.Milliseconds())}
	for _, d := range deletions {
		req.Topics = append(req.Topics, protocol.DeleteRecordsRequestDeleteRecordsTopic{
			Name: d.log.topic.Name, TopicId: d.log.topic.ID, ForPressure: d.Reason == retention.Pressure,
			RetentionMinMs: d.log.topic.policy.MinAge, RetentionMinBytes: d.log.topic.policy.MinBytes,
			Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{
				PartitionIndex: d.log.TP().Partition, Offset: d.NewStart,
				LastEpoch: int32(d.lastEpoch),
			}},
		})
	}
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	reply, err := m.Nodes.Call(ctx, leader, req)
	if err != nil {
		for _, d := range deletions {
			d.err = err
		}
		return
	}
	results := reply.Message.(*protocol.DeleteRecordsResponse).Topics
	for i, d := range deletions {
		switch {
		case i >= len(results) || len(results[i].Partitions) != 1:
			d.err = errors.New("incomplete DeleteRecords response")
		case results[i].Partitions[0].ErrorCode != 0:
			d.err = protocol.Error(results[i].Partitions[0].ErrorCode)
		default:
			d.oldStart = max(d.oldStart, results[i].Partitions[0].PreviousStartOffset)
			log := d.log.Log
			start := record.Offset(d.NewStart)
			var ok bool
			if d.err, ok = callDir(m, log.Health(), func() error { return log.SetStart(start) }); !ok {
				d.err = errDiskBlocked
			}
		}
	}
}

// removeSegments applies ordinary retention to logs, which includes removing the segments below
// their start offsets. Each log may wait for an fsync, so several run concurrently.
func (m *Monitor) removeSegments(logs []*commitlog.Log) {
	var g errgroup.Group
	g.SetLimit(8)
	for _, l := range logs {
		g.Go(func() error {
			m.runOnDir(l.Health(), func() {
				if _, err := l.EnforceRetention(); err != nil && l.Err() == nil {
					m.Logger.Warn("retention failed", "topic", l.TP().Topic, "partition", l.TP().Partition,
						"error", err)
				}
			})
			return nil
		})
	}
	_ = g.Wait() // errors were logged
}

func (m *Monitor) emptyTrash(ctx context.Context, d *diskState) {
	for _, dir := range d.Dirs {
		m.runOnDir(m.healthOf(dir), func() { m.Dirs.EmptyTrash(ctx, dir) })
	}
}

// handleDeleteRecords advances the start offsets of partitions led here for a replica's disk.
func (m *Monitor) handleDeleteRecords(_ context.Context, from metadata.BrokerID, msg protocol.Message) (
	protocol.Message, error,
) {
	img := m.Store.Image()
	resp := &protocol.DeleteRecordsResponse{}
	broker := m.Broker(img)
	vetoes := listVetoes(img, m.Store.Self(), broker)
	for _, t := range msg.(*protocol.DeleteRecordsRequest).Topics {
		topic, topicErr := checkDeletion(img, broker, vetoes, &t)
		result := protocol.DeleteRecordsResponseDeleteRecordsTopicResult{Name: t.Name}
		for _, p := range t.Partitions {
			previous := record.Offset(0)
			err := topicErr
			if err == nil {
				previous, err = m.deleteAsLeader(from, topic, &p)
			}
			result.Partitions = append(result.Partitions, protocol.DeleteRecordsResponseDeleteRecordsPartitionResult{
				PartitionIndex: p.PartitionIndex, LowWatermark: p.Offset, ErrorCode: protocol.CodeOf(err),
				PreviousStartOffset: int64(previous),
			})
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp, nil
}

// checkDeletion returns the topic of a deletion request. It returns POLICY_VIOLATION if the leader's
// configs, which may be newer than the requester's, protect more, or if a deletion for pressure would
// affect one of the brokers in vetoes. Versions that deleted records for other files send no topic ID,
// and get UNKNOWN_TOPIC_ID.
func checkDeletion(img *metadata.Image, broker *config.Broker, vetoes []metadata.BrokerID,
	req *protocol.DeleteRecordsRequestDeleteRecordsTopic,
) (*metadata.Topic, error) {
	topic := img.TopicByID(req.TopicId)
	if topic == nil {
		return nil, protocol.ErrUnknownTopicId
	}
	t := newTopicPolicy(img, broker, topic)
	isVetoed := func(p protocol.DeleteRecordsRequestDeleteRecordsPartition) bool {
		i := int(p.PartitionIndex)
		return i >= 0 && i < len(topic.Partitions) && slices.ContainsFunc(vetoes, topic.Partitions[i].HasReplica)
	}
	allowed := t.policy.Protection == "" && !slices.ContainsFunc(req.Partitions, isVetoed)
	if !req.ForPressure {
		allowed = !t.policy.Kept && !t.policy.IsTiered && (t.rules.Percent >= 0 || t.rules.TopicBytes >= 0)
	}
	if !allowed || t.policy.MinAge > req.RetentionMinMs || t.policy.MinBytes > req.RetentionMinBytes {
		return nil, protocol.ErrPolicyViolation
	}
	return topic, nil
}

// deleteAsLeader advances a log start offset for a replica and returns the previous one. It returns
// FENCED_LEADER_EPOCH if the replica's log has diverged, so that its offsets mean other records.
func (m *Monitor) deleteAsLeader(from metadata.BrokerID, t *metadata.Topic,
	req *protocol.DeleteRecordsRequestDeleteRecordsPartition,
) (record.Offset, error) {
	p, err := m.Replicas.ByID(t.ID, req.PartitionIndex)
	if err != nil {
		return 0, err
	}
	log := p.Log()
	offset := record.Offset(req.Offset)
	if log == nil || int(p.Index) >= len(t.Partitions) || !t.Partitions[p.Index].HasReplica(from) {
		return 0, protocol.ErrNotLeaderOrFollower
	}
	epoch := log.EpochFor(offset - 1)
	previous := log.Start()
	if offset > previous && int32(epoch) != req.LastEpoch {
		return 0, protocol.ErrFencedLeaderEpoch
	}
	_, err = p.DeleteRecords(offset)
	return previous, err
}
