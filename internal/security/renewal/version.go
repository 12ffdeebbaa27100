package renewal

import (
	"crypto/sha256"
	"fmt"
	"os"
)

// FileVersion returns a Request.Version that changes with the contents of the files. Call it before reading the files, so that old
// contents never get a new version.
func FileVersion(paths ...string) string {
	version := sha256.New()
	for _, path := range paths {
		fmt.Fprintln(version, path)
		// Reading a pipe would take its contents away. A file that cannot be read has a version too, and its reader reports the error.
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			contents, _ := os.ReadFile(path)
			fmt.Fprintln(version, len(contents))
			version.Write(contents)
		}
	}
	return string(version.Sum(nil))
}
