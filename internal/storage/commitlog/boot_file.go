package commitlog

import (
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// bootFile holds the boot ID of the kernel under which the directory was last recovered. If that kernel is still
// running, at most the process has crashed since, which cannot lose or reorder writes. Kafka ignores the file.
const bootFile = "jocko-boot-id"

// hasCurrentBootID reports whether bootFile names the running kernel.
func (d *logDir) hasCurrentBootID() bool {
	stored, err := vfs.ReadFile(d.env.fs, filepath.Join(d.path, bootFile))
	return err == nil && string(stored) == d.env.fs.BootID(d.path)+"\n"
}

// writeBootID updates bootFile. The logs must have been recovered, so that no write that was lost under an earlier
// kernel is left for the next startup to find. A full disk is not an error: the next recovery then assumes a power
// failure.
func (d *logDir) writeBootID() error {
	id := d.env.fs.BootID(d.path)
	if id == "" || d.sameBoot {
		return nil
	}
	err := vfs.WriteAtomic(d.env.fs, filepath.Join(d.path, bootFile), []byte(id+"\n"))
	if vfs.IsNoSpace(err) {
		return nil
	}
	return err
}
