package repair

import (
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A QuarantinedDir is a partition directory that this broker does not serve.
type QuarantinedDir = protocol.DescribeLogDirsResponseQuarantinedDir

// ListCorrupt lists the corrupt replicas among the logs of one directory.
func (r *Repairer) ListCorrupt(dir *commitlog.Dir, logs []*commitlog.Log) (found []protocol.DescribeLogDirsResponseCorruptLog) {
	for _, l := range logs {
		if l.DirID() != dir.ID || r.IsUnclaimed(l) {
			continue
		}
		if err := l.Corruption(); err != nil {
			status := r.Status(l)
			found = append(found, protocol.DescribeLogDirsResponseCorruptLog{
				Topic: l.TP().Topic, Partition: l.TP().Partition, Reason: protocol.Detail(err),
				RepairState: repairStateCode(status), RepairDetail: status.Detail,
			})
		}
	}
	return found
}

func repairStateCode(s Status) int8 {
	switch {
	case s.Lost:
		return protocol.CorruptionLost
	case s.Stuck:
		return protocol.CorruptionStuck
	}
	return protocol.CorruptionRepairing
}

// IsUnclaimed reports whether a log belongs to no replica and was left in place; see replica.Replicas.FinishStartup.
func (r *Repairer) IsUnclaimed(l *commitlog.Log) bool {
	_, err := r.Replicas.ByName(l.TP().Topic, l.TP().Partition)
	return err != nil && !l.Claimed()
}

// ListQuarantined lists the partition directories of a log directory that this broker does not serve.
func (r *Repairer) ListQuarantined(img *metadata.Image, path string, logs []*commitlog.Log) (found []QuarantinedDir) {
	for _, q := range r.Dirs.Quarantined(path) {
		found = append(found, QuarantinedDir{
			Name: q.Name, Topic: q.TP.Topic, Partition: q.TP.Partition, Bytes: q.Bytes, KeepReason: keepReason(img, q.TP),
			Retired: r.Dirs.IsRetired(path, q.Name),
		})
	}
	for _, l := range logs {
		if r.IsUnclaimed(l) && filepath.Clean(l.Dir()) == filepath.Clean(path) {
			tp := l.TP()
			found = append(found, QuarantinedDir{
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
