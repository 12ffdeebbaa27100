package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
)

func TestOutputMatchesReadme(t *testing.T) {
	b := jockotest.Start(t, jockotest.SchemaRegistry())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out strings.Builder
	if err := run(ctx, b.Addr(), b.SchemaRegistryURL(), &out); err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, want, _ := strings.Cut(string(readme), "```text\n")
	want, _, _ = strings.Cut(want, "```")
	if out.String() != want {
		t.Errorf("printed:\n%swant:\n%s", &out, want)
	}
}
