package replica

import (
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// offsetForTime looks up the first record by timestamp. All records have timestamp 1,000 ms.
func offsetForTime(t *testing.T, p *Partition, committed bool) record.Offset {
	t.Helper()
	at, err := p.ListOffset(1_000, -1, committed)
	if err != nil {
		t.Fatal(err)
	}
	if !at.Found {
		return -1
	}
	return at.Offset
}

// TestListOffsetByTimeHidesUnstableRecords checks that a timestamp lookup does not return records that the consumer
// cannot read yet.
func TestListOffsetByTimeHidesUnstableRecords(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.create("t", 1)
	p := f.partition("t", 0)
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(1, 0, 0, true)
	b.Append(1_000, nil, []byte("open"))
	frame := frameOf(b.Build())
	defer frame.Release()
	if _, err := p.Append(frame.Bytes(), frame, AppendOptions{
		Version: 12, AllISR: false, Now: f.now(),
	}); err != nil {
		t.Fatal(err)
	}
	if all, stable := offsetForTime(t, p, false), offsetForTime(t, p, true); all != 0 || stable != -1 {
		t.Errorf("in an open transaction: offset %d, with read_committed %d, want 0 and -1", all,
			stable)
	}
	m := record.Marker{ProducerID: 1, Type: record.Commit, Timestamp: 1_000}
	_, epoch := p.Leader()
	if _, err := p.AppendInternal(m.Batch(), epoch, InternalAppend{}); err != nil {
		t.Fatal(err)
	}
	if stable := offsetForTime(t, p, true); stable != 0 {
		t.Errorf("after the commit: offset %d, want 0", stable)
	}
}

// TestListOffsetByTimeHidesUncommittedRecords checks that in durable mode a timestamp lookup does not return
// unflushed records.
func TestListOffsetByTimeHidesUncommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		f.mustAppend(p, 1, 10)
		synctest.Wait()
		if o := offsetForTime(t, p, false); o != -1 {
			t.Errorf("before the flush: offset %d, want -1", o)
		}
		g.open()
		synctest.Wait()
		if o := offsetForTime(t, p, false); o != 0 {
			t.Errorf("after the flush: offset %d, want 0", o)
		}
		f.shutdown()
	})
}
