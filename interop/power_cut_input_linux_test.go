package interop

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// One in largeRecordOdds records has largeRecordBytes of padding, because a broker may flush large batches differently from
	// small ones. Streams copies the padding to the records that it derives, so transactions have large batches too.
	largeRecordOdds  = 100
	largeRecordBytes = 80 << 10
)

// numberedInput is an idempotent producer with acks=all that keeps writing to a word count's input. Each record has one word as
// its key and its value, and its number as the first header.
type numberedInput struct {
	t            *testing.T
	addrs, topic string
	// stop returns when each record has been acknowledged or has failed.
	stop func()

	mu    sync.Mutex
	acked map[int]position // by the record's number
	// newest has the timestamp of the last acknowledged record of each partition.
	newest [wordPartitions]time.Time
}

// startNumberedInput writes a record every sendInterval, up to maxRows, to a topic with wordPartitions partitions.
func startNumberedInput(t *testing.T, addrs, topic string) *numberedInput {
	in := &numberedInput{t: t, addrs: addrs, topic: topic, acked: map[int]position{}}
	cl := clientOf(t, addrs, retryEOF, kgo.DefaultProduceTopic(topic), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(maxRows),
		// The default backoffs would leave the restarted brokers without load for seconds.
		kgo.MetadataMinAge(250*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
	ctx, cancel := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		tick := time.NewTicker(sendInterval)
		defer tick.Stop()
		for number := 0; number < maxRows && ctx.Err() == nil; number++ {
			in.send(cl, number)
			<-tick.C
		}
	})
	t.Cleanup(sending.Wait)
	in.stop = func() {
		cancel()
		sending.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := cl.Flush(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return in
}

func (in *numberedInput) send(cl *kgo.Client, number int) {
	word := fmt.Append(nil, "word-", rand.IntN(distinctWords))
	record := &kgo.Record{
		Partition: int32(number % wordPartitions), Key: word, Value: word,
		Headers: []kgo.RecordHeader{{Key: "number", Value: fmt.Append(nil, number)}},
	}
	if rand.IntN(largeRecordOdds) == 0 {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: "padding", Value: fmt.Appendf(nil, "%*d", largeRecordBytes, number)})
	}
	cl.Produce(in.t.Context(), record, func(r *kgo.Record, err error) {
		if err != nil { // The topic may or may not have a record that failed.
			return
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		in.acked[number] = position{r.Partition, r.Offset}
		in.newest[r.Partition] = r.Timestamp
	})
}

// awaitAcknowledgements waits until each partition has acknowledged a record that was sent after the call.
func (in *numberedInput) awaitAcknowledgements() {
	in.t.Helper()
	began := time.Now()
	retryFor(in.t, time.Minute, func() error {
		in.mu.Lock()
		defer in.mu.Unlock()
		for partition, newest := range in.newest {
			if newest.Before(began) {
				return fmt.Errorf("partition %d of the input has acknowledged no new record", partition)
			}
		}
		return nil
	})
}

// checkStored ends the test unless the topic has each acknowledged record at its offset, and no record twice. It returns the number
// of stored records, in total and for each word.
func (in *numberedInput) checkStored() (total int, byWord map[string]int) {
	t := in.t
	t.Helper()
	in.mu.Lock()
	acked := maps.Clone(in.acked)
	in.mu.Unlock()

	stored, byWord := map[int]position{}, map[string]int{}
	for partition, records := range readTopic(t, in.addrs, in.topic, kgo.ReadCommitted()) {
		for _, r := range records {
			number, err := strconv.Atoi(string(r.Headers[0].Value))
			if err != nil {
				t.Fatal(err)
			}
			at := position{partition, r.Offset}
			if first, isDuplicate := stored[number]; isDuplicate {
				t.Fatalf("the input has record %d at %+v and at %+v", number, first, at)
			}
			stored[number] = at
			byWord[string(r.Key)]++
		}
	}
	var lost []position
	for number, want := range acked {
		if got, isStored := stored[number]; !isStored || got != want {
			lost = append(lost, want)
		}
	}
	if len(lost) > 0 {
		t.Fatalf("the input lacks %d of %d acknowledged records, such as the one at %+v", len(lost), len(acked), lost[0])
	}
	return len(stored), byWord
}
