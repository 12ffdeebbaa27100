package commitlog

import (
	"sync"
	"time"
)

// A WaitingRole is the role of a replica whose flushes producers wait for.
type WaitingRole uint8

// The roles. A follower knows only how long it has flushed, so all of its waits count as flushes.
const (
	AsLeader WaitingRole = iota
	AsFollower

	waitingRoles = iota
)

// String returns "leader" or "follower".
func (r WaitingRole) String() string { return [waitingRoles]string{"leader", "follower"}[r] }

// CommitWaits sums up how long writes have waited before they could be committed.
type CommitWaits struct {
	Count int64
	Total time.Duration
	Flush time.Duration // the part of Total in which this replica's disk did not have the records yet
}

// recentWaitsPeriod is the length of the periods in which recent waits are summed up.
const recentWaitsPeriod = 30 * time.Second

// commitWaitHistory holds the waits of one log directory's replicas in one role.
type commitWaitHistory struct {
	mu          sync.Mutex
	sum         CommitWaits // since startup
	periodBegan time.Time
	// atPeriod and atLastPeriod are the sums at the beginning of the current and of the previous period.
	atPeriod, atLastPeriod CommitWaits
}

// advanceLocked begins a new period if that is due.
func (w *commitWaitHistory) advanceLocked(now time.Time) {
	switch age := now.Sub(w.periodBegan); {
	case age >= 2*recentWaitsPeriod:
		w.periodBegan, w.atPeriod, w.atLastPeriod = now, w.sum, w.sum
	case age >= recentWaitsPeriod:
		w.periodBegan, w.atPeriod, w.atLastPeriod = w.periodBegan.Add(recentWaitsPeriod), w.sum, w.atPeriod
	}
}

// RecordCommitWait records that a write to one of the directory's logs has waited from began until now. Its flush took the given time.
func (h *DirHealth) RecordCommitWait(role WaitingRole, began time.Time, flush time.Duration) {
	now, w := time.Now(), &h.commitWaits[role]
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanceLocked(now)
	total := now.Sub(began)
	w.sum = CommitWaits{w.sum.Count + 1, w.sum.Total + total, w.sum.Flush + min(flush, total)}
}

// CommitWaits returns the waits since startup, and those of the last 30 to 60 seconds. It does not block.
func (h *DirHealth) CommitWaits(role WaitingRole) (all, recent CommitWaits) {
	w := &h.commitWaits[role]
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanceLocked(time.Now())
	old := w.atLastPeriod
	return w.sum, CommitWaits{w.sum.Count - old.Count, w.sum.Total - old.Total, w.sum.Flush - old.Flush}
}
