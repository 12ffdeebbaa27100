package group

import (
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
)

const (
	// maxSweepRecords limits the records of one sweep step, because heartbeats wait for the step. The last group's
	// own tombstones may exceed it.
	maxSweepRecords = 1000
	// maxSweepScan limits the offsets scanned in one step. The last group may exceed it.
	maxSweepScan = 20_000
	// sweepStepDelay separates steps. Without it they could run in one round of the shard and delay the responses to
	// other requests until the sweep ends.
	sweepStepDelay = 5 * time.Millisecond
)

// A sweep scans the offsets of all groups and deletes some of them. It runs in steps, interleaved with other
// operations, and stops if the state machine is unloaded.
type sweep struct {
	m      *StateMachine
	timer  coordinator.TimerKey // of the next step
	groups []string             // not yet scanned

	// scan returns up to limit offset tombstones for a group, any tombstones of the group itself, and the number of
	// offsets scanned.
	scan   func(group string, limit int) (records []coordinator.Record, scanned int)
	onDone func() // called after all groups were scanned
	// onRejected is called if the log rejects a step's records, which ends the sweep.
	onRejected func()
}

func (m *StateMachine) newSweep(timer coordinator.TimerKey, scan func(string, int) ([]coordinator.Record,
	int),
) *sweep {
	return &sweep{m: m, timer: timer, groups: slices.Collect(maps.Keys(m.groups)), scan: scan}
}

// step runs one step of the sweep. A group that reaches the record limit is scanned again.
func (s *sweep) step() ([]coordinator.Record, error) {
	var records []coordinator.Record
	for scanned := 0; len(s.groups) > 0 && len(records) < maxSweepRecords && scanned < maxSweepScan; {
		more, n := s.scan(s.groups[0], maxSweepRecords-len(records))
		records, scanned = append(records, more...), scanned+n
		if len(records) < maxSweepRecords {
			s.groups = s.groups[1:]
		}
	}
	if err := s.m.sh.Check(records); err != nil {
		s.onRejected()
		return nil, err
	}
	if len(s.groups) > 0 {
		s.m.sh.After(s.timer, sweepStepDelay, s.step)
	} else {
		s.onDone()
	}
	return records, nil
}
