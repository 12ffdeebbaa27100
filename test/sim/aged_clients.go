package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// agedClients are the producers and consumers of an aged cluster. A restore replaces them.
type agedClients struct {
	h *aged

	producing, consuming         sync.WaitGroup
	produceCtx, consumeCtx       context.Context
	stopProducing, stopConsuming context.CancelFunc

	failedWrites sync.Map // by partition: whether its producer's last attempt failed

	groups      []*commitLedger
	shareGroups []*deliveryLedger
}

func (h *aged) startClients() {
	c := &agedClients{h: h}
	c.produceCtx, c.stopProducing = context.WithCancel(h.t.Context())
	c.consumeCtx, c.stopConsuming = context.WithCancel(h.t.Context())
	h.clients = c
	for _, topic := range h.topics {
		for index := range topic.partitions {
			r := h.newRand()
			c.producing.Go(func() { c.produce(r, chaos.TP(topic.name, index)) })
			probe := &healthProbe{agedClients: c, r: h.newRand(), tp: chaos.TP(topic.name, index), reads: h.probesRead}
			c.producing.Go(probe.run)
		}
	}
	r := h.newRand()
	c.producing.Go(func() { c.produceTokens(r) })
	auditor := h.newRand()
	c.producing.Go(func() { c.auditJournal(auditor) })
	c.startGroup("classic")
	c.startGroup("consumer", kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	c.startShareGroup()
	if h.undo != nil {
		c.startOrderClients()
	}
}

func (c *agedClients) stop() {
	c.stopProducing()
	c.stopConsuming()
	c.producing.Wait()
	c.consuming.Wait()
}

// connectTo connects to the broker whose address a random node returns from find.
func (c *agedClients) connectTo(r *rand.Rand, find func(*chaos.Client) (id int32, err error)) (*chaos.Client, error) {
	machines := c.h.pool
	seed, err := machines[r.IntN(len(machines))].connect()
	if err != nil {
		return nil, err
	}
	defer seed.Close()
	seed.Timeout = 2 * time.Second
	id, err := find(seed)
	if err != nil {
		return nil, err
	}
	conn, err := machines[id-1].connect()
	if err == nil {
		conn.Timeout = 5 * time.Second
	}
	return conn, err
}

func (c *agedClients) connectToLeader(r *rand.Rand, tp chaos.Partition) (*chaos.Client, error) {
	return c.connectTo(r, func(seed *chaos.Client) (int32, error) { return findLeader(seed, tp) })
}

func findLeader(conn *chaos.Client, tp chaos.Partition) (int32, error) {
	var rs protocol.MetadataResponse
	if err := conn.Call(&protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &tp.Topic}}}, 12, &rs); err != nil {
		return 0, err
	}
	for _, p := range rs.Topics[0].Partitions {
		if p.PartitionIndex == tp.Index && p.LeaderId > 0 {
			return p.LeaderId, nil
		}
	}
	return 0, protocol.ErrLeaderNotAvailable
}

func (c *agedClients) connectToCoordinator(r *rand.Rand, group string) (*chaos.Client, error) {
	return c.connectTo(r, func(seed *chaos.Client) (int32, error) {
		var rs protocol.FindCoordinatorResponse
		if err := seed.Call(&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{group}}, 4, &rs); err != nil {
			return 0, err
		}
		return rs.Coordinators[0].NodeId, chaos.CodeError(rs.Coordinators[0].ErrorCode)
	})
}

// produce writes about one batch per second.
func (c *agedClients) produce(r *rand.Rand, tp chaos.Partition) {
	size, interval := 200, time.Second
	if tp.Topic == busyTopic {
		size = busyBytesPerSecond
	}
	var conn *chaos.Client
	defer func() { conn.Close() }()
	for wait(c.produceCtx, interval/2+upTo(r, interval)) {
		var err error
		if conn == nil {
			conn, err = c.connectToLeader(r, tp)
		}
		if err == nil {
			err = c.writeBatch(conn, tp, size)
		}
		c.failedWrites.Store(tp, err != nil)
		if err != nil {
			conn.Close()
			conn = nil
		}
	}
}

// writeBatch writes a batch of about size bytes with acks=all, and enters it in the ledger if it is acknowledged.
func (c *agedClients) writeBatch(conn *chaos.Client, tp chaos.Partition, size int) error {
	number, batch := c.h.ledger.newBatch(size)
	offset, err := conn.Produce(tp, batch, -1)
	if err == nil && tp.Topic != busyTopic { // whose records expire
		c.h.ledger.commit(number, batch, tp, offset)
	}
	return err
}

// runConsumers runs one consumer of a topic after another until the clients stop. Each is killed after a random time,
// which also avoids the locks that a clean shutdown of franz-go holds across requests: they would stop virtual time.
func (c *agedClients) runConsumers(r *rand.Rand, topic string, consume func(ctx context.Context, newClient func(...kgo.Opt) *kgo.Client)) {
	for c.consumeCtx.Err() == nil {
		d := killableDialer{cluster: c.h.Cluster}
		d.ctx, d.kill = context.WithTimeout(c.consumeCtx, 20*time.Second+upTo(r, 80*time.Second))
		var cl *kgo.Client
		consume(d.ctx, func(opts ...kgo.Opt) *kgo.Client {
			cl = c.h.Client(c.h.pool, append(opts, kgo.ConsumeTopics(topic), kgo.Dialer(d.dial), kgo.WithContext(d.ctx),
				kgo.FetchMaxWait(2*time.Second), kgo.MetadataMinAge(time.Second))...)
			return cl
		})
		d.kill()
		cl.CloseAllowingRebalance()
	}
}

// commitLedger is what the members of a consumer group know about its offsets.
type commitLedger struct {
	group string

	mu           sync.Mutex
	acknowledged map[int32]int64 // the last commit of each partition
	unanswered   []unansweredCommit
}

// unansweredCommit is a commit that may still be executed, even after later ones.
type unansweredCommit struct {
	offsets map[int32]int64
	sent    time.Time
}

// unansweredCommitLifetime is how long a request can stay in a stalled connection.
const unansweredCommitLifetime = 3 * time.Minute

// floor returns the lowest offset that the group may have for a partition.
func (l *commitLedger) floor(partition int32) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	lowest := l.acknowledged[partition]
	for _, u := range l.unanswered {
		if offset, has := u.offsets[partition]; has && time.Since(u.sent) < unansweredCommitLifetime {
			lowest = min(lowest, offset)
		}
	}
	return lowest
}

// commit sends one OffsetCommit for the member. It does not use franz-go's, whose retries would hide the attempts
// without a response.
func (l *commitLedger) commit(conn *chaos.Client, member *kgo.Client, offsets map[int32]int64) error {
	rq := protocol.NewOffsetCommitRequest()
	rq.GroupId = l.group
	rq.MemberId, rq.GenerationIdOrMemberEpoch = member.GroupMetadata()
	if rq.GenerationIdOrMemberEpoch <= 0 {
		return errors.New("not a member") // the commit would not be fenced
	}
	rq.Topics = []protocol.OffsetCommitRequestTopic{{Name: jobsTopic}}
	for partition := range int32(jobsPartitions) {
		if offset, has := offsets[partition]; has {
			rq.Topics[0].Partitions = append(rq.Topics[0].Partitions, protocol.OffsetCommitRequestPartition{
				PartitionIndex: partition, CommittedOffset: offset, CommittedLeaderEpoch: -1,
			})
		}
	}
	sent := time.Now()
	var rs protocol.OffsetCommitResponse
	err := conn.Call(rq, 9, &rs)
	if err == nil {
		err = chaos.CodeError(rs.Topics[0].Partitions[0].ErrorCode)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil { // a coordinator that rejects a commit may have appended it, too
		l.unanswered = append(l.unanswered, unansweredCommit{offsets, sent})
		return err
	}
	for _, p := range rs.Topics[0].Partitions {
		if p.ErrorCode == 0 {
			l.acknowledged[p.PartitionIndex] = offsets[p.PartitionIndex]
		}
	}
	return nil
}

// startGroup starts two members of a new consumer group.
func (c *agedClients) startGroup(kind string, opts ...kgo.Opt) {
	l := &commitLedger{group: c.h.newName(kind), acknowledged: make(map[int32]int64)}
	c.groups = append(c.groups, l)
	for range 2 {
		r := c.h.newRand()
		c.consuming.Go(func() {
			c.runConsumers(r, jobsTopic, func(ctx context.Context, newClient func(...kgo.Opt) *kgo.Client) {
				c.consumeInGroup(ctx, r, l, func(more ...kgo.Opt) *kgo.Client { return newClient(append(more, opts...)...) })
			})
		})
	}
}

// consumeInGroup checks that a member starts each partition that it is assigned at the group's last commit or later.
func (c *agedClients) consumeInGroup(ctx context.Context, r *rand.Rand, l *commitLedger, newClient func(...kgo.Opt) *kgo.Client) {
	var floors sync.Map // by partition, from the assignment to its first record
	cl := newClient(kgo.ConsumerGroup(l.group), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(agedSessionTimeout), kgo.HeartbeatInterval(agedSessionTimeout/3), kgo.RebalanceTimeout(10*time.Second),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			for _, partition := range assigned[jobsTopic] {
				floors.Store(partition, l.floor(partition))
			}
		}))
	var conn *chaos.Client
	defer func() { conn.Close() }()
	for wait(ctx, upTo(r, 4*time.Second)) {
		offsets := make(map[int32]int64)
		for _, rec := range cl.PollFetches(ctx).Records() {
			floor, isFirst := floors.LoadAndDelete(rec.Partition)
			if isFirst && rec.Offset < min(floor.(int64), l.floor(rec.Partition)) {
				c.h.fail("group %s resumed %s-%d at offset %d, below its acknowledged commit %d",
					l.group, jobsTopic, rec.Partition, rec.Offset, floor)
			}
			offsets[rec.Partition] = rec.Offset + 1
		}
		if conn == nil && len(offsets) > 0 {
			conn, _ = c.connectToCoordinator(r, l.group) // the next records are committed instead
		}
		if conn != nil && len(offsets) > 0 && l.commit(conn, cl, offsets) != nil {
			conn.Close()
			conn = nil
		}
		cl.AllowRebalance()
	}
}

// deliveryLedger holds the offsets that a share group has received.
type deliveryLedger struct {
	group string

	mu        sync.Mutex
	delivered [jobsPartitions]map[int64]bool
	first     [jobsPartitions]int64 // the group starts at the end of the log, so it need not receive lower offsets
}

// startShareGroup starts a consumer of a new share group. It often pauses, so that records wait for it.
func (c *agedClients) startShareGroup() {
	l := &deliveryLedger{group: c.h.newName("share")}
	for partition := range jobsPartitions {
		l.delivered[partition] = make(map[int64]bool)
		l.first[partition] = math.MaxInt64
	}
	c.shareGroups = append(c.shareGroups, l)
	c.h.Note("share group %s starts", l.group)
	r := c.h.newRand()
	c.consuming.Go(func() {
		c.runConsumers(r, jobsTopic, func(ctx context.Context, newClient func(...kgo.Opt) *kgo.Client) {
			cl := newClient(kgo.ShareGroup(l.group), kgo.ShareMaxRecords(4), kgo.ShareMaxRecordsStrict())
			for ctx.Err() == nil {
				l.accept(cl.PollFetches(ctx).Records())
				_ = cl.FlushAcks(ctx) // the records are then delivered again
				pause := 100 * time.Millisecond
				if c.produceCtx.Err() == nil && r.IntN(4) == 0 {
					pause = upTo(r, 12*time.Second)
				}
				wait(ctx, pause)
			}
		})
	})
}

func (l *deliveryLedger) accept(records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		l.delivered[r.Partition][r.Offset] = true
		l.first[r.Partition] = min(l.first[r.Partition], r.Offset)
		r.Ack(kgo.AckAccept)
	}
}

// findUndelivered returns the batches of jobs that the group should have received, but has not.
func (l *deliveryLedger) findUndelivered(jobs []*committedBatch) []*committedBatch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(jobs), func(b *committedBatch) bool {
		return b.offset < l.first[b.tp.Index] || l.delivered[b.tp.Index][b.offset]
	})
}

// checkProgress waits until every group has consumed a record that is written from now on, in each partition.
func (c *agedClients) checkProgress() {
	var ends [jobsPartitions]int64
	for _, b := range c.h.listJobs() {
		ends[b.tp.Index] = b.offset + 1
	}
	c.h.await("the groups make progress", func() error {
		for partition, end := range ends {
			for _, l := range c.groups {
				l.mu.Lock()
				committed := l.acknowledged[int32(partition)]
				l.mu.Unlock()
				if committed <= end {
					return fmt.Errorf("group %s is at offset %d of partition %d", l.group, committed, partition)
				}
			}
			for _, l := range c.shareGroups {
				l.mu.Lock()
				first := l.first[partition]
				l.mu.Unlock()
				if first == math.MaxInt64 {
					return fmt.Errorf("share group %s has received nothing from partition %d", l.group, partition)
				}
			}
		}
		return nil
	})
}

// checkDeliveries stops the producers, and waits until every share group has received all its records.
func (c *agedClients) checkDeliveries() {
	c.stopProducing()
	c.producing.Wait()
	jobs := c.h.listJobs()
	c.h.await("the share groups have received their records", func() error {
		for _, l := range c.shareGroups {
			if missing := l.findUndelivered(jobs); len(missing) > 0 {
				return fmt.Errorf("share group %s has skipped %s", l.group, summarizeBatches(missing))
			}
		}
		return nil
	})
}

// readPartition returns the batches that the partition's leader serves, up to the first error.
func (c *agedClients) readPartition(r *rand.Rand, tp chaos.Partition) (served []byte, err error) {
	conn, err := c.connectToLeader(r, tp)
	for tries := 0; err != nil && tries < 10; tries++ { // the random machine may not be in use
		conn, err = c.connectToLeader(r, tp)
	}
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return readBatches(conn, tp)
}

// readBatches returns the batches that a broker serves, up to the first error.
func readBatches(conn *chaos.Client, tp chaos.Partition) (served []byte, err error) {
	return readBatchesFrom(conn, tp, -2)
}

// readBatchesFrom is readBatches from the offset that ListOffsets has for a timestamp.
func readBatchesFrom(conn *chaos.Client, tp chaos.Partition, timestamp int64) (served []byte, err error) {
	next, err := conn.Offset(tp, timestamp)
	if err != nil {
		return nil, err
	}
	fetch := func(from int64) (chaos.Fetched, error) { return conn.Fetch(tp, from, 1<<20) }
	for {
		f, err := fetch(next)
		if err == nil && len(f.Records) == 0 && isTiered(tp.Topic) {
			f, err = awaitDownload(next, fetch)
		}
		if err != nil || next >= f.High {
			return served, err
		}
		from := next
		for b, rest, err := record.Next(f.Records); err == nil && b.CheckCRC() == nil; b, rest, err = record.Next(rest) {
			served = append(served, b...)
			next = int64(b.NextOffset())
		}
		if next <= from {
			return served, fmt.Errorf("%v serves no valid batch at offset %d", tp, from)
		}
	}
}
