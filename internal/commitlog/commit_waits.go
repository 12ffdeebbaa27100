package commitlog

import (
	"sync"
	"time"
)

// CommitWaits sums up how long appends with acks=all, and those of coordinators, have waited to be committed by their leader.
type CommitWaits struct {
	Count int64
	Total time.Duration
	Flush time.Duration // the part of Total in which the leader's own disk did not have the records yet
}

// recentWaitsPeriod is the length of the periods in which recent waits are summed up.
const recentWaitsPeriod = 30 * time.Second

// commitWaitHistory holds the waits of one log directory.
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

// RecordCommit records that an append to one of the directory's logs has just been committed, after it has waited since began. Its
// flush took the given time.
func (h *DirHealth) RecordCommit(began time.Time, flush time.Duration) {
	now, w := time.Now(), &h.commitWaits
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanceLocked(now)
	total := now.Sub(began)
	w.sum = CommitWaits{w.sum.Count + 1, w.sum.Total + total, w.sum.Flush + min(flush, total)}
}

// CommitWaits returns the waits since startup, and those of the last 30 to 60 seconds. It does not block.
func (h *DirHealth) CommitWaits() (all, recent CommitWaits) {
	w := &h.commitWaits
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanceLocked(time.Now())
	old := w.atLastPeriod
	return w.sum, CommitWaits{w.sum.Count - old.Count, w.sum.Total - old.Total, w.sum.Flush - old.Flush}
}
