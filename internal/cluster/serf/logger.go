package serf

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
)

// logWriter forwards the gossip libraries' log lines, such as "[WARN] memberlist: Refuting a suspect message", to
// slog. Levels are lowered because gossip is only advisory. Repeats within an hour are dropped, so that invalid
// traffic cannot flood the log.
type logWriter struct {
	to      *slog.Logger
	repeats *throttle.LogLimiter
}

const repeatInterval = time.Hour

func newLogWriter(to *slog.Logger) *logWriter {
	return &logWriter{to: to, repeats: throttle.NewLogLimiter(1, repeatInterval)}
}

func (w *logWriter) Write(p []byte) (int, error) {
	level, text := parse(string(bytes.TrimSpace(p)))
	if !w.to.Enabled(context.Background(), level) || w.isRepeat(text) {
		return len(p), nil
	}
	w.to.Log(context.Background(), level, "gossip: "+text)
	return len(p), nil
}

// messageRewriter replaces library messages with text that an operator can act on.
var messageRewriter = strings.NewReplacer(
	"Failed push/pull merge: ", "",
)

// isNameConflict reports whether a line is about two nodes with the same name. The cluster rejects the second node
// with a better message.
func isNameConflict(line string) bool {
	return strings.HasPrefix(line, "Conflicting address for") ||
		strings.HasPrefix(line, "Node name conflicts with")
}

func parse(line string) (slog.Level, string) {
	level := slog.LevelDebug - 4
	if i := strings.Index(line, "["); i >= 0 {
		name, rest, ok := strings.Cut(line[i+1:], "]")
		if ok {
			line = strings.TrimSpace(rest)
		}
		switch name {
		case "ERR", "ERROR":
			level = slog.LevelWarn
		case "WARN", "INFO":
			level = slog.LevelDebug
		}
	}
	line = strings.TrimPrefix(strings.TrimPrefix(line, "memberlist: "), "serf: ")
	if isNameConflict(line) {
		level = slog.LevelDebug
	}
	return level, messageRewriter.Replace(line)
}

func withoutDigits(r rune) rune {
	if '0' <= r && r <= '9' {
		return -1
	}
	return r
}

// isRepeat reports whether the same line was logged recently, ignoring the source port. Digits in messages about a
// packet are also ignored, because they come from the packet and would make every line distinct.
func (w *logWriter) isRepeat(text string) bool {
	if i := strings.LastIndex(text, " from="); i >= 0 {
		host, _, _ := strings.Cut(text[i:], ":")
		text = strings.Map(withoutDigits, text[:i]) + host
	}
	_, ok := w.repeats.Allow(text, time.Now())
	return !ok
}
