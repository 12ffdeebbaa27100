package chaos

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// surroundings are the disk and the clock of a child, as its parent wants them to be: it writes a word and a
// duration to the child's standard input.
type surroundings struct {
	ahead atomic.Int64 // of the wall clock
	delay atomic.Int64 // of each operation on the disk
}

// obey does what is read until nothing more comes.
func (s *surroundings) obey(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		what, how, _ := strings.Cut(lines.Text(), " ")
		d, err := time.ParseDuration(how)
		switch {
		case err != nil:
			panic("BUG: " + lines.Text())
		case what == "clock":
			s.ahead.Store(int64(d))
		case what == "disk":
			s.delay.Store(int64(d))
		}
	}
}

// disturb replaces the disk and the clock of a broker that is about to start.
func (s *surroundings) disturb(env *node.Env) {
	env.Now = func() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) }
	env.FS = vfs.NewFault(vfs.OS(), func(vfs.Op) error {
		for began := time.Now(); time.Since(began) < time.Duration(s.delay.Load()); {
			time.Sleep(time.Millisecond)
		}
		return nil
	})
}

// set tells a child what its disk or its clock is like from now on.
func (p *Process) set(what string, d time.Duration) {
	if p.cmd != nil && p.disturbed {
		_, _ = fmt.Fprintln(p.stdin, what, d) // it may have ended
	}
}
