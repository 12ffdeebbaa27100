package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/travisjeffery/jocko/interop/wire"
)

// idleMembers is the number of members in an idle group, and of partitions that they share.
const idleMembers = 3

// groupPool is a subset of the idle groups that share connections. Member i of every group uses connection i,
// because a JoinGroup blocks its connection until the other members have joined.
type groupPool struct {
	conns   []*wire.Conn
	members [][]member // by connection
}

func newGroupPool(addr string) (*groupPool, error) {
	pool := &groupPool{members: make([][]member, idleMembers)}
	for range idleMembers {
		c, err := wire.Dial(addr)
		if err != nil {
			pool.close()
			return nil, err
		}
		pool.conns = append(pool.conns, c)
	}
	return pool, nil
}

func (pool *groupPool) close() {
	for _, c := range pool.conns {
		c.Close()
	}
}

// formGroup joins a group's members and stops their loops once the group is stable.
func (pool *groupPool) formGroup(ctx context.Context, group, topic string, r memberFactory) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b, p := newAssignmentTracker(), newPacer(r.interval)
	stable := b.expect(stableState{idleMembers, idleMembers, 1})
	errs := make(chan error, idleMembers)
	for i, c := range pool.conns {
		m := r.new(c, p, i, group, []string{topic}, idleMembers)
		pool.members[i] = append(pool.members[i], m)
		go func() { errs <- m.run(ctx, b) }()
	}
	var err error
	ended := 0
	select {
	case <-stable:
	case err = <-errs:
		ended = 1
		pool.close() // the others may wait for this member
	case <-ctx.Done():
		pool.close()
	}
	cancel()
	for range idleMembers - ended {
		err = errors.Join(err, <-errs)
	}
	if err != nil {
		return fmt.Errorf("group %s: %w", group, err)
	}
	return b.verify()
}

// keepAlive sends the heartbeats of each connection's members, spread evenly over interval, until ctx ends.
func (pool *groupPool) keepAlive(ctx context.Context, interval time.Duration) error {
	errs := make(chan error)
	for _, members := range pool.members {
		go func() { errs <- heartbeatRoundRobin(ctx, members, interval/time.Duration(len(members))) }()
	}
	var err error
	for range pool.members {
		err = errors.Join(err, <-errs)
	}
	return err
}

func heartbeatRoundRobin(ctx context.Context, members []member, interval time.Duration) error {
	due := time.Now().Add(rand.N(interval)) // stagger the connections
	for i := 0; ; i++ {
		due = due.Add(interval)
		sleepUntil(ctx, due)
		if ctx.Err() != nil {
			return nil
		}
		if err := members[i%len(members)].sendHeartbeat(); err != nil {
			return fmt.Errorf("heartbeat of an idle member: %w", err)
		}
	}
}

// idleGroups measures the cost of many groups whose members only send heartbeats. The 3,000 members share 120
// connections, which keeps the client cheap and excludes the cost of connections, measured by another workload.
func idleGroups(groups int, r memberFactory,
	interval time.Duration,
) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		const pools = 40
		b, err := startDedicated(ctx, e)
		if err != nil {
			return nil, err
		}
		defer b.Kill()
		if err := wire.CreateTopic(ctx, b.Addr, e.topic, idleMembers, nil); err != nil {
			return nil, err
		}
		if err := findCoordinator(ctx, b.Addr, e.topic); err != nil {
			return nil, err
		}
		began := time.Now()
		all, err := formGroupPools(ctx, b.Addr, e.topic, pools, groups/pools, r)
		defer func() {
			for _, pool := range all {
				pool.close()
			}
		}()
		if err != nil {
			return nil, err
		}
		formed := time.Since(began)
		length := 60 * time.Second
		if e.short {
			length /= 3
		}
		v, err := withHeartbeats(ctx, all, interval, func(ctx context.Context) (values, error) {
			return measureIdle(ctx, b, length/2, length)
		})
		if err != nil {
			return nil, err
		}
		v["form s"] = formed.Seconds()
		return v, nil
	}
}

// formGroupPools creates n pools, which form their groups concurrently.
func formGroupPools(ctx context.Context, addr, topic string, n, groups int, r memberFactory) ([]*groupPool, error) {
	var all []*groupPool
	for range n {
		pool, err := newGroupPool(addr)
		if err != nil {
			return all, err
		}
		all = append(all, pool)
	}
	errs := make(chan error)
	for i, pool := range all {
		go func() {
			var err error
			for g := 0; g < groups && err == nil; g++ {
				err = pool.formGroup(ctx, fmt.Sprintf("idle-%d-%d", i, g), topic, r)
			}
			errs <- err
		}()
	}
	var err error
	for range all {
		err = errors.Join(err, <-errs)
	}
	return all, err
}

// withHeartbeats calls f while all members send heartbeats. The first error from either stops both.
func withHeartbeats(ctx context.Context, all []*groupPool, interval time.Duration,
	f func(context.Context) (values, error),
) (values, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make(chan error)
	for _, pool := range all {
		go func() {
			err := pool.keepAlive(ctx, interval)
			if err != nil {
				cancel()
			}
			errs <- err
		}()
	}
	client := selfCPU()
	began := time.Now()
	v, err := f(ctx)
	if err == nil {
		v["client CPU %"] = (selfCPU() - client).Seconds() / time.Since(began).Seconds() * 100
	}
	cancel()
	for range all {
		err = errors.Join(err, <-errs)
	}
	return v, err
}
