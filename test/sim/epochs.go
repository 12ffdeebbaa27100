package sim

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

// epochs tracks the metadata leader of each epoch, as logged by the nodes.
type epochs struct {
	mu      sync.Mutex
	leaders map[int64]string // by epoch
	last    map[string]int64 // of each process
	lines   strings.Builder  // the log of all nodes
}

// recordLeader records that a process leads an epoch. It fails the test if the epoch has another leader or
// regresses.
func (e *epochs) recordLeader(t *testing.T, name string, epoch int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if other := e.leaders[epoch]; other != "" && other != name {
		t.Errorf("both %s and %s were leader in epoch %d", other, name, epoch)
	}
	if epoch < e.last[name] {
		t.Errorf("%s: leader epoch regressed to %d from %d", name, epoch, e.last[name])
	}
	e.leaders[epoch], e.last[name] = name, epoch
}

// Note adds a line to the log.
func (c *Cluster) Note(format string, args ...any) {
	c.epochs.mu.Lock()
	defer c.epochs.mu.Unlock()
	fmt.Fprintf(&c.epochs.lines, "%s === %s\n", time.Now().Format(time.TimeOnly+".000"),
		fmt.Sprintf(format, args...))
}

// Log returns the combined log of all nodes.
func (c *Cluster) Log() string {
	c.epochs.mu.Lock()
	defer c.epochs.mu.Unlock()
	return c.epochs.lines.String()
}

// logHandler is the slog.Handler of a process.
type logHandler struct {
	m       *Machine
	process *nodeProcess
	attrs   []slog.Attr
}

func (l *logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

func (l *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logHandler{l.m, l.process, append(l.attrs[:len(l.attrs):len(l.attrs)], attrs...)}
}

func (l *logHandler) WithGroup(string) slog.Handler { return l }

func (l *logHandler) Handle(_ context.Context, r slog.Record) error {
	if l.process.killed.Load() {
		return nil
	}
	line := fmt.Sprintf("%s %d.%d %v %s", r.Time.Format(time.TimeOnly+".000"), l.m.Number,
		l.m.starts, r.Level, r.Message)
	var leader, term any
	add := func(a slog.Attr) bool {
		switch a.Key {
		case "leader":
			leader = a.Value.Any()
		case "term":
			term = a.Value.Any()
		}
		line += " " + a.String()
		return true
	}
	for _, a := range l.attrs {
		add(a)
	}
	r.Attrs(add)
	e := &l.m.c.epochs
	if r.Message == "metadata leadership changed" && leader == true {
		e.recordLeader(l.m.c.t, l.m.name(), int64(term.(uint64)))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lines.WriteString(line + "\n")
	return nil
}

// Controller returns the machine of the most recent metadata leader, or nil if it is down.
func (c *Cluster) Controller() *Machine {
	c.epochs.mu.Lock()
	defer c.epochs.mu.Unlock()
	var last int64
	for epoch := range c.epochs.leaders {
		last = max(last, epoch)
	}
	for _, m := range c.Machines {
		if m.Up() && c.epochs.leaders[last] == m.name() {
			return m
		}
	}
	return nil
}

// name identifies the machine's current process.
func (m *Machine) name() string { return fmt.Sprintf("%d.%d", m.Number, m.starts) }

// forget discards the epochs seen so far, which a cluster that is restored from a backup uses again.
func (e *epochs) forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.leaders)
	clear(e.last)
}
