package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestOutputMatchesReadme(t *testing.T) {
	tier.Integration(t)
	b := jockotest.Start(t, jockotest.Config("group.share.min.heartbeat.interval.ms", "200"),
		jockotest.Config("group.share.heartbeat.interval.ms", "200"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out strings.Builder
	if err := run(ctx, b.Addr(), &out); err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, want, _ := strings.Cut(string(readme), "```text\n")
	want, _, _ = strings.Cut(want, "```")
	if !slices.Equal(slices.Sorted(strings.Lines(out.String())), slices.Sorted(strings.Lines(want))) {
		t.Errorf("printed:\n%swant, in any order:\n%s", &out, want)
	}
}
