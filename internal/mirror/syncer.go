package mirror

import (
	"cmp"
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

const (
	// Rounds take at most a tenth of the time, within these intervals.
	minRoundInterval = 3 * time.Second
	maxRoundInterval = 30 * time.Second
	// maxConcurrency bounds a round's requests to the controller, and to the coordinators of each cluster.
	maxConcurrency = 16
)

// A syncer copies everything but records, in rounds, while its node is the active controller.
type syncer struct {
	*link
	due   timing.Signal
	state atomic.Pointer[syncState]
	// lock is held during a round or a promotion. interrupt ends the round, which may be waiting for a dead source.
	lock      chan struct{}
	interrupt atomic.Pointer[context.CancelFunc]
}

// syncState is the immutable outcome of the last round.
type syncState struct {
	topicProblems map[string]problem // by topic
	aclProblem    problem
	withheldACLs  []acl.ACL // see aclPlan
	groupProblem  problem
	stranded      strandedGroups
	groups        sourceGroups
	groupsAhead   []string  // see copiedOffsets
	offsetsAt     time.Time // when all offsets were last copied, or zero
}

func newSyncer(l *link) *syncer {
	s := &syncer{link: l, due: timing.NewSignal(), lock: make(chan struct{}, 1)}
	s.state.Store(new(syncState))
	return s
}

func (s *syncer) run(ctx context.Context) {
	for ctx.Err() == nil {
		var elapsed time.Duration
		if s.isController() {
			elapsed = s.runRound(ctx)
		} else {
			s.state.Store(new(syncState))
		}
		s.due.Wait(ctx, min(max(10*elapsed, minRoundInterval), maxRoundInterval))
	}
}

// acquire takes the lock, or returns REQUEST_TIMED_OUT.
func (s *syncer) acquire(ctx context.Context) error {
	select {
	case s.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
}

func (s *syncer) release() { <-s.lock }

// runRound returns the duration of a round that neither failed nor changed the metadata, which is what repeating it costs.
func (s *syncer) runRound(ctx context.Context) time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.interrupt.Store(&cancel)
	if s.acquire(ctx) != nil {
		return 0
	}
	defer s.release()
	if s.cancelPromotions(ctx) != nil || !s.isRunning(s.Store.Image()) {
		return 0
	}
	start := time.Now()
	img := s.Store.Image()
	_, err := s.sync(ctx) // the source has recorded its failure
	if err != nil || s.state.Load().groupProblem.err != nil || s.Store.Image() != img {
		return 0
	}
	return time.Since(start)
}

// loadSettings returns errStopped if the mirror was deleted or promoted.
func (l *link) loadSettings(img *metadata.Image) (*settings, error) {
	r := l.record(img)
	if r == nil {
		return nil, errStopped
	}
	return compileSettings(r)
}

// sync copies ACLs, topics and offsets once. The lock must be held. It fails only if the source cannot be used or ctx ends, and
// leaves other errors in the state.
func (s *syncer) sync(ctx context.Context) (*sourceView, error) {
	set, err := s.loadSettings(s.Store.Image())
	if err != nil {
		return nil, err
	}
	view, err := s.source.describe(ctx, set.MirrorRecord, nil)
	if err != nil {
		return nil, err
	}
	previous := s.state.Load()
	next := &syncState{topicProblems: make(map[string]problem), offsetsAt: previous.offsetsAt}
	copies := s.planTopics(ctx, set, view)
	next.withheldACLs, err = s.syncACLs(ctx, set, view, copies) // before the records that they protect
	next.aclProblem = previous.aclProblem.update(err)
	lacksACLs := err != nil && s.inspectAuthorizer(ctx).HasAuthorizer
	failed := s.syncTopics(ctx, copies, lacksACLs)
	maps.Copy(failed, set.checkPromoted(ctx, s.Store.Image(), view))
	for name, err := range failed {
		next.topicProblems[name] = previous.topicProblems[name].update(err)
	}
	readAt := time.Now()
	topics := set.listMirrored(s.Store.Image())
	var readErr error
	next.groups, readErr = readGroups(ctx, set, view, s.listIntact(view, topics), previous.groups)
	local := s.inspect(ctx, topics, false)
	next.stranded = findStranded(next.groups, local, false)
	copied, copyErr := s.copyOffsets(ctx, next.groups, local, false)
	next.groupsAhead = copied.ahead
	next.groupProblem = previous.groupProblem.update(cmp.Or(readErr, copyErr))
	if next.groupProblem.err == nil {
		next.offsetsAt = readAt
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	s.state.Store(next)
	return view, nil
}

// listIntact returns the names of the topics whose source is still the one that was copied.
func (l *link) listIntact(view *sourceView, topics []*metadata.Topic) (names []string) {
	img := l.Store.Image()
	for _, t := range topics {
		if view.isIntact(t.Name, img.MirroredTopic(t.ID)) {
			names = append(names, t.Name)
		}
	}
	return names
}

// update commits the records that decide returns, unless the mirror has stopped running.
func (s *syncer) update(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	return s.Controller.UpdateMirrors(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		if !s.isRunning(img) {
			return nil, errStopped
		}
		return decide(img)
	})
}

// describeProblems returns the problems of ACLs and groups.
func (s *syncState) describeProblems() (lines []string) {
	for _, p := range []problem{s.aclProblem, s.groupProblem} {
		if text := p.describe(); text != "" {
			lines = append(lines, text)
		}
	}
	return append(lines, s.stranded.lines()...)
}
