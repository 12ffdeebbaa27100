package main

import (
	"runtime"
	"strings"
	"testing"
)

// TestOverlay fails if a toolchain patch release breaks the overlay. New major releases are expected to and are
// skipped.
func TestOverlay(t *testing.T) {
	if !strings.HasPrefix(runtime.Version(), "go1.26") {
		t.Skip("requires Go 1.26, got", runtime.Version())
	}
	if _, err := write(t.TempDir()); err != nil {
		t.Error(err)
	}
}
