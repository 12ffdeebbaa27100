package jockotest

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// A Cluster is several brokers that are one Kafka cluster.
type Cluster struct {
	// Brokers has the broker with the id 1 first. The slice isn't changed.
	Brokers []*Broker

	tb testing.TB
}

// StartCluster starts n brokers that form a cluster, and stops them when the test ends. The options
// are for each of them; Dir gets a directory for each in it. Clients reach every broker at a port of
// 127.0.0.1. The brokers reach each other through memory, where Isolate and Pause can cut them off.
//
// A majority of the brokers has to run, or nothing about topics and groups can be changed.
func StartCluster(tb testing.TB, n int, opts ...Option) *Cluster {
	tb.Helper()
	c := &Cluster{tb: tb}
	network := virtualnet.New()
	var join []string
	for id := 1; id <= n; id++ {
		s := &site{network: network, address: fmt.Sprintf("10.0.%d.%d", id/250, id%250+1)}
		s.host = network.Host(s.address)
		join = append(join, s.address)
		b := newBroker(tb, opts)
		b.site = s
		for key, value := range map[string]string{
			"node.id":                  strconv.Itoa(id),
			"cluster.listener":         s.address + ":9093",
			"serf.listener":            s.address + ":7946",
			"cluster.bootstrap.expect": strconv.Itoa(n),
			"cluster.secret":           "of a test",
		} {
			b.config[key] = value
		}
		if b.memory == nil {
			b.config["log.dirs"] = filepath.Join(b.config["log.dirs"], fmt.Sprint("broker-", id))
		}
		c.Brokers = append(c.Brokers, b)
	}
	for _, b := range c.Brokers {
		b.config["cluster.join"] = strings.Join(join, ",")
	}
	tb.Cleanup(c.Stop)
	c.Start()
	return c
}

// Start starts all brokers that don't run, at once: none is ready before a majority is there.
func (c *Cluster) Start() {
	c.tb.Helper()
	if err := c.each((*Broker).startAgain); err != nil {
		c.tb.Fatalf("jockotest: %v", err)
	}
}

// Stop stops all brokers cleanly. It may be called more than once.
func (c *Cluster) Stop() {
	c.tb.Helper()
	err := c.each(func(b *Broker) error { return b.end(func(*power) {}) })
	if err != nil {
		c.tb.Errorf("jockotest: a broker ended with: %v", err)
	}
}

// each does something with all brokers at once.
func (c *Cluster) each(do func(*Broker) error) error {
	errs := make([]error, len(c.Brokers))
	var all sync.WaitGroup
	for i, b := range c.Brokers {
		all.Go(func() {
			if err := do(b); err != nil {
				errs[i] = fmt.Errorf("broker %d: %w", i+1, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// Addrs are the host:port of all brokers for clients.
func (c *Cluster) Addrs() []string {
	var out []string
	for _, b := range c.Brokers {
		out = append(out, b.Addr())
	}
	return out
}

// startAgain starts a broker unless it runs.
func (b *Broker) startAgain() error {
	b.mu.Lock()
	runs := b.stop != nil
	b.mu.Unlock()
	if runs {
		return nil
	}
	return b.start()
}

// Isolate cuts a broker of a cluster off from the others, until Rejoin. Clients still reach it.
func (b *Broker) Isolate() {
	b.tb.Helper()
	b.inCluster().isolate(true)
}

// Rejoin ends Isolate. What the brokers sent to each other meanwhile arrives.
func (b *Broker) Rejoin() {
	b.tb.Helper()
	b.inCluster().isolate(false)
}

// Pause holds up a broker of a cluster until Resume: clients and the other brokers hear nothing from
// it, though their connections stay, and its disk does nothing. Its timers go on, unlike those of a
// process that the system has stopped.
func (b *Broker) Pause() {
	b.tb.Helper()
	b.inCluster().pause()
}

// Resume ends Pause.
func (b *Broker) Resume() {
	b.tb.Helper()
	b.inCluster().resume()
}

// LoseDisk gives a broker that doesn't run an empty disk. It is for brokers in memory. One of a cluster
// comes back as itself, and gets from the others what they have copies of.
func (b *Broker) LoseDisk() {
	b.tb.Helper()
	_ = b.awaitEnd() // of a run that was killed, which found its disk gone
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stop != nil || b.memory == nil {
		b.tb.Fatal("jockotest: only a broker in memory that doesn't run can lose its disk")
	}
	b.memory = vfs.NewVolatile()
}

func (b *Broker) inCluster() *site {
	b.tb.Helper()
	if b.site == nil {
		b.tb.Fatal("jockotest: the broker is alone: there is nothing to cut it off from")
	}
	return b.site
}
