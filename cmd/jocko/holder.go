package main

import (
	"fmt"
	"os"
)

// process identifies the process that holds a file lock or a port.
type process struct {
	pid     int
	command string // empty if unknown
}

func (p process) isSelf() bool { return p.pid == os.Getpid() }

func (p process) String() string {
	if p.command == "" {
		return fmt.Sprintf("process %d", p.pid)
	}
	return fmt.Sprintf("%s (process %d)", p.command, p.pid)
}
