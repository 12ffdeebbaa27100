//go:build unix

package chaos

import (
	"os"
	"syscall"
)

// pauseProcess suspends a process and resumeProcess continues it.
func pauseProcess(p *os.Process) error  { return p.Signal(syscall.SIGSTOP) }
func resumeProcess(p *os.Process) error { return p.Signal(syscall.SIGCONT) }
