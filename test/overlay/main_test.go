package main

import (
	"runtime"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestOverlay fails if a toolchain patch release breaks the overlay. New major releases are expected to and are
// skipped.
func TestOverlay(t *testing.T) {
	if !strings.HasPrefix(runtime.Version(), "go1.26") {
		tier.Missing(t, "requires Go 1.26, got %s", runtime.Version())
	}
	for name, patches := range patchSets {
		if _, err := write(patches, t.TempDir()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
