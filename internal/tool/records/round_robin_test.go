package records

import "testing"

// assignRecords assigns records and returns the count per partition.
func assignRecords(d *roundRobinPartitioner, records, partitions int) []int {
	counts := make([]int, partitions)
	for range records {
		counts[d.next(partitions)]++
	}
	return counts
}

// TestRoundRobinSpreadsSmallInput checks that a few records reach every partition, from any start.
func TestRoundRobinSpreadsSmallInput(t *testing.T) {
	for first := range 3 {
		d := newRoundRobinPartitioner(first)
		for p, n := range assignRecords(&d, 10, 3) {
			if n < 2 || n > 4 {
				t.Errorf("starting at %d: partition %d got %d of 10 records, want 2 to 4", first, p, n)
			}
		}
	}
}

// TestRoundRobinRotatesOnFlush checks that records flushed one at a time go to consecutive partitions.
func TestRoundRobinRotatesOnFlush(t *testing.T) {
	d := newRoundRobinPartitioner(2)
	for i := range 100 {
		if got := d.next(3); got != (2+i)%3 {
			t.Fatalf("line %d went to unexpected partition %d", i, got)
		}
		d.onFlush(3)
		d.onFlush(3) // no records since the last flush
	}
}

// TestRoundRobinFillsBatches checks that a long stream fills whole batches and is evenly distributed.
func TestRoundRobinFillsBatches(t *testing.T) {
	const batch, partitions = 1000, 7
	d := newRoundRobinPartitioner(0)
	filled, counts, runs := make([]int, partitions), make([]int, partitions), 0
	last := -1
	for range 1_000_000 {
		at := d.next(partitions)
		if at != last {
			last, runs = at, runs+1
		}
		counts[at]++
		filled[at]++
		if filled[at] == batch {
			filled[at] = 0
			d.advance(partitions)
		}
	}
	if runs > 1_100 {
		t.Errorf("1,000 batches took %d runs", runs)
	}
	for p, n := range counts {
		if n < 130_000 || n > 155_000 {
			t.Errorf("partition %d got %d of 1,000,000 records, want 130,000 to 155,000", p, n)
		}
	}
}

// TestRoundRobinKeepsLongRunsUnderLoad checks that a flush every 500 records yields one or two batches, not one for
// each of 50 partitions.
func TestRoundRobinKeepsLongRunsUnderLoad(t *testing.T) {
	const partitions = 50
	d := newRoundRobinPartitioner(0)
	for range 200 {
		assignRecords(&d, 500, partitions)
		d.onFlush(partitions)
	}
	used := 0
	for _, n := range assignRecords(&d, 500, partitions) {
		if n > 0 {
			used++
		}
	}
	if used > 2 {
		t.Errorf("500 records went to %d partitions, want at most 2", used)
	}
}
