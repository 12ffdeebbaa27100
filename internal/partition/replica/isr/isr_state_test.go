package isr

import (
	"fmt"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// at returns the time that many seconds after the epoch began.
func at(seconds int) time.Time { return time.Unix(1000, 0).Add(time.Duration(seconds) * time.Second) }

// TestFollowerLag checks that lag is measured in time, not in records.
func TestFollowerLag(t *testing.T) {
	const maxLag = 30 * time.Second
	for name, c := range map[string]struct {
		happens func(p *Progress)
		end     record.Offset // of the leader
		now     int
		lags    bool
	}{
		"no fetch for the maximum lag time":    {func(*Progress) {}, 10, 30, false},
		"no fetch beyond the maximum lag time": {func(*Progress) {}, 10, 31, true},
		"caught up on an idle partition": {func(p *Progress) {
			p.recordFetch(1, 10, 10, at(1))
		}, 10, 9999, false},
		"caught up until a recent append": {func(p *Progress) {
			p.recordFetch(1, 10, 10, at(1))
			p.recordAppend(10, at(9999))
		}, 11, 9999 + 30, false},
		"last caught up beyond the maximum lag time": {func(p *Progress) {
			p.recordFetch(1, 10, 10, at(1))
			p.recordAppend(10, at(2))
			p.recordAppend(11, at(40)) // it is already behind
		}, 12, 40, true},
		"constant small lag under load": {func(p *Progress) {
			for i := range 100 {
				p.recordFetch(1, record.Offset(i), record.Offset(i+5), at(i))
				p.recordResponse(record.Offset(i+1), at(i))
			}
		}, 104, 100, false},
		"fetching without progress": {func(p *Progress) {
			for i := range 100 {
				p.recordFetch(1, 5, 10, at(i))
				p.recordResponse(10, at(i))
			}
		}, 10, 100, true},
	} {
		p := NewProgress(2, at(0))
		c.happens(p)
		if p.isLagging(c.end, at(c.now), maxLag) != c.lags {
			t.Errorf("%s: lags is %t", name, !c.lags)
		}
	}
}

// TestCanJoinISR covers KAFKA-7128, in which a replica joined the ISR without records that an earlier leader had
// committed and the new leader did not yet know to be committed.
func TestCanJoinISR(t *testing.T) {
	for name, c := range map[string]struct {
		end, highWatermark, start record.Offset
		may                       bool
	}{
		"no fetch in this epoch":           {-1, 0, 0, false},
		"empty log":                        {0, 0, 0, true},
		"below the high watermark":         {5, 6, 0, false},
		"at the high watermark":            {6, 6, 0, true},
		"kafka-7128":                       {6, 6, 7, false},
		"at the leader epoch start offset": {7, 6, 7, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := Progress{End: c.end}
			if p.canJoinISR(c.highWatermark, c.start) != c.may {
				t.Errorf("%+v: unexpected canJoinISR result %t", c, !c.may)
			}
		})
	}
}

// TestLaggingFollowerDoesNotRejoin checks that a follower that stopped fetching stays out of the ISR although it has
// all committed records.
func TestLaggingFollowerDoesNotRejoin(t *testing.T) {
	two, log := NewProgress(2, at(0)), &stubLog{end: 6, highWatermark: 5}
	two.recordFetch(7, 5, 5, at(0))
	two.LogStart = 0
	rules := &Rules{
		MaxLag: 30 * time.Second, Alive: func(metadata.BrokerID, int64) bool { return true },
		Now: func() time.Time { return at(31) },
	}
	l, s := &Leader{Followers: []*Progress{two}}, State{Leader: 1, ISRState: ISRState{ISR: []metadata.BrokerID{1}}}
	if p, wanted := l.Propose(&s, log, rules); wanted {
		t.Fatalf("it proposes %v", p.ISR)
	}
	two.recordFetch(7, 6, 6, at(31))
	if p, _ := l.Propose(&s, log, rules); len(p.ISR) != 2 {
		t.Errorf("proposed ISR after the follower caught up: got %v, want 2 members", p.ISR)
	}
}

// TestKafka4485 follows the high watermark while a follower outside the ISR catches up and the log keeps growing.
func TestKafka4485(t *testing.T) {
	two, log, now := NewProgress(2, at(0)), &stubLog{end: 100, highWatermark: 100}, at(1)
	rules := &Rules{
		MaxLag: 30 * time.Second, Alive: func(metadata.BrokerID, int64) bool { return true },
		Now: func() time.Time { return now },
	}
	l, s := &Leader{Followers: []*Progress{two}}, State{Leader: 1, ISRState: ISRState{ISR: []metadata.BrokerID{1}}}
	fetch := func(from record.Offset) {
		two.recordFetch(7, from, log.end, now)
		l.RecordResponse(2, log.end, now)
	}
	appendTen := func(when string, want record.Offset) {
		t.Helper()
		log.end += 10
		l.AdvanceHighWatermark(&s, log, log.end, 1, rules)
		if log.highWatermark != want {
			t.Fatalf("%s: got high watermark %d, want %d", when, log.highWatermark, want)
		}
	}
	fetch(0)
	l.RecordRead(2, 50)
	appendTen("it was recently in sync, but has a backlog", 110)

	fetch(50)
	appendTen("during the read of the rest", 120)
	l.RecordRead(2, 110)
	appendTen("that response is outdated", 130)

	fetch(110)
	appendTen("during a read for a follower that keeps up", 130)
	l.RecordRead(2, 110)
	appendTen("that read was throttled", 150)

	fetch(110)
	l.RecordRead(2, 150)
	appendTen("the response in flight reaches the high watermark", 150)

	fetch(150)
	l.RecordRead(2, 160)
	appendTen("until it is proposed", 150)

	now = at(32)
	appendTen("it has stalled for the maximum lag time", 180)
}

// TestProposals follows leader 1's ISR through proposals and their outcomes.
func TestProposals(t *testing.T) {
	two, three := NewProgress(2, at(0)), NewProgress(3, time.Time{})
	log, now := &stubLog{end: 5, highWatermark: 5}, at(10)
	rules := &Rules{
		MaxLag: 30 * time.Second, Alive: func(metadata.BrokerID, int64) bool { return true },
		Now: func() time.Time { return now },
	}
	l := &Leader{Followers: []*Progress{two, three}}
	s := State{Leader: 1, ISRState: ISRState{ISR: []metadata.BrokerID{1, 2}}}
	propose := func(want string) {
		t.Helper()
		next, _ := l.Propose(&s, log, rules)
		if got := fmt.Sprint(next.ISR); got != want {
			t.Fatalf("it proposes %s, want %s", got, want)
		}
	}
	checkInMaximalISR := func(id metadata.BrokerID, want bool) {
		t.Helper()
		if s.ISRState.InMaximalISR(id) != want {
			t.Fatalf("InMaximalISR(%d): unexpected result %t", id, !want)
		}
	}
	propose("[]")
	three.recordFetch(7, 5, 5, at(9))
	three.LogStart, log.start = 2, 3
	propose("[]") // it still has a record that was deleted
	three.LogStart = 3
	rules.Alive = func(metadata.BrokerID, int64) bool { return false }
	propose("[]") // it is fenced or was restarted
	rules.Alive = func(_ metadata.BrokerID, epoch int64) bool { return epoch == 7 }
	propose("[1 2 3]")
	checkInMaximalISR(3, true)
	if end := s.ISRState.minEndOffset(1, 9, []*Progress{{ID: 2, End: 8}, {ID: 3, End: 5}}); end != 5 {
		t.Errorf("minEndOffset: got %d, want 5, the end offset of a replica that may have joined the ISR", end)
	}
	propose("[]") // one at a time
	s.ISRState.recordOutcome(Rejected)
	checkInMaximalISR(3, false)

	// The outcome is unknown, and a rejection of the next proposal does not resolve it.
	propose("[1 2 3]")
	s.ISRState.recordOutcome(Unknown)
	checkInMaximalISR(3, true)
	propose("[1 2 3]")
	s.ISRState.recordOutcome(Rejected)
	checkInMaximalISR(3, true)
	// The follower is gone. A no-op change resolves the uncertainty by bumping the partition epoch.
	rules.Alive = func(metadata.BrokerID, int64) bool { return false }
	propose("[1 2]")
	checkInMaximalISR(3, true)
	s.ISRState.recordOutcome(Accepted)
	checkInMaximalISR(3, true) // until the metadata arrives

	// A leaving replica stays in the maximal ISR until the change is committed, and longer while it is in the ELR.
	s.ISRState, log.end, now = ISRState{ISR: []metadata.BrokerID{1, 2}}, 6, at(31)
	propose("[1]")
	checkInMaximalISR(2, true)
	s.ISRState = ISRState{ISR: []metadata.BrokerID{1}, ELR: []metadata.BrokerID{2}}
	checkInMaximalISR(2, true)
	if end := s.ISRState.minEndOffset(1, 9, []*Progress{{ID: 2, End: 5}, {ID: 3, End: 1}}); end != 5 {
		t.Errorf("committed: %d", end)
	}
}

// stubLog is a log with only three offsets.
type stubLog struct {
	Log
	start, end, highWatermark record.Offset
}

func (l *stubLog) UpdateHighWatermark(o record.Offset) { l.highWatermark = o }

func (l *stubLog) Start() record.Offset         { return l.start }
func (l *stubLog) End() record.Offset           { return l.end }
func (l *stubLog) HighWatermark() record.Offset { return l.highWatermark }
