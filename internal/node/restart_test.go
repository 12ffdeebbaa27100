package node

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

const (
	restartGroups     = 48
	restartPartitions = 30
	restartIDs        = 40
)

// A node that coordinates groups and transactions in many partitions has the same state after each restart.
func TestRestartPreservesCoordinatorState(t *testing.T) {
	for _, procs := range []int{2, 8} {
		t.Run(fmt.Sprint("GOMAXPROCS=", procs), func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
			env := Env{FS: vfs.NewVolatile()}
			n := run(t, env, nil)
			cl := client(t, n)
			if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), restartPartitions, 1, nil,
				"t"); err != nil {
				t.Fatal(err)
			}
			runParallel(restartGroups, func(g int) { commitRounds(t, cl, g) })
			ids := make([]string, restartIDs) // the expected description of each
			runParallel(restartIDs, func(i int) { ids[i] = beginTransaction(t, cl, i) })
			runParallel(restartIDs, func(i int) { checkTransaction(t, cl, i, ids[i]) })
			for range 4 {
				if err := n.Stop(); err != nil {
					t.Fatal(err)
				}
				n = run(t, env, nil)
				cl := client(t, n)
				runParallel(restartGroups, func(g int) { checkCommitted(t, cl, g) })
				runParallel(restartIDs, func(i int) { checkTransaction(t, cl, i, ids[i]) })
			}
		})
	}
}

// runParallel calls f concurrently for 0 to n-1.
func runParallel(n int, f func(int)) {
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { f(i) })
	}
	wg.Wait()
}

func restartOffset(group, partition int) (offset int64, metadata string) {
	return int64(1000*group + partition), fmt.Sprintf("%d/%d %s", group, partition,
		strings.Repeat("m", 1500))
}

// commitRounds commits several rounds of offsets, ending with those of restartOffset.
func commitRounds(t *testing.T, cl *kgo.Client, group int) {
	for round := range int64(4) {
		offsets := make(kadm.Offsets)
		for p := range restartPartitions {
			at, metadata := restartOffset(group, p)
			offsets.Add(kadm.Offset{
				Topic: "t", Partition: int32(p), At: at - 3 + round,
				LeaderEpoch: -1, Metadata: metadata,
			})
		}
		if err := kadm.NewClient(cl).CommitAllOffsets(testContext(t), fmt.Sprint("g", group),
			offsets); err != nil {
			t.Error(err)
		}
	}
}

func checkCommitted(t *testing.T, cl *kgo.Client, group int) {
	got, err := kadm.NewClient(cl).FetchOffsets(testContext(t), fmt.Sprint("g", group))
	if err != nil {
		t.Errorf("group %d: %v", group, err)
	}
	for p := range restartPartitions {
		at, metadata := restartOffset(group, p)
		if o, ok := got.Lookup("t", int32(p)); !ok || o.Err != nil || o.At != at ||
			o.Metadata != metadata {
			t.Errorf("group %d, partition %d: committed %d, fetched %d", group, p, at, o.At)
			return
		}
	}
}

// beginTransaction initializes a transactional ID and, if i is even, adds a partition. It returns the expected
// description.
func beginTransaction(t *testing.T, cl *kgo.Client, i int) string {
	id := fmt.Sprint("id", i)
	rq := kmsg.NewPtrInitProducerIDRequest()
	rq.TransactionalID, rq.TransactionTimeoutMillis = &id, 600_000
	rsp, err := rq.RequestWith(testContext(t), cl)
	if err == nil {
		err = kerr.ErrorForCode(rsp.ErrorCode)
	}
	if err != nil {
		t.Error(err)
		return ""
	}
	if i%2 > 0 {
		return fmt.Sprint(rsp.ProducerID, rsp.ProducerEpoch, " Empty")
	}
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch = id, rsp.ProducerID, rsp.ProducerEpoch
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic, topic.Partitions = "t", []int32{int32(i % restartPartitions)}
	add.Topics = append(add.Topics, topic)
	added, err := add.RequestWith(testContext(t), cl)
	if err == nil {
		err = kerr.ErrorForCode(added.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		t.Error(err)
	}
	return fmt.Sprint(rsp.ProducerID, rsp.ProducerEpoch, " Ongoing t", i%restartPartitions)
}

func checkTransaction(t *testing.T, cl *kgo.Client, i int, want string) {
	id := fmt.Sprint("id", i)
	d, err := kadm.NewClient(cl).DescribeTransactions(testContext(t), id)
	if err != nil || d[id].Err != nil {
		t.Errorf("%s: %v, %v", id, err, d[id].Err)
		return
	}
	got := fmt.Sprint(d[id].ProducerID, d[id].ProducerEpoch, " ", d[id].State)
	for _, p := range d[id].Topics.Sorted() {
		got += fmt.Sprint(" ", p.Topic, p.Partitions[0])
	}
	if got != want {
		t.Errorf("%s changed from %q to %q", id, want, got)
	}
}
