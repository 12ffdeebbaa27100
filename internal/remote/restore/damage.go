package restore

import (
	"context"
	"maps"
	"sync"

	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// A damageReporter tells the cluster's own backup about the bad objects at which restores have stopped. The backup would otherwise count
// as ok until its daily check happened to read them. Only the releaser's goroutine may call its methods.
type damageReporter struct {
	opts *Options
	// reported has the offset at which each restored partition was last reported.
	reported map[remotemeta.PartitionID]int64
	// checks has the goroutines that read the bucket, so that they delay no other restore.
	checks sync.WaitGroup
}

// report begins a check for the partitions that have stopped since the last call.
func (d *damageReporter) report(ctx context.Context, in *inspection) {
	maps.DeleteFunc(d.reported, func(id remotemeta.PartitionID, _ int64) bool { return !in.img.IsRestoring(id.TopicId) })
	suspects := make(map[remotemeta.PartitionID]int64)
	for id, p := range in.partitions {
		restore := in.img.LastBegunRestore(id.TopicId)
		offset, wasReported := d.reported[id]
		if !p.IsCorrupt || wasReported && offset == p.End || restore.BackupId != remotemeta.OwnBackupID(in.img) {
			continue
		}
		d.reported[id] = p.End
		suspects[remotemeta.PartitionID{TopicId: restore.SourceTopicId, Partition: id.Partition}] = p.End
	}
	if len(suspects) == 0 {
		return
	}
	d.checks.Go(func() {
		for id, offset := range suspects {
			_ = d.opts.Backup.CheckOffset(ctx, id, offset) // The status shows a failed request to the bucket.
		}
	})
}
