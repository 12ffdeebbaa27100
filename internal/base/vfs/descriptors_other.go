//go:build !linux

package vfs

// ReserveDescriptors does nothing on this system.
func ReserveDescriptors(int) {}
