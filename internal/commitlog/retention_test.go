package commitlog

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// TestRetainOfDeletedLog: a pass of retention lists the logs first, and a topic may be deleted before its turn.
func TestRetainOfDeletedLog(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/data"))
	l := createLog(t, d, "t", compactConfig())
	appendCommitted(t, l, keyedBatch(record.None, 0, 2, 2, 100))
	if err := d.Delete(l); err != nil {
		t.Fatal(err)
	}
	if n, err := l.Retain(); n != 0 || err != nil {
		t.Errorf("Retain returns %d, %v; want nothing to do", n, err)
	}
}
