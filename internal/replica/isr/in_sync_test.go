package isr

import (
	"fmt"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/record"
)

// at is a time that many seconds after an epoch began.
func at(seconds int) time.Time { return time.Unix(1000, 0).Add(time.Duration(seconds) * time.Second) }

// TestWhoLags: what counts is how long a replica has been without something that the leader has, not
// how much that is.
func TestWhoLags(t *testing.T) {
	const most = 30 * time.Second
	for name, c := range map[string]struct {
		happens func(p *Progress)
		end     record.Offset // of the leader
		now     int
		lags    bool
	}{
		"in sync, and not heard of for a while": {func(*Progress) {}, 10, 30, false},
		"in sync, and not heard of for long":    {func(*Progress) {}, 10, 31, true},
		"it has everything, for hours": {func(p *Progress) {
			p.hear(1, 10, 10, at(1))
		}, 10, 9999, false},
		"it had everything for hours, until now": {func(p *Progress) {
			p.hear(1, 10, 10, at(1))
			p.grow(10, at(9999))
		}, 11, 9999 + 30, false},
		"it had everything, long ago": {func(p *Progress) {
			p.hear(1, 10, 10, at(1))
			p.grow(10, at(2))
			p.grow(11, at(40)) // it lacks something already
		}, 12, 40, true},
		"it is always a little behind, under load": {func(p *Progress) {
			for i := range 100 {
				p.hear(1, record.Offset(i), record.Offset(i+5), at(i))
				p.answer(record.Offset(i+1), at(i))
			}
		}, 104, 100, false},
		"it fetches and doesn't get on": {func(p *Progress) {
			for i := range 100 {
				p.hear(1, 5, 10, at(i))
				p.answer(10, at(i))
			}
		}, 10, 100, true},
	} {
		p := NewProgress(2, at(0))
		if c.happens(p); p.lags(c.end, at(c.now), most) != c.lags {
			t.Errorf("%s: lags is %t", name, !c.lags)
		}
	}
}

// TestWhoMayComeIn: KAFKA-7128 let a replica in that lacked what an earlier leader had committed, and the next
// one didn't know of yet.
func TestWhoMayComeIn(t *testing.T) {
	for name, c := range map[string]struct {
		end, highWatermark, start record.Offset
		may                       bool
	}{
		"not heard of in this epoch":   {-1, 0, 0, false},
		"nothing to have":              {0, 0, 0, true},
		"without what is committed":    {5, 6, 0, false},
		"with what is committed":       {6, 6, 0, true},
		"kafka-7128":                   {6, 6, 7, false},
		"with what earlier ones wrote": {7, 6, 7, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := Progress{End: c.end}
			if p.mayJoin(c.highWatermark, c.start) != c.may {
				t.Errorf("%+v: may join is %t", c, !c.may)
			}
		})
	}
}

// TestWhoLagsStaysOut: a follower that was left out because it stopped fetching still has all that is committed.
func TestWhoLagsStaysOut(t *testing.T) {
	two, log := NewProgress(2, at(0)), &shortLog{end: 6, highWatermark: 5}
	two.hear(7, 5, 5, at(0))
	two.LogStart = 0
	rules := &Rules{
		MaxLag: 30 * time.Second, Alive: func(metadata.BrokerID, int64) bool { return true },
		Now: func() time.Time { return at(31) },
	}
	l, s := &Leader{Others: []*Progress{two}}, State{Leader: 1, InSync: InSync{Agreed: []metadata.BrokerID{1}}}
	if p, wanted := l.Propose(&s, log, rules); wanted {
		t.Fatalf("it proposes %v", p.ISR)
	}
	two.hear(7, 6, 6, at(31))
	if p, _ := l.Propose(&s, log, rules); len(p.ISR) != 2 {
		t.Errorf("it proposes %v after the follower has caught up", p.ISR)
	}
}

// TestProposals follows the ISR of a leader, 1, through proposals and their answers.
func TestProposals(t *testing.T) {
	two, three := NewProgress(2, at(0)), NewProgress(3, time.Time{})
	log, now := &shortLog{end: 5, highWatermark: 5}, at(10)
	rules := &Rules{
		MaxLag: 30 * time.Second, Alive: func(metadata.BrokerID, int64) bool { return true },
		Now: func() time.Time { return now },
	}
	l := &Leader{Others: []*Progress{two, three}}
	s := State{Leader: 1, InSync: InSync{Agreed: []metadata.BrokerID{1, 2}}}
	propose := func(want string) {
		t.Helper()
		next, _ := l.Propose(&s, log, rules)
		if got := fmt.Sprint(next.ISR); got != want {
			t.Fatalf("it proposes %s, want %s", got, want)
		}
	}
	counts := func(id metadata.BrokerID, want bool) {
		t.Helper()
		if s.InSync.Counts(id) != want {
			t.Fatalf("that %d counts is %t", id, !want)
		}
	}
	propose("[]")
	three.hear(7, 5, 5, at(9))
	three.LogStart, log.start = 2, 3
	propose("[]") // it still has a record that was deleted
	three.LogStart = 3
	rules.Alive = func(metadata.BrokerID, int64) bool { return false }
	propose("[]") // it is fenced, or was started anew
	rules.Alive = func(_ metadata.BrokerID, epoch int64) bool { return epoch == 7 }
	propose("[1 2 3]")
	counts(3, true)
	if end := s.InSync.committed(1, 9, []*Progress{{ID: 2, End: 8}, {ID: 3, End: 5}}); end != 5 {
		t.Errorf("committed to %d while a replica may have come in that is at 5", end)
	}
	propose("[]") // one at a time
	s.InSync.answered(Refused)
	counts(3, false)

	// Nobody knows whether it was accepted. A refusal of the next one says nothing of the first.
	propose("[1 2 3]")
	s.InSync.answered(Unknown)
	counts(3, true)
	propose("[1 2 3]")
	s.InSync.answered(Refused)
	counts(3, true)
	// It is gone. A change that changes nothing ends the doubt, for it begins a new partition epoch.
	rules.Alive = func(metadata.BrokerID, int64) bool { return false }
	propose("[1 2]")
	counts(3, true)
	s.InSync.answered(Accepted)
	counts(3, true) // until the metadata comes

	// Who leaves counts until it is gone, and longer while too few are in sync.
	s.InSync, log.end, now = InSync{Agreed: []metadata.BrokerID{1, 2}}, 6, at(31)
	propose("[1]")
	counts(2, true)
	s.InSync = InSync{Agreed: []metadata.BrokerID{1}, Eligible: []metadata.BrokerID{2}}
	counts(2, true)
	if end := s.InSync.committed(1, 9, []*Progress{{ID: 2, End: 5}, {ID: 3, End: 1}}); end != 5 {
		t.Errorf("committed: %d", end)
	}
}

// shortLog is a log of which only three offsets matter.
type shortLog struct {
	Log
	start, end, highWatermark record.Offset
}

func (l *shortLog) Start() record.Offset         { return l.start }
func (l *shortLog) End() record.Offset           { return l.end }
func (l *shortLog) HighWatermark() record.Offset { return l.highWatermark }
