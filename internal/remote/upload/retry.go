package upload

import (
	"cmp"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/failure"
)

// An uploadRetry has the failures of a partition's recent turns. The zero value means that the last turn succeeded.
type uploadRetry struct {
	// err is the error of the last turn, or nil if that turn did not fail or a new round has begun since.
	err error
	// failingSince is the time of the first failure since the last success.
	failingSince time.Time
	// backoff is the delay after the last failure, which ends at notBefore.
	backoff   time.Duration
	notBefore time.Time
}

func (r *uploadRetry) recordFailure(err error) {
	r.err = err
	r.failingSince = cmp.Or(r.failingSince, time.Now())
	r.backoff = failure.Backoff.Next(r.backoff)
	r.notBefore = time.Now().Add(r.backoff)
}

// endBackoff allows a turn at once. It keeps failingSince, because nothing has succeeded yet.
func (r *uploadRetry) endBackoff() { *r = uploadRetry{failingSince: r.failingSince} }

// isPersistent reports whether the failures belong in the health report. An error with a Kafka code does not. It comes from the
// controller, the followers or the disk, which have their own faults there.
func (r *uploadRetry) isPersistent() bool {
	_, isReportedElsewhere := errors.AsType[protocol.Error](r.err)
	return r.err != nil && !isReportedElsewhere && time.Since(r.failingSince) > health.Patience
}

func (r *uploadRetry) allowsTurn() bool { return time.Now().After(r.notBefore) }
