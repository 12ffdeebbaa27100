package admin

import (
	"context"
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// removeQuarantined deletes a directory that Repairer.ListQuarantined lists. The client's name is only looked up in that list,
// so it cannot address any other path. A forced removal must accept the number of unique offsets that a dry
// run has reported, so no client deletes them without having received them.
func (s *Service) removeQuarantined(ctx context.Context, rq Request, m *protocol.RemoveQuarantinedRequest,
) (*protocol.RemoveQuarantinedResponse, error) {
	result := new(protocol.RemoveQuarantinedResponse)
	dirs := s.Repairs.ListQuarantined(rq.Image(), m.LogDir, s.Repairs.Dirs.Logs())
	i := slices.IndexFunc(dirs, func(q repair.QuarantinedDir) bool { return q.Name == m.Name })
	if i < 0 {
		return result, protocol.Reject(protocol.ErrResourceNotFound, "no such quarantined directory")
	}
	dir := dirs[i]
	tp := commitlog.TP{Topic: dir.Topic, Partition: dir.Partition}
	unique, err := s.Repairs.FindUniqueOffsets(ctx, m.LogDir, m.Name, tp)
	if err != nil {
		return result, err
	}
	for _, r := range unique {
		result.Losses = append(result.Losses, protocol.LostRange{
			FirstOffset: int64(r.From), EndOffset: int64(r.To), PreviousTimestamp: -1, NextTimestamp: -1,
		})
	}
	lost := commitlog.CountOffsets(unique)
	switch {
	case dir.KeepReason != "" && !m.Force:
		return result, protocol.Reject(protocol.ErrPolicyViolation, "it may hold the only copy of some records: "+dir.KeepReason)
	case lost > 0 && (!m.Force || !m.DryRun && lost > m.MaxLostOffsets):
		return result, protocol.Reject(protocol.ErrPolicyViolation,
			"it may hold the only copy of some records: no in-sync replica has confirmed offsets "+repair.FormatRanges(unique))
	case m.DryRun:
		return result, nil
	case !dir.Unclaimed:
		err = s.Repairs.Dirs.RemoveQuarantined(m.LogDir, m.Name)
	default:
		// An unclaimed log is still open, and a replica may have claimed it since the listing.
		if l := s.Repairs.Dirs.Get(tp); l != nil && s.Repairs.IsUnclaimed(l) {
			err = s.Repairs.Dirs.Delete(l)
		}
	}
	if err == nil {
		rq.ChangeLogger().Info("quarantined directory removed", "dir", m.LogDir, "name", m.Name, "bytes", dir.Bytes,
			"forced", m.Force, "lost_offsets", repair.FormatRanges(unique))
	}
	return result, err
}

// salvageReplica plans or performs the salvage of this broker's replica. The client sends the loss that it accepted from the
// plan as MaxLostOffsets, because more data may have become corrupt since.
func (s *Service) salvageReplica(ctx context.Context, rq Request, m *protocol.SalvageReplicaRequest,
) (*protocol.SalvageReplicaResponse, error) {
	p, err := s.Repairs.Replicas.ByName(m.Topic, m.Partition)
	// Clients retry NOT_LEADER_OR_FOLLOWER on the leader, but a salvage concerns the replica of this broker.
	if errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		err = protocol.Reject(protocol.ErrReplicaNotAvailable, "this broker has no replica of the partition")
	}
	if err != nil {
		return nil, err
	}
	var report commitlog.SalvageReport
	if m.DryRun {
		report, err = s.Repairs.PlanSalvage(ctx, p, m.Force)
	} else {
		report, err = s.Repairs.Salvage(ctx, p, m.MaxLostOffsets, m.Force)
		// A failure is logged too, because it may come after some segments were replaced.
		rq.ChangeLogger().Info("salvage requested", "topic", m.Topic, "partition", m.Partition,
			"lost_offsets", report.LostOffsets(), "unknown_transactions", len(report.UnknownTxns), "error", err)
	}
	// The operator needs the cause, which the error code alone does not give.
	if _, hasText := protocol.TextOf(err); err != nil && !hasText {
		err = protocol.Reject(protocol.Error(protocol.CodeOf(err)), protocol.Detail(err))
	}
	result := &protocol.SalvageReplicaResponse{
		LogStartOffset: int64(report.Start), LogEndOffset: int64(report.End), QuarantinedDir: report.Quarantined,
	}
	if report.Corruption != nil {
		result.Corruption = protocol.Detail(report.Corruption)
	}
	for _, l := range report.Losses {
		result.Losses = append(result.Losses, protocol.LostRange{
			FirstOffset: int64(l.From), EndOffset: int64(l.To), Bytes: l.Bytes, PreviousTimestamp: l.Previous,
			NextTimestamp: l.Next,
		})
	}
	for _, t := range report.UnknownTxns {
		result.UnknownTransactions = append(result.UnknownTransactions, protocol.SalvageReplicaResponseUnknownTransaction{
			ProducerId: int64(t.ProducerID), FirstOffset: int64(t.From), EndOffset: int64(t.To), Aborted: t.Aborted,
		})
	}
	return result, err
}
