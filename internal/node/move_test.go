package node

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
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

// A move that a restart interrupted catches up before the broker has registered. It must not fail and back off.
func TestMoveResumesAtStartup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rateKey = "replica.alter.log.dirs.io.max.bytes.per.second"
		s := runCluster(t, 3, config.Map{"log.dirs": "/data,/new", rateKey: "1000"})
		cl := s.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(testContext(t), 1, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		isIn := func(dir string) bool {
			_, err := s.disks[0].Stat(dir + "/t-0")
			return err == nil
		}
		destination := "/new"
		if isIn(destination) {
			destination = "/data"
		}
		var moves kadm.AlterReplicaLogDirsReq
		moves.Add(destination, kadm.TopicsSet{"t": {0: {}}})
		if _, err := adm.AlterBrokerReplicaLogDirs(testContext(t), int32(s.nodes[0].store.Self()), moves); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if isIn(destination) {
			t.Fatal("the move ended before the restart")
		}
		s.kill(0, vfs.Written, 0)
		delete(s.conf, rateKey)
		s.start(0)
		s.ready(0)
		time.Sleep(time.Second)
		if !isIn(destination) {
			t.Error("the move has not ended a second after the restart")
		}
	})
}
