package record

import "testing"

func TestOnlyABatchAsItWasProducedIsProducible(t *testing.T) {
	build := func(lastOffset Offset) Batch {
		b := NewBuilder(None, 0)
		b.SetProducer(7, 1, 40, true)
		b.Append(10, nil, []byte("a"))
		b.AppendAt(lastOffset, 20, nil, []byte("b"))
		return b.Build()
	}
	stamped := build(1)
	stamped.SetAppendTime(30)
	if !build(1).IsProducible() || build(2).IsProducible() || stamped.IsProducible() {
		t.Errorf("got %v for a plain batch, %v for a compacted one, and %v for one with the broker's time",
			build(1).IsProducible(), build(2).IsProducible(), stamped.IsProducible())
	}
}
