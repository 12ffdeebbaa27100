package sharepartition

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
)

// model is a naive share partition with one entry per offset. It never drops an entry.
type model struct {
	t       *testing.T
	rand    *rand.Rand
	config  groupConfig
	now     time.Time
	batches [][2]int64 // the log, with gaps
	offsets []modelOffset
	durable []modelOffset // as rebuilt from the window's changes alone
	window  *window
}

type modelOffset struct {
	state    int8
	count    int16
	member   string
	deadline time.Time
}

func (o modelOffset) complete() bool {
	return o.state == share.Acknowledged || o.state == share.Archived
}

// TestWindowMatchesModel applies random valid and invalid operations to a window and to the model.
func TestWindowMatchesModel(t *testing.T) {
	for seed := range uint64(50) {
		m := newModel(t, seed)
		for range 300 {
			member := string(rune('a' + m.rand.IntN(3)))
			switch n := m.rand.IntN(100); {
			case n < 35:
				m.acquire(member)
			case n < 82:
				m.acknowledge(member)
			case n < 88:
				m.now = m.now.Add(time.Second)
				m.window.releaseIf(&m.config, func(s *span) bool { return !s.deadline.After(m.now) })
				m.releaseIf(func(o modelOffset) bool { return !o.deadline.After(m.now) })
			case n < 91:
				m.window.releaseIf(&m.config, func(s *span) bool { return s.member == member })
				m.releaseIf(func(o modelOffset) bool { return o.member == member })
			case n < 96:
				m.window.archiveSpans(m.window.listArchivingSpans())
				m.archiveIf(0, int64(len(m.offsets)), share.Archiving)
			case n < 97:
				logStart := min(m.window.start+m.rand.Int64N(30), int64(len(m.offsets)))
				m.window.advanceToLogStart(logStart)
				m.archiveIf(0, logStart, share.Available, share.Acquired)
			default:
				m.reload()
			}
			m.compare()
			if t.Failed() {
				t.Fatalf("seed %d: window is %+v", seed, m.window)
			}
		}
	}
}

func newModel(t *testing.T, seed uint64) *model {
	r := rand.New(rand.NewPCG(seed, 0))
	m := &model{t: t, rand: r, now: time.Unix(1, 0), window: newWindow(0, nil, 0), config: groupConfig{
		lockDuration: 3 * time.Second, deliveryLimit: int16(2 + r.IntN(5)), maxLocks: 5 + r.Int64N(40),
		renewEnabled: r.IntN(4) > 0, deadLetterTopic: []string{"", "dlq"}[r.IntN(2)],
	}}
	var next int64
	for range 80 {
		if r.IntN(5) == 0 {
			next += r.Int64N(10)
		}
		size := 1 + r.Int64N(8)
		m.batches = append(m.batches, [2]int64{next, next + size - 1})
		next += size
	}
	m.offsets, m.durable = make([]modelOffset, next), make([]modelOffset, next)
	return m
}

func (m *model) archiveIf(from, to int64, states ...int8) {
	for i := from; i < to; i++ {
		if o := &m.offsets[i]; slices.Contains(states, o.state) {
			*o = modelOffset{state: share.Archived, count: o.count}
		}
	}
}

func (m *model) end(o *modelOffset, rejected bool) {
	*o = modelOffset{state: share.Available, count: o.count}
	if rejected || o.count >= m.config.deliveryLimit {
		o.state = share.Archived
		if m.config.deadLetterTopic != "" {
			o.state = share.Archiving
		}
	}
}

func (m *model) releaseIf(match func(modelOffset) bool) {
	for i, o := range m.offsets {
		if o.state == share.Acquired && match(o) {
			m.end(&m.offsets[i], false)
		}
	}
}

// acquire drives the window as a reader does, and checks the result against the rules.
func (m *model) acquire(member string) {
	w, maxRecords := m.window, 1+m.rand.Int64N(20)
	a := acquisition{
		member: member, deadline: m.now.Add(m.config.lockDuration), strict: m.rand.IntN(2) == 0,
		batchSize: 1 + m.rand.Int64N(10), remaining: maxRecords,
	}
	oldEnd, from := w.end, int64(0)
	for _, b := range m.batches {
		if a.remaining <= 0 || from > w.end {
			break
		}
		if from < b[0] {
			w.archiveAvailable(from, b[0]-1)
			m.archiveIf(from, b[0], share.Available)
		}
		w.acquire(&a, b[0], b[1], &m.config)
		from = b[1] + 1
	}
	var total, last int64
	for _, r := range a.ranges {
		for last = r.FirstOffset; ; last++ {
			o := &m.offsets[last]
			if o.state != share.Available || r.DeliveryCount != o.count+1 {
				m.t.Errorf("acquired %+v, but offset %d is %+v", r, last, *o)
			}
			if lastAttempt := r.DeliveryCount == m.config.deliveryLimit; lastAttempt && r.DeliveryCount > 2 &&
				(len(a.ranges) > 1 || r.FirstOffset != r.LastOffset) {
				m.t.Errorf("a last attempt is not delivered alone: %+v", a.ranges)
			}
			*o, total = modelOffset{share.Acquired, r.DeliveryCount, member, a.deadline}, total+1
			if last == r.LastOffset {
				break
			}
		}
	}
	slack := int64(7) // the rest of a batch
	if a.strict {
		slack = 0
	}
	if total > maxRecords+slack || last >= oldEnd && last-w.start >= m.config.maxLocks+slack {
		m.t.Errorf("acquired %+v, beyond the limit of %d records or %d locks", a.ranges, maxRecords, m.config.maxLocks)
	}
	skipped := int64(slices.IndexFunc(m.offsets, func(o modelOffset) bool { return o.state == share.Available }))
	if skipped >= 0 && (skipped < last || total == 0 && skipped < w.start+m.config.maxLocks) {
		m.t.Errorf("acquired %+v, but not offset %d", a.ranges, skipped)
	}
}

// acknowledge acknowledges a range that usually starts with a record of the member.
func (m *model) acknowledge(member string) {
	owned := func(i int64) bool { return i < int64(len(m.offsets)) && m.offsets[i].member == member }
	first := max(m.window.start-3+m.rand.Int64N(10), 0)
	for seek := m.rand.IntN(8) > 0; seek && first < m.window.end && !owned(first); {
		first++
	}
	a := Acknowledgement{FirstOffset: first, LastOffset: first}
	for owned(a.LastOffset+1) && m.rand.IntN(8) > 0 || m.rand.IntN(10) == 0 {
		a.LastOffset++
	}
	for len(a.AcknowledgeTypes) == 0 || a.LastOffset%2 == 0 && int64(len(a.AcknowledgeTypes)) <= a.LastOffset-first {
		a.AcknowledgeTypes = append(a.AcknowledgeTypes, []int8{Accept, Accept, Accept, Release, Release, Reject, Gap, Renew}[m.rand.IntN(8)])
	}
	from := max(first, m.window.start)
	valid := from > a.LastOffset || m.config.renewEnabled || !slices.Contains(a.AcknowledgeTypes, Renew)
	for i := from; i <= a.LastOffset; i++ {
		valid = valid && owned(i)
	}
	if _, err := m.window.acknowledge(member, []Acknowledgement{a}, m.now, &m.config); (err == nil) != valid {
		m.t.Errorf("%s acknowledged %+v: %v", member, a, err)
	}
	for i := from; valid && i <= a.LastOffset; i++ {
		switch o := &m.offsets[i]; a.AcknowledgeTypes[int(i-first)%len(a.AcknowledgeTypes)] {
		case Accept:
			*o = modelOffset{state: share.Acknowledged, count: o.count}
		case Gap:
			*o = modelOffset{state: share.Archived, count: o.count}
		case Release:
			m.end(o, false)
		case Reject:
			m.end(o, true)
		case Renew:
			o.deadline = m.now.Add(m.config.lockDuration)
		}
	}
}

// reload writes the changes and restores the window from all writes so far. Only acquisitions may be lost.
func (m *model) reload() {
	changes := m.window.takeChanges()
	for _, b := range changes.Batches {
		for i := b.FirstOffset; i <= b.LastOffset; i++ {
			m.durable[i] = modelOffset{state: b.DeliveryState, count: b.DeliveryCount}
		}
	}
	var batches []share.Batch
	var complete int32
	for i := changes.StartOffset; i < int64(len(m.offsets)); i++ {
		if d := m.durable[i]; d != (modelOffset{}) {
			batches = share.AppendBatch(batches, share.Batch{FirstOffset: i, LastOffset: i, DeliveryState: d.state, DeliveryCount: d.count})
		}
		if o := &m.offsets[i]; o.state == share.Acquired {
			*o = modelOffset{count: o.count - 1}
		} else if o.complete() {
			complete++
		}
	}
	if changes.DeliveryCompleteCount != complete {
		m.t.Errorf("delivery complete count is %d, want %d", changes.DeliveryCompleteCount, complete)
	}
	m.window = newWindow(changes.StartOffset, batches, m.config.deliveryLimit)
}

func (m *model) compare() {
	w := m.window
	start := slices.IndexFunc(append(m.offsets, modelOffset{}), func(o modelOffset) bool { return !o.complete() })
	if w.start != int64(start) {
		m.t.Errorf("start is %d, want %d", w.start, start)
	}
	got := make([]modelOffset, len(m.offsets))
	next := w.start
	for _, s := range w.spans {
		if s.first != next || s.last < s.first {
			m.t.Errorf("span %+v does not continue at %d", s, next)
		}
		for next = s.first; next <= s.last; next++ {
			got[next] = modelOffset{s.state, s.count, s.member, s.deadline}
		}
	}
	for i := start; i < len(got); i++ {
		if got[i] != m.offsets[i] {
			m.t.Errorf("offset %d is %+v, want %+v", i, got[i], m.offsets[i])
		}
	}
}

func TestLargeBatchIsAcquiredInParts(t *testing.T) {
	w, cfg := newWindow(0, nil, 0), &groupConfig{deliveryLimit: 5, maxLocks: 2000}
	for _, want := range []int64{12_000, 24_000} {
		w.acquire(&acquisition{member: "a", remaining: 500}, 0, 99_999, cfg)
		if w.end != want {
			t.Fatalf("acquired up to offset %d, want %d", w.end, want)
		}
		accept := []Acknowledgement{{FirstOffset: w.start, LastOffset: w.end - 1, AcknowledgeTypes: []int8{Accept}}}
		if _, err := w.acknowledge("a", accept, time.Time{}, cfg); err != nil {
			t.Fatal(err)
		}
	}
}
