package broker

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterReplicaLogDirs (key 34, KIP-113)
//
//   - Begins to copy each replica to another log dir of this broker; it is
//     swapped in when it has caught up. Copying to the dir it lies in ends a
//     copy under way.
//   - A dir that isn't one: LOG_DIR_NOT_FOUND; one that is cordoned:
//     INVALID_REPLICA_ASSIGNMENT; one that failed: KAFKA_STORAGE_ERROR; a partition that doesn't exist, whatever its name:
//     UNKNOWN_TOPIC_OR_PARTITION; a name too long for the copy's folder:
//     INVALID_TOPIC_EXCEPTION.
//   - A partition without a replica here: REPLICA_NOT_AVAILABLE. A reassignment
//     may be about to bring one, so Kafka's tool asks again.
//
// v2 flexible.
func (b *Broker) alterReplicaLogDirs(_ context.Context, rq *Request,
	m *protocol.AlterReplicaLogDirsRequest,
) *protocol.AlterReplicaLogDirsResponse {
	resp := &protocol.AlterReplicaLogDirsResponse{}
	denied := rq.check(toAlterCluster, "")
	place := make(map[string]int)
	for i := range m.Dirs {
		d := &m.Dirs[i]
		for j := range d.Topics {
			t := &d.Topics[j]
			at, ok := place[t.Name]
			if !ok {
				at = len(resp.Results)
				place[t.Name] = at
				resp.Results = append(resp.Results,
					protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirTopicResult{TopicName: t.Name})
			}
			for _, index := range t.Partitions {
				err := denied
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
	return resp
}

// The copy's folder has the partition's name and a tail: a point, 32 digits and "-future". A name
// that it would make too long for a file can't be moved.
const (
	futureTail  = 1 + 32 + len("-future")
	maxFileName = 255
)

func (b *Broker) moveReplica(rq *Request, tp commitlog.TP, path string) error {
	if len(tp.String())+futureTail > maxFileName {
		return protocol.ErrInvalidTopicException
	}
	rooms := b.Dirs.Rooms()
	to := slices.IndexFunc(rooms, func(d commitlog.Room) bool {
		return filepath.Clean(d.Path) == filepath.Clean(path)
	})
	switch {
	case to < 0:
		return protocol.ErrLogDirNotFound
	case config.IsCordoned(b.config(rq), rooms[to].Path):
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
