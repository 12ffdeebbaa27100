package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// validHistory returns a fully acknowledged history of three streams and the view that a correct broker serves.
// Stream 2 goes to another partition.
func validHistory(n int, rnd *rand.Rand) (*RecordHistory, PartitionView) {
	l := NewRecordHistory()
	streams := []*Stream{l.NewStream(tp0, false), l.NewStream(tp0, false)}
	other := l.NewStream(Partition{"u", 0}, false)
	l.Send(other, 10, 5)
	v := PartitionView{Start: 0}
	for v.High < int64(n) {
		s := streams[rnd.IntN(2)]
		k := 1 + rnd.IntN(3)
		first := l.Send(s, k, v.High)
		l.Acknowledge(tp0, first, k, v.High, v.High)
		for i := range k {
			r := RecordID{first.Stream, first.Number + int32(i)}
			v.Records = append(v.Records, ServedRecord{
				v.High + int64(i), r.Key(),
				r.Value(20 + rnd.IntN(50)),
			})
		}
		v.High += int64(k)
	}
	return l, v
}

// recordFaults turn a good view into one with an anomaly.
var recordFaults = []struct {
	name    string
	kind    Anomaly
	corrupt func(l *RecordHistory, v *PartitionView, rnd *rand.Rand)
}{
	{"the last record is lost", Lost, func(_ *RecordHistory, v *PartitionView, _ *rand.Rand) {
		v.Records, v.High = v.Records[:len(v.Records)-1], v.High-1
	}},
	{"the first records are lost", Lost, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		n := 1 + rnd.IntN(len(v.Records)-1)
		v.Records, v.Start = v.Records[n:], v.Records[n].Offset
	}},
	{"all records are lost", Lost, func(_ *RecordHistory, v *PartitionView, _ *rand.Rand) {
		*v = PartitionView{}
	}},
	{"a record is lost and later offsets shift", Lost, func(_ *RecordHistory, v *PartitionView,
		rnd *rand.Rand,
	) {
		i := rnd.IntN(len(v.Records) - 1)
		v.Records = slices.Delete(v.Records, i, i+1)
		for ; i < len(v.Records); i++ {
			v.Records[i].Offset--
		}
		v.High--
	}},
	{"a record is duplicated", Duplicated, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		r := v.Records[rnd.IntN(len(v.Records))]
		r.Offset = v.High
		v.Records, v.High = append(v.Records, r), v.High+1
	}},
	{"two records are reordered", Reordered, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		i := rnd.IntN(len(v.Records) - 1)
		a, b := &v.Records[i], &v.Records[i+1]
		a.Key, b.Key, a.Value, b.Value = b.Key, a.Key, b.Value, a.Value
	}},
	{"a bit of a value flipped", Changed, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		b := v.Records[rnd.IntN(len(v.Records))].Value
		b[idSize+rnd.IntN(len(b)-idSize)] ^= 1 << rnd.IntN(8)
	}},
	{"a value is truncated", Changed, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		r := &v.Records[rnd.IntN(len(v.Records))]
		r.Value = r.Value[:idSize-1]
	}},
	{"a key changed", Changed, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		v.Records[rnd.IntN(len(v.Records))].Key = []byte("other")
	}},
	{"an offset is missing", Hole, func(_ *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		i := rnd.IntN(len(v.Records))
		v.Records = slices.Delete(v.Records, i, i+1)
	}},
	{"the high watermark is above the records", Hole, func(_ *RecordHistory, v *PartitionView,
		_ *rand.Rand,
	) {
		v.High++
	}},
	{"the high watermark is below the log start", Hole, func(_ *RecordHistory, v *PartitionView,
		_ *rand.Rand,
	) {
		v.Start = v.High + 1
	}},
	{"never sent", Phantom, func(_ *RecordHistory, v *PartitionView, _ *rand.Rand) {
		r := RecordID{0, 1_000_000}
		v.Records, v.High = append(v.Records, ServedRecord{v.High, r.Key(), r.Value(30)}), v.High+1
	}},
	{"sent to another partition", Phantom, func(_ *RecordHistory, v *PartitionView, _ *rand.Rand) {
		r := RecordID{2, 3}
		v.Records, v.High = append(v.Records, ServedRecord{v.High, r.Key(), r.Value(30)}), v.High+1
	}},
	{"two records were acknowledged at one offset", Inconsistent, func(l *RecordHistory, v *PartitionView,
		rnd *rand.Rand,
	) {
		at := rnd.Int64N(v.High - 1)
		r, _ := v.Records[at+1].Identify()
		l.Acknowledge(tp0, r, 1, at, 0)
	}},
	{"the high watermark regressed", Regressed, func(l *RecordHistory, v *PartitionView,
		_ *rand.Rand,
	) {
		l.Adopt(tp0, PartitionView{High: v.High + 1, Records: v.Records})
	}},
	{"the log start offset regressed", Regressed, func(l *RecordHistory, v *PartitionView, rnd *rand.Rand) {
		l.ConfirmLogStart(tp0, 1+rnd.Int64N(v.High))
	}},
}

// TestRecordHistoryFindsFaults checks that each injected anomaly is found and that valid histories pass.
func TestRecordHistoryFindsFaults(t *testing.T) {
	for _, s := range recordFaults {
		t.Run(s.name, func(t *testing.T) {
			for seed := range uint64(60) {
				rnd := rand.New(rand.NewPCG(seed, 1))
				l, v := validHistory(5+int(seed), rnd)
				if p := l.Check(tp0, v, Expectation{At: EndOfTime}); len(p) > 0 {
					t.Fatalf("seed %d: violations reported for a valid history: %v", seed, p)
				}
				s.corrupt(l, &v, rnd)
				p := l.Check(tp0, v, Expectation{At: EndOfTime})
				if !slices.ContainsFunc(p, func(p Violation) bool { return p.Kind == s.kind }) {
					t.Fatalf("seed %d: injected violation was not detected, got %v", seed, p)
				}
			}
		})
	}
}

// TestRecordHistoryAcceptsValidHistories covers unusual but valid histories.
func TestRecordHistoryAcceptsValidHistories(t *testing.T) {
	good := func(t *testing.T, l *RecordHistory, v PartitionView, j Expectation) {
		t.Helper()
		if p := l.Check(tp0, v, j); len(p) > 0 {
			t.Error(p)
		}
	}
	bad := func(t *testing.T, l *RecordHistory, v PartitionView, j Expectation, kind Anomaly) {
		t.Helper()
		if p := l.Check(tp0, v, j); len(p) == 0 || p[0].Kind != kind {
			t.Errorf("violation %s was not detected, got %v", kind, p)
		}
	}
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		l, v := validHistory(20, rnd)
		split := 1 + rnd.IntN(len(v.Records)-1)
		t.Run(fmt.Sprint("power loss truncates the tail/", seed), func(t *testing.T) {
			short := PartitionView{High: int64(split), Records: v.Records[:split]}
			good(t, l, short, Expectation{At: EndOfTime, Lossy: true})
			bad(t, l, short, Expectation{At: EndOfTime}, Lost)
		})
		t.Run(fmt.Sprint("a crash in the past/", seed), func(t *testing.T) {
			at := l.byPartition[tp0].acks[split].at
			n := int(at)
			for n < len(v.Records) && l.byPartition[tp0].acks[n].at <= at {
				n++
			}
			good(t, l, PartitionView{High: int64(n), Records: v.Records[:n]}, Expectation{At: at})
			bad(t, l, v, Expectation{At: at - 1}, Phantom)
		})
		t.Run(fmt.Sprint("records were deleted/", seed), func(t *testing.T) {
			l.RequestLogStart(tp0, int64(split))
			v := v
			v.Start = int64(split)
			good(t, l, v, Expectation{At: EndOfTime})
		})
		t.Run(fmt.Sprint("sent and never acknowledged/", seed), func(t *testing.T) {
			r := l.Send(l.streams[0], 1, 0)
			v := PartitionView{High: v.High + 1, Records: append(slices.Clone(v.Records),
				ServedRecord{v.High, r.Key(), r.Value(9)})}
			good(t, l, v, Expectation{At: EndOfTime})
			l.streams[0].mayDuplicate = true
			v.Records, v.High = append(v.Records, ServedRecord{v.High, r.Key(), r.Value(9)}),
				v.High+1
			good(t, l, v, Expectation{At: EndOfTime})
		})
	}
}
