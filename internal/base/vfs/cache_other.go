//go:build !linux

package vfs

import "time"

// IsCached returns false, because this system cannot tell.
func IsCached(File, int64, int64) bool { return false }

// IsUnmodifiedSince returns false, because it is only of use with IsCached.
func IsUnmodifiedSince(File, time.Time) bool { return false }

// StartWriteback does nothing on this system.
func StartWriteback(File, int64, int64) {}

// Evict does nothing on this system.
func Evict(File, int64, int64) {}
