package controller

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/timing"
)

// SessionOptions are what NewSession needs.
type SessionOptions struct {
	Client   *Client       // which has registered this broker before Run
	Interval time.Duration // broker.heartbeat.interval.ms
	Timeout  time.Duration // broker.session.timeout.ms

	// Register registers this broker as another incarnation. It is called when the registration is
	// gone, by UnregisterBroker for example, and again after an error.
	Register func(context.Context) error
	// OfflineDirs are the log dirs that have failed since the start.
	OfflineDirs func() []protocol.UUID
	// Cordoned are the log dirs that are to get no new replicas, always in the same order.
	Cordoned func() []protocol.UUID
	// Space is what this broker has for logs. It never waits for a disk.
	Space func() Space
	// Settle returns when the partitions have the roles of the image that this node has now. A broker
	// that was fenced waits for it before it serves again. nil: there is nothing to wait for.
	Settle func(context.Context) error
	Logger *slog.Logger
}

// Session keeps this broker registered and holds its lease. It sends heartbeats to the active controller.
//
// Invariant: the broker holds the lease for one session from the time it sent a heartbeat that was
// accepted, provided that it has applied the metadata that the controller had then. The controller fences
// a silent broker later than that. So a broker that was paused or partitioned loses its lease before
// another one leads its partitions. What a broker serves without a lease is decided in package replica.
type Session struct {
	SessionOptions

	base  time.Time    // before any heartbeat
	until atomic.Int64 // when the lease ends, as nanoseconds after base

	soon     chan struct{} // holds a token when a heartbeat is to go out now
	leaving  atomic.Bool   // this broker wants to stop
	once     sync.Once     // closes unfenced
	unfenced chan struct{} // closed when the broker may serve for the first time
	mayGo    chan struct{} // closed when a broker that wants to stop may; by Run
	gone     bool          // mayGo is closed; Run's
	served   bool          // the last state that was logged; Run's
	trouble  string        // the last error that was logged; Run's
}

const (
	// The pause before a heartbeat that something waits for grows from the first to the last.
	firstBeatPause = 10 * time.Millisecond
	lastBeatPause  = 100 * time.Millisecond
	// farewellTimeout bounds the last heartbeat of a broker that stops.
	farewellTimeout = time.Second
)

// NewSession returns a session that begins with Run.
func NewSession(o SessionOptions) *Session {
	return &Session{
		SessionOptions: o, base: time.Now(), soon: make(chan struct{}, 1),
		unfenced: make(chan struct{}), mayGo: make(chan struct{}),
	}
}

// Lease returns the time left on the lease; 0 or less if the broker has none. It is cheap enough to be
// called for every request.
func (s *Session) Lease() time.Duration { return time.Duration(s.until.Load()) - time.Since(s.base) }

// Serving reports whether the broker holds the lease.
func (s *Session) Serving() bool { return s.Lease() > 0 }

// Unfenced returns when the broker may serve for the first time, or with ctx's error.
func (s *Session) Unfenced(ctx context.Context) error {
	select {
	case <-s.unfenced:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for the controller to unfence the broker: %w", context.Cause(ctx))
	}
}

// Leave prepares a stop: the controller gives this broker's partitions to others, as far as others
// have them. It returns when the broker may go, or with ctx's error; a stop goes on in both cases.
// Run goes on meanwhile, and the broker serves the partitions that only it has.
func (s *Session) Leave(ctx context.Context) error {
	s.leaving.Store(true)
	select {
	case s.soon <- struct{}{}:
	default:
	}
	select {
	case <-s.mayGo:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for the controller to let the broker go: %w", context.Cause(ctx))
	}
}

// Run sends heartbeats, one at a time, until ctx ends. It is called once. After it the broker doesn't
// serve. A broker that leaves says so in the end, so that nobody has to find out.
func (s *Session) Run(ctx context.Context) error {
	pause := firstBeatPause
	for next := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			s.until.Store(0)
			if s.leaving.Load() {
				s.farewell(context.WithoutCancel(ctx))
			}
			return nil
		case <-s.soon:
		case <-time.After(next):
		}
		sent := time.Now()
		if s.beat(ctx, sent) {
			pause, next = firstBeatPause, timing.In(s.Interval)
		} else {
			next, pause = pause, min(2*pause, lastBeatPause)
		}
		s.report()
	}
}

// beat sends a heartbeat and acts on the answer. It returns false if the next one is to come soon.
func (s *Session) beat(ctx context.Context, sent time.Time) bool {
	resp, applied, err := s.ask(ctx, s.heartbeat())
	if err != nil {
		return false
	}
	switch code := protocol.Error(resp.ErrorCode); code {
	case 0:
	case protocol.ErrStaleBrokerEpoch, protocol.ErrBrokerIdNotRegistered:
		s.until.Store(0)
		return !s.registerAgain(ctx, code)
	default:
		s.complain("the controller refuses heartbeats", code)
		return true
	}
	if resp.ShouldShutDown && !s.gone {
		s.gone = true
		close(s.mayGo)
	}
	if resp.IsFenced {
		s.until.Store(0)
		return s.gone
	}
	if !s.upToDate(ctx, applied) {
		return false
	}
	s.until.Store(int64(sent.Add(s.Timeout).Sub(s.base)))
	s.once.Do(func() { close(s.unfenced) })
	return s.gone || !s.leaving.Load()
}

func (s *Session) heartbeat() *protocol.BrokerHeartbeatRequest {
	c, space := s.Client, s.Space()
	return &protocol.BrokerHeartbeatRequest{
		BrokerId: int32(c.store.Self()), BrokerEpoch: c.epoch.Load(),
		CurrentMetadataOffset: int64(c.store.Applied()),
		WantShutDown:          s.leaving.Load(), OfflineLogDirs: s.OfflineDirs(), CordonedLogDirs: s.Cordoned(),
		LogBytes: space.LogBytes, FullLogDirs: space.Full, DiskId: space.DiskID, StalledLogDirs: space.Stalled,
	}
}

// Cordon tells the controller of a node that is alone, and sends no heartbeats, which of its log dirs are to get no new
// replicas: SessionOptions.Cordoned.
func (c *Client) Cordon(ctx context.Context, dirs []protocol.UUID) error {
	resp, err := send[*protocol.BrokerHeartbeatResponse](ctx, c, &protocol.BrokerHeartbeatRequest{
		BrokerId: int32(c.store.Self()), BrokerEpoch: c.epoch.Load(), CordonedLogDirs: dirs, LogBytes: -1,
	}, defaultTimeoutMs)
	if err == nil && resp.ErrorCode != 0 {
		err = protocol.Error(resp.ErrorCode)
	}
	return err
}

// ask sends a heartbeat to the active controller, and waits for a third of a session at most.
func (s *Session) ask(ctx context.Context, m *protocol.BrokerHeartbeatRequest) (
	resp *protocol.BrokerHeartbeatResponse, applied uint64, err error,
) {
	active := s.Client.Active()
	if active < 0 {
		return nil, 0, protocol.ErrNotController
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout/3)
	defer cancel()
	answer, err := s.Client.call(ctx, active, m)
	if err != nil {
		return nil, 0, err
	}
	return answer.Message.(*protocol.BrokerHeartbeatResponse), answer.Applied, nil
}

// upToDate waits until this node has applied the metadata that the controller had when it responded, and
// reports whether that happened in time. A broker without a lease may have lost leaderships, so it also waits
// for its partitions to change roles, but only briefly: a hung disk must not cost the whole broker its lease.
func (s *Session) upToDate(ctx context.Context, applied uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout/3)
	defer cancel()
	if s.Client.store.WaitApplied(ctx, applied) != nil {
		return false
	}
	if s.Settle != nil && !s.Serving() {
		if err := s.Settle(ctx); err != nil {
			s.Logger.Warn("the broker serves before all partitions have their roles", "error", err)
		}
	}
	return true
}

// registerAgain reports whether this broker is registered once more.
func (s *Session) registerAgain(ctx context.Context, because protocol.Error) bool {
	err := s.Register(ctx)
	if err != nil && ctx.Err() == nil {
		s.complain("the broker can't register again", err)
	}
	if err == nil {
		s.Logger.Warn("the broker has registered again", "because", because)
	}
	return err == nil
}

// complain logs an error once, however often it comes back.
func (s *Session) complain(what string, err error) {
	if text := err.Error(); s.trouble != text {
		s.trouble = text
		s.Logger.Error(what, "error", err)
	}
}

// report logs when the broker loses or acquires the lease.
func (s *Session) report() {
	serving := s.Serving()
	if serving == s.served {
		return
	}
	s.served = serving
	if serving {
		s.trouble = ""
		s.Logger.Info("controller lease acquired")
	} else {
		s.Logger.Warn("controller lease lost; serving committed records, and writes that the ISR confirms")
	}
}

// farewell says that this broker serves nothing any more. It retries while a controller is known, because one
// that has just taken over from this node may not be ready.
func (s *Session) farewell(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, farewellTimeout)
	defer cancel()
	m := s.heartbeat()
	m.WantFence = true
	err := rpc.Retry(ctx, func() (again bool, err error) {
		_, _, err = s.ask(ctx, m)
		return rpc.Moved(err) && s.Client.Active() >= 0, err
	})
	if err != nil {
		s.Logger.Info("the controller wasn't told that the broker is gone", "error", err)
	}
}
