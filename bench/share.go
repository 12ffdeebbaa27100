package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// The share workloads use the Java clients' defaults: batches of 16 KiB and 500 records per fetch.
const (
	shareConsumers    = 16
	shareValueSize    = 1024
	shareBatchRecords = 15
	shareFetchRecords = 500
	// shareFetchBytes suffices for a fetch. Kafka is much slower with the Java consumer's default of 50 MiB.
	shareFetchBytes = mib
)

var shareGoals = []goal{higher("records/s", 1.5, 1.5), lower("CPU us/record", 0.5, 0.5), higher("min share %", 0.9, 0.9)}

// shareConsume measures share consumers that drain a backlog from the page cache, repeatedly with a new group. Each
// consumer has one partition and accepts the records of one fetch in its next. "min share %" is the smallest
// consumer's number of records, relative to the mean of its partition's consumers.
func shareConsume(parts int32) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		addr := e.broker.Addr
		if err := e.create(ctx, parts, nil); err != nil {
			return nil, err
		}
		defer wire.DeleteTopic(context.WithoutCancel(ctx), addr, e.topic) //nolint:errcheck // the next run has its own topic
		load := prebuild(e.topic, parts, 0, shareValueSize, shareBatchRecords, 1)
		requests := e.size() / load.plain
		if err := load.send(ctx, addr, int(requests), 5); err != nil {
			return nil, err
		}
		// Stop before the log end, where a fetch would wait for its timeout.
		run := shareRun{addr: addr, parts: parts, load: load, stopAt: requests*shareBatchRecords - 2*shareConsumers*shareFetchRecords}
		if err := run.findTopic(ctx, e.topic); err != nil {
			return nil, err
		}
		var cpu, wall float64
		for pass := 0; pass == 0 || wall < e.length().Seconds(); pass++ {
			run.deadline = time.Now().Add(e.length() - time.Duration(wall*float64(time.Second)))
			c, w, err := run.drain(ctx, e, fmt.Sprintf("%s-share-%d", e.topic, pass))
			if err != nil {
				return nil, err
			}
			cpu, wall = cpu+c, wall+w
		}
		records, minShare := run.totals()
		return values{
			"records/s": records / wall, "CPU us/record": cpu * 1e6 / records, "broker CPU %": cpu / wall * 100,
			"min share %": minShare * 100,
		}, nil
	}
}

type shareRun struct {
	addr     string
	topicID  [16]byte
	parts    int32
	load     *prebuilt
	deadline time.Time             // ends a pass early
	stopAt   int64                 // records per partition and pass
	accepted [shareConsumers]int64 // by consumer, in all passes
}

// findTopic looks up the topic's ID and makes the broker create the share coordinator's topic.
func (r *shareRun) findTopic(ctx context.Context, topic string) error {
	return wire.Retry(ctx, r.addr, func(c *wire.Conn) (bool, error) {
		resp, err := c.Do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
		if err != nil {
			return true, err
		}
		r.topicID = resp.(*kmsg.MetadataResponse).Topics[0].TopicID
		resp, err = c.Do(&kmsg.FindCoordinatorRequest{
			Version: 6, CoordinatorType: 2, CoordinatorKeys: []string{"bench:AAAAAAAAAAAAAAAAAAAAAQ:0"},
		})
		if err != nil {
			return true, err
		}
		return true, kerr.ErrorForCode(resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode)
	})
}

// initialize starts a group at offset 0, as the group coordinator would. Heartbeats are not part of the workload.
func (r *shareRun) initialize(ctx context.Context, group string) error {
	topic := kmsg.InitializeShareGroupStateRequestTopic{TopicID: r.topicID}
	for p := range r.parts {
		topic.Partitions = append(topic.Partitions, kmsg.InitializeShareGroupStateRequestTopicPartition{Partition: p})
	}
	return wire.Retry(ctx, r.addr, func(c *wire.Conn) (bool, error) {
		resp, err := c.Do(&kmsg.InitializeShareGroupStateRequest{
			GroupID: group, Topics: []kmsg.InitializeShareGroupStateRequestTopic{topic},
		})
		if err == nil {
			for _, p := range resp.(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		return true, err
	})
}

// drain runs one pass and returns its CPU and wall time in seconds. It verifies that each record was delivered once.
func (r *shareRun) drain(ctx context.Context, e *env, group string) (cpu, wall float64, err error) {
	if err := r.initialize(ctx, group); err != nil {
		return 0, 0, err
	}
	acquired := make([]atomic.Int64, r.parts)
	consumers := make([]shareConsumer, shareConsumers)
	for i := range consumers {
		conn, err := wire.Dial(r.addr)
		if err != nil {
			return 0, 0, err
		}
		defer conn.Close()
		p := int32(i) % r.parts
		consumers[i] = shareConsumer{run: r, conn: conn, group: group, member: fmt.Sprint(i), partition: p, total: &acquired[p]}
	}
	m, err := e.meter()
	if err != nil {
		return 0, 0, err
	}
	errs := make([]error, len(consumers))
	var wg sync.WaitGroup
	for i := range consumers {
		wg.Go(func() { errs[i] = consumers[i].consume(ctx) })
	}
	wg.Wait()
	cpu, wall, err = m.stop()
	return cpu, wall, errors.Join(err, errors.Join(errs...), r.verify(consumers))
}

func (r *shareRun) verify(consumers []shareConsumer) error {
	byPartition := make([][]acquiredRange, r.parts)
	for i, c := range consumers {
		byPartition[c.partition] = append(byPartition[c.partition], c.ranges...)
		for _, a := range c.ranges {
			r.accepted[i] += a.LastOffset - a.FirstOffset + 1
		}
	}
	for p, ranges := range byPartition {
		slices.SortFunc(ranges, func(a, b acquiredRange) int { return int(a.FirstOffset - b.FirstOffset) })
		next := int64(0)
		for _, a := range ranges {
			if a.FirstOffset != next || a.DeliveryCount != 1 {
				return fmt.Errorf("VOID: partition %d delivered %+v, want offset %d for the first time", p, a, next)
			}
			next = a.LastOffset + 1
		}
	}
	return nil
}

// totals returns the number of accepted records and the smallest consumer's share of the mean.
func (r *shareRun) totals() (records, minShare float64) {
	sums, counts := make([]float64, r.parts), make([]float64, r.parts)
	for i, n := range r.accepted {
		sums[i%int(r.parts)] += float64(n)
		counts[i%int(r.parts)]++
		records += float64(n)
	}
	minShare = 1
	for i, n := range r.accepted {
		minShare = min(minShare, float64(n)*counts[i%int(r.parts)]/sums[i%int(r.parts)])
	}
	return records, minShare
}

type acquiredRange = kmsg.ShareFetchResponseTopicPartitionAcquiredRecord

// A shareConsumer sends raw requests and does not decode records, so that the client costs less than the broker.
type shareConsumer struct {
	run           *shareRun
	conn          *wire.Conn
	group, member string
	partition     int32
	total         *atomic.Int64 // records acquired from the partition by all its consumers
	ranges        []acquiredRange
}

func (c *shareConsumer) consume(ctx context.Context) error {
	req := &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &c.group, MemberID: &c.member, MaxWaitMillis: 500,
		MinBytes: 1, MaxBytes: shareFetchBytes, MaxRecords: shareFetchRecords, BatchSize: shareFetchRecords,
		Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: c.run.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: c.partition}},
		}},
	}
	acks := &req.Topics[0].Partitions[0].AcknowledgementBatches
	for ; ctx.Err() == nil; req.ShareSessionEpoch++ {
		if req.ShareSessionEpoch > 0 && (c.total.Load() >= c.run.stopAt || time.Now().After(c.run.deadline)) {
			req.ShareSessionEpoch = -1
		}
		ranges, err := c.fetch(req)
		if err != nil || req.ShareSessionEpoch == -1 {
			return err
		}
		*acks, c.ranges = (*acks)[:0], append(c.ranges, ranges...)
		for _, a := range ranges {
			c.total.Add(a.LastOffset - a.FirstOffset + 1)
			*acks = append(*acks, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: []int8{1},
			})
		}
	}
	return ctx.Err()
}

// fetch returns the acquired ranges, after checking that the response has their batches.
func (c *shareConsumer) fetch(req *kmsg.ShareFetchRequest) ([]acquiredRange, error) {
	decoded, err := c.conn.Do(req)
	if err != nil {
		return nil, err
	}
	resp := decoded.(*kmsg.ShareFetchResponse)
	if resp.ErrorCode != 0 || len(resp.Topics) == 0 {
		return nil, kerr.ErrorForCode(resp.ErrorCode)
	}
	p := &resp.Topics[0].Partitions[0]
	if err := errors.Join(kerr.ErrorForCode(p.ErrorCode), kerr.ErrorForCode(p.AcknowledgeErrorCode)); err != nil {
		return nil, err
	}
	data := p.Records
	for _, a := range p.AcquiredRecords {
		for next := a.FirstOffset; next <= a.LastOffset; next += shareBatchRecords {
			b, rest, err := wire.Next(data)
			if err != nil || b == nil || b.FirstOffset != next ||
				binary.BigEndian.Uint32(b.Bytes[17:]) != c.run.load.crcs[next/shareBatchRecords%variants][c.partition] {
				return nil, errors.Join(fmt.Errorf("VOID: partition %d lacks the batch at offset %d", c.partition, next), err)
			}
			data = rest
		}
	}
	return p.AcquiredRecords, nil
}
