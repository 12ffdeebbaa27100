package vfs

import "path/filepath"

// Resolve returns the absolute form of a path in the operating system's file system, without symlinks in the part that
// exists.
func Resolve(path string) string {
	path, _ = filepath.Abs(path) // on error, later operations fail too
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(Resolve(parent), filepath.Base(path))
	}
	return path
}

// Overlap reports whether two paths in the operating system's file system are the same directory or one contains the
// other, after resolving symlinks. They need not exist.
func Overlap(a, b string) bool { return Contains(a, b) || Contains(b, a) }

// Contains is like Overlap, but reports only whether child is parent or is below it.
func Contains(parent, child string) bool {
	rel, err := filepath.Rel(Resolve(parent), Resolve(child))
	return err == nil && filepath.IsLocal(rel)
}
