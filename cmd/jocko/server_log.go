package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"
)

// newServerLog returns the broker's structured, rate-limited logger.
func newServerLog(w io.Writer, json bool, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: logValue}
	if json {
		return slog.New(&rateLimitedHandler{next: slog.NewJSONHandler(w, options), lines: new(lineCounts)})
	}
	return slog.New(&rateLimitedHandler{next: slog.NewTextHandler(w, options), lines: new(lineCounts)})
}

// logValue formats errors without operation names, and Stringers as their text. Otherwise JSON would show a topic ID
// as an array of numbers.
func logValue(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() != slog.KindAny {
		return a
	}
	switch v := a.Value.Any().(type) {
	case error:
		return slog.String(a.Key, withoutOpName(v))
	case fmt.Stringer:
		return slog.String(a.Key, v.String())
	}
	return a
}

// Each message may be logged in a burst of lineBurst lines, then once per lineInterval. This keeps clients that
// trigger many events from filling the disk with log lines.
const (
	lineBurst    = 100
	lineInterval = 100 * time.Millisecond
	// maxMessages limits the distinct messages tracked. Our messages are constants, but those of libraries may not
	// be.
	maxMessages = 1000
)

// rateLimitedHandler forwards records to another handler, rate limited per message. The next line logged for a
// message reports how many were suppressed.
type rateLimitedHandler struct {
	next  slog.Handler
	lines *lineCounts
}

func (h *rateLimitedHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.next.Enabled(ctx, l)
}

func (h *rateLimitedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &rateLimitedHandler{h.next.WithAttrs(attrs), h.lines}
}

func (h *rateLimitedHandler) WithGroup(name string) slog.Handler {
	return &rateLimitedHandler{h.next.WithGroup(name), h.lines}
}

func (h *rateLimitedHandler) Handle(ctx context.Context, r slog.Record) error {
	suppressed, ok := h.lines.allow(r.Message, r.Time)
	if !ok {
		return nil
	}
	if suppressed > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("suppressed", suppressed))
	}
	return h.next.Handle(ctx, r)
}

// lineCounts holds the rate limiter state of each message.
type lineCounts struct {
	mu        sync.Mutex
	byMessage map[string]*lineCount
}

type lineCount struct {
	due        time.Time // when the lines logged so far would end at one per lineInterval
	suppressed int
}

// allow reports whether a line may be logged, and how many lines with the same message were suppressed since the
// last one logged.
func (c *lineCounts) allow(message string, now time.Time) (suppressed int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byMessage == nil || len(c.byMessage) >= maxMessages {
		c.byMessage = make(map[string]*lineCount)
	}
	count := c.byMessage[message]
	if count == nil {
		count = new(lineCount)
		c.byMessage[message] = count
	}
	if count.due.Before(now) {
		count.due = now
	}
	if count.due.Sub(now) >= lineBurst*lineInterval {
		count.suppressed++
		return 0, false
	}
	count.due = count.due.Add(lineInterval)
	suppressed, count.suppressed = count.suppressed, 0
	return suppressed, true
}
