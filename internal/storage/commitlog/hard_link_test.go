package commitlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestHardLinkedSegmentsAreNotModified links every segment elsewhere, and then runs each operation that writes to a
// .log file in place.
func TestHardLinkedSegmentsAreNotModified(t *testing.T) {
	const records = 20
	for name, c := range map[string]struct {
		tornTail bool
		truncate record.Offset
	}{
		"append":                  {truncate: records},
		"truncate sealed segment": {truncate: 6},
		"truncate at boundary":    {truncate: 8},
		"truncate active segment": {truncate: records - 1},
		"recovery":                {tornTail: true, truncate: records},
	} {
		t.Run(name, func(t *testing.T) {
			ok := (&linkFixture{T: t}).ok
			dir, other := t.TempDir(), t.TempDir()
			opt, one := testOptions(dir), batch(1, 100, 0)
			opt.Config.SegmentBytes = int64(4 * len(one))
			d := openDirs(t, vfs.OSWithSpareSpace(), opt)
			l := createLog(t, d, "t", opt.Config)
			for range records {
				mustAppend(t, l, bytes.Clone(one))
			}
			want := readAll(t, l)[:int(c.truncate)*len(one)]
			ok(d.Close())
			names, err := filepath.Glob(filepath.Join(dir, "t-0", "*.log"))
			ok(err)
			if len(names) != records/4 {
				t.Fatalf("got segments %v", names)
			}
			linked := make(map[string][]byte)
			for i, name := range names {
				data, err := os.ReadFile(name)
				ok(err)
				if c.tornTail && i == len(names)-1 {
					data = append(data, one[:50]...)
					ok(os.WriteFile(name, data, 0o644))
				}
				link := filepath.Join(other, filepath.Base(name))
				linked[link] = data
				ok(os.Link(name, link))
			}

			opt.Config.SegmentBytes *= 2
			d = openDirs(t, vfs.OSWithSpareSpace(), opt)
			l = d.Get(TP{Topic: "t"})
			readAll(t, l) // caches handles of the linked files
			ok(l.Truncate(c.truncate))
			mustAppend(t, l, bytes.Clone(one))
			if got := readAll(t, l); len(got) != len(want)+len(one) || !bytes.HasPrefix(got, want) {
				t.Errorf("got %d bytes, want the %d retained ones and one batch", len(got), len(want))
			}
			ok(d.Close())
			for link, want := range linked {
				if got, err := os.ReadFile(link); err != nil || !bytes.Equal(got, want) {
					t.Errorf("%s changed from %d to %d bytes: %v", link, len(want), len(got), err)
				}
			}
		})
	}
}
