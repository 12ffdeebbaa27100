package commitlog

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// TestRandomNames checks that all IDs and names come from DirsOptions.Rand, and that a restart with the same seed
// still finds unused directory names.
func TestRandomNames(t *testing.T) {
	start := func(fs *vfs.Mem) (id, deleted string) {
		opt := testOptions("/data")
		opt.Rand = rand.New(rand.NewPCG(7, 7))
		d := openDirs(t, fs, opt)
		defer d.unlock()
		before := files(t, fs, "/data")
		l := createLog(t, d, "t", opt.Config)
		mustAppend(t, l, batch(1, 10, 1))
		if err := d.Delete(l); err != nil {
			t.Fatal(err)
		}
		for name := range files(t, fs, "/data") {
			if _, old := before[name]; !old && name[len(name)-4:] == logSuffix {
				deleted = name
			}
		}
		return d.List()[0].ID.String(), deleted
	}
	fs, other := vfs.NewMem(), vfs.NewMem()
	id, first := start(fs)
	if again, deleted := start(other); again != id || deleted != first || first == "" {
		t.Errorf("same seed gave different results: %s and %s, then %s and %s", id, first, again, deleted)
	}
	_, second := start(fs) // already has an ID, so it draws fewer numbers
	if again, third := start(fs); again != id || third == second || third == "" {
		t.Errorf("restart with the same seed: got ID %s and name %s after %s, want the same ID and a new name", again, third, second)
	}
	a, err := EnsureID(fs, "/meta", 1, time.Time{}, rand.New(rand.NewPCG(1, 1)))
	b, err2 := EnsureID(other, "/meta", 1, time.Time{}, rand.New(rand.NewPCG(1, 1)))
	c, err3 := EnsureID(vfs.NewMem(), "/meta", 1, time.Time{}, nil)
	if err != nil || err2 != nil || err3 != nil || a != b || a == c {
		t.Errorf("ids %v, %v, %v (%v, %v, %v)", a, b, c, err, err2, err3)
	}
}
