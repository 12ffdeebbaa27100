package chaos

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// ForeignFile is the file that FillDisk grows.
const ForeignFile = "/foreign"

// FillDisk simulates another program that fills the disk until at most leave bytes are free.
func FillDisk(t *testing.T, disk *vfs.Mem, leave int64) {
	t.Helper()
	f, err := disk.OpenWrite(ForeignFile)
	Must(t, err)
	defer f.Close()
	size, err := f.Size()
	Must(t, err)
	_, free, err := disk.Usage("/")
	Must(t, err)
	_, err = f.WriteAt(make([]byte, max(free-leave, 0)), size)
	Must(t, err)
}
