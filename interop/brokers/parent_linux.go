package brokers

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the kernel kill the child when the thread that started it exits, so that a killed test leaves
// no broker running.
func endWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
