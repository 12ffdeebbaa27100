//go:build unix && !linux

package docs_test

import "os/exec"

// isolate reports that this system has no network namespaces.
func isolate(*exec.Cmd) bool { return false }

func loopbackUp() error { return nil }
