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

// epochs is who led the metadata log in which epoch, as the nodes say it.
type epochs struct {
	mu      sync.Mutex
	leaders map[int64]string // by epoch
	last    map[string]int64 // of each process
	lines   strings.Builder  // the log of all nodes
}

// leads notes that a process leads in an epoch.
func (e *epochs) leads(t *testing.T, who string, epoch int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if other := e.leaders[epoch]; other != "" && other != who {
		t.Errorf("%s and %s led in epoch %d", other, who, epoch)
	}
	if epoch < e.last[who] {
		t.Errorf("%s leads in epoch %d after %d", who, epoch, e.last[who])
	}
	e.leaders[epoch], e.last[who] = who, epoch
}

// Note adds a line to the log.
func (c *Cluster) Note(format string, args ...any) {
	c.epochs.mu.Lock()
	defer c.epochs.mu.Unlock()
	fmt.Fprintf(&c.epochs.lines, "%s === %s\n", time.Now().Format(time.TimeOnly+".000"),
		fmt.Sprintf(format, args...))
}

// Log is what all nodes have logged.
func (c *Cluster) Log() string {
	c.epochs.mu.Lock()
	defer c.epochs.mu.Unlock()
	return c.epochs.lines.String()
}

// logged is the log of a process.
type logged struct {
	m     *Machine
	run   *run
	attrs []slog.Attr
}

func (l *logged) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (l *logged) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logged{l.m, l.run, append(l.attrs[:len(l.attrs):len(l.attrs)], attrs...)}
}

func (l *logged) WithGroup(string) slog.Handler { return l }

func (l *logged) Handle(_ context.Context, r slog.Record) error {
	if l.run.killed.Load() {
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
	if r.Message == "metadata leadership" && leader == true {
		e.leads(l.m.c.t, l.m.name(), int64(term.(uint64)))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lines.WriteString(line + "\n")
	return nil
}

// Controller is the machine whose node began to lead last, nil if it is down.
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

// name is that of the machine's process.
func (m *Machine) name() string { return fmt.Sprintf("%d.%d", m.Number, m.starts) }
