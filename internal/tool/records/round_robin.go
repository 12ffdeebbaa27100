package records

// maxRunLength is more records than a batch holds, and keeps the doubling from overflowing.
const maxRunLength = 1 << 24

// roundRobinPartitioner assigns records without a key to partitions in growing runs: one per partition, then two,
// then four, up to a full batch. Small inputs spread over the partitions, as new users expect. Large inputs fill
// whole batches, as with Kafka's sticky partitioner (KIP-794), which sends a small input to a single partition.
type roundRobinPartitioner struct {
	current    int // partition of the current run
	remaining  int // records left in the current run
	runLength  int // records per run
	first      int // partition that starts a round
	sinceFlush int // records since the last flush
}

// newRoundRobinPartitioner starts at partition first. It should be random, so that short inputs do not all start at
// the same partition.
func newRoundRobinPartitioner(first int) roundRobinPartitioner {
	return roundRobinPartitioner{current: first, remaining: 1, runLength: 1, first: first}
}

// next returns the partition for the next record.
func (d *roundRobinPartitioner) next(partitions int) int {
	if d.remaining == 0 {
		d.advance(partitions)
	}
	d.remaining--
	d.sinceFlush++
	return d.current
}

// advance moves to the next partition when a run ends or its batch is full. The run length doubles after each round.
func (d *roundRobinPartitioner) advance(partitions int) {
	d.current = (d.current + 1) % partitions
	if d.current == d.first {
		d.runLength = min(2*d.runLength, maxRunLength)
	}
	d.remaining = d.runLength
}

// onFlush ends the current run because its batch was sent. If few records were flushed, it resets the run length,
// since batches are not filling anyway.
func (d *roundRobinPartitioner) onFlush(partitions int) {
	if d.sinceFlush == 0 {
		return
	}
	if d.sinceFlush <= partitions {
		d.runLength, d.first = 1, (d.current+1)%partitions
	}
	d.sinceFlush, d.remaining = 0, 0
}
