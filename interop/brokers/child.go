package brokers

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// Child is a subprocess. On Linux, it is terminated when this process exits for any reason.
type Child struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited
	err  error         // result of Wait; valid once done is closed
}

// StartChild starts a command.
func StartChild(cmd *exec.Cmd) (*Child, error) {
	endWithParent(cmd)
	c := &Child{cmd: cmd, done: make(chan struct{})}
	// The thread that starts the child must outlive it, or the child receives the parent-death signal.
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			c.err = cmd.Wait()
		}
		close(c.done)
	}()
	return c, <-started
}

// PID returns the process ID.
func (c *Child) PID() int { return c.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited.
func (c *Child) Done() <-chan struct{} { return c.done }

// Wait waits for the process to exit and returns its exit error.
func (c *Child) Wait() error {
	<-c.done
	return c.err
}

// StopTimeout bounds a clean shutdown. A program with very large brokers may raise it before it starts any.
var StopTimeout = 30 * time.Second

// Stop sends SIGTERM and waits for the process to exit. After StopTimeout it kills the process and returns an error.
func (c *Child) Stop() error {
	if c.exited() {
		return nil
	}
	if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil &&
		!errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-c.done:
		return nil
	case <-time.After(StopTimeout):
		c.Kill()
		return fmt.Errorf("process %d did not stop within %v", c.PID(), StopTimeout)
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (c *Child) Kill() {
	if c.exited() {
		return
	}
	_ = c.cmd.Process.Kill() // fails only if it has already exited
	<-c.done
}

// exited reports whether the process has exited. It returns true for a nil Child.
func (c *Child) exited() bool {
	if c == nil {
		return true
	}
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}
