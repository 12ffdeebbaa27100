package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// sink is a destination that can block or fail.
type sink struct {
	mu      sync.Mutex
	text    bytes.Buffer
	blocked chan struct{} // if not nil, writes wait until it is closed
	err     error
}

func (s *sink) Write(p []byte) (int, error) {
	if s.blocked != nil {
		<-s.blocked
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, s.err
	}
	return s.text.Write(p)
}

type line struct {
	Msg, Principal, Address, Topic, First string
	Count, Lines                          int
	Omitted                               bool `json:"details_omitted"`
}

// drain returns the lines that were written since the last call.
func (s *sink) drain(t *testing.T) (lines []line) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for d := json.NewDecoder(&s.text); ; {
		var l line
		if err := d.Decode(&l); errors.Is(err, io.EOF) {
			return lines
		} else if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, l)
	}
}

const defaultHistoryBytes = 900 << 20

func start(t *testing.T, out, errs *sink) (_ *Log, stop func()) {
	l := New(slog.NewJSONHandler(out, nil), Options{
		Errors: slog.New(slog.NewJSONHandler(errs, nil)), HistoryBytes: defaultHistoryBytes, Summarized: new(metrics.Counter),
	})
	ctx, stop := context.WithCancel(t.Context())
	go l.Run(ctx)
	return l, stop
}

func TestRepeatsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := new(sink)
		l, stop := start(t, out, new(sink))
		deny := func(address string) { l.Events().With("principal", "a").Info("denied", "address", address) }
		for port := range 100 {
			deny(fmt.Sprint("10.0.0.1:", port))
		}
		deny("10.0.0.2:0")
		first := line{Msg: "denied", Principal: "a", Address: "10.0.0.1:0"}
		if got := out.drain(t); len(got) != 2 || got[0] != first {
			t.Fatalf("immediately: %+v", got)
		}
		time.Sleep(window)
		if got := out.drain(t); len(got) != 1 || got[0].Address != first.Address || got[0].Count != 99 {
			t.Fatalf("after the window: %+v", got)
		}
		deny(first.Address)
		deny(first.Address)
		stop()
		if got := out.drain(t); len(got) != 2 || got[0] != first || got[1].Count != 1 {
			t.Fatalf("at shutdown: %+v", got)
		}
	})
}

// A flood of distinct events is bounded and fully counted, and hides neither other messages nor changes.
func TestFloodIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := new(sink)
		l, stop := start(t, out, new(sink))
		const events = 10 * maxDistinct
		for i := range events {
			l.Events().Info("denied", "principal", fmt.Sprint(i/2), "topic", fmt.Sprint(i, strings.Repeat("x", 2000)))
		}
		l.Events().Info("login", "topic", "kept")
		l.Changes(slog.DiscardHandler).Info("change", "topic", "kept")
		l.Changes(slog.DiscardHandler).Info("change", "topic", "kept")
		stop()
		lines, total, kept := out.drain(t), 0, 0
		for _, line := range lines {
			switch {
			case line.Topic == "kept":
				kept++
			case line.Omitted:
				total += line.Count
			default:
				total++
			}
			if len(line.Topic) > maxValueBytes+3 {
				t.Fatalf("a value has %d bytes", len(line.Topic))
			}
		}
		if total != events || kept != 3 || len(lines) > 2*maxDistinct+4 {
			t.Errorf("%d lines stand for %d of %d events and %d of 3 others", len(lines), total, events, kept)
		}
	})
}

func TestLostEventsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, errs := &sink{blocked: make(chan struct{})}, new(sink)
		l, _ := start(t, out, errs)
		l.Changes(slog.DiscardHandler).Info("change")
		synctest.Wait()
		for range maxQueued + 7 {
			l.Changes(slog.DiscardHandler).Info("change") // a deadlock here fails the test
		}
		close(out.blocked)
		if got := out.drain(t); len(got) != maxQueued+2 || got[1].Count != 7 {
			t.Errorf("%d lines, of which the second is %+v", len(got), got[1])
		}
		out.mu.Lock()
		out.err = errors.New("disk full")
		out.mu.Unlock()
		l.Changes(slog.DiscardHandler).Info("change")
		if got := errs.drain(t); len(got) != 1 || got[0].Lines != 1 {
			t.Errorf("errors: %+v", got)
		}
	})
}

func TestFilesArePrivateAndRotated(t *testing.T) {
	if err := CreateFile(t.TempDir()); err == nil {
		t.Error("opened a directory")
	}
	dir := filepath.Join(t.TempDir(), "missing")
	path := filepath.Join(dir, "audit.log")
	if err := CreateFile(path); err != nil {
		t.Fatal(err)
	}
	f := NewFileWriter(path, 1<<20, 2)
	for range 3 {
		if _, err := f.Write(make([]byte, 400<<10)); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 {
		t.Fatalf("files: %v, %v", entries, err)
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > 1<<20 || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
			t.Errorf("%s has %d bytes and mode %v", e.Name(), info.Size(), info.Mode())
		}
	}
}
