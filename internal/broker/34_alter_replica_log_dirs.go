package broker

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// AlterReplicaLogDirs (key 34, KIP-113)
//
//   - Starts copying each replica to another log dir of this broker. The copy replaces it after catching up. Naming
//     the current dir cancels a move in progress.
//   - Errors: LOG_DIR_NOT_FOUND for an unknown dir, INVALID_REPLICA_ASSIGNMENT for a cordoned one,
//     KAFKA_STORAGE_ERROR for a failed one, UNKNOWN_TOPIC_OR_PARTITION for an unknown partition, and
//     INVALID_TOPIC_EXCEPTION if the copy's directory name would be too long.
//   - A partition without a local replica returns REPLICA_NOT_AVAILABLE. A reassignment may be about to create one,
//     so Kafka's tool retries.
//
// v2 flexible.
func (b *Broker) alterReplicaLogDirs(_ context.Context, rq *Request,
	m *protocol.AlterReplicaLogDirsRequest,
) *protocol.AlterReplicaLogDirsResponse {
	resp := &protocol.AlterReplicaLogDirsResponse{}
	authErr := rq.check(toAlterCluster, "")
	topicIndex := make(map[string]int)
	for i := range m.Dirs {
		d := &m.Dirs[i]
		for j := range d.Topics {
			t := &d.Topics[j]
			at, ok := topicIndex[t.Name]
			if !ok {
				at = len(resp.Results)
				topicIndex[t.Name] = at
				resp.Results = append(resp.Results,
					protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirTopicResult{TopicName: t.Name})
			}
			for _, index := range t.Partitions {
				err := authErr
				if err == nil {
					err = b.moveReplica(rq, commitlog.TP{Topic: t.Name, Partition: index}, d.Path)
				}
				resp.Results[at].Partitions = append(resp.Results[at].Partitions,
					protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirPartitionResult{
						PartitionIndex: index, ErrorCode: b.code(err),
					})
			}
		}
	}
	if m.RetiredRepairs {
		resp.RepairResults = rejectOutdatedRepair()
	}
	return resp
}

// A future replica's directory name is the partition's name plus a dot, 32 hex digits and "-future". A replica
// cannot be moved if that exceeds the file name limit.
const (
	futureSuffixLen = 1 + 32 + len("-future")
	maxFileName     = 255
)

func (b *Broker) moveReplica(rq *Request, tp commitlog.TP, path string) error {
	if len(tp.String())+futureSuffixLen > maxFileName {
		return protocol.ErrInvalidTopicException
	}
	dirs := b.Dirs.Statuses()
	to := slices.IndexFunc(dirs, func(d commitlog.DirStatus) bool {
		return filepath.Clean(d.Path) == filepath.Clean(path)
	})
	switch {
	case to < 0:
		return protocol.ErrLogDirNotFound
	case config.IsCordoned(b.config(rq), dirs[to].Path):
		return protocol.ErrInvalidReplicaAssignment
	}
	if log := b.Dirs.Get(tp); log != nil {
		return b.Dirs.Move(log, path)
	}
	if t := rq.Image.Topic(tp.Topic); t != nil && tp.Partition >= 0 && int(tp.Partition) < len(t.Partitions) {
		return protocol.ErrReplicaNotAvailable
	}
	return protocol.ErrUnknownTopicOrPartition
}
