package interop

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// admin calls f with an admin client.
func admin(t *testing.T, f func(adm *kadm.Client)) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(target(t).Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	f(kadm.NewClient(cl))
}

// openTransaction begins a transaction and writes n records to partition 0. The client is closed when the test ends.
func openTransaction(t *testing.T, id, topic string, n int) *kgo.Client {
	t.Helper()
	// Several tools start while it is open. On a busy machine they outlast the client's default of 40 s.
	cl, err := franzTransactions{target(t).Addr}.producer(id, kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	var recs []*kgo.Record
	for i := range n {
		recs = append(recs, &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "open-%d", i)})
	}
	if err := cl.ProduceSync(t.Context(), recs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return cl
}

func transactionsTool(t *testing.T, args ...string) string {
	t.Helper()
	return tool(t, "", "transactions", append([]string{"--bootstrap-server", target(t).Addr},
		args...)...)
}

// TestTransactionTools inspects an open transaction and force-terminates it.
func TestTransactionTools(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, 2)
	id := topicName(t) + "-id"
	cl := openTransaction(t, id, topic, 3)
	pid, _, err := cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	producer := strconv.FormatInt(pid, 10)

	expectRow(t, transactionsTool(t, "list"), id, inCluster("1"), producer, "Ongoing")
	expectRow(t, transactionsTool(t, "list", "--transactional-id-pattern", id+".*"), id, inCluster("1"), producer,
		"Ongoing")
	expectAbsent(t, transactionsTool(t, "list", "--duration-filter", "3600000"), id)
	expectRow(t, transactionsTool(t, "describe", "--transactional-id", id), inCluster("1"), id, producer, "*",
		"Ongoing", "*", "*", "*", topic+"-0")
	expectRow(t, transactionsTool(t, "describe-producers", "--topic", topic, "--partition", "0"),
		producer, "*", "*", "2", "*", "0")
	expectAbsent(t, transactionsTool(t, "find-hanging", "--broker-id", "1", "--max-transaction-timeout",
		"0"), topic)

	transactionsTool(t, "forceTerminateTransaction", "--transactionalId", id)
	// The tool sends InitProducerId, which leaves the state Empty.
	expectRow(t, transactionsTool(t, "list"), id, inCluster("1"), producer, "Empty")
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("commit of a terminated transaction succeeded")
	}
	if err := (franzTransactions{target(t).Addr}).transact(id, topic, "next", 2,
		"commit"); err != nil {
		t.Error(err)
	}
}

// TestHangingTransaction finds and aborts a transaction that its coordinator does not know about.
func TestHangingTransaction(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, 1)
	pid, epoch := createHangingTransaction(t, topic)
	producer := strconv.FormatInt(pid, 10)
	hanging := func() string {
		t.Helper()
		return transactionsTool(t, "find-hanging", "--broker-id", "1", "--topic", topic,
			"--max-transaction-timeout", "0")
	}
	expectRow(t, hanging(), topic, "0", producer, strconv.Itoa(int(epoch)), "*", "0")
	if stable := lastStableOffset(t, topic); stable != 0 {
		t.Errorf("last stable offset %d before, want 0", stable)
	}
	transactionsTool(t, "abort", "--topic", topic, "--partition", "0", "--start-offset", "0")
	expectAbsent(t, hanging(), topic)
	expectRow(t, transactionsTool(t, "describe-producers", "--topic", topic, "--partition", "0"),
		producer, "*", "*", "*", "*", "None")
	if stable := lastStableOffset(t, topic); stable != 3 { // two records and a marker
		t.Errorf("last stable offset %d after, want 3", stable)
	}
}

func expectAbsent(t *testing.T, out, word string) {
	t.Helper()
	if strings.Contains(out, word) {
		t.Errorf("%q is in:\n%s", word, out)
	}
}

// createHangingTransaction writes two transactional records to a partition that was never added to the transaction,
// with verification disabled. It returns the producer ID and epoch.
func createHangingTransaction(t *testing.T, topic string) (pid int64, epoch int16) {
	t.Helper()
	id := topicName(t) + "-id"
	if err := (franzTransactions{target(t).Addr}).transact(id, newTopic(t, 2), "other", 2,
		"commit"); err != nil {
		t.Fatal(err)
	}
	cl, err := franzTransactions{target(t).Addr}.producer(id)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if pid, epoch, err = cl.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	setPartitionVerification(t, "false")
	defer setPartitionVerification(t, "true")
	b := wire.Values(0, baseTime.UnixMilli(), []byte("lost-0"), []byte("lost-1"))
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = pid, epoch, 0
	b.Attributes = 1 << 4 // transactional
	req := wire.ProduceRequest(9, -1, topic, 0, b.Encode())
	req.TransactionID = &id
	resp, err := dialLeader(t, topic, 0).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(
		resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode); err != nil {
		t.Fatal(err)
	}
	return pid, epoch
}

// setPartitionVerification sets whether brokers verify that a partition belongs to its producer's transaction.
func setPartitionVerification(t *testing.T, value string) {
	t.Helper()
	admin(t, func(adm *kadm.Client) {
		res, err := adm.AlterBrokerConfigs(context.Background(), []kadm.AlterConfig{
			{Op: kadm.SetConfig, Name: "transaction.partition.verification.enable", Value: &value},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := res[0].Err; err != nil {
			t.Fatal(err, res[0].ErrMessage)
		}
		retryFor(t, groupTimeout, func() error {
			known := 0
			for id := range 1 + len(shared.others) {
				got, err := adm.DescribeBrokerConfigs(context.Background(), int32(id+1))
				if err != nil {
					return err
				}
				for _, c := range got[0].Configs {
					if c.Key == "transaction.partition.verification.enable" && c.MaybeValue() == value {
						known++
					}
				}
			}
			if known <= len(shared.others) {
				return fmt.Errorf("not every broker knows yet that verification is %s", value)
			}
			return nil
		})
	})
}

// lastStableOffset returns partition 0's last stable offset.
func lastStableOffset(t *testing.T, topic string) (offset int64) {
	t.Helper()
	admin(t, func(adm *kadm.Client) {
		offsets, err := adm.ListCommittedOffsets(t.Context(), topic)
		if err != nil {
			t.Fatal(err)
		}
		o, ok := offsets.Lookup(topic, 0)
		if !ok || o.Err != nil {
			t.Fatal(o.Err)
		}
		offset = o.Offset
	})
	return offset
}

// TestConsoleIsolation reads a topic with an aborted and an open transaction by both isolation
// levels.
func TestConsoleIsolation(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, 2)
	tx := franzTransactions{target(t).Addr}
	for _, step := range [][2]string{{"first", "commit"}, {"lost", "abort"}, {"second", "commit"}} {
		if err := tx.transact(topic+"-id", topic, step[0], 4, step[1]); err != nil {
			t.Fatal(err)
		}
	}
	openTransaction(t, topic+"-open", topic, 2)
	read := func(level string, n int) string {
		t.Helper()
		return tool(t, "", "console-consumer", "--bootstrap-server", target(t).Addr, "--topic",
			topic, "--partition", "0",
			"--offset", "earliest", "--isolation-level", level, "--max-messages", strconv.Itoa(n),
			"--timeout-ms", "30000")
	}
	all := "first-0\nfirst-2\nlost-0\nlost-2\nsecond-0\nsecond-2\nopen-0\nopen-1\n"
	if got := read("read_uncommitted", 8); got != all {
		t.Errorf("read_uncommitted: %q, want %q", got, all)
	}
	if got, want := read("read_committed", 4),
		"first-0\nfirst-2\nsecond-0\nsecond-2\n"; got != want {
		t.Errorf("read_committed: %q, want %q", got, want)
	}
	// Six records and three markers precede the open transaction.
	if stable := lastStableOffset(t, topic); stable != 9 {
		t.Errorf("last stable offset %d, want 9", stable)
	}
}
