package main

import (
	"runtime"
	"strings"
	"testing"
)

// TestOverlay fails when a patch release of the toolchain needs other changes. A new one always may.
func TestOverlay(t *testing.T) {
	if !strings.HasPrefix(runtime.Version(), "go1.26") {
		t.Skip("made for Go 1.26:", runtime.Version())
	}
	if _, err := write(t.TempDir()); err != nil {
		t.Error(err)
	}
}
