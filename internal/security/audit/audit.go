// Package audit writes the audit log: logins, denials and administrative changes.
//
// Recording a login or denial never waits for the destination. Clients control how many there are, so they are
// aggregated: the first of several identical events is written immediately, and the rest as one line with a count.
// Each client may also fill only a share of the log per day, so that it cannot rotate the history away; its further
// events are summarized. Every event is either written or included in a count.
//
// The fields "principal" and "address" (host:port) identify the client of an event.
package audit

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/metrics"
)

const (
	// window is the period over which identical events are aggregated.
	window = 10 * time.Second
	// maxDistinct limits the distinct events of one message in a window, and maxDistinctPerSource those of one client.
	// Further events are summarized per principal, for up to maxDistinct principals, and then in total.
	maxDistinct          = 500
	maxDistinctPerSource = 100
	// maxQueued limits the lines that wait for the destination, and maxQueuedPerSource those of one client.
	maxQueued          = 1 << 15
	maxQueuedPerSource = maxQueued / 2
	// maxValueBytes limits the string values of aggregated events, which clients choose.
	maxValueBytes = 512
)

// Options configures a Log.
type Options struct {
	Errors *slog.Logger // receives write errors
	// HistoryBytes is how much of its output the destination retains. It determines the size of a client's share.
	HistoryBytes float64
	Summarized   *metrics.Counter // counts the events that are summarized
}

// Log queues events for a destination. It is safe for concurrent use.
type Log struct {
	out  slog.Handler
	opt  Options
	wake timing.Signal

	mu        sync.Mutex
	queue     []slog.Record
	queued    map[source]int      // number of lines in queue
	dropped   int                 // events that did not fit in the queue
	repeats   map[string]*repeats // the current window's events, by identity
	order     []*repeats          // the values of repeats, oldest first
	messages  map[string]int      // number of repeats per message
	kinds     map[kind]int        // number of repeats per message and source
	shares    shares
	summaries summaries
}

// repeats counts the events that are represented by one record.
type repeats struct {
	record slog.Record
	from   source
	count  int
}

// line returns the record with its count.
func (r *repeats) line(now time.Time) slog.Record {
	line := r.record.Clone()
	line.Time = now
	line.AddAttrs(slog.Int("count", r.count))
	return line
}

// New returns a Log that writes to out while Run runs.
func New(out slog.Handler, o Options) *Log {
	return &Log{
		out: out, opt: o, wake: timing.NewSignal(), queued: make(map[source]int),
		repeats: make(map[string]*repeats), messages: make(map[string]int), kinds: make(map[kind]int),
		shares: newShares(max(o.HistoryBytes/historyShares, minShareBytes)),
	}
}

// Events returns a logger that aggregates. Events are identical if their messages and fields are, except for the port
// in the field "address". The field "count" of a line is the number of further events that it stands for.
func (l *Log) Events() *slog.Logger { return slog.New(&handler{log: l, aggregate: true}) }

// Changes returns a logger that writes every event within its client's share, in order. It also passes these events to
// mirror, on the caller's goroutine.
func (l *Log) Changes(mirror slog.Handler) *slog.Logger {
	return slog.New(&handler{log: l, direct: mirror})
}

// UnqueuedChanges is like Changes, but writes to the destination on the caller's goroutine.
func (l *Log) UnqueuedChanges() *slog.Logger {
	return slog.New(&handler{log: l, direct: l.out, unqueued: true})
}

// Run writes events until ctx ends, and then writes everything that is pending. It returns nil.
func (l *Log) Run(ctx context.Context) error {
	var windowEnd <-chan time.Time // nil while idle
	for {
		select {
		case <-l.wake:
			if windowEnd == nil {
				windowEnd = time.After(window)
			}
			l.flush()
		case <-windowEnd:
			windowEnd = nil
			l.endWindow(summaryInterval)
			l.flush()
		case <-ctx.Done():
			l.endWindow(0)
			l.flush()
			return nil
		}
	}
}

// endWindow queues the counts of the window's events, and the summaries if they have reached summaryAge.
func (l *Log) endWindow(summaryAge time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, r := range l.order {
		if r.count == 0 {
			continue
		}
		if line := r.line(now); l.shares.charge(r.from, lineSize(line)) {
			l.queue = append(l.queue, line)
		} else {
			l.summarizeLocked(r.record, r.from, r.count)
		}
	}
	l.order = nil
	clear(l.repeats)
	clear(l.messages)
	clear(l.kinds)
	l.shares.prune()

	if now.Sub(l.summaries.since) < summaryAge {
		l.wake.Notify() // starts another window
		return
	}
	for _, s := range l.summaries.order {
		l.queue = append(l.queue, s.line(now))
	}
	l.summaries = summaries{}
}

// flush writes the queue.
func (l *Log) flush() {
	l.mu.Lock()
	lines, dropped := l.queue, l.dropped
	l.queue, l.dropped = nil, 0
	clear(l.queued)
	l.mu.Unlock()

	if dropped > 0 {
		slog.New(l.out).Error("audit events dropped; the audit log is too slow", "count", dropped)
	}
	var failed int
	var cause error
	for _, line := range lines {
		if err := l.out.Handle(context.Background(), line); err != nil {
			failed, cause = failed+1, err
		}
	}
	if failed > 0 {
		l.opt.Errors.Error("failed to write audit log", "lines", failed, "error", cause)
	}
}

// event is a record on its way to the log.
type event struct {
	record   slog.Record
	from     source
	size     int    // of its line, in bytes
	identity string // equal for identical events; "" disables aggregation
	unqueued bool   // the caller writes it
}

// add reports whether an event gets its own line, and queues that. Otherwise it includes the event in a count.
func (l *Log) add(e event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.repeats[e.identity]; known != nil {
		known.count++
		return false
	}
	if l.isFloodLocked(e) || !l.shares.charge(e.from, e.size) {
		l.summarizeLocked(e.record, e.from, 1)
		return false
	}
	if e.identity != "" {
		tracked := &repeats{record: e.record, from: e.from}
		l.repeats[e.identity] = tracked
		l.order = append(l.order, tracked)
		l.messages[e.record.Message]++
		l.kinds[kind{e.record.Message, e.from}]++
	}
	switch {
	case e.unqueued:
	case len(l.queue) < maxQueued:
		l.queue = append(l.queue, e.record)
		l.queued[e.from]++
	default:
		l.dropped++
	}
	l.wake.Notify()
	return true
}

// isFloodLocked reports whether an event would take space in the queue or the window that other clients need.
func (l *Log) isFloodLocked(e event) bool {
	if e.from.principal != "" && l.queued[e.from] >= maxQueuedPerSource {
		return true
	}
	message := e.record.Message
	return e.identity != "" && (l.messages[message] >= maxDistinct || l.kinds[kind{message, e.from}] >= maxDistinctPerSource)
}

// summarizeLocked counts n events like r in a summary.
func (l *Log) summarizeLocked(r slog.Record, from source, n int) {
	if len(l.summaries.order) == 0 {
		l.wake.Notify()
	}
	l.summaries.add(r, from, n, time.Now())
	l.opt.Summarized.Add(n)
}

// handler passes records to a Log. Groups are flattened.
type handler struct {
	log       *Log
	aggregate bool
	direct    slog.Handler // if not nil, receives the events that get their own line
	unqueued  bool         // only direct receives them
	attrs     []slog.Attr
}

func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.log.out.Enabled(ctx, level)
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *h
	with.attrs = slices.Concat(h.attrs, attrs)
	return &with
}

func (h *handler) WithGroup(string) slog.Handler { return h }

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	e := h.newEvent(r)
	if h.log.add(e) && h.direct != nil && h.direct.Enabled(ctx, r.Level) {
		return h.direct.Handle(ctx, e.record.Clone())
	}
	return nil
}

func (h *handler) newEvent(r slog.Record) event {
	line := slog.NewRecord(r.Time, r.Level, r.Message, 0)
	var identity strings.Builder
	var principal, host string
	add := func(a slog.Attr) bool {
		// The line is written later, so it must not refer to values that the caller may change.
		a.Value = a.Value.Resolve()
		text := a.Value.String()
		if h.aggregate && len(text) > maxValueBytes {
			text = truncate(text)
			a.Value = slog.StringValue(text)
		} else if a.Value.Kind() == slog.KindAny {
			a.Value = slog.StringValue(text)
		}
		switch a.Key {
		case "principal":
			principal = truncate(text)
		case "address":
			if withoutPort, _, err := net.SplitHostPort(text); err == nil {
				text = withoutPort
			}
			host = text
		}
		if h.aggregate {
			identity.WriteByte(0)
			identity.WriteString(text)
		}
		line.AddAttrs(a)
		return true
	}
	if h.aggregate {
		identity.WriteString(r.Message)
	}
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	from := source{principal: principal, changes: !h.aggregate}
	if principal == "" {
		from.address = formatNetwork(host)
	}
	return event{record: line, from: from, size: lineSize(line), identity: identity.String(), unqueued: h.unqueued}
}
