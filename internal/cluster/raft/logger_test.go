package raft

import (
	"log/slog"
	"strings"
	"testing"
)

// TestLoggerHidesRoutineErrors checks that a departing server is not logged as an error, but a failing disk is.
func TestLoggerHidesRoutineErrors(t *testing.T) {
	for msg, shown := range map[string]bool{
		"failed to pipeline appendEntries": false,
		"failed to commit logs":            true,
	} {
		var out strings.Builder
		newLogger(slog.New(slog.NewTextHandler(&out, nil))).Error(msg)
		if (out.Len() > 0) != shown {
			t.Errorf("%s: unexpected log output %q", msg, &out)
		}
	}
}
