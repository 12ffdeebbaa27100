//go:build poison

package protocol_test

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestReleasePoisons(t *testing.T) {
	f := protocol.GetFrame(8)
	b := f.Bytes()
	copy(b, "mine")
	f.Retain()
	f.Release()
	if string(b[:4]) != "mine" {
		t.Error("frame was poisoned while still referenced")
	}
	f.Release()
	for _, c := range b {
		if c != 0xdb {
			t.Fatalf("frame was not poisoned after the last release: %x", b)
		}
	}
}
