package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/base/throttle"
)

// newServerLog returns the broker's structured, rate-limited logger.
func newServerLog(w io.Writer, json bool, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: logValue}
	lines := throttle.NewLogLimiter(lineBurst, lineInterval)
	if json {
		return slog.New(&rateLimitedHandler{next: slog.NewJSONHandler(w, options), lines: lines})
	}
	return slog.New(&rateLimitedHandler{next: slog.NewTextHandler(w, options), lines: lines})
}

// logValue formats errors without operation names and secrets, and Stringers as their text. Otherwise JSON would
// show a topic ID as an array of numbers.
func logValue(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() != slog.KindAny {
		return a
	}
	switch v := a.Value.Any().(type) {
	case error:
		return slog.String(a.Key, redact.Text(withoutOpName(v)))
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
)

// rateLimitedHandler forwards records to another handler, rate limited per message. The next line logged for a
// message reports how many were suppressed.
type rateLimitedHandler struct {
	next  slog.Handler
	lines *throttle.LogLimiter // by message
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

// Handle implements slog.Handler. It returns the error of the next handler; dropping a record is not an error.
func (h *rateLimitedHandler) Handle(ctx context.Context, r slog.Record) error {
	suppressed, ok := h.lines.Allow(r.Message, r.Time)
	if !ok {
		return nil
	}
	if suppressed > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("suppressed", suppressed))
	}
	return h.next.Handle(ctx, r)
}
