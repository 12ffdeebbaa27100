package interop

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/tier"
)

// loopDiskBytes is large enough that a broker does not treat the disk as a small one. The image is a sparse file.
const loopDiskBytes = 8 << 30

// loopDisk is a real file system on a loop device.
type loopDisk struct {
	t *testing.T
	// image is the file behind the device, and dir is the mount point.
	image, dir string
}

// newLoopDisk creates a file system with the command mkfs, and keeps it mounted at dir until the test ends.
func newLoopDisk(t *testing.T, mkfs []string, dir string) *loopDisk {
	t.Helper()
	d := &loopDisk{t: t, image: dir + ".img", dir: dir}
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, loopDiskBytes)); err != nil {
		t.Fatal(err)
	}
	output(t, exec.Command(mkfs[0], append(mkfs[1:], d.image)...), "")
	if err := d.mount(); err != nil {
		tier.Missing(t, "mounting a loop device: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(d.dir, 0); err != nil {
			t.Errorf("unmounting %s: %v", d.dir, err)
		}
	})
	return d
}

// mount attaches the image to a loop device, which the kernel detaches again when the file system is unmounted.
func (d *loopDisk) mount() error {
	_, err := tryOutput(exec.Command("mount", "-o", "loop", d.image, d.dir), "")
	return err
}

// dropUnwritten replaces the file system with a copy of its device, which lacks whatever was only in the page cache.
// No process may be using the file system.
func (d *loopDisk) dropUnwritten() {
	d.t.Helper()
	copied := d.image + ".copy"
	// A copy that overlaps the kernel's writeback could have a later write without an earlier one, which no power cut causes.
	retryFor(d.t, time.Minute, func() error {
		before, wasIdle := d.readWriteCount()
		output(d.t, exec.Command("cp", "--sparse=always", d.image, copied), "")
		if after, isIdle := d.readWriteCount(); after != before || !wasIdle || !isIdle {
			return fmt.Errorf("the kernel wrote to %s during each copy", d.image)
		}
		return nil
	})
	if err := errors.Join(syscall.Unmount(d.dir, 0), os.Rename(copied, d.image)); err != nil {
		d.t.Fatal(err)
	}
	if err := d.mount(); err != nil {
		d.t.Fatal(err)
	}
}

// readWriteCount returns the number of writes that the device has completed, and whether no request is in flight.
func (d *loopDisk) readWriteCount() (writes string, isIdle bool) {
	d.t.Helper()
	device := strings.TrimSpace(output(d.t, exec.Command("mountpoint", "--fs-devno", d.dir), ""))
	stat, err := os.ReadFile(filepath.Join("/sys/dev/block", device, "stat"))
	if err != nil {
		d.t.Fatal(err)
	}
	const writesField, inFlightField = 4, 8
	fields := strings.Fields(string(stat))
	return fields[writesField], fields[inFlightField] == "0"
}
