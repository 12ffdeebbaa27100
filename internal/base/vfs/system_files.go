package vfs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// systemFiles are names that file systems, file managers and archivers create in other programs' directories.
var systemFiles = []string{
	"lost+found", ".directory", ".Trash", "@eaDir", "PaxHeader", "pax_global_header",
	// macOS
	".DS_Store", ".AppleDouble", ".DocumentRevisions-V100", ".Spotlight-V100", ".TemporaryItems", ".Trashes",
	".VolumeIcon.icns", ".fseventsd", ".localized", "Icon\r", "__MACOSX",
	// Windows
	"$RECYCLE.BIN", "Desktop.ini", "desktop.ini", "System Volume Information", "Thumbs.db",
}

// ReadOSDir is os.ReadDir without the entries that file systems, desktops and archivers leave behind, such as
// .DS_Store. It fails like os.ReadDir.
func ReadOSDir(dir string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e os.DirEntry) bool { return isSystemFile(dir, e) }), err
}

// isSystemFile must not match a partition directory, although "._a" and ".Trash" are valid topic names.
func isSystemFile(dir string, e os.DirEntry) bool {
	switch name := e.Name(); {
	case strings.HasPrefix(name, "._"), strings.HasSuffix(name, "Zone.Identifier"):
		// The attributes of another file, from macOS or Windows.
		return e.Type().IsRegular()
	case strings.HasPrefix(name, ".Trash-"):
		// A user's trash at the root of a volume (freedesktop.org).
		_, err := os.Stat(filepath.Join(dir, name, "files"))
		return err == nil
	default:
		return slices.Contains(systemFiles, name)
	}
}
