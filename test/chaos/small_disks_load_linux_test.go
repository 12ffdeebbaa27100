package chaos

import (
	"context"
	"encoding/binary"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// diskStream produces numbered records to one partition and tracks their offsets.
type diskStream struct {
	d         *diskCluster
	topic     string
	partition int32
	size      int           // of a record's value
	pace      time.Duration // between two records
	clockSkew time.Duration // added to record timestamps
	keys      int           // number of distinct keys, if the topic is compacted
	floor     int64         // bytes retained regardless of disk pressure
	once      bool          // write a fixed number of records, all of which must be retained
	txn       bool          // write transactions of ten records and abort every third

	acknowledged atomic.Int64
	mu           sync.Mutex
	offsets      []int64 // of each record, negative if it isn't committed
	client       *kgo.Client
	cancel       context.CancelFunc
	done         chan struct{}
}

func (s *diskStream) name() string { return TP(s.topic, s.partition).String() }

// begin creates the topics and starts their producers.
func (d *diskCluster) begin(smallest int64) {
	floor := smallest / 10
	second := "1000"
	for topic, configs := range map[string]map[string]string{
		"loud": {}, "ahead": {"message.timestamp.after.max.ms": "999999999999"},
		"floor":     {"retention.min.bytes": strconv.FormatInt(floor, 10)},
		"asked":     {"retention.ms": "2592000000"},
		"compacted": {"cleanup.policy": "compact", "segment.ms": second, "max.compaction.lag.ms": second},
		"txn":       {},
	} {
		all := make(map[string]*string)
		for k, v := range configs {
			all[k] = &v
		}
		partitions := int32(1)
		if topic == "loud" {
			partitions = 2
		}
		resp, err := d.admin.CreateTopic(context.Background(), partitions, 3, all, topic)
		Must(d.t, errors.Join(err, resp.Err))
	}
	slow := 20 * time.Millisecond
	d.streams = []*diskStream{
		{topic: "loud", size: 32 << 10},
		{topic: "loud", partition: 1, size: 32 << 10, pace: time.Millisecond},
		{topic: "ahead", size: 32 << 10, pace: slow, clockSkew: 365 * 24 * time.Hour},
		{topic: "floor", size: 32 << 10, pace: slow, floor: floor},
		{topic: "asked", size: 10_000, once: true},
		{topic: "compacted", size: 5000, pace: slow, keys: 50},
		{topic: "txn", size: 5000, pace: slow, txn: true},
	}
	for _, s := range d.streams {
		s.d = d
		var opts []kgo.Opt
		if s.txn {
			opts = []kgo.Opt{kgo.TransactionalID("txn")}
		}
		s.client = d.client(opts...)
		d.t.Cleanup(s.client.Close)
		s.resume()
	}
}

func (s *diskStream) resume() {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel, s.done = cancel, make(chan struct{})
	go func() {
		defer close(s.done)
		switch {
		case s.txn:
			s.transact(ctx)
		case !s.once:
			s.write(ctx, 1<<62)
		case len(s.offsets) == 0:
			s.write(ctx, 200)
		}
	}()
}

// pause returns when all that was sent is acknowledged.
func (s *diskStream) pause() {
	s.cancel()
	<-s.done
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := s.client.Flush(ctx); err != nil {
		s.d.t.Errorf("final records of %s were never acknowledged", s.name())
	}
}

// stop returns how many records were sent.
func (s *diskStream) stop() int {
	s.pause()
	return len(s.offsets)
}

// write sends n records, with at most 100 in flight.
func (s *diskStream) write(ctx context.Context, n int) {
	slots := make(chan struct{}, 100)
	for range n {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		s.send(func() { <-slots })
		if s.pace > 0 {
			time.Sleep(s.pace)
		}
	}
}

func (s *diskStream) send(then func()) {
	s.mu.Lock()
	n := len(s.offsets)
	s.offsets = append(s.offsets, -1)
	s.mu.Unlock()
	value := make([]byte, s.size)
	binary.BigEndian.PutUint64(value, uint64(n))
	r := &kgo.Record{Topic: s.topic, Partition: s.partition, Value: value, Timestamp: time.Now().Add(s.clockSkew)}
	if s.keys > 0 {
		r.Key = []byte(strconv.Itoa(n % s.keys))
	}
	s.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
		defer then()
		if err != nil {
			if !errors.Is(err, kgo.ErrClientClosed) {
				s.d.t.Errorf("record %d of %s was rejected permanently: %v", n, s.name(), err)
			}
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.offsets[n] = r.Offset
		s.acknowledged.Add(1)
	})
}

func (s *diskStream) transact(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		err := s.client.BeginTransaction()
		first := len(s.offsets)
		for range 10 {
			s.send(func() {})
			time.Sleep(s.pace)
		}
		err = errors.Join(err, s.client.Flush(context.Background()))
		commits := kgo.TransactionEndTry(n%3 != 2)
		if err = errors.Join(err, s.client.EndTransaction(context.Background(), commits)); err != nil {
			s.d.t.Errorf("transaction %d: %v", n, err)
			return
		}
		for i := first; i < len(s.offsets) && !bool(commits); i++ {
			s.offsets[i] = -1 // must not be visible
		}
	}
}

// check validates the partition between bounds. The producer must be paused.
func (s *diskStream) check(bounds [2]int64) {
	t := s.d.t
	t.Helper()
	got := s.read(bounds)
	expected := 0
	for n, offset := range s.offsets {
		if offset < bounds[0] || s.keys > 0 && n+s.keys < len(s.offsets) {
			continue // not committed, deleted, or there is a newer one with its key
		}
		expected++
		if found, ok := got[offset]; !ok || found != n {
			t.Errorf("%s: record %d was acknowledged at offset %d, but got record %d there (found: %v); log offsets %v", s.name(), n, offset,
				found, ok, bounds)
			return
		}
	}
	if s.keys == 0 && len(got) != expected {
		t.Errorf("%s: got %d records, want the %d committed", s.name(), len(got), expected)
	}
	if s.once && bounds[0] > 0 {
		t.Errorf("%s starts at %d despite its explicit retention", s.name(), bounds[0])
	}
	if sent := int64(len(s.offsets) * s.size); s.floor > 0 && int64(len(got)*s.size) < min(s.floor, sent)*99/100 {
		t.Errorf("%s: %d records of %d bytes remain, below the retention floor of %d bytes", s.name(), len(got), s.size, s.floor)
	}
}

// read returns the numbers of committed records by offset.
func (s *diskStream) read(bounds [2]int64) map[int64]int {
	got := make(map[int64]int)
	if bounds[0] == bounds[1] {
		return got
	}
	cl := s.d.client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: {s.partition: kgo.NewOffset().At(bounds[0])}}))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for next := bounds[0]; next < bounds[1]; {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			s.d.t.Errorf("reading %s at offset %d in range %v: %v", s.name(), next, bounds, err)
			return got
		}
		f.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				got[r.Offset] = int(binary.BigEndian.Uint64(r.Value))
			}
		})
	}
	return got
}
