package audit

import (
	"io"
	"os"
	"path/filepath"

	"github.com/DeRuina/timberjack"
)

// CreateFile creates path with mode 0600 and its directory with 0700, unless they exist. It fails with an *fs.PathError if
// the file cannot be opened for writing.
func CreateFile(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// NewFileWriter returns a writer that appends to path. The file is rotated when it reaches maxBytes, rounded up to whole
// MiB, and backups is the number of rotated files to keep. It is not opened until the first write, which is too late to
// stop startup, so call CreateFile before that.
func NewFileWriter(path string, maxBytes int64, backups int) io.WriteCloser {
	return &timberjack.Logger{
		Filename: path, MaxSize: int((maxBytes-1)>>20 + 1), MaxBackups: backups, FileMode: 0o600,
	}
}
