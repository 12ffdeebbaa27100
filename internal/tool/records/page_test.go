package records_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// written is a record that the test produced.
type written struct {
	*kgo.Record
	aborted bool
}

// startTopic starts a broker with the topic "t" and returns a producer for it.
func startTopic(t *testing.T, partitions int32, opts ...kgo.Opt) client.Client {
	t.Helper()
	opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"))
	adm, err := client.Open(t.Context(), client.Options{
		Seeds: []string{jockotest.Start(t).Addr()}, Timeout: time.Minute, Name: "jocko-test", Version: "1",
	}, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(adm.Close)
	if _, err := adm.CreateTopic(t.Context(), partitions, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	return adm
}

// writeTransactions writes records of varied sizes with ascending timestamps, and aborts some of them.
func writeTransactions(t *testing.T, adm client.Client, random *rand.Rand, partitions int32) (ledger []written) {
	began := time.Now().Add(30 * time.Minute) // after the markers, which a search by time also finds
	for range 30 {
		var records []*kgo.Record
		aborted := random.IntN(4) == 0
		for range 1 + random.IntN(40) {
			r := &kgo.Record{
				Partition: random.Int32N(partitions), Timestamp: began.Add(time.Duration(len(ledger)) * time.Second),
				Value: fmt.Appendf(nil, "%d %s", len(ledger), strings.Repeat("x", 1<<random.IntN(14))),
			}
			records, ledger = append(records, r), append(ledger, written{r, aborted})
		}
		if err := adm.Wire.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := adm.Wire.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := adm.Wire.EndTransaction(t.Context(), kgo.TransactionEndTry(!aborted)); err != nil {
			t.Fatal(err)
		}
	}
	// The markers of the last transaction are written after it ends.
	for ; ; time.Sleep(10 * time.Millisecond) {
		found, _, err := client.DescribeTransactions(t.Context(), adm, []string{"writer"})
		if err != nil {
			t.Fatal(err)
		} else if strings.HasPrefix(found[0].State, "Complete") {
			return ledger
		}
	}
}

// Whatever the direction, filter and limits, the pages hold each selected record once, in partition order.
func TestReadPageMatchesLedger(t *testing.T) {
	const partitions = 5
	random := rand.New(rand.NewPCG(1, 2))
	adm := startTopic(t, partitions, kgo.TransactionalID("writer"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	ledger := writeTransactions(t, adm, random, partitions)
	states := map[[2]int64]records.TransactionState{} // by partition and offset
	for _, r := range ledger {
		state := records.TransactionCommitted
		if r.aborted {
			state = records.TransactionAborted
		}
		states[[2]int64{int64(r.Partition), r.Offset}] = state
	}
	for range tier.Size(15, 60) {
		at, suffix := ledger[random.IntN(len(ledger))], []byte([]string{"", "7 x", "99 x"}[random.IntN(3)])
		q := records.PageQuery{
			Selection: records.Selection{
				Topic: "t", Committed: random.IntN(2) == 0, Limit: 7 << random.IntN(5), MaxBytes: 1 << (10 + random.IntN(16)),
				MaxTime: time.Minute,
				Match:   func(_ context.Context, r *records.Record) (bool, error) { return bytes.Contains(r.Value, suffix), nil },
			},
			Start: []records.Start{
				{At: client.AtLatest}, {At: client.AtEarliest}, {At: at.Offset, Absolute: true}, {At: at.Timestamp.UnixMilli()},
			}[random.IntN(4)],
		}
		var want, got [partitions][]int64
		for _, r := range ledger {
			reached := q.Start.Absolute && r.Offset >= q.Start.At || !q.Start.Absolute && r.Timestamp.UnixMilli() >= q.Start.At
			if reached && bytes.Contains(r.Value, suffix) && !(q.Committed && r.aborted) {
				want[r.Partition] = append(want[r.Partition], r.Offset)
			}
		}
		for pages := 0; pages == 0 || len(q.Remaining) > 0; pages++ {
			page, err := records.ReadPage(t.Context(), adm, q)
			if err != nil || len(page.Warnings)+len(page.Unavailable) > 0 || len(page.Records) > q.Limit || pages > 2*len(ledger) {
				t.Fatalf("page %d of %+v: %+v, %v", pages, q, page, err)
			}
			for _, r := range page.Records {
				got[r.Partition()] = append(got[r.Partition()], r.Offset)
				if state := states[[2]int64{int64(r.Partition()), r.Offset}]; r.Transaction != state {
					t.Fatalf("%s is %s, want %s", r.Position(), r.Transaction, state)
				}
			}
			q.Remaining = page.Remaining
		}
		for p := range partitions {
			if q.Start.At == client.AtLatest {
				slices.Reverse(want[p])
			}
			if !slices.Equal(got[p], want[p]) {
				t.Fatalf("partition %d of %+v:\ngot  %v\nwant %v", p, q, got[p], want[p])
			}
		}
	}

	// The first page holds the newest records of the whole topic.
	page, err := records.ReadPage(t.Context(), adm, records.PageQuery{
		Selection: records.Selection{Topic: "t", Limit: 50, MaxBytes: 1 << 30, MaxTime: time.Minute},
		Start:     records.Start{At: client.AtLatest},
	})
	if err != nil || len(page.Records) != 50 {
		t.Fatalf("got %+v, %v", page, err)
	}
	for i, r := range page.Records {
		if want := ledger[len(ledger)-1-i]; !bytes.Equal(r.Value, want.Value) {
			t.Fatalf("record %d is %.10s, want %.10s", i, r.Value, want.Value)
		}
	}
}

// A search stops near its byte limit, and a batch above the client's decompression limit affects no other.
func TestReadPageLimits(t *testing.T) {
	adm := startTopic(t, 2, kgo.MaxDecompressBatchBytes(500_000), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	produce := func(partition int32, size int) {
		if err := adm.Wire.ProduceSync(t.Context(), &kgo.Record{Partition: partition, Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for range 100 {
		produce(0, 100_000)
	}
	for _, size := range []int{1, 900_000, 1} {
		produce(1, size)
	}
	for _, at := range []int64{client.AtEarliest, client.AtLatest} {
		q := records.PageQuery{
			Selection: records.Selection{Topic: "t", Limit: 200, MaxBytes: 1 << 30, MaxTime: time.Minute},
			Start:     records.Start{At: at},
		}
		page, err := records.ReadPage(t.Context(), adm, q)
		if err != nil || len(page.Records) != 102 || len(page.Warnings) != 1 || len(page.Remaining) != 0 {
			t.Fatalf("got %+v, %v", page, err)
		}
		q.MaxBytes = 1_000_000
		q.Match = func(context.Context, *records.Record) (bool, error) { return false, nil }
		if page, err = records.ReadPage(t.Context(), adm, q); err != nil || !page.LimitReached || page.Scanned > 13 {
			t.Errorf("got %+v, %v", page, err)
		}
	}
}

// The byte limit also holds if many partitions have large records.
func TestReadPageOfLargeRecords(t *testing.T) {
	const partitions, size = 20, 300_000
	adm := startTopic(t, partitions, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range int32(5 * partitions) {
		if err := adm.Wire.ProduceSync(t.Context(), &kgo.Record{Partition: i % partitions, Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	page, err := records.ReadPage(t.Context(), adm, records.PageQuery{
		Selection: records.Selection{Topic: "t", Limit: 50, MaxBytes: 5 * size, MaxTime: time.Minute},
		Start:     records.Start{At: client.AtLatest},
	})
	if err != nil || page.Bytes > 7*size || len(page.Records) < 4 {
		t.Fatalf("read %d records in %d bytes: %v", len(page.Records), page.Bytes, err)
	}
}
