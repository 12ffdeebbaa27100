package txn

import (
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/testing/script"
)

// TestRestartAfterEveryCommand runs every script with a restart after each command. Unless markers are in flight,
// the restart must preserve the state.
func TestRestartAfterEveryCommand(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		synctest.Test(t, func(t *testing.T) {
			s := newScript(t)
			defer func() { s.stop() }()
			for _, b := range file.Blocks {
				for _, line := range b.Lines {
					s.run(script.ParseCommand(line))
					synctest.Wait()
					s.restartAfter(line)
				}
			}
		})
	})
}

func (s *scriptRig) restartAfter(line string) {
	before := s.machineState()
	s.stop()
	s.start()
	synctest.Wait()
	after := s.machineState()
	for id, f := range s.asLogged(before) {
		if f.state.preparing() { // its markers are resent and may have completed
			continue
		}
		if got := s.asLogged(after)[id]; !reflect.DeepEqual(got, f) {
			s.t.Errorf("after %q: restart changed %s from %v to %v", line, id, f, got)
		}
	}
	if len(before) != len(after) {
		s.t.Errorf("after %q: restart changed the number of transactional IDs from %d to %d", line, len(before), len(after))
	}
}
