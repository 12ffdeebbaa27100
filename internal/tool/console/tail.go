package console

import (
	"context"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/ops"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// A live tail alternates between two calls. records/tail reads what follows a cursor and never waits. records/wait reads
// no records, and returns when there are some. See decision 0067.
const (
	waitPath = "/api/records/wait"

	// One step of a tail is far smaller than a page's scan, so that tails take turns quickly.
	tailRecords   = 500
	tailScanBytes = 8 << 20
	tailScanTime  = time.Second

	maxWaitTime = 5 * time.Second
	// A tail lists its offsets at most once per minTailInterval, plus tailIntervalPerPartition for each partition.
	minTailInterval          = 100 * time.Millisecond
	tailIntervalPerPartition = 500 * time.Microsecond

	// Concurrent calls of tails: in total, and of each kind for one user.
	maxTailScans = 2
	maxTailWaits = 32
	maxUserTails = 4
)

// tailLimits gives tails slots of their own, so that they never delay a page.
type tailLimits struct {
	scans, waits *semaphore.Weighted
	// waitRequests takes the place of Console.requests for records/wait. It admits no more calls than waits has slots.
	waitRequests         *semaphore.Weighted
	userScans, userWaits shares
}

func newTailLimits() *tailLimits {
	return &tailLimits{
		scans:        semaphore.NewWeighted(maxTailScans),
		waits:        semaphore.NewWeighted(maxTailWaits),
		waitRequests: semaphore.NewWeighted(maxTailWaits),
	}
}

// userTailLimit returns the limit on one user's calls of each kind. Without a login, all browsers are the same user.
func (c *Console) userTailLimit(s *session) int {
	if s == c.sessions.shared {
		return maxRequests / 2
	}
	return maxUserTails
}

// admitWait is admitRequest for records/wait. A browser that is rejected polls records/tail instead.
func (c *Console) admitWait(r *http.Request, s *session) (release func(), ok bool) {
	if !c.tails.userWaits.tryAcquire(s.owner, c.userTailLimit(s)) {
		return nil, false
	}
	if !c.tails.waitRequests.TryAcquire(1) {
		c.tails.userWaits.release(s.owner)
		return nil, false
	}
	ops.SetAuthenticated(r)
	return func() {
		c.tails.waitRequests.Release(1)
		c.tails.userWaits.release(s.owner)
	}, true
}

// limitTailScans returns a handler that keeps one user from filling the queue for the tails' scan slots.
func (c *Console) limitTailScans(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := c.sessions.find(r)
		if s == nil {
			writeError(w, errNotLoggedIn)
			return
		}
		if !c.tails.userScans.tryAcquire(s.owner, c.userTailLimit(s)) {
			writeError(w, errBusy)
			return
		}
		defer c.tails.userScans.release(s.owner)
		next.ServeHTTP(w, r)
	})
}

// tailQuery is the body of both calls of a live tail.
type tailQuery struct {
	recordSelection
	Cursor string `json:"cursor"` // tailStep.Cursor of the previous step; empty starts with the newest records
	Skip   bool   `json:"skip"`   // report the backlog as gaps instead of reading it
}

// tailStep is the next records of a live tail, oldest first. See records.Tail for its guarantees.
type tailStep struct {
	recordList
	Cursor    string           `json:"cursor"` // opaque; repeating a call with the same cursor loses nothing
	Gaps      []records.Gap    `json:"gaps"`
	Markers   []records.Marker `json:"markers"`
	Recreated bool             `json:"recreated"`
	// IntervalMillis is the least time that the browser should leave between two steps.
	IntervalMillis int `json:"interval_ms"`
}

// parseTailQuery validates and converts the body of a call.
func (c *Console) parseTailQuery(ctx context.Context, in tailQuery) (*selector, records.TailPosition, error) {
	var position records.TailPosition
	s, err := c.newSelector(ctx, in.recordSelection)
	if err != nil {
		return nil, position, err
	}
	s.Limit = tailRecords
	s.MaxBytes = tailScanBytes
	s.MaxTime = tailScanTime
	err = decodeCursor(in.Cursor, &position)
	return s, position, err
}

// readTail starts a live tail or returns its next step.
func (c *Console) readTail(ctx context.Context, call *call, in tailQuery) (*tailStep, error) {
	s, position, err := c.parseTailQuery(ctx, in)
	if err != nil {
		return nil, err
	}
	if err := c.awaitScanRate(ctx); err != nil {
		return nil, err
	}
	var tail *records.Tail
	switch {
	case in.Cursor == "":
		s.Limit = pageRecords
		tail, err = records.StartTail(ctx, call.adm, s.Selection)
	case in.Skip:
		tail, err = records.SkipTail(ctx, call.adm, s.Selection, position)
	default:
		tail, err = records.ReadTail(ctx, call.adm, s.Selection, position)
	}
	if err != nil {
		return nil, err
	}
	c.scanRate.Record(int(tail.Bytes))
	return &tailStep{
		recordList: s.newList(ctx, &tail.Page, tailScanTime), Cursor: encodeCursor(tail.Position),
		Gaps: tail.Gaps, Markers: tail.Markers, Recreated: tail.Recreated,
		IntervalMillis: int(tailInterval(tail.Position).Milliseconds()),
	}, nil
}

// tailInterval keeps the tail of a topic with many partitions from using up the limit on admin traffic.
func tailInterval(position records.TailPosition) time.Duration {
	return minTailInterval + time.Duration(len(position.Offsets))*tailIntervalPerPartition
}

// waitForRecords returns when a live tail has something to read, or after maxWaitTime. It fails as soon as the session
// ends. It polls the end offsets, because a fetch that waits would block the session's other fetches on its connection.
func (c *Console) waitForRecords(ctx context.Context, call *call, in tailQuery) (struct{}, error) {
	s, position, err := c.parseTailQuery(ctx, in)
	if err != nil {
		return struct{}{}, err
	}
	timeout := time.After(maxWaitTime)
	for {
		moved, err := records.HasTailMoved(ctx, call.adm, s.Selection, position)
		if moved || err != nil {
			return struct{}{}, err
		}
		adminDebt := c.admin.rate.Reserve(0, adminBurst)
		select {
		case <-time.After(tailInterval(position) + adminDebt):
		case <-timeout:
			return struct{}{}, nil
		case <-call.request.Context().Done():
			return struct{}{}, call.request.Context().Err()
		}
		if c.sessions.find(call.request) == nil {
			return struct{}{}, errNotLoggedIn
		}
	}
}
