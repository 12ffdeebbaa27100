//go:build !linux

package vfs

import "errors"

func setDirect(uintptr, bool) error { return errors.ErrUnsupported }
