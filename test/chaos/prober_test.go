package chaos

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// prober repeats one operation on a cluster and tracks the longest time without success. It models an ideal client:
// it looks up the responsible broker again as soon as a request fails or exceeds probeTimeout.
type prober struct {
	c    *Cluster
	kind string
	do   func(*Client) error        // performs the operation once
	find func(*Client) (int, error) // returns the index of the responsible broker

	mu     sync.Mutex
	at     int           // the broker that serves it
	last   time.Time     // of the last success
	maxGap time.Duration // longest time between successes since reset
}

const (
	probeTimeout = 500 * time.Millisecond
	probeEvery   = 10 * time.Millisecond
)

// reset restarts the measurement and returns the broker that serves the prober.
func (p *prober) reset() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.maxGap = time.Now(), 0
	return p.at
}

// gap waits for a success later than after and returns the longest gap since reset.
func (p *prober) gap(after time.Time) (time.Duration, error) {
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(probeEvery) {
		p.mu.Lock()
		last, maxGap := p.last, p.maxGap
		p.mu.Unlock()
		if last.After(after) {
			return maxGap, nil
		}
	}
	return 0, fmt.Errorf("the %s did nothing for a minute", p.kind)
}

func (p *prober) succeeded() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.maxGap, p.last = max(p.maxGap, now.Sub(p.last)), now
}

// run does the operation until stop is closed.
func (p *prober) run(stop <-chan struct{}) {
	var client *Client
	defer func() { client.Close() }()
	for attempt := 0; ; time.Sleep(probeEvery) {
		select {
		case <-stop:
			return
		default:
		}
		if client == nil {
			if client = p.locate(attempt); client == nil {
				attempt++
				continue
			}
		}
		if p.do(client) == nil {
			p.succeeded()
			continue
		}
		client.Close()
		client = nil
	}
}

// runIdle ticks without sending requests until stop is closed. Its gaps measure stalls of the test machine itself.
func (p *prober) runIdle(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(probeEvery):
			p.succeeded()
		}
	}
}

// locate looks up the responsible broker and connects to it. It returns nil on failure.
func (p *prober) locate(attempt int) *Client {
	c, err := p.c.Brokers[attempt%len(p.c.Brokers)].dialWithin(probeTimeout)
	if err != nil {
		return nil
	}
	at, err := p.find(c)
	c.Close()
	if err != nil || at < 0 {
		return nil
	}
	p.mu.Lock()
	p.at = at
	p.mu.Unlock()
	if c, err = p.c.Brokers[at].dialWithin(probeTimeout); err != nil {
		return nil
	}
	return c
}

// dialWithin connects to the broker, applying timeout to the dial and to each request.
func (p *Process) dialWithin(timeout time.Duration) (*Client, error) {
	c, err := Connect(func() (net.Conn, error) { return net.DialTimeout("tcp", p.Addr, timeout) })
	if err != nil {
		return nil, err
	}
	c.Timeout = timeout
	return c, nil
}

// producer sends records to one partition, with acks=all.
func (c *Cluster) producer(tp Partition) *prober {
	n := int32(0)
	return &prober{
		c: c, kind: "producer",
		do: func(client *Client) error {
			n++
			_, err := client.Produce(tp, oneRecord(n), -1)
			return err
		},
		find: func(client *Client) (int, error) {
			partitions, err := client.partitions(tp.Topic)
			if p := partitions[tp]; p != nil {
				return int(p.LeaderId) - 1, nil
			}
			return -1, err
		},
	}
}

// committer commits offsets of a group.
func (c *Cluster) committer(group, topic string) *prober {
	at := int64(0)
	return &prober{
		c: c, kind: "group", find: findCoordinator(0, group),
		do: func(client *Client) error {
			at++
			p := protocol.OffsetCommitRequestPartition{CommittedOffset: at, CommittedLeaderEpoch: -1}
			rq := protocol.OffsetCommitRequest{
				GroupId: group, GenerationIdOrMemberEpoch: -1, RetentionTimeMs: -1,
				Topics: []protocol.OffsetCommitRequestTopic{{
					Name: topic, Partitions: []protocol.OffsetCommitRequestPartition{p},
				}},
			}
			var rs protocol.OffsetCommitResponse
			if err := client.Call(&rq, 8, &rs); err != nil {
				return err
			}
			return CodeError(rs.Topics[0].Partitions[0].ErrorCode)
		},
	}
}

// transactor repeatedly bumps the epoch of a transactional ID.
func (c *Cluster) transactor(id string) *prober {
	return &prober{
		c: c, kind: "transactional id", find: findCoordinator(1, id),
		do: func(client *Client) error {
			rq := protocol.InitProducerIdRequest{
				TransactionalId: &id, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1,
			}
			var rs protocol.InitProducerIdResponse
			if err := client.Call(&rq, 4, &rs); err != nil {
				return err
			}
			return CodeError(rs.ErrorCode)
		},
	}
}

// findCoordinator looks up the coordinator of a group (kind 0) or transactional ID (kind 1).
func findCoordinator(kind int8, key string) func(*Client) (int, error) {
	return func(client *Client) (int, error) {
		var rs protocol.FindCoordinatorResponse
		err := client.Call(&protocol.FindCoordinatorRequest{KeyType: kind, CoordinatorKeys: []string{key}}, 4, &rs)
		switch {
		case err != nil:
			return -1, err
		case len(rs.Coordinators) != 1:
			return -1, errors.New("FindCoordinator response has no coordinator")
		}
		return int(rs.Coordinators[0].NodeId) - 1, CodeError(rs.Coordinators[0].ErrorCode)
	}
}

// partitions returns partition metadata for the given topics, or for all topics if none is given.
func (c *Client) partitions(topics ...string) (map[Partition]*protocol.MetadataResponsePartition, error) {
	var rq protocol.MetadataRequest
	for i := range topics {
		rq.Topics = append(rq.Topics, protocol.MetadataRequestTopic{Name: &topics[i]})
	}
	var rs protocol.MetadataResponse
	if err := c.Call(&rq, 12, &rs); err != nil {
		return nil, err
	}
	out := make(map[Partition]*protocol.MetadataResponsePartition)
	for i := range rs.Topics {
		for j := range rs.Topics[i].Partitions {
			p := &rs.Topics[i].Partitions[j]
			out[TP(*rs.Topics[i].Name, p.PartitionIndex)] = p
		}
	}
	return out, nil
}
