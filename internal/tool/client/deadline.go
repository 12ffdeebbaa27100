package client

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// roundTrips is a hook that sums up the time that a client has waited for responses that then arrived.
type roundTrips struct {
	mu    sync.Mutex
	total time.Duration
	last  time.Time // when the last response arrived
}

// roundTripsKey finds a client's roundTrips in that client's context.
type roundTripsKey struct{}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (r *roundTrips) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e2e kgo.BrokerE2E) {
	if e2e.Err() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total += e2e.DurationE2E()
	r.last = time.Now()
}

func (r *roundTrips) read() (total time.Duration, last time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.total, r.last
}

// WithRequestTimeout returns a context for a series of requests, each of which may take as long as timeout. The time of a request
// that gets a response does not count, so a slow link is no failure. Silence and the pauses between retries do count, so the
// series fails after timeout if a broker hangs or keeps returning an error. For a client that is not from Open, all time counts.
func (c Client) WithRequestTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	trips, isCounted := c.Wire.Context().Value(roundTripsKey{}).(*roundTrips)
	if !isCounted {
		return context.WithTimeout(parent, timeout)
	}
	d := &requestDeadline{Context: parent, timeout: timeout, trips: trips, deadline: time.Now().Add(timeout), done: make(chan struct{})}
	d.credited, _ = trips.read()
	watched, cancel := context.WithCancel(parent)
	go d.watch(watched)
	return d, cancel
}

// A requestDeadline is a context whose deadline moves with each response.
type requestDeadline struct {
	context.Context // the parent
	timeout         time.Duration
	trips           *roundTrips
	done            chan struct{}
	err             error // set before done is closed

	mu       sync.Mutex
	deadline time.Time
	credited time.Duration // the part of trips.total that deadline includes
}

func (d *requestDeadline) Done() <-chan struct{} { return d.done }

func (d *requestDeadline) Err() error {
	select {
	case <-d.done:
		return d.err
	default:
		return nil
	}
}

// Deadline returns when the context ends unless another response arrives.
func (d *requestDeadline) Deadline() (time.Time, bool) {
	own := d.extend()
	if outer, ok := d.Context.Deadline(); ok && outer.Before(own) {
		return outer, true
	}
	return own, true
}

// extend adds the new round trips to the deadline. Concurrent ones overlap, so it allows at most timeout after the last.
func (d *requestDeadline) extend() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if total, last := d.trips.read(); total > d.credited {
		d.deadline = d.deadline.Add(min(total-d.credited, last.Add(d.timeout).Sub(d.deadline)))
		d.credited = total
	}
	return d.deadline
}

// watch ends the context at its deadline, or when canceled ends.
func (d *requestDeadline) watch(canceled context.Context) {
	defer close(d.done)
	for wait := d.timeout; wait > 0; wait = time.Until(d.extend()) {
		select {
		case <-time.After(wait):
		case <-canceled.Done():
			d.err = canceled.Err()
			return
		}
	}
	d.err = context.DeadlineExceeded
}
