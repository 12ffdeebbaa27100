package chaos

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/node"
)

// hostFaults holds a child's disk delay and clock skew. The parent sets them by writing "disk" or "clock" and a
// duration to the child's standard input.
type hostFaults struct {
	clockSkew atomic.Int64 // added to the wall clock
	diskDelay atomic.Int64 // added to each disk operation
}

// readCommands applies the commands from r until EOF.
func (s *hostFaults) readCommands(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		kind, arg, _ := strings.Cut(lines.Text(), " ")
		d, err := time.ParseDuration(arg)
		switch {
		case err != nil:
			panic("BUG: " + lines.Text())
		case kind == "clock":
			s.clockSkew.Store(int64(d))
		case kind == "disk":
			s.diskDelay.Store(int64(d))
		}
	}
}

// install wraps the disk and clock of a broker before it starts.
func (s *hostFaults) install(env *node.Env) {
	env.Now = func() time.Time { return time.Now().Add(time.Duration(s.clockSkew.Load())) }
	env.FS = vfs.NewFault(env.FS, func(vfs.Op) error {
		for began := time.Now(); time.Since(began) < time.Duration(s.diskDelay.Load()); {
			time.Sleep(time.Millisecond)
		}
		return nil
	})
}

// setHostFault sets a child's "disk" delay or "clock" skew.
func (p *Process) setHostFault(kind string, d time.Duration) {
	if p.cmd != nil && p.hostFaults {
		_, _ = fmt.Fprintln(p.stdin, kind, d) // it may have ended
	}
}
