package commitlog

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestRetentionSkipsDeletedLog covers a log that is deleted after a retention pass has listed it.
func TestRetentionSkipsDeletedLog(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/data"))
	l := createLog(t, d, "t", compactConfig())
	appendCommitted(t, l, keyedBatch(record.None, 0, 2, 2, 100))
	if err := d.Delete(l); err != nil {
		t.Fatal(err)
	}
	if n, err := l.EnforceRetention(); n != 0 || err != nil {
		t.Errorf("EnforceRetention returned %d, %v; want 0, nil", n, err)
	}
}
