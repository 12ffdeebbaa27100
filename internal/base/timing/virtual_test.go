package timing

import (
	"testing"
	"testing/synctest"
)

// IsVirtual depends on the format of stack traces, which a Go release may change.
func TestIsVirtual(t *testing.T) {
	if IsVirtual() {
		t.Error("time is virtual outside a bubble")
	}
	synctest.Test(t, func(t *testing.T) {
		if !IsVirtual() {
			t.Error("time is real inside a bubble")
		}
	})
}
