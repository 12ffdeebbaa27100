//go:build !linux

package vfs

import "errors"

func setDirect(uintptr, bool) error { return errors.ErrUnsupported }

func writeSynchronously(uintptr, []byte, int64) error { return errors.ErrUnsupported }
