package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// sender saves the plan of each round and then writes the round, on its own goroutine.
type sender struct {
	*topicCopy
	ctx     context.Context
	builder batchBuilder

	producer  *roundPlan // has the ID of this run's producer; nil before the first record
	sequences []int32    // the next one of each partition
	written   []int64    // bytes of batches in each partition, as far as retention.bytes may count them

	rounds chan *round // nil before start
	free   chan *round // closed when the goroutine ends
	err    error       // valid once free is closed
}

func newSender(ctx context.Context, c *topicCopy) *sender {
	return &sender{
		topicCopy: c, ctx: ctx, builder: batchBuilder{maxBytes: c.configs.MaxBatchBytes(), builders: map[record.Codec]*record.Builder{}},
		sequences: make([]int32, c.partitions),
	}
}

// claim saves the state under this run's name.
func (s *sender) claim() error { return s.store.save(s.ctx, s.state, false) }

func (s *sender) start() {
	s.written = slices.Repeat([]int64{s.state.Bytes / int64(s.partitions)}, s.partitions)
	s.rounds, s.free = make(chan *round), make(chan *round, 2)
	s.free <- newRound(s.partitions)
	go func() {
		defer close(s.free)
		for r := range s.rounds {
			if s.err = s.writeRound(r); s.err != nil {
				return
			}
			s.free <- r
		}
	}()
}

// exchange waits until the previous round is written, starts to write r, and returns a round to fill. It fails with the error of an earlier
// round.
func (s *sender) exchange(r *round) (*round, error) {
	next, isRunning := <-s.free
	if !isRunning {
		return nil, s.err
	}
	s.rounds <- r
	return next, nil
}

// finish waits for the last round, and saves the final state. readErr is the result of the reading, and finish returns that of the run.
func (s *sender) finish(readErr error) error {
	if s.rounds != nil {
		close(s.rounds)
		for range s.free { // until the goroutine ends
		}
	}
	err := cmp.Or(s.err, readErr)
	if s.IsDryRun || s.store.saves == 0 || errors.Is(err, errOtherRun) {
		return err
	}
	s.state.IsComplete = err == nil
	ctx := s.ctx
	if err != nil { // The next run does not need this state, and the cluster may be down.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, takeoverDelay)
		defer cancel()
	}
	const isFinal = true
	return cmp.Or(err, s.store.save(ctx, s.state, isFinal))
}

func (s *sender) writeRound(r *round) error {
	if s.producer == nil && r.count > 0 {
		s.producer = new(roundPlan)
		if !s.IsDryRun {
			var err error
			if *s.producer, err = s.writer.newProducer(s.ctx); err != nil {
				return err
			}
		}
	}
	plan, queues, err := s.planRound(r)
	if err != nil {
		return err
	}
	if !s.IsDryRun {
		planned := s.state
		planned.Round = plan
		if err := s.store.save(s.ctx, planned, false); err != nil {
			return err
		}
	}
	s.state.Round = plan
	if err := s.send(queues); err != nil {
		return err
	}
	s.state.Positions, s.state.Round = r.ends, nil
	s.state.Records += int64(r.count)
	s.state.Examined += r.examined
	return nil
}

// planRound returns the plan of a round, or nil if that has no records, and the batches of each partition.
func (s *sender) planRound(r *round) (*roundPlan, map[int32][]record.Batch, error) {
	if r.count == 0 {
		return nil, nil, nil
	}
	r.sort()
	plan := *s.producer
	plan.Ends, plan.Partitions = r.ends, s.partitions
	queues := make(map[int32][]record.Batch)
	for partition, entries := range r.entries {
		if len(entries) == 0 {
			continue
		}
		w := write{Partition: int32(partition), Sequence: s.sequences[partition], Count: int32(len(entries))}
		if !s.IsDryRun {
			w.MinOffset = s.writer.ends[partition]
		}
		batches, err := s.builder.build(r, entries, &plan, w.Sequence)
		if err := cmp.Or(err, s.reserve(partition, batches)); err != nil {
			return nil, nil, err
		}
		plan.Writes, queues[w.Partition] = append(plan.Writes, w), batches
		s.sequences[partition] = record.AddSequence(w.Sequence, w.Count)
	}
	return &plan, queues, nil
}

// reserve counts batches against the target's retention.bytes. It fails if the target would then delete records that the source keeps.
func (s *sender) reserve(partition int, batches []record.Batch) error {
	for _, b := range batches {
		s.written[partition] += int64(b.Size())
	}
	limit := s.configs.Retention().Bytes
	if limit == 0 || s.written[partition] <= limit || s.target.AllowsExpired {
		return nil
	}
	// The source exceeds its own limit too, because it deletes whole segments.
	if source := s.source.Describe(); source.Configs != nil && s.partitions >= source.Partitions {
		if sourceLimit := source.Configs.Retention().Bytes; sourceLimit > 0 && sourceLimit <= limit {
			return nil
		}
	}
	return fmt.Errorf("%s would exceed the topic's retention.bytes of %s, and delete copied records: raise the limit with "+
		"`jocko config set topic %s retention.bytes=-1`, or add --allow-expired",
		client.PartitionName(s.target.Name, int32(partition)), config.HumanBytes(limit), s.target.Name)
}

// send writes batches and counts them. A dry run only counts them.
func (s *sender) send(queues map[int32][]record.Batch) error {
	count := func(b record.Batch) {
		s.counts.Written.Add(int64(b.Count()))
		s.counts.Bytes.Add(int64(b.Size()))
		s.state.Bytes += int64(b.Size())
	}
	if !s.IsDryRun {
		return s.writer.send(s.ctx, queues, count)
	}
	for _, b := range slices.Concat(slices.Collect(maps.Values(queues))...) {
		count(b)
	}
	return nil
}
