package copier

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// sender saves the plan of each round and then writes the round, on its own goroutine.
type sender struct {
	*topicCopy
	ctx context.Context

	rounds chan *packedRound // nil before start
	free   chan *packedRound // closed when the goroutine ends
	err    error             // valid once free is closed
}

func (s *sender) start() {
	s.rounds, s.free = make(chan *packedRound), make(chan *packedRound, 2)
	s.free <- new(packedRound)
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

// exchange waits until the previous round is written, starts to write r, and returns a round to pack. It fails with the error of an earlier
// round.
func (s *sender) exchange(r *packedRound) (*packedRound, error) {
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

// createTarget creates the topic, except in a dry run, and tells the user.
func (s *sender) createTarget(n *newTopic) error {
	if !s.IsDryRun {
		topic, err := n.create(s.ctx, s.target)
		if err != nil {
			return err
		}
		s.writer = batchWriter{adm: s.target.Admin, topic: topic, ends: make([]int64, s.partitions)}
		s.state.TargetID = topic.ID.String()
	}
	n.describe(s.Options, s.target.Name)
	return nil
}

func (s *sender) writeRound(r *packedRound) error {
	if r.newTarget != nil {
		if err := s.createTarget(r.newTarget); err != nil {
			return err
		}
	}
	if !s.IsDryRun {
		if r.plan != nil {
			for i, w := range r.plan.Writes {
				r.plan.Writes[i].MinOffset = s.writer.ends[w.Partition]
			}
		}
		planned := s.state
		planned.Round = r.plan
		if err := s.store.save(s.ctx, planned, false); err != nil {
			return err
		}
	}
	s.state.Round = r.plan
	if err := s.send(r.queues); err != nil {
		return err
	}
	s.state.Positions, s.state.Round = r.ends, nil
	s.state.Records += r.count
	s.state.Examined += r.examined
	return nil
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
