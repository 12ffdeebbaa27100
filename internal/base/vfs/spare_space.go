package vfs

// OSWithSpareSpace returns the real file system for a broker in a test. It reports an additional petabyte of free space and no
// limit on inodes, so that the broker does not throttle producers, delete records early or report a problem because other files
// have nearly filled the host's disk. A write still fails if the disk is really full.
func OSWithSpareSpace() FS { return spareSpaceFS{OS()} }

type spareSpaceFS struct{ FS }

// Usage adds to the real numbers instead of replacing them, because a broker notices growing logs by the falling free space.
func (s spareSpaceFS) Usage(dir string) (total, free int64, err error) {
	total, free, err = s.FS.Usage(dir)
	if err != nil {
		return 0, 0, err
	}
	return total + unlimited, free + unlimited, nil
}

func (spareSpaceFS) Inodes(string) (total, free int64, err error) { return 0, 0, nil }
