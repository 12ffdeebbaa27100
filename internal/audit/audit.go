// Package audit writes the audit log: logins, denials and administrative changes.
//
// Recording an event never waits for the destination. Clients control how many logins and denials there are, so
// these are aggregated: the first of several identical events is written immediately, and the rest as one line with
// a count. Every event is either written or included in a count.
package audit

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// window is the period over which identical events are aggregated.
	window = 10 * time.Second
	// maxDistinct limits the distinct events of one message in a window. Further events are counted per principal,
	// for up to maxDistinct principals, and then in total.
	maxDistinct = 500
	// maxQueued limits the lines that wait for the destination.
	maxQueued = 1 << 15
	// maxValueBytes limits the string values of aggregated events, which clients choose.
	maxValueBytes = 512
)

// Log queues events for a destination. It is safe for concurrent use.
type Log struct {
	out    slog.Handler
	errors *slog.Logger
	wake   chan struct{}

	mu      sync.Mutex
	queue   []slog.Record
	dropped int                 // events that did not fit in the queue
	repeats map[string]*repeats // the current window's events, by identity
	order   []*repeats          // the values of repeats, oldest first
	kinds   map[string]int      // number of repeats per message
}

// repeats counts the events that are represented by one record.
type repeats struct {
	record slog.Record
	count  int
}

// New returns a Log that writes to out while Run runs. Write errors are reported to errors.
func New(out slog.Handler, errors *slog.Logger) *Log {
	return &Log{
		out: out, errors: errors, wake: make(chan struct{}, 1),
		repeats: make(map[string]*repeats), kinds: make(map[string]int),
	}
}

// Events returns a logger that aggregates. Events are identical if their messages and fields are, except for the port
// in the field "address". The field "count" of a line is the number of further events that it stands for.
func (l *Log) Events() *slog.Logger { return slog.New(&handler{log: l, aggregate: true}) }

// Changes returns a logger that writes every event, in order.
func (l *Log) Changes() *slog.Logger { return slog.New(&handler{log: l}) }

// Run writes events until ctx ends, and then writes everything that is pending. It returns nil.
func (l *Log) Run(ctx context.Context) error {
	var windowEnd <-chan time.Time // nil while idle
	for {
		select {
		case <-l.wake:
			if windowEnd == nil {
				windowEnd = time.After(window)
			}
			l.flush(false)
		case <-windowEnd:
			windowEnd = nil
			l.flush(true)
		case <-ctx.Done():
			l.flush(true)
			return nil
		}
	}
}

// flush writes the queue and, at the end of a window, the counts.
func (l *Log) flush(endWindow bool) {
	l.mu.Lock()
	lines, now := l.queue, time.Now()
	l.queue = nil
	if endWindow {
		for _, r := range l.order {
			if r.count > 0 {
				line := r.record.Clone()
				line.Time = now
				line.AddAttrs(slog.Int("count", r.count))
				lines = append(lines, line)
			}
		}
		l.order = nil
		clear(l.repeats)
		clear(l.kinds)
	}
	dropped := l.dropped
	l.dropped = 0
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
		l.errors.Error("failed to write audit log", "lines", failed, "error", cause)
	}
}

// add queues a record unless it repeats an earlier one. An empty identity disables aggregation.
func (l *Log) add(r slog.Record, identity, principal string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if identity != "" && l.countRepeat(r, identity, principal) {
		return
	}
	if len(l.queue) < maxQueued {
		l.queue = append(l.queue, r)
	} else {
		l.dropped++
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// countRepeat reports whether r was added to a count instead of needing its own line.
func (l *Log) countRepeat(r slog.Record, identity, principal string) bool {
	if known := l.repeats[identity]; known != nil {
		known.count++
		return true
	}
	if l.kinds[r.Message] < maxDistinct {
		l.track(identity, r, 0)
		return false
	}
	summary := slog.NewRecord(r.Time, r.Level, r.Message, 0)
	identity = "\x00" + r.Message + "\x00" + principal
	if l.repeats[identity] == nil && l.kinds[r.Message] >= 2*maxDistinct {
		identity, principal = "\x00"+r.Message+"\x00", ""
	}
	if known := l.repeats[identity]; known != nil {
		known.count++
		return true
	}
	if principal != "" {
		summary.AddAttrs(slog.String("principal", principal))
	}
	summary.AddAttrs(slog.Bool("details_omitted", true))
	l.track(identity, summary, 1)
	return true
}

func (l *Log) track(identity string, r slog.Record, count int) {
	tracked := &repeats{record: r, count: count}
	l.repeats[identity], l.order = tracked, append(l.order, tracked)
	l.kinds[r.Message]++
}

// handler passes records to a Log. Groups are flattened.
type handler struct {
	log       *Log
	aggregate bool
	attrs     []slog.Attr
}

func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.log.out.Enabled(ctx, level)
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.log, h.aggregate, slices.Concat(h.attrs, attrs)}
}

func (h *handler) WithGroup(string) slog.Handler { return h }

func (h *handler) Handle(_ context.Context, r slog.Record) error {
	line := slog.NewRecord(r.Time, r.Level, r.Message, 0)
	var identity strings.Builder
	var principal string
	add := func(a slog.Attr) bool {
		// The line is written later, so it must not refer to values that the caller may change.
		if a.Value = a.Value.Resolve(); a.Value.Kind() == slog.KindAny {
			a.Value = slog.StringValue(a.Value.String())
		}
		if h.aggregate {
			text := a.Value.String()
			if len(text) > maxValueBytes {
				text = text[:maxValueBytes] + "..."
				a.Value = slog.StringValue(text)
			}
			switch a.Key {
			case "principal":
				principal = text
			case "address":
				if host, _, err := net.SplitHostPort(text); err == nil {
					text = host
				}
			}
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
	h.log.add(line, identity.String(), principal)
	return nil
}
