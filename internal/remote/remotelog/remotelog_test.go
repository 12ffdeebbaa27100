package remotelog

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/test/tier"
)

// Package remote tests what clients read. These tests cover the cache, with a store that has latency.

const (
	latency   = 50 * time.Millisecond
	batchSize = 250 << 10
)

// A distantStore delays each read.
type distantStore struct {
	bucket.Store
	latency, gets atomic.Int64
}

func (s *distantStore) wait(ctx context.Context) error {
	select {
	case <-time.After(time.Duration(s.latency.Load())):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (s *distantStore) GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error) {
	if err := s.wait(ctx); err != nil {
		return nil, err
	}
	s.gets.Add(1)
	return s.Store.GetRange(ctx, key, position, size)
}

func (s *distantStore) List(ctx context.Context, dir, after string) iter.Seq2[bucket.Entry, error] {
	_ = s.wait(ctx) // the listing fails too
	return s.Store.List(ctx, dir, after)
}

type fixture struct {
	t         *testing.T
	store     *distantStore
	reader    *Reader
	partition *Partition
}

// withChain runs a test on objects whose blocks have one offset each.
func withChain(t *testing.T, objects, blocks int, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		direct, err := bucket.Open("file:///bucket", bucket.Options{FS: vfs.NewMem(), Create: true})
		if err != nil {
			t.Fatal(err)
		}
		f := &fixture{t: t, store: &distantStore{Store: direct}, partition: &Partition{
			ID: archive.ChainID{Backup: "b", Topic: protocol.UUID{1}}, Chain: archive.NewChain(0, 0),
		}}
		for range objects {
			f.upload(blocks)
		}
		f.store.latency.Store(int64(latency))
		f.reader = New(func() (bucket.Store, error) { return f.store, nil }, 0, slog.New(slog.DiscardHandler))
		defer f.reader.Close()
		test(f)
	})
}

func (f *fixture) upload(blocks int) {
	c := &f.partition.Chain
	o := archive.Object{Chain: f.partition.ID, First: c.End, End: c.End + int64(blocks), ID: c.End + 1, Previous: c.LastObject}
	builder := record.NewBuilder(record.None, 0)
	builder.Append(0, nil, make([]byte, batchSize))
	batch := builder.Build()
	var index archive.Index
	var body []byte
	for offset := o.First; offset < o.End; offset++ {
		batch.SetBaseOffset(record.Offset(offset))
		block := append(make([]byte, archive.BlockHeaderSize), batch...)
		o.SealBlock(block, offset, offset+1)
		body = append(body, block...)
		index.Blocks = append(index.Blocks, archive.Block{Next: offset + 1, Size: int32(len(batch))})
	}
	body = append(body, o.EncodeIndex(&index)...)
	if err := f.store.Put(f.t.Context(), o.Key(), int64(len(body)), func() io.Reader { return bytes.NewReader(body) }); err != nil {
		f.t.Fatal(err)
	}
	*c = c.Extend(archive.NewLink(o, &index))
}

// consume reads like a fetch that waits for its watch, and checks the budget meanwhile.
func (f *fixture) consume(from, to int64) error {
	woken := make(signal, 1)
	for from < to {
		res, err := f.reader.Read(nil, f.partition, Query{Offset: from, Until: f.partition.Chain.End, MaxBytes: batchSize, MinOne: true}, woken)
		if err != nil {
			return err
		}
		f.reader.mu.Lock()
		if used := f.reader.blocks.used; used > f.reader.blockBudget {
			f.t.Errorf("the blocks take %d bytes", used)
		}
		f.reader.mu.Unlock()
		if res.Bytes == 0 {
			select {
			case <-woken:
			case <-time.After(500 * time.Millisecond):
			}
			continue
		}
		if got := record.Batch(res.Records[0].Bytes).BaseOffset(); int64(got) != from {
			f.t.Errorf("got offset %d, want %d", got, from)
		}
		res.Records.Unpin()
		from = res.Next
	}
	return nil
}

func (f *fixture) expectWithin(limit time.Duration, run func() error) {
	f.t.Helper()
	began := time.Now()
	if err := run(); err != nil || time.Since(began) > limit {
		f.t.Fatalf("took %v, want at most %v: %v", time.Since(began), limit, err)
	}
}

func TestOneRecordCostsFewRequests(t *testing.T) {
	withChain(t, 3, 40, func(f *fixture) {
		f.expectWithin(4*latency, func() error { return f.consume(50, 51) })
		time.Sleep(time.Second)
		if got := f.reader.DownloadedBytes.Load(); got > 2*minRangeBytes {
			t.Errorf("downloaded %d bytes", got)
		}
		time.Sleep(metadataIdleTime + time.Second)
		if f.reader.timer != nil || f.reader.blocks.used+f.reader.metadata.used != 0 {
			t.Errorf("an idle reader keeps %d entries", len(f.reader.entries))
		}
	})
}

func TestReadingAheadHidesTheLatency(t *testing.T) {
	for _, shape := range [][2]int{{4, 100}, {400, 1}} {
		withChain(t, shape[0], shape[1], func(f *fixture) {
			f.expectWithin(50*latency, func() error { return f.consume(0, 400) })
		})
	}
}

// Their first requests alone exceed the budget.
func TestManyConsumersShareTheBudget(t *testing.T) {
	const consumers, length = 100, 8
	withChain(t, consumers, length, func(f *fixture) {
		f.expectWithin(15*latency, func() error {
			errs := make([]error, consumers)
			var wg sync.WaitGroup
			for i := range int64(consumers) {
				wg.Go(func() { errs[i] = f.consume(i*length, (i+1)*length) })
				// The consumers start in offset order, so that the first outline serves all of them. Otherwise the scheduler would
				// decide how often a consumer at a lower offset has to list the chain again.
				synctest.Wait()
			}
			wg.Wait()
			return errors.Join(errs...)
		})
		if got, want := f.reader.DownloadedBytes.Load(), int64(consumers*length*batchSize); got > want*5/4 {
			t.Errorf("downloaded %d bytes to serve %d", got, want)
		}
	})
}

func TestStalledDownloadIsAFaultUntilItArrives(t *testing.T) {
	withChain(t, 1, 1, func(f *fixture) {
		f.store.latency.Store(int64(8 * time.Second))
		if err := f.consume(0, 1); !errors.Is(err, errSlow) || len(f.reader.Faults()) != 1 {
			t.Fatalf("got %v and the faults %v", err, f.reader.Faults())
		}
		// A store that is always this slow still delivers.
		f.expectWithin(40*time.Second, func() error {
			for f.consume(0, 1) != nil {
				time.Sleep(time.Second)
			}
			return nil
		})
		if faults := f.reader.Faults(); len(faults) > 0 {
			t.Errorf("got the faults %v", faults)
		}
	})
}

// fetch makes one pass over partitions like a fetch session with the Java consumer's limits, and returns the bytes of the response. The
// partitions are parts of the fixture's chain. Each is the range that remains to be read, and moves to the back when it returns records.
func (f *fixture) fetch(partitions *[]archive.Range, waker Waker) (bytes int64) {
	const partitionBytes, responseBytes = 1 << 20, 50 << 20
	allowance := NewAllowance(responseBytes, len(*partitions)*partitionBytes <= responseBytes)
	var front, back []archive.Range
	for _, p := range *partitions {
		maxBytes := int(min(partitionBytes, max(responseBytes-bytes, 0)))
		res, err := f.reader.Read(nil, f.partition, Query{Offset: p.First, Until: p.End, MaxBytes: maxBytes, MinOne: bytes == 0, Allowance: &allowance}, waker)
		if err != nil {
			f.t.Error(err)
		}
		res.Records.Unpin()
		bytes += res.Bytes
		if res.Bytes == 0 {
			front = append(front, p)
		} else if res.Next < p.End {
			back = append(back, archive.Range{First: res.Next, End: p.End})
		}
	}
	*partitions = append(front, back...)
	return bytes
}

// consumeAt reads the partitions to their ends at a rate in bytes per second.
func (f *fixture) consumeAt(partitions []archive.Range, rate int64) {
	woken := make(signal, 1)
	for len(partitions) > 0 && !f.t.Failed() {
		if bytes := f.fetch(&partitions, woken); bytes > 0 {
			time.Sleep(time.Duration(bytes * int64(time.Second) / rate))
			continue
		}
		select {
		case <-woken:
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// The partitions together are larger than the cache, and so is what the consumers request in one fetch each.
func TestSlowConsumersCauseNoRepeatedDownloads(t *testing.T) {
	const partitionCount, length = 100, 8
	for _, consumerCount := range []int{1, 10} {
		for _, rate := range []int64{300_000, 5_000_000} {
			withChain(t, partitionCount, length, func(f *fixture) {
				assignments := make([][]archive.Range, consumerCount)
				for i := range int64(partitionCount) {
					assigned := &assignments[int(i)%consumerCount]
					*assigned = append(*assigned, archive.Range{First: i * length, End: (i + 1) * length})
				}
				const total = partitionCount * length * batchSize
				processingTime := time.Duration(total / int64(consumerCount) * int64(time.Second) / rate)
				f.expectWithin(processingTime+processingTime/10+2*time.Second, func() error {
					var wg sync.WaitGroup
					for _, assigned := range assignments {
						wg.Go(func() { f.consumeAt(assigned, rate) })
					}
					wg.Wait()
					return nil
				})
				if got := f.reader.DownloadedBytes.Load(); got > total*11/10 {
					t.Errorf("%d consumers at %d bytes per second: downloaded %d bytes to serve %d", consumerCount, rate, got, total)
				}
			})
		}
	}
}

// The fetch does not wait, as if another partition had records.
func TestEveryFetchOfASlowConsumerHasRecords(t *testing.T) {
	for _, shape := range [][2]int{{3, 10}, {30, 1}} {
		withChain(t, shape[0], shape[1], func(f *fixture) {
			partitions := []archive.Range{{End: 30}}
			f.fetch(&partitions, make(signal, 1))
			for len(partitions) > 0 {
				time.Sleep(5 * time.Minute)
				if rest := partitions[0]; f.fetch(&partitions, make(signal, 1)) < min(rest.End-rest.First, 2)*batchSize {
					t.Fatalf("a fetch at offset %d has too few records", rest.First)
				}
			}
		})
	}
}

func TestSmallObjectCostsOneRequest(t *testing.T) {
	withChain(t, 100, 1, func(f *fixture) {
		if err := f.consume(0, 100); err != nil || f.store.gets.Load() != 100 {
			t.Errorf("got %d requests and the error %v", f.store.gets.Load(), err)
		}
	})
}

// Each consumer reads its own 50 MB from a store that takes a second for each request. With the smallest cache, that takes 23 seconds.
func TestLargeBrokerReadsFurtherAhead(t *testing.T) {
	tier.Integration(t) // The store takes 800 MB.
	const consumers, length, blocksPerObject = 16, 200, 100
	withChain(t, consumers*length/blocksPerObject, blocksPerObject, func(f *fixture) {
		f.store.latency.Store(int64(time.Second))
		f.reader = New(f.reader.getStore, 8<<30, f.reader.logger)
		defer f.reader.Close()
		f.expectWithin(14*time.Second, func() error {
			var wg sync.WaitGroup
			for i := range int64(consumers) {
				wg.Go(func() { f.consumeAt([]archive.Range{{First: i * length, End: (i + 1) * length}}, 200_000_000) })
				synctest.Wait() // see TestManyConsumersShareTheBudget
			}
			wg.Wait()
			return nil
		})
		time.Sleep(time.Second)
		synctest.Wait()
		if b := &f.reader.blocks; b.spentBytes > minBlockBudget {
			t.Errorf("the cache keeps %d bytes that have been read", b.spentBytes)
		}
	})
}

// The second object's writer did not know that the transaction had begun in the first.
func TestTransactionInTwoIndexesIsListedOnce(t *testing.T) {
	whole := archive.Transaction{ProducerID: 1, First: 5, Last: 120}
	next := archive.Transaction{ProducerID: 1, First: 130, Last: 140}
	other := archive.Transaction{ProducerID: 2, First: 100, Last: 110}
	var res Result
	res.addAborted([]archive.Transaction{whole})
	res.Next = 100
	res.addAborted([]archive.Transaction{other, {ProducerID: 1, First: 101, Last: 120}, next})
	if want := []archive.Transaction{whole, other, next}; !slices.Equal(res.Aborted, want) {
		t.Errorf("got %v, want %v", res.Aborted, want)
	}
}
