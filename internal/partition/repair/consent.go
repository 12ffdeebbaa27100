package repair

import (
	"context"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file checks the operations that can destroy records against the other copies of their partition.

// PlanSalvage reports what Salvage would lose, while the partition keeps serving. It first repairs what other copies
// allow. It returns INVALID_REQUEST if another copy has some of the offsets that would be lost, or if a replica cannot
// be read. force overrides that, unless the replica is in the ISR and may have all of them. It also fails like
// replica.Replicas.PlanSalvage.
func (r *Repairer) PlanSalvage(ctx context.Context, p *replica.Partition, force bool) (commitlog.SalvageReport, error) {
	report, err := r.Replicas.PlanSalvage(ctx, p)
	if err != nil || len(report.Losses) == 0 {
		return report, err
	}
	o, err := r.repairNow(ctx, p)
	// The log's worker has started on the same evidence, so o may not list all that was repaired.
	if err == nil && !slices.Equal(o.Missing, listLostRanges(report)) {
		report, err = r.Replicas.PlanSalvage(ctx, p)
	}
	if err != nil {
		return report, err
	}
	// A salvage also loses the unflushed batches of an offline log, which a repair leaves to recovery.
	losses := listLostRanges(report)
	o.peers.findHoldings(ctx, commitlog.ExtentQuery{TP: o.tp, TopicID: p.TopicID}, &o.History, losses)
	report.Losses = append(o.predictPrefixLoss(ctx, p.TopicID), report.Losses...)
	return report, o.peers.checkLoss(losses, force)
}

func listLostRanges(report commitlog.SalvageReport) (ranges []commitlog.OffsetRange) {
	for _, l := range report.Losses {
		ranges = commitlog.AppendRange(ranges, commitlog.OffsetRange{From: l.From, To: l.To})
	}
	return ranges
}

// Salvage repairs what other copies allow, and then removes the corrupt parts of the partition's log. It fails like
// PlanSalvage and replica.Replicas.Salvage.
func (r *Repairer) Salvage(ctx context.Context, p *replica.Partition, maxLost int64, force bool,
) (commitlog.SalvageReport, error) {
	o, err := r.repairNow(ctx, p)
	if err == nil {
		err = o.peers.checkLoss(o.Missing, force)
	}
	if err != nil {
		return commitlog.SalvageReport{}, err
	}
	prefix := commitlog.SalvageReport{Losses: o.predictPrefixLoss(ctx, p.TopicID)}
	report, err := r.Replicas.Salvage(ctx, p, maxLost-prefix.LostOffsets())
	report.Losses = append(prefix.Losses, report.Losses...)
	if err == nil && len(prefix.Losses) > 0 {
		_, _ = r.repairNow(ctx, p) // the log's worker would do so too, but only after consumers have seen the old start
	}
	return report, err
}

// repairNow runs one attempt, and waits until a log that it has repaired is loaded again.
func (r *Repairer) repairNow(ctx context.Context, p *replica.Partition) (outcome, error) {
	l := p.Log()
	if l == nil {
		return outcome{}, replica.ErrNoLog
	}
	found, mp := r.findReplica(l)
	if found != p {
		return outcome{}, protocol.ErrUnknownTopicOrPartition
	}
	o := r.attempt(ctx, p, mp, l)
	if o.NeedsReload {
		return o, r.Replicas.AwaitReconciled(ctx)
	}
	return o, ctx.Err()
}

// checkLoss returns INVALID_REQUEST if the loss of offsets may be avoidable; see PlanSalvage.
func (list peers) checkLoss(losses []commitlog.OffsetRange, force bool) error {
	causes := slices.Concat(list.describeHoldings(), list.describeFailures())
	if commitlog.CountOffsets(losses) == 0 || len(causes) == 0 {
		return nil
	}
	text := "offsets " + FormatRanges(losses) + " may be recoverable: " + strings.Join(causes, "; ") + ". "
	switch {
	case slices.ContainsFunc(list, func(p *peer) bool { return p.inSync && (p.hasAll || p.err != nil) }):
		text += "The replica is restored automatically from an in-sync one. If that broker is permanently lost, " +
			"make sure that it is stopped, wait until it has left the ISR, and add --force"
	case force:
		return nil
	case len(list.describeFailures()) == 0:
		text += "The repair could not use them. Add --force to accept the loss; first save what you need from the other copies with " +
			"`jocko dump-log`"
	default:
		text += "Start the brokers that are down, so that the replica is repaired automatically. Add --force to accept " +
			"the loss; the copies on those brokers are then not used to restore the records"
	}
	return protocol.Reject(protocol.ErrInvalidRequest, text)
}

// FindUniqueOffsets returns the offsets of the records in a directory of partition tp that no member of the ISR has; see
// commitlog.Dirs.FindUniqueOffsets. Other replicas do not count, because they may be about to truncate. If the partition
// does not exist, these are all of its offsets.
func (r *Repairer) FindUniqueOffsets(ctx context.Context, path, name string, tp commitlog.TP,
) ([]commitlog.OffsetRange, error) {
	q := commitlog.ExtentQuery{TP: tp}
	var inSync peers
	if t := r.Store.Image().Topic(tp.Topic); t != nil && int(tp.Partition) < len(t.Partitions) {
		q.TopicID = t.ID
		for _, id := range t.Partitions[tp.Partition].ISR {
			p := &peer{nodes: r.Nodes, id: id}
			if id == r.Store.Self() { // it needs no network
				inSync = slices.Insert(inSync, 0, p)
			} else {
				inSync = append(inSync, p)
			}
		}
	}
	return r.Dirs.FindUniqueOffsets(ctx, path, name, q, inSync.sources())
}
