package upload

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// IsMisconfigured reports whether a wrong setting has kept this broker from using the bucket for some time.
func (u *Uploader) IsMisconfigured() bool {
	isPersistent, err := u.probeFailure.Get()
	return isPersistent && failure.NeedsOperator(err)
}

// UploadedBytes returns the size of all objects that this broker has uploaded since its start.
func (u *Uploader) UploadedBytes() int64 { return u.objects.uploadedBytes.Load() }

// ListUploadProblems returns why the tiered partitions that this broker leads cannot evict.
func (u *Uploader) ListUploadProblems() []string {
	img := u.opts.Store.Image()
	problems := health.Findings{}
	tiersByDefault := config.RemoteStorageEnable.In(config.Inherited{Broker: u.opts.Config(img)})
	if tiersByDefault && u.opts.Buckets.URL() == "" {
		problems.Add("log.remote.storage.enable", "this config has no effect without "+config.RemoteStorageURL.Name)
	}
	u.repairer.addProblems(problems)
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, p := range u.uploads {
		if p.retry.isPersistent() && isOrWantsTiered(img, p.writer.replica) {
			problems.Add(remotemeta.PartitionName(p.writer.replica.Topic, id.Partition), p.retry.err.Error())
		}
	}
	lines := problems.Lines()
	return lines[:min(len(lines), failure.MaxLines)]
}

// ListReadProblems returns why records of the tiered partitions on this broker cannot be read.
func (u *Uploader) ListReadProblems() []string {
	img := u.opts.Store.Image()
	problems := health.Findings{}
	isReported := make(map[partitionID]bool)
	for _, f := range u.opts.Remote.Faults() {
		id := partitionID{TopicId: f.Partition.ID.Topic, Partition: f.Partition.ID.Partition}
		if isFaultCurrent(img, f) {
			isReported[id] = true
			problems.Add(remotemeta.PartitionName(f.Partition.Topic, id.Partition), f.Err.Error())
		}
	}
	// The metadata also has the losses that no consumer has reached.
	for r := range img.Archives() {
		id := partitionID{TopicId: r.TopicId, Partition: r.Partition}
		if archive.State(r.State) != archive.StateTieredBroken || remotemeta.FindPartition(img, id).Leader != u.opts.Store.Self() || isReported[id] {
			continue
		}
		committed := archive.ProgressOf(*r)
		if lost := committed.FindMissing(archive.Range{End: committed.Eviction.LeaderStart}); !lost.IsEmpty() {
			cause := "whose object is missing; `jocko backup verify` names the object"
			if u.repairer.lacksBackup.Load() {
				cause = "because the bucket is gone or lacks this cluster's backup; check its URL or its mount"
			}
			problems.Add(remotemeta.PartitionName(img.TopicByID(r.TopicId).Name, r.Partition),
				fmt.Sprintf("consumers stop at the evicted %s, %s", lost, cause))
		}
	}
	lines := problems.Lines()
	return lines[:min(len(lines), failure.MaxLines)]
}

// isFaultCurrent reports whether a fault's offset is still in a tiered chain.
func isFaultCurrent(img *metadata.Image, f remotelog.Fault) bool {
	chain := img.Tier(f.Partition.ID.Topic, f.Partition.ID.Partition)
	return chain != nil && chain.Number == f.Partition.ID.Number && f.Offset >= chain.Start
}

// CollectTiers emits the metrics of tiered storage. It does not block.
func (u *Uploader) CollectTiers(emit metrics.Emit) {
	emit(metrics.TierDownloadedBytes, float64(u.opts.Remote.DownloadedBytes.Load()))
	emit(metrics.TierDownloadErrors, float64(u.opts.Remote.FailedDownloads.Load()))
	emit(metrics.TierFailing, metrics.Bool(len(u.ListUploadProblems()) > 0), "upload")
	emit(metrics.TierFailing, metrics.Bool(len(u.ListReadProblems()) > 0), "read")

	var bytes, pending int64
	img := u.opts.Store.Image()
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, p := range u.uploads {
		if chain, log := img.Tier(id.TopicId, id.Partition), p.writer.replica.Log(); chain != nil && log != nil {
			bytes += chain.Bytes
			pending += max(int64(log.HighWatermark())-chain.End, 0)
		}
	}
	emit(metrics.TierBytes, float64(bytes))
	emit(metrics.TierPendingOffsets, float64(pending))
}
