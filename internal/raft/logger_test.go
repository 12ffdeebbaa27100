package raft

import (
	"log/slog"
	"strings"
	"testing"
)

// TestLoggerHidesUsualErrors: a server that leaves is no error, but a failing disk is.
func TestLoggerHidesUsualErrors(t *testing.T) {
	for msg, shown := range map[string]bool{
		"failed to pipeline appendEntries": false,
		"failed to commit logs":            true,
	} {
		var out strings.Builder
		newLogger(slog.New(slog.NewTextHandler(&out, nil))).Error(msg)
		if (out.Len() > 0) != shown {
			t.Errorf("%s: the log has %q", msg, &out)
		}
	}
}
