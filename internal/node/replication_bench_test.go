package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/ports"
)

// BenchmarkReplicated produces records of 1 KiB to a topic of three replicas, with acks=all.
func BenchmarkReplicated(b *testing.B) {
	cl := client(b, runThreeNodes(b)[0], kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(50_000), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(b), 6, 3, nil, "t"); err != nil {
		b.Fatal(err)
	}
	produceTimed(b, cl, 1024)
}

// BenchmarkSlowFollower shows how replication between two brokers scales with num.replica.fetchers on a machine with few
// CPUs. Each of the follower's writes takes as long as it would at 5 MB/s, which stands for a CPU that is fully used.
func BenchmarkSlowFollower(b *testing.B) {
	const followerRate, partitions, recordBytes = 5_000_000, 24, 100_000
	slowWrites := func(op vfs.Op) error {
		if op.Kind == vfs.OpWriteAt && strings.Contains(op.Path, "/t-") {
			time.Sleep(time.Duration(op.Len) * time.Second / followerRate)
		}
		return nil
	}
	for _, fetchers := range []string{"1", "4", "8"} {
		b.Run("fetchers="+fetchers, func(b *testing.B) {
			gossip := []string{ports.FreeAddr(b), ports.FreeAddr(b)}
			var nodes []*runningNode
			for i, fsys := range []vfs.FS{vfs.NewMem(), vfs.NewFault(vfs.NewMem(), slowWrites)} {
				nodes = append(nodes, launch(b, Env{FS: fsys}, config.Map{
					"node.id": fmt.Sprint(i + 1), "serf.listener": gossip[i], "cluster.bootstrap.expect": "2",
					"cluster.join": strings.Join(gossip, ","), "num.replica.fetchers": fetchers,
				}))
			}
			for _, n := range nodes {
				n.awaitReady(b)
			}
			cl := client(b, nodes[0], kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(20*partitions),
				kgo.ProducerBatchMaxBytes(2*recordBytes), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
			topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
			for i := range int32(partitions) {
				topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: []int32{1, 2}})
			}
			if _, err := cl.Request(b.Context(), &kmsg.CreateTopicsRequest{TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}); err != nil {
				b.Fatal(err)
			}
			produceTimed(b, cl, recordBytes)
		})
	}
}

// produceTimed measures the time until b.N records of one size are acknowledged by the topic "t".
func produceTimed(b *testing.B, cl *kgo.Client, recordBytes int) {
	value := make([]byte, recordBytes)
	b.SetBytes(int64(recordBytes))
	b.ResetTimer()
	for range b.N { // Unlike b.Loop, this lets the time of Flush count.
		cl.Produce(b.Context(), &kgo.Record{Topic: "t", Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	if err := cl.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.StopTimer()
}
