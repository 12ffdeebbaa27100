package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

const (
	scaleTopicSize = 100 // partitions per topic
	scaleRecords   = 3   // records per partition in each round of writes
	crashRounds    = 10  // rounds of writes before a crash
	// The values of a Produce request's acks.
	acksOfLeader, acksOfAll = 1, -1
	// scaleSettleTime is how long an idle Jocko broker may take to return unused memory to the operating system.
	scaleSettleTime = 13 * time.Second
)

// scalePartitionsRow returns a workload that measures the cost of n partitions on one node.
func scalePartitionsRow(n int, goals ...goal) *workload {
	return &workload{
		name:      "scale-partitions-" + itoa(n),
		title:     itoa(n) + " partitions on one node, empty and with data: creation, restart and idle cost",
		placement: free, ownBrokers: true, goals: goals,
		run: func(ctx context.Context, e *env) (values, error) {
			b, err := startDedicated(ctx, e)
			if err != nil {
				return nil, err
			}
			defer b.Kill()
			s := &partitionScale{broker: b, values: values{}}
			return s.values, s.run(ctx, e.scaled(n))
		},
	}
}

// restartPartitionsRow returns a workload that measures only the clean restart of n partitions that hold data.
func restartPartitionsRow(n int, goals ...goal) *workload {
	return &workload{
		name: "restart-partitions-" + itoa(n), title: "clean restart of one node with records in " + itoa(n) + " partitions",
		placement: free, ownBrokers: true, goals: goals,
		run: func(ctx context.Context, e *env) (values, error) {
			s, err := startWithPartitions(ctx, e, n)
			if err != nil {
				return nil, err
			}
			b := s.broker
			defer b.Kill()
			if err := s.writeAll(ctx, acksOfLeader); err != nil {
				return nil, err
			}
			began := time.Now()
			if err := b.Stop(); err != nil {
				return nil, err
			}
			s.values["shutdown s"] = time.Since(began).Seconds()
			if err := s.measureStart(ctx, "restart s"); err != nil {
				return nil, err
			}
			cpu, err := b.CPU()
			s.values["restart CPU s"] = cpu.Seconds()
			s.values["disk read MB"] = diskReadMB(b)
			return s.values, err
		},
	}
}

// crashPartitionsRow returns a workload that measures the restart after kill -9 of n partitions, all of which have had small writes.
func crashPartitionsRow(n int) *workload {
	return &workload{
		name: "restart-unclean-" + itoa(n), title: "restart of one node after kill -9, with small writes to " + itoa(n) + " partitions",
		placement: free, ownBrokers: true, goals: []goal{lower("restart s", 0.5, 0.15)},
		run: func(ctx context.Context, e *env) (values, error) {
			s, err := startWithPartitions(ctx, e, n)
			if err != nil {
				return nil, err
			}
			b := s.broker
			defer b.Kill()
			for range crashRounds {
				if err := s.writeAll(ctx, acksOfAll); err != nil {
					return nil, err
				}
			}
			b.Kill()
			if err := s.measureStart(ctx, "restart s"); err != nil {
				return nil, err
			}
			err = s.writeAll(ctx, acksOfAll)
			s.values["all written s"] = time.Since(b.Started).Seconds()
			return s.values, err
		},
	}
}

// startWithPartitions starts a broker and creates n partitions on it. Unless it fails, the caller must kill the broker.
func startWithPartitions(ctx context.Context, e *env, n int) (*partitionScale, error) {
	b, err := startDedicated(ctx, e)
	if err != nil {
		return nil, err
	}
	topics, err := createTopics(ctx, b.Addr, e.scaled(n), scaleTopicSize)
	if err != nil {
		b.Kill()
		return nil, err
	}
	return &partitionScale{broker: b, topics: topics, values: values{}}, nil
}

// partitionScale is one run of a workload with many partitions on one node.
type partitionScale struct {
	broker *brokers.Broker
	topics []string
	end    int64 // expected end offset of every partition
	values values
}

func (s *partitionScale) run(ctx context.Context, n int) (err error) {
	began := time.Now()
	if s.topics, err = createTopics(ctx, s.broker.Addr, n, scaleTopicSize); err != nil {
		return err
	}
	s.values["create s"] = time.Since(began).Seconds()
	if err := s.measureCleanRestart(ctx, ""); err != nil {
		return err
	}
	if err := s.writeAll(ctx, acksOfLeader); err != nil {
		return err
	}
	if err := s.measureCleanRestart(ctx, "data "); err != nil {
		return err
	}
	if err := s.writeAll(ctx, acksOfLeader); err != nil { // so that every log needs recovery
		return err
	}
	usage, err := s.broker.Usage()
	if err != nil {
		return err
	}
	s.values["FDs"] = float64(usage.FDs)
	s.broker.Kill()
	return s.measureStart(ctx, "data unclean restart s")
}

// measureCleanRestart restarts the broker and measures its idle cost. The names of the values start with prefix.
func (s *partitionScale) measureCleanRestart(ctx context.Context, prefix string) error {
	if err := s.broker.Stop(); err != nil {
		return err
	}
	if err := s.measureStart(ctx, prefix+"restart s"); err != nil {
		return err
	}
	// With 100,000 partitions, the disk monitor runs every 30 s. With few, returning memory costs little CPU time, so
	// the measurement can start early.
	settle, length := scaleSettleTime, 30*time.Second
	if len(s.topics)*scaleTopicSize <= 10_000 {
		settle, length = scaleSettleTime-10*time.Second, 10*time.Second
	}
	idle, err := measureIdle(ctx, s.broker, settle, length)
	s.values[prefix+"RSS MiB"], s.values[prefix+"idle CPU %"] = idle["RSS MiB"], idle["idle CPU %"]
	return err
}

// measureStart starts the stopped broker and records the time until every partition returns its end offset.
func (s *partitionScale) measureStart(ctx context.Context, name string) error {
	if err := s.broker.Restart(ctx); err != nil {
		return err
	}
	// Several topics per request, so that the client's share of the time is small.
	for topics := range slices.Chunk(s.topics, 50) {
		req := endOffsetsRequest(topics)
		if err := wire.Retry(ctx, s.broker.Addr, func(c *wire.Conn) (bool, error) { return s.checkEnds(c, req) }); err != nil {
			return err
		}
	}
	s.values[name] = time.Since(s.broker.Started).Seconds()
	return nil
}

func endOffsetsRequest(topics []string) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(7)
	req.ReplicaID = -1
	parts := make([]kmsg.ListOffsetsRequestTopicPartition, scaleTopicSize)
	for i := range parts {
		parts[i] = kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i), Timestamp: -1, CurrentLeaderEpoch: -1}
	}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: parts})
	}
	return req
}

// checkEnds sends req and compares the end offsets with the number of records written.
func (s *partitionScale) checkEnds(c *wire.Conn, req *kmsg.ListOffsetsRequest) (retry bool, err error) {
	resp, err := c.Do(req)
	if err != nil {
		return true, err
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				time.Sleep(20 * time.Millisecond) // large requests would slow down the startup
				return kerr.IsRetriable(err), err
			}
			if p.Offset != s.end {
				return false, fmt.Errorf("VOID: %s/%d ends at %d after the restart, want %d",
					t.Topic, p.Partition, p.Offset, s.end)
			}
		}
	}
	return false, nil
}

// writeAll appends one batch of 100-byte records to every partition.
func (s *partitionScale) writeAll(ctx context.Context, acks int16) error {
	c, err := wire.Dial(s.broker.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	records := slices.Repeat([][]byte{randomBody(100, 5)}, scaleRecords)
	batch := wire.Values(0, time.Now().UnixMilli(), records...).Encode()
	req := wire.ProduceRequest(9, acks, "", 0, batch)
	for p := int32(1); p < scaleTopicSize; p++ {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	s.end += scaleRecords
	return pipeline(ctx, c, len(s.topics), 5, func(i int) []byte {
		req.Topics[0].Topic = s.topics[i]
		return wire.Frame(req, 0)
	})
}

// scaleConnections measures the cost of n connections, first idle and then with one Metadata request per second each.
func scaleConnections(n int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		b, err := startDedicated(ctx, e)
		if err != nil {
			return nil, err
		}
		defer b.Kill()
		if err := wire.CreateTopic(ctx, b.Addr, e.topic, 1, nil); err != nil {
			return nil, err
		}
		req := kmsg.NewPtrMetadataRequest()
		req.SetVersion(8)
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &e.topic}}
		// Warm up, so that one-time allocations are not counted.
		warm, err := openConnections(b.Addr, 100, req)
		warm.close()
		if err != nil {
			return nil, err
		}
		before, err := measureIdle(ctx, b, scaleSettleTime, time.Second)
		if err != nil {
			return nil, err
		}
		conns, err := openConnections(b.Addr, n, req)
		defer conns.close()
		if err != nil {
			return nil, err
		}
		return conns.measure(ctx, b, req, before["RSS MiB"])
	}
}

type connections []*wire.Conn

// openConnections opens n connections and sends req on each. After an error it returns those that are open.
func openConnections(addr string, n int, req kmsg.Request) (conns connections, err error) {
	for range n {
		c, err := wire.Dial(addr)
		if err != nil {
			return conns, err
		}
		conns = append(conns, c)
		if _, err := c.Do(req); err != nil {
			return conns, err
		}
	}
	return conns, nil
}

func (conns connections) close() {
	for _, c := range conns {
		c.Close()
	}
}

// measure returns the broker's cost of the connections. baseline is its RSS without them, in MiB.
func (conns connections) measure(ctx context.Context, b *brokers.Broker, req kmsg.Request, baseline float64) (values, error) {
	const seconds = 10
	idle, err := measureIdle(ctx, b, scaleSettleTime, seconds*time.Second)
	if err != nil {
		return nil, err
	}
	cpu, err := b.CPU()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	latencies, errs := make([]time.Duration, len(conns)*seconds), make([]error, len(conns))
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() {
			first := began.Add(time.Second + time.Second*time.Duration(i)/time.Duration(len(conns)))
			for round := 0; round < seconds && errs[i] == nil && ctx.Err() == nil; round++ {
				due := first.Add(time.Duration(round) * time.Second)
				time.Sleep(time.Until(due))
				_, errs[i] = c.Do(req)
				latencies[i*seconds+round] = time.Since(due)
			}
		})
	}
	wg.Wait()
	active, err := b.Usage()
	if err := errors.Join(err, cmp.Or(errs...), ctx.Err()); err != nil {
		return nil, err
	}
	slices.Sort(latencies)
	// The heap may shrink between two measurements.
	perConnection := func(rss float64) float64 { return max(0.01, (rss-baseline)*1024/float64(len(conns))) }
	rss, used := float64(active.RSS)/mib, (active.CPU - cpu).Seconds()
	return values{
		"idle KiB/connection": perConnection(idle["RSS MiB"]), "idle CPU %": idle["idle CPU %"],
		"KiB/connection": perConnection(rss), "RSS MiB": rss, "FDs": float64(active.FDs),
		"broker CPU %": used / seconds * 100, "CPU us/request": used * 1e6 / float64(len(latencies)),
		"p99 ms": latencies[len(latencies)*99/100].Seconds() * 1e3,
	}, nil
}
