package commitlog

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

func TestLongestIdleProducersAreEvicted(t *testing.T) {
	opt := testOptions("/data")
	opt.MaxProducerBytes = 3 * producerBytes
	opt.OnProducerLimit = func(error) {}
	d := openDirs(t, vfs.NewVolatile(), opt)
	defer d.Close()
	logs := []*Log{createLog(t, d, "even", opt.Config), createLog(t, d, "odd", opt.Config)}
	write := func(id record.ProducerID, sequence int32) {
		b := record.NewBuilder(record.None, 0)
		b.SetProducer(id, 0, sequence, false)
		b.Append(1000-int64(id), nil, nil) // timestamps say nothing about idleness
		mustAppend(t, logs[id%2], b.Build())
	}
	expectAfter := func(elapsed time.Duration, want ...record.ProducerID) {
		t.Helper()
		for range elapsed / producerCheckInterval {
			d.limitProducers(t.Context())
		}
		var got []record.ProducerID
		d.visitProducers(func(_ TP, s *producerState) { got = slices.AppendSeq(got, maps.Keys(s.byID)) })
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("got the producers %v, want %v", got, want)
		}
	}
	mustAppend(t, logs[0], txnBatch(0, 0, 1, 0)) // stays open
	write(1, 0)
	expectAfter(time.Hour, 0, 1)
	write(2, 0)
	expectAfter(time.Hour, 0, 1, 2)
	write(3, 0)
	expectAfter(time.Minute, 0, 2, 3)
	write(2, 1)
	write(4, 0)
	expectAfter(14*time.Minute, 0, 2, 3, 4)
	expectAfter(time.Minute, 0, 2, 4)
}

func TestMarkersCannotAddUnboundedProducers(t *testing.T) {
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewVolatile(), opt)
	defer d.Close()
	l := createLog(t, d, "orders", opt.Config)
	const last = 200
	for id := range record.ProducerID(last + 1) {
		endTxn(t, l, id, record.Abort, 0)
		if id > 0 {
			continue
		}
		if _, err := l.AppendLeader(txnBatch(id, 0, 1, 0), 0, AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(l.producers.byID); n > 33 || l.producers.find(0) == nil || l.producers.find(last) == nil {
		t.Errorf("%d producers remain, want the one that wrote and the newest 32", n)
	}
}
