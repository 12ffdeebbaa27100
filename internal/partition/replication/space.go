package replication

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// checkSpace returns an error if the follower has no disk space for size fetched bytes, and reports
// whether the partition must pause. leaderBytes is the response's LeaderLogBytes.
//
// A paused partition is fetched with PartitionMaxBytes 0, once per backoff. The leader then removes
// it from the ISR without waiting for replica.lag.time.max.ms, and responds with offsets only, so
// that DeleteRecords still frees space here. Internal topics may use all of the reserve, and pause
// only after a write has failed.
func checkSpace(p *replica.Partition, size, leaderBytes int64, wasPaused bool) (paused bool, err error) {
	log := p.Log() // if there is none, the append reports it
	if log == nil || size == 0 && !wasPaused || metadata.IsInternal(p.Topic) {
		return false, nil
	}
	err = log.Space().AdmitFetch(size, leaderBytes)
	return err != nil && !errors.Is(err, commitlog.ErrReclaiming), err
}
