package audit

import (
	"io"
	"os"
	"path/filepath"

	"github.com/DeRuina/timberjack"
)

// OpenFile opens path for appending, creating it with mode 0600 and its directory with 0700. The file is rotated when it
// reaches maxBytes, rounded up to whole MiB, and backups is the number of rotated files to keep. It fails with an
// *fs.PathError if the file cannot be opened for writing.
func OpenFile(path string, maxBytes int64, backups int) (io.WriteCloser, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	// The library opens the file on the first write, which is too late to stop startup.
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	return &timberjack.Logger{
		Filename: path, MaxSize: int((maxBytes-1)>>20 + 1), MaxBackups: backups, FileMode: 0o600,
	}, nil
}
