//go:build !linux

package brokers

import "os/exec"

// endWithParent does nothing on systems without a parent-death signal.
func endWithParent(*exec.Cmd) {}
