package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// replicaCatchUp measures how fast a restarted broker catches up on records written while it was stopped, from its
// first fetched byte to its last. It also measures the acknowledgement latency of another topic, whose
// leader stays up: before the shutdown, and during the catch-up.
func replicaCatchUp(ctx context.Context, e *env, parts int) (values, error) {
	addr, last := e.broker.Addr, e.brokers[len(e.brokers)-1]
	probe, err := createLedElsewhere(ctx, e, last)
	if err != nil {
		return nil, err
	}
	if err := e.create(ctx, int32(parts), nil); err != nil {
		return nil, err
	}
	before, err := measureAcksDuring(ctx, addr, probe, func() error { sleepUntil(ctx, time.Now().Add(e.length())); return nil })
	if err != nil {
		return nil, err
	}
	if err := last.Stop(); err != nil {
		return nil, errors.Join(err, last.Restart(ctx))
	}
	b := bulk{addr: addr, topic: e.topic, valueSize: 1024, batchBytes: 128 << 10, ackMode: acksAll, parts: parts}
	_, err = b.produce(ctx, e.size())
	syscall.Sync() // otherwise the latency includes the writeback of these records
	restarted := make(chan error, 1)
	go func() { restarted <- last.Restart(ctx) }() // Kafka starts to fetch before it listens
	var v values
	if err == nil {
		v, err = measureCatchUp(ctx, e, last, probe, parts)
	}
	if err := errors.Join(err, <-restarted); err != nil {
		return nil, err
	}
	before.fill(v, "usual ")
	return v, awaitInSync(ctx, addr, e.topic, len(e.brokers))
}

// measureCatchUp watches a follower's segments of the run's topic grow to the size of the first broker's.
func measureCatchUp(ctx context.Context, e *env, follower *brokers.Broker, probe string, parts int) (values, error) {
	interval := max(10*time.Millisecond, time.Duration(parts)*time.Millisecond/2) // listing the segments takes CPU time
	var fetched int64
	awaitBytes := func(n int64) error {
		return poll(ctx, interval, func() error {
			if fetched = logBytes(follower, e.topic); fetched < n {
				return fmt.Errorf("the restarted broker has %d bytes, want at least %d", fetched, n)
			}
			return nil
		})
	}
	total := logBytes(e.broker, e.topic)
	if err := awaitBytes(1); err != nil {
		return nil, err
	}
	v, began, first := values{}, time.Now(), fetched
	during, err := measureAcksDuring(ctx, e.broker.Addr, probe, func() error {
		for fetched < total { // a slow catch-up times out only if it stalls
			if err := awaitBytes(min(total, fetched+64*mib)); err != nil {
				return err
			}
		}
		v["MB/s"] = float64(total-first) / mb / time.Since(began).Seconds()
		return nil
	})
	if err != nil {
		return nil, err
	}
	during.fill(v, "ack ")
	v["ack samples"] = float64(during.n)
	return v, nil
}

// createLedElsewhere creates a topic with one partition that b does not lead, and returns its name.
func createLedElsewhere(ctx context.Context, e *env, b *brokers.Broker) (string, error) {
	own := *e
	for i := range 20 {
		own.topic = fmt.Sprintf("%s-probe%d", e.topic, i)
		if err := own.create(ctx, 1, nil); err != nil {
			return "", err
		}
		if leaders, err := wire.Leaders(ctx, e.broker.Addr, own.topic, 1); err != nil || leaders[0] != b.Addr {
			return own.topic, err
		}
	}
	return "", fmt.Errorf("the broker at %s leads every new topic", b.Addr)
}

func segmentFiles(b *brokers.Broker, topic string) []string {
	names, _ := filepath.Glob(filepath.Join(b.DataDir, topic+"-[0-9]*", "*.log")) // the pattern is valid
	return names
}

// logBytes returns the size of a broker's segments of a topic.
func logBytes(b *brokers.Broker, topic string) (n int64) {
	for _, name := range segmentFiles(b, topic) {
		if info, err := os.Stat(name); err == nil {
			n += info.Size()
		}
	}
	return n
}

// decommission measures the latency of one client while all replicas move off one of four brokers: with Jocko's command
// at its default rate limit, and with a reassignment, which has none, on Kafka.
func decommission(ctx context.Context, e *env) (values, error) {
	addr, probe := e.broker.Addr, e.topic+"-probe"
	for topic, n := range map[string]int32{e.topic: 12, probe: 1} {
		if err := wire.CreateReplicated(ctx, addr, topic, n, 3, map[string]string{"min.insync.replicas": "2"}); err != nil {
			return nil, err
		}
		defer wire.DeleteTopic(context.WithoutCancel(ctx), addr, topic) //nolint:errcheck // the next run has its own topics
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	topics, err := adm.ListTopics(ctx, e.topic, probe)
	if err != nil {
		return nil, err
	}
	b := bulk{addr: addr, topic: e.topic, valueSize: 1024, batchBytes: 128 << 10, ackMode: acksAll}
	if _, err := b.produce(ctx, e.size()); err != nil {
		return nil, err
	}
	syscall.Sync() // otherwise the usual latency includes the writeback of these records
	before, err := measureAcksDuring(ctx, addr, probe, func() error { sleepUntil(ctx, time.Now().Add(10*time.Second)); return nil })
	if err != nil {
		return nil, err
	}
	leaving, began := missingBroker(topics[probe].Partitions[0].Replicas), time.Now()
	during, err := measureAcksDuring(ctx, addr, probe, func() error {
		if e.kind == brokers.Jocko {
			return runJocko(ctx, addr, "broker", "decommission", itoa(int(leaving)), "--shorten-retention", "--yes")
		}
		return reassignOff(ctx, adm, topics[e.topic], leaving)
	})
	if err != nil {
		return nil, err
	}
	v := values{"move s": time.Since(began).Seconds()}
	before.fill(v, "usual ")
	during.fill(v, "ack ")
	v["ack p99 over usual"] = float64(during.quantile(0.99)) / float64(before.quantile(0.99))
	if e.kind == brokers.Jocko {
		err = runJocko(ctx, addr, "broker", "decommission", itoa(int(leaving)), "--cancel")
	}
	return v, err
}

// missingBroker returns the one of brokers 1 to 4 that is not among three replicas.
func missingBroker(replicas []int32) int32 {
	return 1 + 2 + 3 + 4 - replicas[0] - replicas[1] - replicas[2]
}

func runJocko(ctx context.Context, addr string, args ...string) error {
	binary, err := brokers.BuildJocko(ctx)
	if err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, binary, append(args, "--bootstrap", addr)...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// reassignOff moves a topic's replicas off a broker and waits for the reassignments.
func reassignOff(ctx context.Context, adm *kadm.Client, t kadm.TopicDetail, broker int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	for _, p := range t.Partitions {
		if i := slices.Index(p.Replicas, broker); i >= 0 {
			req.Assign(t.Topic, p.Partition, slices.Replace(slices.Clone(p.Replicas), i, i+1, missingBroker(p.Replicas)))
		}
	}
	if _, err := adm.AlterPartitionAssignments(ctx, req); err != nil {
		return err
	}
	for {
		sleepUntil(ctx, time.Now().Add(200*time.Millisecond))
		running, err := adm.ListPartitionReassignments(ctx, kadm.TopicDetails{t.Topic: t}.TopicsSet())
		if err != nil || len(running[t.Topic]) == 0 {
			return err
		}
	}
}

// measureAcksDuring writes 500 records/s to partition 0 with acks=all while do runs, and returns the acknowledgement
// latencies. It uses several connections, so that one slow acknowledgement does not delay the next record.
func measureAcksDuring(ctx context.Context, addr, topic string, do func() error) (*histogram, error) {
	const connections, interval = 10, 2 * time.Millisecond
	f, err := newFleet(ctx, addr, topic, 1, connections, -1, 1024)
	if err != nil {
		return nil, err
	}
	defer f.close()
	running, stop := context.WithCancel(context.Background())
	start := time.Now()
	var end time.Time // set before running ends
	var failure error
	go func() {
		failure, end = do(), time.Now()
		stop()
	}()
	h, err := f.run(func(i int, s *singleProducer, h *histogram) error {
		for due := start.Add(time.Duration(i) * interval); ; due = due.Add(connections * interval) {
			// Overdue records are still sent after the end, because they have the highest latency.
			sleepUntil(running, due)
			if running.Err() != nil && due.After(end) {
				return nil
			}
			if err := errors.Join(s.send(), s.ack()); err != nil {
				return err
			}
			h.add(int64(time.Since(due)))
		}
	})
	<-running.Done()
	return h, errors.Join(err, failure)
}

// awaitInSync waits until every partition of a topic has at least the given ISR size.
func awaitInSync(ctx context.Context, addr, topic string, replicas int) error {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(9)
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = kmsg.StringPtr(topic)
	req.Topics = append(req.Topics, t)
	return wire.Retry(ctx, addr, func(c *wire.Conn) (bool, error) {
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		for _, t := range resp.(*kmsg.MetadataResponse).Topics {
			if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
				return false, err
			}
			for _, p := range t.Partitions {
				if len(p.ISR) < replicas {
					time.Sleep(20 * time.Millisecond) // Retry's own backoff would add noticeable load
					return true, fmt.Errorf("partition %d has %d replicas in sync", p.Partition, len(p.ISR))
				}
			}
		}
		return true, nil
	})
}

// manyTopics measures creating n topics of three partitions sequentially, until every partition serves requests.
func manyTopics(n int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		began := time.Now()
		for i := range e.scaled(n) {
			own := *e
			own.topic = fmt.Sprintf("%s-%d", e.topic, i)
			if err := own.create(ctx, 3, nil); err != nil {
				return nil, err
			}
			defer wire.DeleteTopic(context.WithoutCancel(ctx), e.broker.Addr, own.topic) //nolint:errcheck // the next run has its own topics
		}
		return values{"create s": time.Since(began).Seconds()}, nil
	}
}
