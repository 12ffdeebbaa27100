package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// assignedReader reads all non-transactional partitions from the start. Every record it receives counts as
// acknowledged.
type assignedReader struct {
	h      *history
	client *kgo.Client
	read   atomic.Int64
	mu     sync.Mutex
	next   map[Partition]int64
	done   chan struct{}
}

func (h *history) readAssigned() *assignedReader {
	all := make(map[string]map[int32]kgo.Offset)
	for _, topic := range []string{plainTopic, idempotentTopic} {
		all[topic] = make(map[int32]kgo.Offset)
		for p := range int32(topicPartitions) {
			all[topic][p] = kgo.NewOffset().AtStart()
		}
	}
	r := &assignedReader{
		h: h, client: h.client(kgo.ConsumePartitions(all)), next: make(map[Partition]int64), done: make(chan struct{}),
	}
	go r.work()
	return r
}

func (r *assignedReader) work() {
	defer close(r.done)
	for {
		f := r.client.PollFetches(context.Background())
		if f.IsClientClosed() {
			return
		}
		f.EachError(func(topic string, p int32, err error) {
			if lost := (*kgo.ErrDataLoss)(nil); errors.As(err, &lost) {
				r.h.t.Errorf("%v: a reader of %v: %v", Lost, TP(topic, p), err)
			}
		})
		f.EachRecord(func(rec *kgo.Record) {
			tp := TP(rec.Topic, rec.Partition)
			r.mu.Lock()
			defer r.mu.Unlock()
			if rec.Offset != r.next[tp] {
				r.h.t.Errorf("%v: consumer of %v got offset %d after %d", Hole, tp, rec.Offset, r.next[tp]-1)
			}
			r.next[tp] = rec.Offset + 1
			id, intact := ServedRecord{rec.Offset, rec.Key, rec.Value}.Identify()
			if !intact {
				r.h.t.Errorf("%v: consumer of %v got a different record at offset %d", Changed, tp, rec.Offset)
			}
			r.h.records.Acknowledge(tp, id, 1, rec.Offset, 0)
			r.read.Add(1)
		})
	}
}

// waitUntil waits until the reader reaches ends.
func (r *assignedReader) waitUntil(ends map[Partition]int64) error {
	return retryFor(time.Minute, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for tp, end := range ends {
			if (tp.Topic == plainTopic || tp.Topic == idempotentTopic) && r.next[tp] < end {
				return fmt.Errorf("a reader of %v is at %d of %d", tp, r.next[tp], end)
			}
		}
		return nil
	})
}

// retryFor is like within but returns the last error instead of failing the test.
func retryFor(d time.Duration, f func() error) error {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if err := f(); err == nil || time.Since(began) > d {
			return err
		}
	}
}

// readingGroup reads the idempotent topic in a group, whose members commit what they have read.
type readingGroup struct {
	h       *history
	topic   protocol.UUID
	history *GroupHistory
	read    atomic.Int64
	stop    context.CancelFunc
	members sync.WaitGroup

	mu   sync.Mutex
	seen [topicPartitions][]bool // offsets, by some member
}

const readingGroupID = "readers"

func (h *history) topics() (all map[string]TopicInfo, err error) {
	err = h.withBroker(0, func(c *Client) (err error) {
		all, err = c.Topics()
		return err
	})
	return all, err
}

func (h *history) readInGroup(members int) *readingGroup {
	g := &readingGroup{h: h, history: NewGroupHistory(sessionTimeout, 2*sessionTimeout)}
	topics, err := h.topics()
	Must(h.t, err)
	g.topic = topics[idempotentTopic].id
	var ctx context.Context
	ctx, g.stop = context.WithCancel(context.Background())
	h.t.Cleanup(g.end)
	for range members {
		g.members.Go(func() { g.work(ctx) })
	}
	return g
}

func (g *readingGroup) end() {
	g.stop()
	g.members.Wait()
}

// work is a member: it polls, commits, and lets rebalances go on.
func (g *readingGroup) work(ctx context.Context) {
	cl := g.h.client(
		kgo.ConsumerGroup(readingGroupID), kgo.ConsumeTopics(idempotentTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.SessionTimeout(sessionTimeout),
		kgo.RebalanceTimeout(2*sessionTimeout), kgo.HeartbeatInterval(sessionTimeout/10),
	)
	for ctx.Err() == nil {
		member, generation := cl.GroupMetadata()
		wait, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		f := cl.PollRecords(wait, 500)
		cancel()
		next := make(map[int32]int64)
		g.mu.Lock()
		f.EachRecord(func(r *kgo.Record) {
			seen := &g.seen[r.Partition]
			for int64(len(*seen)) <= r.Offset {
				*seen = append(*seen, false)
			}
			(*seen)[r.Offset] = true
			next[r.Partition] = r.Offset + 1
			g.read.Add(1)
		})
		g.mu.Unlock()
		if len(next) > 0 {
			g.commit(ctx, cl, member, generation, next)
		}
		cl.AllowRebalance()
	}
	cl.CloseAllowingRebalance()
}

// commit commits offsets as the member that polled and adds the response to the history.
func (g *readingGroup) commit(ctx context.Context, cl *kgo.Client, member string, generation int32, next map[int32]int64) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.TopicID = idempotentTopic, g.topic
	for p, offset := range next {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = p, offset
		t.Partitions = append(t.Partitions, part)
	}
	rq := kmsg.NewPtrOffsetCommitRequest()
	rq.Group, rq.MemberID, rq.Generation = readingGroupID, member, generation
	rq.Topics = append(rq.Topics, t)
	request := &GroupEvent{
		At: time.Since(g.h.began), Group: readingGroupID, Member: member, Kind: OffsetCommit, Epoch: generation, Offsets: next,
	}
	g.history.Add(request)
	resp, err := rq.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 {
		return
	}
	response := &GroupEvent{At: time.Since(g.h.began), Group: readingGroupID, Member: member, Kind: OffsetCommit, Request: request, Offsets: make(map[int32]int64)}
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode == 0 {
			response.Offsets[p.Partition] = next[p.Partition]
		}
	}
	g.history.Add(response)
}

// waitUntil waits until the group has consumed up to ends.
func (g *readingGroup) waitUntil(ends map[Partition]int64) error {
	return retryFor(time.Minute, func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for p, seen := range g.seen {
			if end := ends[TP(idempotentTopic, int32(p))]; int64(len(seen)) < end {
				return fmt.Errorf("the group has seen %d of %d offsets of partition %d", len(seen), end, p)
			}
		}
		return nil
	})
}

// unseen reports partitions in which the group skipped a record.
func (g *readingGroup) unseen() (found []Violation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, seen := range g.seen {
		for offset, is := range seen {
			if !is {
				found = append(found, Violation{Lost, fmt.Sprintf("%v: no member of the group was served offset %d", TP(idempotentTopic, int32(p)), offset)})
				break
			}
		}
	}
	return found
}
