package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/interop/wire"
)

// member is a group member, with one implementation per group protocol. It runs only the membership protocol and
// consumes nothing. Real clients would add metadata, offset and fetch requests, and a thousand of them would compete
// with the broker for CPU.
type member interface {
	// run joins the group and remains a member until ctx ends. It reports its assignments to b.
	run(ctx context.Context, b *assignmentTracker) error
	// sendHeartbeat sends one heartbeat. It returns an error if the group rebalances or the assignment changes.
	sendHeartbeat() error
	// leave leaves the group using c, since the member's own connection may be closed after run returns.
	leave(c *wire.Conn) error
}

// pacer controls a group's heartbeat interval. Members learn of a rebalance from their next heartbeat, so the
// default of 3 or 5 s would dominate the measurement, while a permanently short interval would keep the broker busy
// for a stable group.
type pacer struct {
	mu       sync.Mutex
	interval time.Duration
	changed  chan struct{} // closed when interval changes
}

func newPacer(interval time.Duration) *pacer {
	return &pacer{interval: interval, changed: make(chan struct{})}
}

// set changes the interval. All waiting members send a heartbeat immediately.
func (p *pacer) set(interval time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interval = interval
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *pacer) wait(ctx context.Context) {
	p.mu.Lock()
	timer, changed := time.NewTimer(p.interval), p.changed
	p.mu.Unlock()
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-changed:
	case <-ctx.Done():
	}
}

// assignmentTracker tracks the assignments of one group's members.
type assignmentTracker struct {
	mu          sync.Mutex
	assignments map[int]assignment // by member index
	want        stableState
	stable      chan struct{} // closed when the group reaches want
}

// assignment is a member's partitions, with its generation or member epoch.
type assignment struct {
	epoch int32
	parts []string // one for each partition
}

// stableState defines when a group is stable: all members are in the same generation or epoch, all partitions are
// assigned, and no member has more than maxPerMember.
type stableState struct{ members, partitions, maxPerMember int }

func newAssignmentTracker() *assignmentTracker {
	return &assignmentTracker{assignments: map[int]assignment{}}
}

func (b *assignmentTracker) report(i int, h assignment) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.assignments[i] = h
	b.checkStable()
}

// remove forgets a member that is about to leave.
func (b *assignmentTracker) remove(i int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.assignments, i)
}

// expect returns a channel that is closed when the group reaches state s.
func (b *assignmentTracker) expect(s stableState) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.want, b.stable = s, make(chan struct{})
	stable := b.stable
	b.checkStable()
	return stable
}

// checkStable closes b.stable if the group has reached the expected state. The caller must hold b.mu.
func (b *assignmentTracker) checkStable() {
	if b.stable == nil || len(b.assignments) != b.want.members {
		return
	}
	sum, epochs := 0, map[int32]bool{}
	for _, h := range b.assignments {
		sum += len(h.parts)
		epochs[h.epoch] = true
		if len(epochs) > 1 || len(h.parts) > b.want.maxPerMember {
			return
		}
	}
	if sum == b.want.partitions {
		close(b.stable)
		b.stable = nil
	}
}

// verify checks that no partition is assigned to two members.
func (b *assignmentTracker) verify() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	owner := map[string]int{}
	for _, i := range slices.Sorted(maps.Keys(b.assignments)) {
		for _, p := range b.assignments[i].parts {
			if j, taken := owner[p]; taken {
				return fmt.Errorf("VOID: members %d and %d both hold %s", j, i, p)
			}
			owner[p] = i
		}
	}
	return nil
}
