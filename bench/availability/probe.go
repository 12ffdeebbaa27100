//go:build linux

package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

const (
	probeInterval = 50 * time.Millisecond
	// fetchVersion is the last one that only leaders serve.
	fetchVersion   = 10
	produceVersion = 9
)

// A probe reads or writes one partition on all brokers, and records the longest time without a success.
type probe struct {
	topic     string
	partition int32
	write     bool

	mu      sync.Mutex
	last    time.Time // of the last success
	longest time.Duration
}

// startProbes starts the probes of a scenario, and returns once all of them have succeeded.
func (c *cluster) startProbes(ctx context.Context, survivorOnly bool) (probes []*probe, err error) {
	survivor, topics := c.brokers[nodes-1].Addr, []string{replicated}
	if survivorOnly {
		topics = append(topics, unreplicated)
	}
	for _, topic := range topics {
		leaders, err := wire.Leaders(ctx, survivor, topic, nodes)
		if err != nil {
			return nil, err
		}
		for i, leader := range leaders {
			if !survivorOnly || leader == survivor {
				probes = append(probes, &probe{topic: topic, partition: int32(i)},
					&probe{topic: topic, partition: int32(i), write: true})
			}
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	c.onClose(func() error { cancel(); return nil })
	for _, p := range probes {
		for _, b := range c.brokers {
			go p.run(ctx, b.Addr)
		}
	}
	time.Sleep(3 * time.Second)
	for _, p := range probes {
		if _, current := p.gaps(); current > time.Second {
			return nil, fmt.Errorf("%s-%d is unavailable before the fault", p.topic, p.partition)
		}
	}
	return probes, nil
}

// run sends requests to one broker until ctx ends.
func (p *probe) run(ctx context.Context, addr string) {
	for ; ctx.Err() == nil; time.Sleep(probeInterval) {
		conn, err := wire.Dial(addr)
		if err != nil {
			continue
		}
		for ; err == nil && ctx.Err() == nil; time.Sleep(probeInterval) {
			err = p.send(conn)
		}
		conn.Close()
	}
}

// send sends one request. It returns only connection errors.
func (p *probe) send(conn *wire.Conn) error {
	var req kmsg.Request = wire.FetchRequest(fetchVersion, p.topic, map[int32]int64{p.partition: 0}, 0, 0, 1)
	if p.write {
		batch := wire.Values(0, time.Now().UnixMilli(), []byte("probe")).Encode()
		req = wire.ProduceRequest(produceVersion, -1, p.topic, p.partition, batch)
	}
	resp, err := conn.Do(req)
	if err != nil || !succeeded(resp) {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.longest = time.Now(), max(p.longest, time.Since(p.last))
	return nil
}

func succeeded(resp kmsg.Response) bool {
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		return r.Topics[0].Partitions[0].ErrorCode == 0
	case *kmsg.FetchResponse:
		return len(r.Topics) > 0 && len(r.Topics[0].Partitions[0].RecordBatches) > 0
	}
	return false
}

func (p *probe) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.longest = time.Now(), 0
}

// gaps returns the longest gap that has ended, and the time since the last success.
func (p *probe) gaps() (longest, current time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.longest, time.Since(p.last)
}

// longestGap formats the longest gap of a topic's read or write probes, with ">" if it has not ended. It
// returns "" if there are no such probes.
func longestGap(probes []*probe, topic string, write bool) (text string) {
	var worst time.Duration
	for _, p := range probes {
		longest, current := p.gaps()
		if p.topic != topic || p.write != write || max(longest, current) <= worst {
			continue
		}
		worst = max(longest, current)
		text = fmt.Sprintf("%.1f s", worst.Seconds())
		if current > longest {
			text = "> " + text
		}
	}
	return text
}
