package txn

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// TestScriptsWithFailedAppend runs every script once per append, failing that append either before or after the
// write. Clients retry. Every acknowledged change must be in the log, the state machine must match the log, and the
// script must complete.
func TestScriptsWithFailedAppend(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		appends := 0
		synctest.Test(t, func(t *testing.T) { appends = runFaulty(t, file, 0, false) })
		for n := 1; n <= appends && !t.Failed(); n++ {
			for _, written := range []bool{false, true} {
				t.Run(fmt.Sprintf("%d-%t", n, written), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { runFaulty(t, file, n, written) })
				})
			}
		}
	})
}

// runFaulty runs a script whose n-th append fails and counts its appends.
func runFaulty(t *testing.T, file *script.Script, n int, written bool) int {
	s := newScript(t)
	defer s.stop()
	fail := func(i int, _ record.Batch) error {
		if i == n {
			return protocol.ErrKafkaStorageError
		}
		return nil
	}
	if written {
		s.log.FailAfter = fail
	} else {
		s.log.Fail = fail
	}
	for _, b := range file.Blocks {
		want := normalizeOutput(b.Want)
		var got []string
		for _, line := range b.Lines {
			c := script.ParseCommand(line)
			output := s.runWithRetry(c,
				slices.Contains(want, protocol.ErrConcurrentTransactions.Name()))
			got = append(got, normalizeOutput(output)...)
			synctest.Wait()
			s.checkAcknowledged(c)
		}
		if !slices.Equal(got, want) && !mayDiffer(b.Text) {
			t.Errorf("%s\n---- want\n%s\n---- got\n%s", b.Text, strings.Join(want, "\n"),
				strings.Join(got, "\n"))
		}
		if m, l := s.machineState(), s.logState(); !reflect.DeepEqual(s.asLogged(m),
			s.asLogged(l)) {
			t.Errorf("%s\nstate in memory: %v\nstate from log: %v", b.Text, m, l)
		}
	}
	s.checkMarkers()
	return s.log.Appends()
}

// mayDiffer reports whether the output of commands may change after a failure. Retries consume epochs and
// producer IDs.
func mayDiffer(commands string) bool {
	return strings.Contains(commands, " current=") || strings.Contains(commands, " pid=")
}

// asLogged clears the fields that version 0 records lack.
func (s *scriptRig) asLogged(state map[string]persistedState) map[string]persistedState {
	for _, l := range s.records() {
		f, ok := state[l.id]
		if ok && l.fields != nil && l.version == 0 {
			f.previous, f.next, f.version = -1, -1, 0
			f.lastEpoch = -1
			state[l.id] = f
		}
	}
	return state
}

// runWithRetry runs a command until it gets a non-retriable result.
func (s *scriptRig) runWithRetry(c script.Command, concurrent bool) string {
	for {
		output := s.run(c)
		switch protocol.Error(protocol.CodeOf(s.err)) {
		case protocol.ErrNotCoordinator, protocol.ErrCoordinatorLoadInProgress,
			protocol.ErrCoordinatorNotAvailable:
			synctest.Wait()
			continue
		case protocol.ErrConcurrentTransactions:
			if !concurrent {
				continue
			}
		}
		return output
	}
}

var (
	producerShape = regexp.MustCompile(`\d+/\d+`)
	listedShape   = regexp.MustCompile(`:\d+:`)
	detailShape   = regexp.MustCompile(` (prev|next)=\d+`)
)

// normalizeOutput removes the producer IDs and epochs, which may differ after a retry.
func normalizeOutput(text string) []string {
	var out []string
	for _, line := range strings.Split(text, "\n") {
		if line != "" && !strings.HasPrefix(line, "  ") {
			line = listedShape.ReplaceAllString(producerShape.ReplaceAllString(line, "P"), ":P:")
			out = append(out, detailShape.ReplaceAllString(line, ""))
		}
	}
	return out
}

// checkAcknowledged checks that the log holds the change acknowledged by the last command.
func (s *scriptRig) checkAcknowledged(c script.Command) {
	if s.err != nil || len(c.Words) == 0 {
		return
	}
	f, known := s.logState()[c.Words[0]]
	switch c.Name {
	case "init":
		if !known {
			s.t.Errorf("%v was acknowledged but is not in the log", c)
		}
	case "add":
		if f.state != Ongoing || !f.hasPartitions(partitions(c.Args[2:])) {
			s.t.Errorf("%v was acknowledged but the log has %v", c, f)
		}
	case "end":
		commit := c.Arg(2) == "commit"
		if ok := f.state == PrepareCommit || f.state == CompleteCommit; ok != commit {
			s.t.Errorf("%v was acknowledged but the log has %v", c, f)
		}
	}
}

// checkMarkers checks that every completed transaction has its markers, and that none has both commit and abort
// markers.
func (s *scriptRig) checkMarkers() {
	s.markers.mu.Lock()
	defer s.markers.mu.Unlock()
	ends := make(map[string]string)
	for _, m := range s.markers.accepted {
		if other, ok := ends[m.where]; ok && other != m.end {
			s.t.Errorf("%s received both %s and %s", m.where, other, m.end)
		}
		ends[m.where] = m.end
	}
	prepared := make(map[string]persistedState)
	for _, l := range s.records() {
		switch {
		case l.fields == nil:
		case l.fields.state.preparing():
			prepared[l.id] = *l.fields
		case l.fields.state == CompleteCommit, l.fields.state == CompleteAbort:
			p := prepared[l.id]
			for part := range maps.Keys(p.partitions) {
				if where := fmt.Sprintf("%v %d/%d", part, p.producer.ID,
					p.producer.Epoch); ends[where] != strings.TrimPrefix(p.state.String(),
					"Prepare") {
					s.t.Errorf("%s is %v, but %s received %q", l.id, l.fields.state, where,
						ends[where])
				}
			}
		}
	}
}
