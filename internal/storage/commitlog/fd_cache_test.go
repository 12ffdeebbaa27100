package commitlog

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestPinnedFilesAreBounded holds ranges of more logs than the cache has descriptors, as one wide fetch
// does (minOne false) or many concurrent fetches do (minOne true).
func TestPinnedFilesAreBounded(t *testing.T) {
	for _, minOne := range []bool{false, true} {
		opt := testOptions(t.TempDir())
		opt.MaxOpenFiles = 4
		d := openDirs(t, vfs.OSWithSpareSpace(), opt)
		var held protocol.Records
		for i := range 12 {
			l := createLog(t, d, fmt.Sprint("t", i), opt.Config)
			mustAppend(t, l, batch(1, 100, int64(i)))
			want, _, err := l.ReadBytes(nil, 0, 1000, l.End(), true)
			if err != nil {
				t.Fatal(err)
			}
			f, err := l.Read(held, 0, 1000, l.End(), minOne)
			if err != nil || f.Bytes != len(want) || f.Next != l.End() {
				t.Fatalf("log %d: %+v, %v", i, f, err)
			}
			if held = f.Records; held[i].File == nil && !bytes.Equal(held[i].Bytes, want) {
				t.Errorf("log %d: the copied range differs", i)
			}
		}
		if n := d.OpenFiles(); !minOne && n > opt.MaxOpenFiles+1 {
			t.Errorf("one fetch pins %d files, want at most MaxOpenFiles+1", n)
		}
		held.Unpin()
		if n := d.OpenFiles(); n > opt.MaxOpenFiles {
			t.Errorf("minOne=%v: %d files remain open", minOne, n)
		}
	}
}
