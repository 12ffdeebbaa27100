package interop

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

var kills = flag.Int("kills", 3, "number of broker kills in TestKills, one every ten seconds; more than 3 enables the long workloads")

// workload is an application that runs while brokers are killed. It runs until ctx ends, finishes its pending work,
// and verifies the result. It calls started once its first records have been consumed.
type workload func(ctx context.Context, t *testing.T, addrs string, started func()) (result string)

var workloads = map[string]workload{
	"java":                  writeAndRead(javaContinuous{}, true),
	"franz-go":              writeAndRead(franzContinuous{}, true),
	"sarama":                writeAndRead(saramaContinuous{idempotent: true}, true),
	"franz-go-transactions": transactions(franzContinuous{}, franzTransactionsOf),
	"sarama-transactions":   transactions(saramaContinuous{}, saramaTransactionsOf),
	"streams":               countWords,
	"streams-protocol":      countWordsWithStreamsProtocol,
}

// longWorkloads run only if -kills is above 3.
var longWorkloads = map[string]workload{
	"sarama-plain":      writeAndRead(saramaContinuous{}, false),
	"java-transactions": transactions(javaContinuous{}, javaTransactions),
	"connect":           connectAndMirror,
}

// TestKills runs applications against three brokers with replication factor 3, while one broker is killed and
// restarted every ten seconds. Each kill waits until all replicas are in the ISR.
func TestKills(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "jocko-kills-")
	if err != nil {
		t.Fatal(err)
	}
	all, err := brokers.StartCluster(t.Context(), kind(), 3, brokers.Options{
		Dir: dir, Heap: "512m",
		Config: map[string]string{
			"default.replication.factor": "3", "min.insync.replicas": "2",
			"group.streams.min.heartbeat.interval.ms": "500", "group.streams.heartbeat.interval.ms": "500",
			"group.streams.min.session.timeout.ms": "6000", "group.streams.session.timeout.ms": "6000",
			"group.streams.num.standby.replicas": "1",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	var addrs []string
	for _, b := range all {
		addrs = append(addrs, b.Addr)
	}
	t.Cleanup(func() {
		for _, b := range all {
			b.Kill()
		}
		if t.Failed() {
			t.Log("broker directories kept in:", dir)
			return
		}
		os.RemoveAll(dir)
	})
	ctx, stop := context.WithCancel(context.Background())
	var begin, working sync.WaitGroup
	defer working.Wait()
	defer stop()
	if *kills > 3 {
		maps.Copy(workloads, longWorkloads)
	}
	for name, work := range workloads {
		begin.Add(1)
		started := sync.OnceFunc(begin.Done)
		working.Go(func() {
			defer started()
			t.Run(name, func(t *testing.T) { t.Log(work(ctx, t, strings.Join(addrs, ","), started)) })
		})
	}
	begin.Wait()
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for i := range *kills {
		<-tick.C
		awaitFullISR(t, addrs)
		b := all[i%len(all)]
		b.Kill()
		if i%2 == 1 { // the other kills restart before the failure is detected
			time.Sleep(3 * time.Second)
		}
		if err := b.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	<-tick.C
	awaitFullISR(t, addrs)
}

// awaitFullISR waits until all replicas of all partitions are in the ISR.
func awaitFullISR(t *testing.T, addrs []string) {
	t.Helper()
	adm := kadm.NewClient(clientOf(t, strings.Join(addrs, ",")))
	retryFor(t, 2*time.Minute, func() error {
		topics, err := adm.ListTopicsWithInternal(t.Context())
		if err != nil {
			return err
		}
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				if p.Err != nil || len(p.ISR) < len(addrs) {
					return fmt.Errorf("%s/%d: ISR is %v, %w", p.Topic, p.Partition, p.ISR, p.Err)
				}
			}
		}
		return nil
	})
}

// newReplicatedTopic creates a topic with the cluster's default replication factor.
func newReplicatedTopic(t *testing.T, addrs string, partitions int32) string {
	t.Helper()
	name := topicName(t)
	retryFor(t, time.Minute, func() error {
		_, err := kadm.NewClient(clientOf(t, addrs)).CreateTopic(t.Context(), partitions, -1, nil, name)
		return err
	})
	return name
}

// readTopic returns all records of a topic, in order within each partition.
func readTopic(t *testing.T, addrs, topic string, level kgo.IsolationLevel) map[int32][]*kgo.Record {
	t.Helper()
	cl := clientOf(t, addrs, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	remaining := make(map[int32]int64)
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			remaining[o.Partition] = o.Offset
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log := make(map[int32][]*kgo.Record)
	for len(remaining) > 0 {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%s: unread partitions and their end offsets: %v: %v", topic, remaining, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				log[r.Partition] = append(log[r.Partition], r)
			}
			if r.Offset+1 >= remaining[r.Partition] {
				delete(remaining, r.Partition)
			}
		})
	}
	return log
}
