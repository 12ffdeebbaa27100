package timing

import (
	"testing"
	"testing/synctest"
	"time"
)

const week, year = 7 * 24 * time.Hour, 365 * 24 * time.Hour

// A host has a wall clock that is ahead of the true time, which is the test's virtual time.
type host struct {
	t     *testing.T
	ahead time.Duration
	*ExpiryClock
}

func (h *host) wallTime() time.Time { return time.Now().Add(h.ahead) }

// produce sends a record from a producer whose clock is ahead.
func (h *host) produce(ahead time.Duration) {
	h.Witness(h.wallTime(), time.Now().Add(ahead).UnixMilli())
}

// expect checks the state, and how far the time for a retention of a week is ahead of the true time.
func (h *host) expect(state ClockState, ahead time.Duration) {
	h.t.Helper()
	if gotState, gotAhead := h.Read().State, time.Until(h.Now(week)); gotState != state || gotAhead != ahead {
		h.t.Errorf("the clock is in state %d and %v ahead, want state %d and %v", gotState, gotAhead, state, ahead)
	}
}

func otherNode(state ClockState, ahead time.Duration) ClockReading {
	return ClockReading{State: state, Wall: time.Now().Add(ahead)}
}

func TestExpiryClock(t *testing.T) {
	for name, test := range map[string]func(*host){
		"small steps are followed": func(h *host) {
			for _, h.ahead = range []time.Duration{time.Minute, time.Hour, 2 * time.Hour, 90 * time.Minute} {
				h.expect(ClockTrusted, h.ahead)
			}
		},
		"a wrong clock is ignored for as long as it lasts": func(h *host) {
			h.ahead = year
			for range 3 {
				h.produce(0)
				h.expect(ClockUnconfirmed, 0)
				time.Sleep(week)
			}
			h.ahead = 0
			h.expect(ClockTrusted, 0)
		},
		"a producer confirms a jump after the probation": func(h *host) {
			h.ahead = year
			h.produce(year) // before the jump is noticed
			h.expect(ClockUnconfirmed, 0)
			time.Sleep(ClockProbation - time.Second)
			h.expect(ClockUnconfirmed, 0)
			time.Sleep(time.Second)
			h.expect(ClockTrusted, year)
		},
		"a producer from before the jump confirms nothing": func(h *host) {
			h.produce(0)
			h.ahead = year
			h.Read()
			time.Sleep(week)
			h.expect(ClockUnconfirmed, 0)
		},
		"a second jump needs a probation of its own": func(h *host) {
			h.ahead = week
			h.Read()
			time.Sleep(ClockProbation)
			h.ahead = year
			h.produce(year)
			h.expect(ClockUnconfirmed, 0)
		},
		"a short retention waits only for its own length": func(h *host) {
			h.ahead = week
			h.produce(week)
			for _, want := range []time.Duration{0, week} {
				if got := time.Until(h.Now(time.Minute)); got != want {
					h.t.Errorf("the time is %v ahead, want %v", got, want)
				}
				time.Sleep(time.Minute)
			}
			h.expect(ClockUnconfirmed, 0)
		},
		"a clock that returns from the past is trusted at once": func(h *host) {
			h.ahead = -30 * year
			h.expect(ClockBehind, h.ahead)
			time.Sleep(week)
			h.ahead = 0
			h.expect(ClockTrusted, 0)
		},
		"a restart continues from the last trusted time": func(h *host) {
			h.ahead = year
			h.ExpiryClock = NewExpiryClock(h.wallTime, h.Read().Trusted)
			h.expect(ClockUnconfirmed, 0)
		},
		"only a node that trusts its clock confirms a jump": func(h *host) {
			h.ahead = year
			h.Compare([]ClockReading{otherNode(ClockUnconfirmed, year), otherNode(ClockTrusted, 0)})
			h.expect(ClockUnconfirmed, 0)
			h.Compare([]ClockReading{otherNode(ClockTrusted, year)})
			h.expect(ClockTrusted, year)
		},
		"one node that is behind contradicts nothing": func(h *host) {
			h.Compare([]ClockReading{otherNode(ClockTrusted, -year), otherNode(ClockUnconfirmed, 0)})
			h.expect(ClockTrusted, 0)
		},
		"the other nodes overrule a new node and its producers": func(h *host) {
			h.ahead = year
			h.ExpiryClock = NewExpiryClock(h.wallTime, time.Time{})
			h.Compare([]ClockReading{otherNode(ClockTrusted, 0), otherNode(ClockTrusted, time.Second)})
			time.Sleep(week)
			h.produce(year)
			h.expect(ClockContradicted, time.Second)
			h.ahead = 0
			h.expect(ClockTrusted, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &host{t: t}
				h.ExpiryClock = NewExpiryClock(h.wallTime, time.Time{})
				test(h)
			})
		})
	}
}
