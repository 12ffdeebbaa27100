package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestLogRateLimit checks that each message is limited independently to its burst and rate, and that the next line
// reports the suppressed count.
func TestLogRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		log := newServerLog(&b, false, slog.LevelInfo)
		lines := func() int {
			n := strings.Count(b.String(), "\n")
			b.Reset()
			return n
		}
		for range 1000 {
			log.With("a", 1).Info("topic created")
		}
		if n := lines(); n != lineBurst {
			t.Errorf("%d lines at once, want %d", n, lineBurst)
		}
		log.Info("topic deleted")
		if n := lines(); n != 1 {
			t.Errorf("got %d lines for a different message, want 1", n)
		}
		time.Sleep(lineInterval)
		log.Info("topic created")
		if got := b.String(); !strings.Contains(got, "suppressed=900\n") {
			t.Errorf("got %q", got)
		}
		b.Reset()
		log.Info("topic created")
		if n := lines(); n != 0 {
			t.Errorf("%d lines above the rate limit", n)
		}
		time.Sleep(time.Hour)
		for range 1000 {
			log.Info("topic created")
		}
		if n := lines(); n != lineBurst {
			t.Errorf("%d lines after an idle period, want %d", n, lineBurst)
		}
	})
}

// TestLogWritesIDs checks that an ID has the same text in both formats.
func TestLogWritesIDs(t *testing.T) {
	id, err := protocol.ParseUUID("Vb58OW0QR8CQDFTpM3KlRw")
	if err != nil {
		t.Fatal(err)
	}
	for json, want := range map[bool]string{false: "id=" + id.String(), true: `"id":"` + id.String() + `"`} {
		var b bytes.Buffer
		newServerLog(&b, json, slog.LevelInfo).Info("topic created", "id", id)
		if !strings.Contains(b.String(), want) {
			t.Errorf("%s, want %s", b.String(), want)
		}
	}
}

// TestLogSimplifiesErrors checks that logged errors omit the operation name.
func TestLogSimplifiesErrors(t *testing.T) {
	var b bytes.Buffer
	log := newServerLog(&b, false, slog.LevelInfo)
	cause := &fs.PathError{Op: "open", Path: "/data/a", Err: syscall.EACCES}
	log.Error("x", "error", fmt.Errorf("log dir: %w", cause))
	if want := `error="log dir: /data/a: permission denied"`; !strings.Contains(b.String(), want) {
		t.Errorf("%s, want %s", b.String(), want)
	}
	b.Reset()
	log.Error("x", "error", errors.New("plain"))
	if want := "error=plain\n"; !strings.HasSuffix(b.String(), want) {
		t.Errorf("%s, want %s", b.String(), want)
	}
}
