package replication

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// checkSpace returns an error if the follower has no disk space for the records in a fetch response,
// and pauses or resumes the partition accordingly.
//
// A paused partition is fetched with PartitionMaxBytes 0, once per backoff. The leader then removes
// it from the ISR without waiting for replica.lag.time.max.ms, and responds with offsets only, so
// that DeleteRecords still frees space here. Internal topics may use all of the reserve.
func (of *following) checkSpace(resp *protocol.FetchResponsePartitionData) error {
	var size int64
	if len(resp.Records) > 0 {
		size = int64(len(resp.Records[0].Bytes))
	}
	if size == 0 && !of.noSpace || metadata.IsInternal(of.partition.Topic) {
		return nil
	}
	log := of.partition.Log()
	if log == nil {
		return nil // the append reports it
	}
	err := log.Space().AdmitFetch(size, resp.LeaderLogBytes)
	of.noSpace = err != nil && !errors.Is(err, commitlog.ErrReclaiming)
	return err
}
