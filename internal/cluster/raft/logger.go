package raft

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"strings"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
)

// logger adapts the Raft libraries' logging to slog. Info and lower levels are demoted by one: they are useful only
// for debugging Raft, and Node logs leadership changes itself.
type logger struct {
	to      *slog.Logger
	name    string
	implied []any
}

func newLogger(to *slog.Logger) hclog.Logger { return &logger{to: to} }

// routineMessages are warnings and errors that occur at every start of a sole voter, or whenever a server joins,
// leaves or is slow. The controller already logs broker failures.
var routineMessages = map[string]bool{
	"heartbeat timeout reached, starting election": true,
	"skipping application of old log":              true,
	"no known peers, aborting election":            true,

	"appendEntries rejected, sending older logs":          true,
	"clearing log suffix":                                 true,
	"duplicate requestVote from":                          true,
	"Election timeout reached, restarting election":       true,
	"failed to accept connection":                         true,
	"failed to appendEntries to":                          true,
	"failed to contact":                                   true,
	"failed to contact quorum of nodes, stepping down":    true,
	"failed to decode incoming command":                   true,
	"failed to flush response":                            true,
	"failed to get previous log":                          true,
	"failed to heartbeat to":                              true,
	"failed to make requestVote RPC":                      true,
	"failed to pipeline appendEntries":                    true,
	"new leader elected, stepping down":                   true,
	"not part of stable configuration, aborting election": true,
	"peer has newer term, stopping replication":           true,
	"previous log term mis-match":                         true,
}

// isRoutine reports whether a warning or error is of no interest to an operator.
func isRoutine(msg string) bool {
	return routineMessages[msg] || strings.HasPrefix(msg, "rejecting ") ||
		strings.HasPrefix(msg, "heartbeat timeout reached, not part of")
}

func slogLevel(level hclog.Level) slog.Level {
	switch {
	case level >= hclog.Error:
		return slog.LevelError
	case level == hclog.Warn:
		return slog.LevelWarn
	case level == hclog.Info:
		return slog.LevelDebug
	}
	return slog.LevelDebug - 4
}

func (l *logger) Log(level hclog.Level, msg string, args ...any) {
	at := slogLevel(level)
	// A follower that needs an entry from before the snapshot is sent the snapshot instead.
	needsSnapshot := msg == "failed to get log" && len(args) > 0 && args[len(args)-1] == hraft.ErrLogNotFound
	if at >= slog.LevelWarn && (isRoutine(msg) || needsSnapshot) {
		at = slog.LevelDebug
	}
	if !l.to.Enabled(context.Background(), at) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	l.to.Log(context.Background(), at, "raft: "+msg, args...)
}

func (l *logger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *logger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *logger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *logger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *logger) enabled(level hclog.Level) bool {
	return l.to.Enabled(context.Background(), slogLevel(level))
}

func (l *logger) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *logger) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *logger) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *logger) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *logger) IsError() bool { return l.enabled(hclog.Error) }

func (l *logger) ImpliedArgs() []any { return l.implied }
func (l *logger) Name() string       { return l.name }

func (l *logger) With(args ...any) hclog.Logger {
	return &logger{
		to: l.to.With(args...), name: l.name,
		implied: append(l.implied[:len(l.implied):len(l.implied)], args...),
	}
}

func (l *logger) Named(name string) hclog.Logger { return l.ResetNamed(l.name + name) }

func (l *logger) ResetNamed(name string) hclog.Logger {
	return &logger{to: l.to, name: name, implied: l.implied}
}

// SetLevel does nothing: the level is that of the slog.Logger.
func (l *logger) SetLevel(hclog.Level)  {}
func (l *logger) GetLevel() hclog.Level { return hclog.NoLevel }

func (l *logger) StandardLogger(o *hclog.StandardLoggerOptions) *log.Logger {
	return log.New(l.StandardWriter(o), "", 0)
}

func (l *logger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return lineWriter{l} }

type lineWriter struct{ l *logger }

func (w lineWriter) Write(b []byte) (int, error) {
	w.l.Info(string(b))
	return len(b), nil
}
