package remote

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/checkpoint"
)

// Describe returns the status of the backup, of the restores in progress and of the named topics. It waits for a few seconds at most.
func (s *Storage) Describe(ctx context.Context, topics []string) checkpoint.Status {
	s.checkpointer.Probe(ctx, len(topics) > 0)
	img := s.opts.Store.Image()
	status := s.describeBackup(img)
	status.Pending = checkpoint.ListPending(img)
	status.Restores = s.restorer.Describe(ctx, img, topics)
	s.checkpointer.DescribeTopics(img, topics, &status)
	return status
}

// describeBackup returns the status of the backup, which is not ok while this broker cannot upload or read tiered records. It does not block.
func (s *Storage) describeBackup(img *metadata.Image) checkpoint.Status {
	status := s.checkpointer.DescribeWithLosses(img)
	if problems := slices.Concat(s.uploader.ListReadProblems(), s.uploader.ListUploadProblems()); len(problems) > 0 {
		checkpoint.AddProblem(&status, problems[0])
	}
	return status
}

// Faults returns what this node knows to be wrong with the backup, with restores and with tiered storage. It does not block.
func (s *Storage) Faults() (faults []health.Fault) {
	add := func(kind health.Kind, details ...string) {
		for _, detail := range details {
			faults = append(faults, health.Fault{Kind: kind, Subject: health.Subject{Broker: int32(s.opts.Store.Self()), Detail: detail}})
		}
	}
	if status := s.checkpointer.Describe(s.opts.Store.Image()); status.State == checkpoint.StateFailing {
		add(health.BackupFailing, status.Problem)
	}
	add(health.BackupFailing, s.checkpointer.ListStuckDeletions(s.opts.Store.Image())...)
	add(health.RestoreFailing, s.restorer.ListProblems()...)
	add(health.TierUploadFailing, s.uploader.ListUploadProblems()...)
	add(health.TierUnreadable, s.uploader.ListReadProblems()...)
	return faults
}

// Collect emits the metrics of the backup, of restores and of tiered storage. It does not block.
func (s *Storage) Collect(emit metrics.Emit) {
	emit(metrics.BackupUploadedBytes, float64(s.uploader.UploadedBytes()))
	emit(metrics.BackupRestoredBytes, float64(s.restorer.RestoredBytes()))
	s.uploader.CollectTiers(emit)
	if s.opts.URL == "" {
		return
	}
	status := s.describeBackup(s.opts.Store.Image())
	emit(metrics.BackupAge, float64(status.AgeMs)/1000)
	emit(metrics.BackupOK, metrics.Bool(status.State == checkpoint.StateOK))
	emit(metrics.BackupFailing, metrics.Bool(status.State == checkpoint.StateFailing))
}
