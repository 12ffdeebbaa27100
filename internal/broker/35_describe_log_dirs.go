package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// DescribeLogDirs (key 35, KIP-113)
//
//   - Lists the log dirs with the sizes of the requested replicas, or of all replicas for a null list. A replica
//     being moved also appears in its new dir as a future replica, with its offset lag.
//   - A follower's lag is the number of committed records that it lacks.
//   - A failed dir returns KAFKA_STORAGE_ERROR and no replicas.
//   - Jocko-specific tagged fields report the disk monitor's status, corrupt logs and quarantined directories.
//
// v2 flexible. v3 top-level error. v4 file system size (KIP-827). v5 cordoned dirs (KIP-1066).
func (b *Broker) describeLogDirs(_ context.Context, rq *Request,
	m *protocol.DescribeLogDirsRequest,
) *protocol.DescribeLogDirsResponse {
	if code, _ := rq.authError(toDescribeCluster); code != 0 {
		return &protocol.DescribeLogDirsResponse{ErrorCode: code}
	}
	wanted := wantedPartitions(m)
	resp := &protocol.DescribeLogDirsResponse{HasRepairStatus: m.IncludeRepairStatus}
	logs, disks := b.Dirs.Logs(), b.Dirs.Disks()
	cfg := b.config(rq)
	ceiling := int32(config.LogRetentionDiskUsagePercent.In(cfg))
	for _, dir := range b.Dirs.List() {
		out := protocol.DescribeLogDirsResponseDescribeLogDirsResult{
			LogDir:     dir.Path,
			TotalBytes: dir.Total, UsableBytes: dir.Usable, IsCordoned: config.IsCordoned(cfg, dir.Path),
			Disk: -1, CapacityBytes: -1, ReserveBytes: -1, CeilingPercent: ceiling,
		}
		for i := range disks {
			if d := &disks[i]; slices.Contains(d.Dirs, dir.Path) {
				out.Disk, out.CapacityBytes, out.ReserveBytes = int32(i), d.Capacity, d.Reserve
			}
		}
		if m.IncludeDiskStatus && b.DiskStatus != nil {
			out.DiskStatus = b.DiskStatus(dir.Path)
		}
		if dir.Err != nil {
			out.ErrorCode, out.TotalBytes, out.UsableBytes = int16(protocol.ErrKafkaStorageError),
				-1, -1
		} else {
			out.Topics = logDirTopics(b.Dirs, b.Replicas, &dir, logs, wanted)
		}
		if dir.Err == nil && m.IncludeRepairStatus {
			out.CorruptLogs, out.QuarantinedDirs = b.Repairs.ListCorrupt(&dir, logs), b.Repairs.ListQuarantined(rq.Image, dir.Path, logs)
		}
		resp.Results = append(resp.Results, out)
	}
	return resp
}

// wantedPartitions returns the requested partitions, or nil for all.
func wantedPartitions(m *protocol.DescribeLogDirsRequest) map[commitlog.TP]bool {
	if m.Topics == nil {
		return nil
	}
	wanted := make(map[commitlog.TP]bool)
	for i := range m.Topics {
		for _, index := range m.Topics[i].Partitions {
			wanted[commitlog.TP{Topic: m.Topics[i].Topic, Partition: index}] = true
		}
	}
	return wanted
}

// logDirTopics lists the replicas in one dir. logs must be sorted by topic and partition.
func logDirTopics(dirs *commitlog.Dirs, replicas *replica.Replicas, dir *commitlog.Dir, logs []*commitlog.Log,
	wanted map[commitlog.TP]bool,
) []protocol.DescribeLogDirsResponseDescribeLogDirsTopic {
	var topics []protocol.DescribeLogDirsResponseDescribeLogDirsTopic
	add := func(l *commitlog.Log, lag int64, future bool) {
		tp := l.TP()
		if wanted != nil && !wanted[tp] {
			return
		}
		if n := len(topics); n == 0 || topics[n-1].Name != tp.Topic {
			topics = append(topics, protocol.DescribeLogDirsResponseDescribeLogDirsTopic{Name: tp.Topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions,
			protocol.DescribeLogDirsResponseDescribeLogDirsPartition{
				PartitionIndex: tp.Partition, PartitionSize: l.Size(), OffsetLag: lag,
				IsFutureKey: future,
			})
	}
	for _, l := range logs {
		if l.DirID() != dir.ID || metadata.IsHiddenName(l.TP().Topic) {
			continue
		}
		lag := int64(0)
		if p, err := replicas.ByID(l.TopicID(), l.TP().Partition); err == nil {
			lag = p.Stats().Lag
		}
		add(l, lag, false)
	}
	for _, l := range dir.Futures {
		if current := dirs.Get(l.TP()); current != nil {
			add(l, max(int64(current.End()-l.End()), 0), true)
		}
	}
	return topics
}
