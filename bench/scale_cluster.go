package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

const (
	scaleReplicas         = 3
	scaleLeadersPerBroker = 100
	scaleProducers        = 25 // each writes to its own partition
	scaleRecordInterval   = 50 * time.Millisecond
)

func scaleBrokersRow(n int) *workload {
	return scaleClusterRow("scale-brokers-"+itoa(n), itoa(n)+" brokers with 100 leaders and 300 replicas each", n, scaleBrokers)
}

func scaleReplicasRow(partitions int) *workload {
	return scaleClusterRow("scale-replicas-"+itoa(partitions), itoa(partitions)+" partitions at RF 3 on three brokers", 3,
		func(ctx context.Context, c *scaleCluster) error { return c.measureReplicas(ctx, partitions) })
}

// scaleClusterRow returns a workload that calls measure with a new cluster of n brokers. It has no values for Kafka,
// because that many JVMs do not fit on one machine.
func scaleClusterRow(name, title string, n int, measure func(context.Context, *scaleCluster) error) *workload {
	return &workload{
		name: name, title: title + " (Jocko only)", placement: free, ownBrokers: true, brokers: n,
		config: map[string]string{"min.insync.replicas": "2"},
		run: func(ctx context.Context, e *env) (values, error) {
			if e.kind != brokers.Jocko {
				return values{}, nil
			}
			all, err := e.cluster(ctx, e.dir)
			if err != nil {
				return nil, err
			}
			defer func() {
				for _, b := range all {
					b.Kill()
				}
			}()
			last := slices.MaxFunc(all, func(a, b *brokers.Broker) int { return a.Started.Compare(b.Started) })
			c := &scaleCluster{env: e, all: all, values: values{"form s": time.Since(last.Started).Seconds()}}
			return c.values, measure(ctx, c)
		},
	}
}

// scaleCluster is a cluster under measurement. Its methods add their results to values.
type scaleCluster struct {
	env      *env
	all      []*brokers.Broker
	topics   []string
	perTopic int32 // partitions
	values   values
}

// scaleBrokers measures how the cost of a broker depends on the size of its cluster.
func scaleBrokers(ctx context.Context, c *scaleCluster) error {
	if err := c.createTopics(ctx, 1, scaleLeadersPerBroker*len(c.all)); err != nil {
		return err
	}
	if err := c.measureSteadyState(ctx); err != nil {
		return err
	}
	_, other, err := c.findController(ctx)
	if err != nil {
		return err
	}
	return c.measureKill(ctx, other)
}

// measureReplicas measures a cluster with many partitions, and the departure and return of one of its brokers.
func (c *scaleCluster) measureReplicas(ctx context.Context, partitions int) error {
	const perTopic = 1000
	if err := c.createTopics(ctx, c.env.scaled(partitions)/perTopic, perTopic); err != nil {
		return err
	}
	if err := c.measureSteadyState(ctx); err != nil {
		return err
	}
	controller, other, err := c.findController(ctx)
	if err != nil {
		return err
	}
	if err := c.measureKill(ctx, other); err != nil {
		return err
	}
	began := time.Now()
	if err := controller.Stop(); err != nil {
		return err
	}
	c.values["shutdown s"] = time.Since(began).Seconds()
	return c.measureRejoin(ctx, controller, other, "clean rejoin s")
}

// createTopics measures the time until the leaders of all new partitions serve requests.
func (c *scaleCluster) createTopics(ctx context.Context, topics, perTopic int) error {
	began := time.Now()
	c.perTopic = int32(perTopic)
	for i := range topics {
		c.topics = append(c.topics, fmt.Sprintf("scale-%d", i))
		if err := wire.CreateReplicated(ctx, c.all[0].Addr, c.topics[i], c.perTopic, scaleReplicas, nil); err != nil {
			return err
		}
	}
	c.values["create s"] = time.Since(began).Seconds()
	return nil
}

// measureSteadyState measures the idle cluster, and then a light produce load.
func (c *scaleCluster) measureSteadyState(ctx context.Context) error {
	idleCores, err := c.measureIdle(ctx)
	if err != nil {
		return err
	}
	return c.measureProduce(ctx, idleCores)
}

// measureProduce measures 500 single-record requests per second with acks=all to 25 partitions. The CPU time per record
// excludes idleCores.
func (c *scaleCluster) measureProduce(ctx context.Context, idleCores float64) error {
	f, err := newFleet(ctx, c.all[0].Addr, c.topics[0], scaleProducers, scaleProducers, -1, 1024)
	if err != nil {
		return err
	}
	defer f.close()
	// The first record of a partition creates its files.
	if _, err := f.run(func(_ int, s *singleProducer, _ *histogram) error { return errors.Join(s.send(), s.ack()) }); err != nil {
		return err
	}
	m, err := (&env{brokers: c.all}).meter()
	if err != nil {
		return err
	}
	const length = 8 * time.Second
	h, err := f.run(func(i int, s *singleProducer, h *histogram) error {
		start := m.began.Add(scaleRecordInterval * time.Duration(i) / scaleProducers)
		return s.openLoop(ctx, start, start.Add(length), scaleRecordInterval, h)
	})
	if err != nil {
		return err
	}
	cpu, wall, err := m.stop()
	h.fill(c.values, "ack ")
	c.values["CPU us/record"] = (cpu - idleCores*wall) * 1e6 / float64(scaleProducers*length/scaleRecordInterval)
	return err
}

// measureIdle measures the active controller and the mean of the other brokers. It returns the cores that all use.
func (c *scaleCluster) measureIdle(ctx context.Context) (cores float64, err error) {
	const settle, length = 12 * time.Second, 10 * time.Second // voters are promoted after 10 s
	sleepUntil(ctx, time.Now().Add(settle))
	controller, _, err := c.findController(ctx)
	if err != nil {
		return 0, err
	}
	before := make([]time.Duration, len(c.all))
	for i, b := range c.all {
		if before[i], err = b.CPU(); err != nil {
			return 0, err
		}
	}
	sleepUntil(ctx, time.Now().Add(length))
	for i, b := range c.all {
		u, err := b.Usage()
		if err != nil {
			return 0, err
		}
		prefix, weight := "", 1/float64(len(c.all)-1)
		if b == controller {
			prefix, weight = "controller ", 1
		}
		used := (u.CPU - before[i]).Seconds() / length.Seconds()
		cores += used
		c.values[prefix+"idle CPU %"] += weight * used * 100
		c.values[prefix+"RSS MiB"] += weight * float64(u.RSS) / mib
		c.values[prefix+"FDs"] += weight * float64(u.FDs)
	}
	return cores, nil
}

// measureKill kills victim and measures the time until other brokers lead and serve all partitions. It then restarts
// victim.
func (c *scaleCluster) measureKill(ctx context.Context, victim *brokers.Broker) error {
	survivor := c.all[(slices.Index(c.all, victim)+1)%len(c.all)]
	began := time.Now()
	victim.Kill()
	for _, topic := range c.topics {
		if err := c.awaitPartitions(ctx, survivor, topic, func(p *kmsg.MetadataResponseTopicPartition, addrs map[int32]string) bool {
			return addrs[p.Leader] != "" && addrs[p.Leader] != victim.Addr
		}); err != nil {
			return err
		}
		if _, err := wire.EndOffsets(ctx, survivor.Addr, topic, c.perTopic); err != nil {
			return err
		}
	}
	c.values["failover s"] = time.Since(began).Seconds()
	return c.measureRejoin(ctx, victim, survivor, "unclean rejoin s")
}

// measureRejoin restarts b and measures the time from the start of its process until observer reports full ISRs.
func (c *scaleCluster) measureRejoin(ctx context.Context, b, observer *brokers.Broker, name string) error {
	if err := b.Restart(ctx); err != nil {
		return err
	}
	for _, topic := range c.topics {
		if err := c.awaitPartitions(ctx, observer, topic, func(p *kmsg.MetadataResponseTopicPartition, _ map[int32]string) bool {
			return len(p.ISR) == scaleReplicas
		}); err != nil {
			return err
		}
	}
	c.values[name] = time.Since(b.Started).Seconds()
	return nil
}

// awaitPartitions polls b until done is true for every partition of topic. addrs holds the live brokers by ID.
func (c *scaleCluster) awaitPartitions(ctx context.Context, b *brokers.Broker, topic string,
	done func(p *kmsg.MetadataResponseTopicPartition, addrs map[int32]string) bool,
) error {
	return wire.Retry(ctx, b.Addr, func(conn *wire.Conn) (bool, error) {
		m, addrs, err := fetchMetadata(conn, topic)
		if err != nil {
			return true, err
		}
		for _, p := range m.Topics[0].Partitions {
			if !done(&p, addrs) {
				sleepUntil(ctx, time.Now().Add(20*time.Millisecond)) // the responses are large
				return true, fmt.Errorf("%s-%d has leader %d and ISR %v", topic, p.Partition, p.Leader, p.ISR)
			}
		}
		return true, kerr.ErrorForCode(m.Topics[0].ErrorCode)
	})
}

// findController returns the active controller and another broker.
func (c *scaleCluster) findController(ctx context.Context) (controller, other *brokers.Broker, err error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{
		Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1),
	}}
	err = wire.Retry(ctx, c.all[0].Addr, func(conn *wire.Conn) (bool, error) {
		_, addrs, err := fetchMetadata(conn, c.topics[0])
		if err != nil {
			return true, err
		}
		resp, err := conn.Do(req)
		if err != nil {
			return true, err
		}
		for _, t := range resp.(*kmsg.DescribeQuorumResponse).Topics {
			if i := slices.IndexFunc(c.all, func(b *brokers.Broker) bool { return b.Addr == addrs[t.Partitions[0].LeaderID] }); i >= 0 {
				controller, other = c.all[i], c.all[(i+1)%len(c.all)]
				return false, nil
			}
		}
		return true, errors.New("no active controller")
	})
	return controller, other, err
}

// fetchMetadata returns the metadata of topic and the addresses of the live brokers by ID.
func fetchMetadata(conn *wire.Conn, topic string) (*kmsg.MetadataResponse, map[int32]string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(9)
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := conn.Do(req)
	if err != nil {
		return nil, nil, err
	}
	m, addrs := resp.(*kmsg.MetadataResponse), make(map[int32]string)
	for _, b := range m.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, itoa(int(b.Port)))
	}
	return m, addrs, nil
}
