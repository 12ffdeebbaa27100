package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/wire"
)

// Heartbeat intervals during a rebalance and in a stable group. Members of a consumer group keep sending heartbeats
// during a rebalance, so their interval is longer.
const (
	classicHeartbeatInterval  = 20 * time.Millisecond
	consumerHeartbeatInterval = 50 * time.Millisecond
	stableHeartbeatInterval   = 3 * time.Second
)

// memberFactory creates group members that subscribe to topics with equal partition counts.
type memberFactory struct {
	interval time.Duration
	new      func(c *wire.Conn, p *pacer, i int, group string, topics []string, parts int32) member
}

func classic(balancer kgo.GroupBalancer) memberFactory {
	return memberFactory{classicHeartbeatInterval, func(c *wire.Conn, p *pacer, i int, group string, topics []string,
		parts int32,
	) member {
		counts := map[string]int32{}
		for _, t := range topics {
			counts[t] = parts
		}
		c.Timeout = 2 * time.Minute // a JoinGroup waits for the others
		return &classicMember{
			c: c, pace: p, index: i, group: group, topics: counts,
			balancer: balancer, generation: -1,
		}
	}}
}

func consumer() memberFactory {
	return memberFactory{consumerHeartbeatInterval, func(c *wire.Conn, p *pacer, i int, group string, topics []string,
		_ int32,
	) member {
		return &consumerMember{
			c: c, pace: p, index: i, group: group, topics: topics,
			id: fmt.Sprintf("%s-member-%d", group, i),
		}
	}}
}

// runningGroup is the set of running members of one group, each with its own connection.
type runningGroup struct {
	group             string
	rebalanceInterval time.Duration // heartbeat interval during a rebalance
	pace              *pacer
	tracker           *assignmentTracker
	control           *wire.Conn
	conns             []*wire.Conn
	members           []member
	cancels           []context.CancelFunc
	ended             []chan struct{}
	failed            chan error
}

func newRunningGroup(addr, group string, n int, topics []string, parts int32, r memberFactory) (*runningGroup, error) {
	t := &runningGroup{
		group: group, rebalanceInterval: r.interval, pace: newPacer(r.interval), tracker: newAssignmentTracker(),
		failed: make(chan error, n),
	}
	var err error
	if t.control, err = wire.Dial(addr); err != nil {
		return nil, err
	}
	for i := range n {
		c, err := wire.Dial(addr)
		if err != nil {
			t.close()
			return nil, err
		}
		t.conns = append(t.conns, c)
		t.members = append(t.members, r.new(c, t.pace, i, group, topics, parts))
	}
	return t, nil
}

// start makes all members join.
func (t *runningGroup) start(ctx context.Context) {
	for _, m := range t.members {
		memberCtx, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		t.cancels, t.ended = append(t.cancels, cancel), append(t.ended, ended)
		go func() {
			defer close(ended)
			if err := m.run(memberCtx, t.tracker); err != nil && memberCtx.Err() == nil {
				t.failed <- err
			}
		}()
	}
}

// await waits until the group is stable and checks that no partition is assigned twice.
func (t *runningGroup) await(ctx context.Context, stable <-chan struct{}) error {
	select {
	case <-stable:
		return t.tracker.verify()
	case err := <-t.failed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stopMember stops a member's loop without notifying the broker.
func (t *runningGroup) stopMember(i int) {
	t.cancels[i]()
	t.conns[i].Close()
	<-t.ended[i]
}

// shutdown stops all members, makes them leave, and deletes the group.
func (t *runningGroup) shutdown() error {
	defer t.close()
	var errs []error
	for i := range t.cancels {
		t.stopMember(i)
	}
	for i := range t.cancels {
		if t.members[i] != nil {
			errs = append(errs, t.members[i].leave(t.control))
		}
	}
	return errors.Join(append(errs, deleteGroups(t.control, t.group))...)
}

func (t *runningGroup) close() {
	t.control.Close()
	for _, c := range t.conns {
		c.Close()
	}
}

// stableStates holds a group's stable state with all members and after one has left.
type stableStates struct{ full, afterLeave stableState }

// rebalance measures a group from the first join until it is stable, and from when one member
// leaves until it is stable again.
func rebalance(r memberFactory, topics int, parts int32,
	s stableStates,
) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (v values, err error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
		defer cancel()
		var names []string
		for i := range topics {
			names = append(names, fmt.Sprintf("rebalance-%d", i))
			if err := ensureTopic(ctx, e.broker.Addr, names[i], parts); err != nil {
				return nil, err
			}
		}
		if err := findCoordinator(ctx, e.broker.Addr, e.topic); err != nil {
			return nil, err
		}
		t, err := newRunningGroup(e.broker.Addr, e.topic, s.full.members, names, parts, r)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, t.shutdown()) }()
		v = values{}
		err = e.timed(v, "join", func() error {
			stable := t.tracker.expect(s.full)
			t.start(ctx)
			return t.await(ctx, stable)
		})
		if err != nil {
			return nil, err
		}
		t.pace.set(stableHeartbeatInterval)
		sleepUntil(ctx, time.Now().Add(time.Second))
		return v, e.timed(v, "leave", func() error { return t.removeLastMember(ctx, s.afterLeave) })
	}
}

// removeLastMember makes the last member leave and waits until its partitions are reassigned.
func (t *runningGroup) removeLastMember(ctx context.Context, afterLeave stableState) error {
	last := len(t.members) - 1
	t.stopMember(last)
	t.tracker.remove(last)
	stable := t.tracker.expect(afterLeave)
	leaving := t.members[last]
	t.members[last] = nil
	if err := leaving.leave(t.control); err != nil {
		return err
	}
	t.pace.set(t.rebalanceInterval) // triggers an immediate heartbeat from every member
	return t.await(ctx, stable)
}

// timed runs f and adds its wall time and the broker's and client's CPU time to v.
func (e *env) timed(v values, name string, f func() error) error {
	m, err := e.meter()
	if err != nil {
		return err
	}
	client := selfCPU()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	cpu, wall, err := m.stop()
	v[name+" s"], v[name+" CPU s"], v[name+" client CPU s"] = wall, cpu,
		(selfCPU() - client).Seconds()
	return err
}
