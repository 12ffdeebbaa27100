package console

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/records"
)

// A live tail alternates between two calls. records/tail reads what follows a cursor and never waits. records/wait reads
// no records, and returns when there are some. See decision 0067.
const (
	// One step of a tail is far smaller than a page's scan, so that tails take turns quickly.
	tailRecords   = 500
	tailScanBytes = 8 << 20
	tailScanTime  = time.Second

	maxWaitTime = 5 * time.Second
	// A tail lists its offsets at most once per minTailInterval, plus tailIntervalPerPartition for each partition.
	minTailInterval          = 100 * time.Millisecond
	tailIntervalPerPartition = 500 * time.Microsecond

	// Tails have slots of their own, so that they never delay a page.
	maxTailScans = 2
	maxTailWaits = 32
	maxUserTails = 4 // waits of one principal
)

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
func (c *Console) parseTailQuery(call *call, in tailQuery) (*selector, records.TailPosition, error) {
	var position records.TailPosition
	s, err := c.newSelector(call, in.recordSelection)
	if err != nil {
		return nil, position, err
	}
	s.Limit = tailRecords
	s.MaxBytes = int64(min(tailScanBytes, c.sizes.scan))
	s.MaxTime = tailScanTime
	err = decodeCursor(in.Cursor, &position)
	return s, position, err
}

// readTail starts a live tail or returns its next step.
func (c *Console) readTail(ctx context.Context, call *call, in tailQuery) (*tailStep, error) {
	s, position, err := c.parseTailQuery(call, in)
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
		recordList: s.newList(call.attended, &tail.Page, tailScanTime), Cursor: encodeCursor(tail.Position),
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
	s, position, err := c.parseTailQuery(call, in)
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
		if err := call.session.checkCredentials(); err != nil {
			return struct{}{}, err
		}
	}
}
