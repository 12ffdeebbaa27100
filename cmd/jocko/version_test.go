package main

import (
	"runtime/debug"
	"strings"
	"testing"
)

// TestVersion checks that linker flags override the build info and that unknown fields are omitted.
func TestVersion(t *testing.T) {
	stamped := &debug.BuildInfo{
		Main: debug.Module{Version: "v1.2.3"},
		Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"},
			{Key: "vcs.time", Value: "2026-12-01T05:00:00Z"},
			{Key: "vcs.modified", Value: "true"},
		},
	}
	for _, c := range []struct {
		info               *debug.BuildInfo
		commit, date, want string
	}{
		{&debug.BuildInfo{}, "", "", "jocko dev (Kafka 4.4, go"},
		{stamped, "", "", "jocko v1.2.3 (Kafka 4.4, go"},
		{stamped, "", "", ", commit 0123456789ab of 2026-12-01T05:00:00Z, modified)"},
		{stamped, "feed", "2026-12-02", ", commit feed of 2026-12-02)"},
		{&debug.BuildInfo{}, "feed", "", ", commit feed)"},
	} {
		commit, date = c.commit, c.date
		if got := versionOf(c.info).String(); !strings.Contains(got, c.want) {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	commit, date = "", ""
}
