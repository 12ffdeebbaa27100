package broker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file has the Jocko extensions of DescribeLogDirs and AlterReplicaLogDirs that report and repair corruption. They
// are fields of these APIs so that they need the same permissions and add no API that Kafka lacks (decision 0041).

type (
	repairRequest  = protocol.AlterReplicaLogDirsRequestRepair
	repairResult   = protocol.AlterReplicaLogDirsResponseRepairResult
	quarantinedDir = protocol.DescribeLogDirsResponseQuarantinedDir
)

// corruptLogs lists the corrupt replicas among the logs of one directory.
func (b *Broker) corruptLogs(dir *commitlog.Dir, logs []*commitlog.Log) (found []protocol.DescribeLogDirsResponseCorruptLog) {
	for _, l := range logs {
		if l.DirID() != dir.ID || b.isUnclaimed(l) {
			continue
		}
		if err := l.Corruption(); err != nil {
			status := b.Repairs.Status(l)
			found = append(found, protocol.DescribeLogDirsResponseCorruptLog{
				Topic: l.TP().Topic, Partition: l.TP().Partition, Reason: protocol.Detail(err),
				RepairState: repairStateCode(status), RepairDetail: status.Detail,
			})
		}
	}
	return found
}

func repairStateCode(s repair.Status) int8 {
	switch {
	case s.Lost:
		return protocol.CorruptionLost
	case s.Stuck:
		return protocol.CorruptionStuck
	}
	return protocol.CorruptionRepairing
}

// isUnclaimed reports whether a log belongs to no replica and was left in place; see replica.Replicas.FinishStartup.
func (b *Broker) isUnclaimed(l *commitlog.Log) bool {
	_, err := b.Replicas.ByName(l.TP().Topic, l.TP().Partition)
	return err != nil && !l.Claimed()
}

// quarantinedDirs lists the partition directories of a log directory that this broker does not serve.
func (b *Broker) quarantinedDirs(img *metadata.Image, path string, logs []*commitlog.Log) (found []quarantinedDir) {
	for _, q := range b.Dirs.Quarantined(path) {
		found = append(found, quarantinedDir{
			Name: q.Name, Topic: q.TP.Topic, Partition: q.TP.Partition, Bytes: q.Bytes, KeepReason: keepReason(img, q.TP),
			Retired: b.Dirs.IsRetired(path, q.Name),
		})
	}
	for _, l := range logs {
		if b.isUnclaimed(l) && filepath.Clean(l.Dir()) == filepath.Clean(path) {
			tp := l.TP()
			found = append(found, quarantinedDir{
				Name: tp.String(), Topic: tp.Topic, Partition: tp.Partition, Bytes: l.Size(), Unclaimed: true,
				KeepReason: "the metadata does not know this replica, and may be older than it",
			})
		}
	}
	return found
}

// keepReason explains why a quarantined copy of a partition cannot be compared with its replicas. It is empty if it
// can, and for a metadata log that the node has fetched again from its cluster.
func keepReason(img *metadata.Image, tp commitlog.TP) string {
	t := img.Topic(tp.Topic)
	if t == nil && tp.Topic == raft.DirName { // see commitlog.QuarantinePath
		if len(slices.Collect(img.Nodes())) < 2 {
			return "no other node can have replaced this metadata log"
		}
		return ""
	}
	if t == nil || int(tp.Partition) >= len(t.Partitions) {
		return "the partition does not exist"
	}
	if t.Partitions[tp.Partition].Leader == metadata.NoLeader {
		return "the partition has no leader"
	}
	return ""
}

// repair runs one repair for an authorized client and logs it. Changes are logged here rather than from the response,
// because they are recorded even without an audit log.
func (b *Broker) repair(ctx context.Context, rq *Request, m *repairRequest) (result repairResult, err error) {
	switch m.Action {
	case protocol.RepairRemoveQuarantined:
		return b.removeQuarantined(ctx, rq, m)
	case protocol.RepairSalvage:
		return b.salvage(ctx, rq, m)
	}
	return result, protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("unknown repair action %d", m.Action))
}

// removeQuarantined deletes a directory that quarantinedDirs lists. The client's name is only looked up in that list,
// so it cannot address any other path. A forced removal must accept the number of unique offsets that a request with
// ValidateOnly has reported, so no client deletes them without having received them.
func (b *Broker) removeQuarantined(ctx context.Context, rq *Request, m *repairRequest) (result repairResult, err error) {
	dirs := b.quarantinedDirs(rq.Image, m.LogDir, b.Dirs.Logs())
	i := slices.IndexFunc(dirs, func(q quarantinedDir) bool { return q.Name == m.Name })
	if i < 0 {
		return result, protocol.Reject(protocol.ErrResourceNotFound, "no such quarantined directory")
	}
	dir := dirs[i]
	tp := commitlog.TP{Topic: dir.Topic, Partition: dir.Partition}
	unique, err := b.Repairs.FindUniqueOffsets(ctx, m.LogDir, m.Name, tp)
	if err != nil {
		return result, err
	}
	for _, r := range unique {
		result.Losses = append(result.Losses, protocol.AlterReplicaLogDirsResponseLoss{
			FirstOffset: int64(r.From), EndOffset: int64(r.To), PreviousTimestamp: -1, NextTimestamp: -1,
		})
	}
	lost := commitlog.CountOffsets(unique)
	switch {
	case dir.KeepReason != "" && !m.Force:
		return result, protocol.Reject(protocol.ErrPolicyViolation, "it may hold the only copy of some records: "+dir.KeepReason)
	case lost > 0 && (!m.Force || !m.ValidateOnly && lost > m.MaxLostOffsets):
		return result, protocol.Reject(protocol.ErrPolicyViolation,
			"it may hold the only copy of some records: no in-sync replica has confirmed offsets "+repair.FormatRanges(unique))
	case m.ValidateOnly:
		return result, nil
	case !dir.Unclaimed:
		err = b.Dirs.RemoveQuarantined(m.LogDir, m.Name)
	default:
		// An unclaimed log is still open, and a replica may have claimed it since the listing.
		if l := b.Dirs.Get(tp); l != nil && b.isUnclaimed(l) {
			err = b.Dirs.Delete(l)
		}
	}
	if err == nil {
		b.changeLogger(rq).Info("quarantined directory removed", "dir", m.LogDir, "name", m.Name, "bytes", dir.Bytes,
			"forced", m.Force, "lost_offsets", repair.FormatRanges(unique))
	}
	return result, err
}

// salvage plans or performs the salvage of this broker's replica. The client sends the loss that it accepted from the
// plan as MaxLostOffsets, because more data may have become corrupt since.
func (b *Broker) salvage(ctx context.Context, rq *Request, m *repairRequest) (result repairResult, err error) {
	p, err := b.Replicas.ByName(m.Topic, m.Partition)
	// Clients retry NOT_LEADER_OR_FOLLOWER on the leader, but a salvage concerns the replica of this broker.
	if errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		err = protocol.Reject(protocol.ErrReplicaNotAvailable, "this broker has no replica of the partition")
	}
	if err != nil {
		return result, err
	}
	var report commitlog.SalvageReport
	if m.ValidateOnly {
		report, err = b.Repairs.PlanSalvage(ctx, p, m.Force)
	} else {
		report, err = b.Repairs.Salvage(ctx, p, m.MaxLostOffsets, m.Force)
		// A failure is logged too, because it may come after some segments were replaced.
		b.changeLogger(rq).Info("salvage requested", "topic", m.Topic, "partition", m.Partition,
			"lost_offsets", report.LostOffsets(), "unknown_transactions", len(report.UnknownTxns), "error", err)
	}
	// The operator needs the cause, which the error code alone does not give.
	if _, hasText := protocol.TextOf(err); err != nil && !hasText {
		err = protocol.Reject(protocol.Error(protocol.CodeOf(err)), protocol.Detail(err))
	}
	result = repairResult{
		LogStartOffset: int64(report.Start), LogEndOffset: int64(report.End), QuarantinedDir: report.Quarantined,
	}
	if report.Corruption != nil {
		result.Corruption = protocol.Detail(report.Corruption)
	}
	for _, l := range report.Losses {
		result.Losses = append(result.Losses, protocol.AlterReplicaLogDirsResponseLoss{
			FirstOffset: int64(l.From), EndOffset: int64(l.To), Bytes: l.Bytes, PreviousTimestamp: l.Previous,
			NextTimestamp: l.Next,
		})
	}
	for _, t := range report.UnknownTxns {
		result.UnknownTransactions = append(result.UnknownTransactions, protocol.AlterReplicaLogDirsResponseUnknownTransaction{
			ProducerId: int64(t.ProducerID), FirstOffset: int64(t.From), EndOffset: int64(t.To), Aborted: t.Aborted,
		})
	}
	return result, err
}
