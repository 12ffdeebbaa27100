package node

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
)

// kafka-reassign-partitions requests a log dir before the broker has the replica, and retries only on
// REPLICA_NOT_AVAILABLE.
func TestMoveOfAbsentReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, config.Map{"log.dirs": "/data,/new"})
		adm := kadm.NewClient(s.client())
		if _, err := adm.CreateTopic(testContext(t), 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		known := func(*metadata.Partition) bool { return true }
		other := s.awaitPartition(0, "t", 0, "known", known).Replicas[0]%3 + 1
		s.awaitPartition(s.indexOf(other), "t", 0, "known", known)
		var moves kadm.AlterReplicaLogDirsReq
		moves.Add("/new", kadm.TopicsSet{"t": {-1: {}, 0: {}, 1: {}}})
		moved, err := adm.AlterBrokerReplicaLogDirs(testContext(t), int32(other), moves)
		if err != nil {
			t.Fatal(err)
		}
		for partition, want := range map[int32]error{
			-1: kerr.UnknownTopicOrPartition, 0: kerr.ReplicaNotAvailable, 1: kerr.UnknownTopicOrPartition,
		} {
			if got := moved["t"][partition].Err; !errors.Is(got, want) {
				t.Errorf("partition %d: %v, want %v", partition, got, want)
			}
		}
	})
}
