package node

import (
	"bytes"
	"fmt"
	"log/slog"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// secretFile is a file of secrets that is applied at startup and again whenever it changes. It is not safe for
// concurrent use.
type secretFile struct {
	key   string // the config that names it
	path  string
	fs    vfs.FS
	log   *slog.Logger
	apply func(contents []byte) error // has no effect if it fails

	applied, seen []byte // the contents in use, and those of the previous poll
	lastError     string
}

// load reads and applies the file at startup.
func (f *secretFile) load() error {
	contents, err := textfile.Decode(vfs.ReadFile(f.fs, f.path))
	if err != nil {
		return fmt.Errorf("%s: %w", f.key, err)
	}
	if err := f.apply(contents); err != nil {
		return fmt.Errorf("%s: %s %w", f.key, f.path, err)
	}
	f.applied, f.seen = contents, contents
	return nil
}

// reload applies new contents once two consecutive polls have seen them: half of a file that is being written is
// also a valid list of secrets.
func (f *secretFile) reload() {
	contents, err := textfile.Decode(vfs.ReadFile(f.fs, f.path))
	if err == nil {
		stable := bytes.Equal(contents, f.seen)
		f.seen = contents
		if !stable || bytes.Equal(contents, f.applied) {
			f.lastError = ""
			return
		}
		if err = f.apply(contents); err == nil {
			f.applied = contents
			f.log.Info("reloaded secret file", "key", f.key, "path", f.path)
			return
		}
	}
	if err.Error() != f.lastError {
		f.lastError = err.Error()
		f.log.Error("failed to reload secret file; keeping the previous contents", "key", f.key, "path", f.path,
			"error", err)
	}
}
