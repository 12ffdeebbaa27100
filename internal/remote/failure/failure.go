// Package failure decides when uploads, checkpoints and restores retry, and what an operator sees of their errors. A Tracker keeps a
// brief outage out of the log and the health report.
package failure

import (
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

const (
	// MaxLines bounds the lines of a status. Further problems probably have the same cause.
	MaxLines = 5
	// MaxNames bounds the names in one note or log line. It is high, because the operator has to act on each name.
	MaxNames = 50
)

// NoLeader is the problem of an offline partition, in a round and in a restore.
const NoLeader = "the partition has no leader, so its backup or restore waits until a leader is elected: see `jocko cluster health`"

// Backoff is the delay between the attempts of an operation that keeps failing.
var Backoff = timing.Backoff{Min: 250 * time.Millisecond, Max: 30 * time.Second}

// A Tracker has the last error of an operation that is retried. The failure is persistent once all attempts have failed for longer
// than health.Patience, and only then worth an operator's attention. It is safe for concurrent use, and the zero value has no error.
type Tracker struct {
	mu  sync.Mutex
	err error
	// since is the time of the first failed attempt, and lasted is the time from there to the last one.
	since  time.Time
	lasted time.Duration
}

// Update records the outcome of an attempt, and reports whether that has made the failure persistent.
func (f *Tracker) Update(err error) (hasBecomePersistent bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wasPersistent := f.lasted > health.Patience
	if f.err == nil || err == nil {
		f.since = time.Now()
	}
	f.err = err
	f.lasted = time.Since(f.since)
	return !wasPersistent && f.lasted > health.Patience
}

// Get returns whether the failure is persistent, and the error of the last attempt, which is nil after a success.
func (f *Tracker) Get() (isPersistent bool, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lasted > health.Patience, f.err
}

// NeedsOperator reports whether an error comes from a wrong setting, which retries alone do not end.
func NeedsOperator(err error) bool {
	_, ok := errors.AsType[bucket.SettingsError](err)
	return ok
}

// Describe returns the text of an error, or "" for nil.
func Describe(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
