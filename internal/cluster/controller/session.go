package controller

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// SessionOptions configures a Session.
type SessionOptions struct {
	Client   *Client       // must have registered this broker before Run
	Interval time.Duration // broker.heartbeat.interval.ms
	Timeout  time.Duration // broker.session.timeout.ms

	// Register registers this broker as a new incarnation. It is called when the registration is lost, for example
	// to UnregisterBroker, and is retried after an error.
	Register func(context.Context) error
	// OfflineDirs returns the log directories that have failed since startup.
	OfflineDirs func() []protocol.UUID
	// Cordoned returns the log directories that must not get new replicas, in a stable order.
	Cordoned func() []protocol.UUID
	// Space returns this broker's disk state. It must not block on I/O.
	Space func() Space
	// AwaitRoles, if not nil, waits until the partitions have the roles in the current local image. A broker that
	// was fenced calls it before serving again.
	AwaitRoles func(context.Context) error
	// OnOvertaken, if not nil, is called after each heartbeat while the broker has a stalled disk and cannot apply the controller's
	// metadata. Other brokers may then lead its partitions. It must not block.
	OnOvertaken func()
	Logger      *slog.Logger
}

// Session keeps this broker registered and holds its lease. It sends heartbeats to the active controller.
//
// Invariant: the broker holds the lease for one session from the time it sent a heartbeat that was
// accepted, provided that it has applied the metadata that the controller had then. The controller fences
// a silent broker later than that. So a broker that was paused or partitioned loses its lease before
// another one leads its partitions. What a broker serves without a lease is decided in package replica.
type Session struct {
	SessionOptions

	base     time.Time    // before any heartbeat
	leaseEnd atomic.Int64 // when the lease ends, as nanoseconds after base
	contact  atomic.Int64 // when the controller last answered a heartbeat, as nanoseconds after base
	fenced   atomic.Bool  // according to the last heartbeat response
	// isOvertaken is set while SessionOptions.OnOvertaken applies.
	isOvertaken atomic.Bool

	sendNow          timing.Signal // signals that a heartbeat is due immediately
	shuttingDown     atomic.Bool   // controlled shutdown was requested
	once             sync.Once     // closes unfenced
	unfenced         chan struct{} // closed when the broker is first unfenced
	shutdownApproved chan struct{} // closed by Run when the controller approves the shutdown
	granted          time.Duration // Timeout, or the controller's if that is shorter; owned by Run
	approved         bool          // shutdownApproved is closed; owned by Run
	loggedServing    bool          // last logged lease state; owned by Run
	loggedError      string        // last logged error; owned by Run
}

const (
	// Bounds of the backoff between heartbeats while a state change is pending.
	minHeartbeatBackoff = 10 * time.Millisecond
	maxHeartbeatBackoff = 100 * time.Millisecond
	// stalledInterval is the longest time between the heartbeats of a broker with a stalled disk, and the time that such a broker gets
	// to apply the controller's metadata.
	stalledInterval = 200 * time.Millisecond
	// finalHeartbeatTimeout limits the last heartbeat at shutdown.
	finalHeartbeatTimeout = time.Second
)

// NewSession returns a Session. Call Run to start it.
func NewSession(o SessionOptions) *Session {
	return &Session{
		SessionOptions: o, granted: o.Timeout, base: time.Now(), sendNow: timing.NewSignal(),
		unfenced: make(chan struct{}), shutdownApproved: make(chan struct{}),
	}
}

// Lease returns the time left on the lease; 0 or less if the broker has none. It is cheap enough to be
// called for every request.
func (s *Session) Lease() time.Duration { return time.Duration(s.leaseEnd.Load()) - time.Since(s.base) }

// Silence returns the time since the controller last answered a heartbeat, or since the session began.
func (s *Session) Silence() time.Duration {
	return time.Since(s.base) - time.Duration(s.contact.Load())
}

// Outdated reports whether the controller has fenced this broker, or may have moved its leaderships off a stalled disk, and the local
// metadata does not show that yet.
func (s *Session) Outdated() bool {
	if isOvertaken := s.isOvertaken.Load(); isOvertaken || !s.fenced.Load() {
		return isOvertaken
	}
	self := s.Client.store.Image().Broker(s.Client.store.Self())
	return self != nil && !self.Fenced
}

// Serving reports whether the broker holds the lease.
func (s *Session) Serving() bool { return s.Lease() > 0 }

// WaitUnfenced waits until the broker is first unfenced. If ctx is done first, the error wraps its cause, and the
// heartbeats continue.
func (s *Session) WaitUnfenced(ctx context.Context) error {
	select {
	case <-s.unfenced:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for the controller to unfence the broker: %w", context.Cause(ctx))
	}
}

// SendHeartbeatNow makes Run send the next heartbeat without delay. It does not block.
func (s *Session) SendHeartbeatNow() {
	s.sendNow.Notify()
}

// ControlledShutdown requests that the controller move this broker's leaderships to other ISR members. It waits
// until the controller approves the shutdown or ctx is done; the shutdown proceeds either way. Meanwhile Run
// continues, and the broker serves the partitions that no other broker can lead. If ctx is done first, the error wraps
// its cause, and the broker may still lead partitions that could have moved.
func (s *Session) ControlledShutdown(ctx context.Context) error {
	s.shuttingDown.Store(true)
	s.SendHeartbeatNow()
	select {
	case <-s.shutdownApproved:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for the controller to approve controlled shutdown: %w", context.Cause(ctx))
	}
}

// Run sends heartbeats, one at a time, until ctx is done, and then drops the lease. It must be called only once.
// After a controlled shutdown it sends a final heartbeat that requests fencing, so that the controller need not
// detect the exit. It always returns nil: failed heartbeats are retried.
func (s *Session) Run(ctx context.Context) error {
	backoff := minHeartbeatBackoff
	for next := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			s.leaseEnd.Store(0)
			if s.shuttingDown.Load() {
				s.sendFinalHeartbeat(context.WithoutCancel(ctx))
			}
			return nil
		case <-s.sendNow:
		case <-time.After(next):
		}
		sent := time.Now()
		request := s.heartbeatRequest()
		if s.doHeartbeat(ctx, request, sent) {
			backoff = minHeartbeatBackoff
			next = timing.UntilNextTick(min(s.Interval, s.granted/3))
			if len(request.StalledLogDirs) > 0 {
				next = min(next, stalledInterval)
			}
		} else {
			next = backoff
			backoff = timing.Backoff{Min: minHeartbeatBackoff, Max: maxHeartbeatBackoff}.Next(backoff)
		}
		s.logLeaseChange()
	}
}

// doHeartbeat sends a heartbeat and handles the response. It returns false if the next one should follow after a
// short backoff.
func (s *Session) doHeartbeat(ctx context.Context, request *protocol.BrokerHeartbeatRequest, sent time.Time) bool {
	resp, applied, err := s.sendHeartbeat(ctx, request)
	if err != nil {
		return false
	}
	switch code := protocol.Error(resp.ErrorCode); code {
	case 0:
	case protocol.ErrStaleBrokerEpoch, protocol.ErrBrokerIdNotRegistered:
		s.leaseEnd.Store(0)
		return !s.reregister(ctx, code)
	default:
		s.logErrorOnce("heartbeat rejected by controller", code)
		return true
	}
	if resp.ShouldShutDown && !s.approved {
		s.approved = true
		close(s.shutdownApproved)
	}
	if resp.SessionTimeoutMs > 0 { // dedicated controllers have their own configuration
		s.granted = min(s.Timeout, time.Duration(resp.SessionTimeoutMs)*time.Millisecond)
	}
	s.contact.Store(int64(time.Since(s.base)))
	s.fenced.Store(resp.IsFenced)
	isOvertaken := s.checkOvertaken(ctx, request, applied)
	if resp.IsFenced || isOvertaken {
		s.leaseEnd.Store(0)
		return s.approved
	}
	if !s.awaitCaughtUp(ctx, applied) {
		return false
	}
	s.leaseEnd.Store(int64(sent.Add(s.granted).Sub(s.base)))
	s.once.Do(func() { close(s.unfenced) })
	return s.approved || !s.shuttingDown.Load()
}

// checkOvertaken reports whether a broker that has just reported a stalled disk fails to apply the metadata that the controller had.
// The controller moves leadership off that disk without waiting for the lease, and the disk may also hold the metadata log.
func (s *Session) checkOvertaken(ctx context.Context, request *protocol.BrokerHeartbeatRequest, applied uint64) bool {
	isOvertaken := false
	if len(request.StalledLogDirs) > 0 {
		ctx, cancel := context.WithTimeout(ctx, stalledInterval)
		defer cancel()
		isOvertaken = s.Client.store.WaitApplied(ctx, applied) != nil
	}
	s.isOvertaken.Store(isOvertaken)
	if isOvertaken && s.OnOvertaken != nil {
		s.OnOvertaken()
	}
	return isOvertaken
}

func (s *Session) heartbeatRequest() *protocol.BrokerHeartbeatRequest {
	c := s.Client
	space := s.Space()
	return &protocol.BrokerHeartbeatRequest{
		BrokerId: int32(c.store.Self()), BrokerEpoch: c.epoch.Load(),
		CurrentMetadataOffset: int64(c.store.Applied()),
		WantShutDown:          s.shuttingDown.Load(), OfflineLogDirs: s.OfflineDirs(), CordonedLogDirs: s.Cordoned(),
		LogBytes: space.LogBytes, FullLogDirs: space.Full, DiskId: space.DiskID, StalledLogDirs: space.Stalled,
	}
}

// Cordon reports which log directories must not get new replicas. It replaces SessionOptions.Cordoned on a
// standalone node, which sends no periodic heartbeats. It returns REQUEST_TIMED_OUT if the change was not applied in
// time, in which case it may still take effect, or the controller's error, such as STALE_BROKER_EPOCH. It can be
// repeated.
func (c *Client) Cordon(ctx context.Context, dirs []protocol.UUID) error {
	resp, err := send[*protocol.BrokerHeartbeatResponse](ctx, c, &protocol.BrokerHeartbeatRequest{
		BrokerId: int32(c.store.Self()), BrokerEpoch: c.epoch.Load(), CordonedLogDirs: dirs, LogBytes: -1,
	}, defaultTimeoutMs)
	if err == nil && resp.ErrorCode != 0 {
		err = protocol.Error(resp.ErrorCode)
	}
	return err
}

// sendHeartbeat sends a heartbeat to the active controller, with a timeout of a third of the session timeout.
func (s *Session) sendHeartbeat(ctx context.Context, m *protocol.BrokerHeartbeatRequest) (
	resp *protocol.BrokerHeartbeatResponse, applied uint64, err error,
) {
	active := s.Client.Active()
	if active < 0 {
		return nil, 0, protocol.ErrNotController
	}
	ctx, cancel := context.WithTimeout(ctx, s.granted/3)
	defer cancel()
	result, err := s.Client.call(ctx, active, m)
	if err != nil {
		return nil, 0, err
	}
	return result.Message.(*protocol.BrokerHeartbeatResponse), result.Applied, nil
}

// awaitCaughtUp waits until this node has applied the metadata that the controller had when it responded, and
// reports whether that happened in time. A broker without a lease may have lost leaderships, so it also waits for
// its partitions to change roles, but only briefly: a hung disk must not cost the whole broker its lease.
func (s *Session) awaitCaughtUp(ctx context.Context, applied uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, s.granted/3)
	defer cancel()
	if s.Client.store.WaitApplied(ctx, applied) != nil {
		return false
	}
	if s.AwaitRoles != nil && !s.Serving() {
		if err := s.AwaitRoles(ctx); err != nil {
			s.Logger.Warn("resuming service before all partition role changes completed", "error", err)
		}
	}
	return true
}

// reregister registers this broker again and reports whether it succeeded.
func (s *Session) reregister(ctx context.Context, reason protocol.Error) bool {
	err := s.Register(ctx)
	if err != nil && ctx.Err() == nil {
		s.logErrorOnce("broker re-registration failed", err)
	}
	if err == nil {
		s.Logger.Warn("broker re-registered", "reason", reason)
	}
	return err == nil
}

// logErrorOnce logs err unless it repeats the last logged error.
func (s *Session) logErrorOnce(msg string, err error) {
	if text := err.Error(); s.loggedError != text {
		s.loggedError = text
		s.Logger.Error(msg, "error", err)
	}
}

// logLeaseChange logs when the broker loses or acquires the lease.
func (s *Session) logLeaseChange() {
	serving := s.Serving()
	if serving == s.loggedServing {
		return
	}
	s.loggedServing = serving
	if serving {
		s.loggedError = ""
		s.Logger.Info("controller lease acquired")
	} else {
		s.Logger.Warn("controller lease lost; writes now require a reachable ISR")
	}
}

// sendFinalHeartbeat requests fencing because this broker has stopped serving. It retries while a controller is
// known, because one that has just taken over from this node may not be ready.
func (s *Session) sendFinalHeartbeat(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, finalHeartbeatTimeout)
	defer cancel()
	m := s.heartbeatRequest()
	m.WantFence = true
	err := rpc.Retry(ctx, func() (retry bool, err error) {
		_, _, err = s.sendHeartbeat(ctx, m)
		return rpc.IsRetriable(err) && s.Client.Active() >= 0, err
	})
	if err != nil {
		s.Logger.Info("final heartbeat to controller failed", "error", err)
	}
}
