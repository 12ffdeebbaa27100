package renewal

import (
	"crypto/sha256"
	"fmt"
	"os"
)

// FileVersion returns a Request.Version that changes whenever one of the files is written, touched, created or removed. Call it before
// reading the files, so that old contents never get a new version.
func FileVersion(paths ...string) string {
	version := sha256.New()
	for _, path := range paths {
		// A file that cannot be read has a version too, and its reader reports the error. The time alone is too coarse.
		contents, _ := os.ReadFile(path)
		fmt.Fprintln(version, path, len(contents))
		version.Write(contents)
		if info, err := os.Stat(path); err == nil {
			fmt.Fprintln(version, info.ModTime().UnixNano())
		}
	}
	return string(version.Sum(nil))
}
