package retention

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

const mb = 1 << 20

// TestRandomStates checks the plans for random brokers against the documented early deletion rules.
func TestRandomStates(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var deletions [2]int
	paused, stillOverCeiling := 0, 0
	states := tier.Size(25_000, 100_000)
	for n := range states {
		s := randomState(r)
		p := Decide(s)
		if !s.OverLimit() && len(p.Deletions) > 0 {
			t.Fatalf("state %d is within its limits, but the plan is %+v", n, p)
		}
		for _, check := range []func(*State, *Plan) error{checkProtections, checkShares, checkPressure, checkAdmission} {
			if err := check(s, &p); err != nil {
				t.Fatalf("state %d: %v\n%+v\n%+v", n, err, s, p)
			}
		}
		for _, d := range p.Deletions {
			deletions[d.Reason]++
		}
		paused += len(p.Paused)
		if p.Disks[0].Excess > 0 {
			stillOverCeiling++
		}
	}
	if min(deletions[Share], deletions[Pressure], paused, stillOverCeiling) < states/10 {
		t.Errorf("too little coverage: %v deletions, %d pauses, %d unrelieved disks", deletions, paused, stillOverCeiling)
	}
}

func randomState(r *rand.Rand) *State {
	s := &State{Now: 1_000_000, Disks: make([]Disk, 1+r.IntN(3))}
	sometimes := func(n int64) int64 { return r.Int64N(n) * int64(r.IntN(3)/2) }
	for range 1 + r.IntN(4) {
		topic := Topic{
			Limit: sometimes(20*mb) - 1, Kept: r.IntN(8) == 0, MinAge: sometimes(1_500_000), MinBytes: sometimes(10 * mb),
		}
		if topic.Kept || r.IntN(5) == 0 {
			topic.Protection = Compacted
		}
		s.Topics = append(s.Topics, topic)
	}
	for range r.IntN(12) {
		l := Log{
			Topic: r.IntN(len(s.Topics)), Disk: r.IntN(len(s.Disks)), Bytes: sometimes(4 * mb),
			Role: Role(sometimes(3)), Lag: r.Int64N(10 * mb), Vetoed: r.IntN(10) == 0,
		}
		for range r.IntN(12) { // timestamps need not be in order
			l.Closed = append(l.Closed, Segment{Bytes: 1 + r.Int64N(4*mb), Newest: r.Int64N(1_000_000)})
			l.Bytes += l.Closed[len(l.Closed)-1].Bytes
		}
		s.Logs = append(s.Logs, l)
	}
	for i, size := range s.DiskSizes() {
		others := sometimes(200 * mb)
		total := others + size + 1 + r.Int64N(size/2+mb)
		s.Disks[i] = Disk{
			Total: total, Others: others, Reserve: total / 20, Ceiling: 50 + r.IntN(51), Baseline: sometimes(size + 1),
			Demand: r.IntN(8) > 0, Growth: map[int]int64{r.IntN(len(s.Topics)): 100, r.IntN(len(s.Topics)): 1 + r.Int64N(100)},
			FairShare: int(sometimes(101)), Reduction: sometimes(size + 1), Writers: make(map[int]Writer),
		}
		for topic := range s.Topics {
			s.Disks[i].Writers[topic] = Writer{Active: r.IntN(3) > 0, Growth: sometimes(mb), Debt: sometimes(10*mb) - mb}
		}
	}
	return s
}

// apply returns the state after the plan's deletions for the given reasons.
func apply(s *State, p *Plan, reasons ...Reason) *State {
	next := *s
	next.Logs = slices.Clone(s.Logs)
	for _, d := range p.Deletions {
		if slices.Contains(reasons, d.Reason) {
			l := &next.Logs[d.Log]
			for _, seg := range l.Closed[:d.Segments] {
				l.Bytes -= seg.Bytes
			}
			l.Closed = l.Closed[d.Segments:]
		}
	}
	return &next
}

// sumLogs returns the size of the matching logs that are not new replicas. -1 matches anything.
func sumLogs(s *State, disk, topic int) (bytes int64) {
	for _, l := range s.Logs {
		if l.Role != New && (disk < 0 || l.Disk == disk) && (topic < 0 || l.Topic == topic) {
			bytes += l.Bytes
		}
	}
	return bytes
}

func sumUnprotected(s *State, disk int) (bytes int64) {
	for topic, t := range s.Topics {
		if t.Protection == "" {
			bytes += sumLogs(s, disk, topic)
		}
	}
	return bytes
}

func checkProtections(s *State, p *Plan) error {
	after := apply(s, p, Share, Pressure)
	for _, d := range p.Deletions {
		l, remaining := &s.Logs[d.Log], &after.Logs[d.Log]
		topic := &s.Topics[l.Topic]
		tooYoung := slices.ContainsFunc(l.Closed[:len(l.Closed)-len(remaining.Closed)], func(seg Segment) bool {
			return topic.MinAge > 0 && seg.Newest > s.Now-topic.MinAge
		})
		if tooYoung || topic.Kept || remaining.Bytes < topic.MinBytes || l.Role != Established ||
			d.Reason == Pressure && (topic.Protection != "" || l.Vetoed || remaining.Bytes == 0) {
			return fmt.Errorf("%+v removes protected records", d)
		}
	}
	return nil
}

func checkShares(s *State, p *Plan) error {
	after := apply(s, p, Share)
	for _, d := range p.Deletions {
		l := &s.Logs[d.Log]
		if d.Reason == Share && sumLogs(after, -1, l.Topic)+l.Closed[d.Segments-1].Bytes <= s.Topics[l.Topic].Limit {
			return fmt.Errorf("the last segment of %+v fits in the topic's share", d)
		}
	}
	if again := Decide(after); slices.ContainsFunc(again.Deletions, func(d Deletion) bool { return d.Reason == Share }) {
		return fmt.Errorf("a second plan deletes more: %+v", again)
	}
	return nil
}

func checkPressure(s *State, p *Plan) error {
	before, after := apply(s, p, Share), apply(s, p, Share, Pressure)
	for _, del := range p.Deletions {
		if del.Reason != Pressure {
			continue
		}
		l := &s.Logs[del.Log]
		d, size := &s.Disks[l.Disk], after.DiskSizes()[l.Disk]
		var rounding int64
		if before.DiskSizes()[l.Disk] > d.Thresholds().Throttle {
			rounding = 4 * mb
		}
		switch {
		case !d.Demand || d.Ceiling == 100:
			return fmt.Errorf("%+v without demand or a ceiling", del)
		case size+rounding < d.Baseline:
			return fmt.Errorf("%+v frees space for other files", del)
		case sumLogs(after, l.Disk, -1)+rounding < d.Thresholds().Ceiling:
			return fmt.Errorf("%+v is unnecessary, or frees space for a new replica", del)
		case d.Others+size+d.Reserve > d.Total:
			return fmt.Errorf("%+v does not relieve the pressure", del)
		}
		share := d.LogLimit() * int64(d.FairShare) / 100
		w := d.Writers[l.Topic]
		switch {
		case sumLogs(after, l.Disk, l.Topic) >= share:
		case sumUnprotected(before, l.Disk) <= share:
			return fmt.Errorf("%+v although all unprotected topics fit in the fair share", del)
		case d.Reduction == 0 && (!w.Active || w.Debt+w.Growth <= 0):
			return fmt.Errorf("%+v shortens a topic within its fair share for other topics", del)
		}
	}
	return nil
}

func checkAdmission(s *State, p *Plan) error {
	sizes, strictest := apply(s, p, Share, Pressure).DiskSizes(), make([]Role, len(s.Disks))
	for i, l := range s.Logs {
		if l.Role != Established && l.Lag > 0 && !slices.ContainsFunc(p.Paused, func(p Pause) bool { return p.Log == i }) {
			sizes[l.Disk] += l.Lag
			strictest[l.Disk] = max(strictest[l.Disk], l.Role)
		}
	}
	for i, role := range strictest {
		if limits := s.Disks[i].Thresholds(); role == Lagging && sizes[i] > limits.Reject || role == New && sizes[i] > limits.NewReplica {
			return fmt.Errorf("the replicas admitted to disk %d need %d bytes", i, sizes[i])
		}
	}
	return nil
}

func TestThresholdsAreOrdered(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 100_000 {
		total := mb + r.Int64N(1<<(21+r.IntN(40)))
		d := Disk{Total: total, Others: r.Int64N(total), Reserve: r.Int64N(total / 2), Ceiling: 1 + r.IntN(100)}
		l := d.Thresholds()
		order := []int64{0, l.Ceiling, l.NewReplica, l.Throttle, l.Reject, max(total-d.Others-d.Reserve, 0)}
		if d.Ceiling == 100 {
			order = []int64{0, l.Throttle, l.Reject, l.Ceiling, l.NewReplica, max(total-d.Others-d.Reserve, 0)}
		}
		strict := l.Throttle < l.Reject && (d.Ceiling == 100 || l.Ceiling < l.Throttle)
		if !slices.IsSorted(order) || l.Reject > 1000 && !strict {
			t.Fatalf("%+v has thresholds %+v", d, l)
		}
	}
}

// TestRandomHistories runs producers and a growing foreign file against one disk. Without the file,
// no write is rejected. With it, the logs never shrink. A small topic stays intact either way.
func TestRandomHistories(t *testing.T) {
	for seed := range tier.Size[uint64](50, 200) {
		r := rand.New(rand.NewPCG(seed, 5))
		s := &State{
			Disks:  []Disk{{Total: 1000 * mb, Others: r.Int64N(800 * mb), Reserve: 50 * mb, Ceiling: 85}},
			Topics: slices.Repeat([]Topic{{Limit: Unlimited}}, 3),
			Logs:   []Log{{Bytes: 3 * mb, Closed: []Segment{{Bytes: mb}, {Bytes: mb}}}},
		}
		for range 1 + r.IntN(20) {
			s.Logs = append(s.Logs, Log{Topic: 1 + r.IntN(2)})
		}
		d, crowded, active := &s.Disks[0], seed%2 == 1, make([]int64, len(s.Logs))
		var peak int64 // largest size that was within the ceiling
		for s.Now = 1; s.Now < 2000; s.Now++ {
			previous, size := *d, s.DiskSizes()[0]
			if crowded {
				d.Others = min(d.Others+r.Int64N(mb), d.Total-size)
			}
			d.Demand = r.IntN(4) > 0
			if size > d.Thresholds().Reject && !crowded {
				t.Fatalf("seed %d: writes are rejected at step %d", seed, s.Now)
			}
			i := 1 + r.IntN(len(s.Logs)-1)
			if d.Demand && size <= d.Thresholds().Reject {
				l, n := &s.Logs[i], r.Int64N(d.LogLimit()/200+1)
				if active[i]+n > d.SegmentBytes(0, len(s.Logs), l.Bytes) {
					l.Closed, active[i] = append(l.Closed, Segment{Bytes: active[i], Newest: s.Now}), 0
				}
				l.Bytes, active[i], size = l.Bytes+n, active[i]+n, size+n
			}
			peak = max(peak, min(size, d.Thresholds().Ceiling))
			d.UpdateBaseline(&previous, size, 0)
			p := Decide(s)
			s = apply(s, &p, Pressure)
			if size = s.DiskSizes()[0]; size < peak-d.Total/64 || s.Logs[0].Bytes != 3*mb {
				t.Fatalf("seed %d, step %d: logs shrank from %d to %d, the small topic to %d", seed, s.Now, peak, size, s.Logs[0].Bytes)
			}
		}
	}
}

// logOf returns a log with segments of the given size. Sizes are in MiB.
func logOf(topic int, size, segment int64) Log {
	return Log{Topic: topic, Bytes: size * mb, Closed: slices.Repeat([]Segment{{Bytes: segment * mb}}, int(size/segment))}
}

func TestPressure(t *testing.T) {
	for _, test := range []struct {
		name   string
		logs   []Log
		change func(*State)
		want   []int64 // MiB left in each log
		cause  CauseKind
	}{
		{name: "below the ceiling", logs: []Log{logOf(0, 80, 5)}, want: []int64{80}},
		{name: "the largest topic is trimmed", logs: []Log{logOf(0, 30, 1), logOf(1, 60, 1)}, want: []int64{30, 55}},
		{name: "an idle topic is trimmed only to its fair share", logs: []Log{logOf(0, 41, 1), logOf(1, 44, 1), logOf(2, 5, 1)}, want: []int64{37, 43, 5}},
		{
			name: "idle topics within their fair share", logs: []Log{{Bytes: 10 * mb}, logOf(1, 41, 1), logOf(2, 41, 1)},
			want: []int64{10, 41, 41}, cause: FairShares,
		},
		{
			name: "a lowered ceiling", logs: []Log{{Bytes: 10 * mb}, logOf(1, 41, 1), logOf(2, 41, 1)}, want: []int64{10, 38, 39},
			change: func(s *State) { s.Disks[0].Reduction = 5 * mb },
		},
		{
			name: "early deletion is off", logs: []Log{logOf(0, 94, 1)}, want: []int64{94}, cause: Disabled,
			change: func(s *State) { s.Disks[0].Ceiling = 100 },
		},
		{
			name: "a replica without early deletion", logs: []Log{logOf(0, 94, 1)}, want: []int64{94}, cause: DisabledOnReplica,
			change: func(s *State) { s.Logs[0].Vetoed = true },
		},
		{name: "an oversized segment is replaced", logs: []Log{logOf(0, 91, 80)}, want: []int64{11}},
		{name: "the only segment stays", logs: []Log{logOf(0, 97, 97)}, want: []int64{97}, cause: NewestRecords},
		{
			name: "a protected flood", logs: []Log{logOf(0, 70, 1), logOf(1, 22, 1)}, want: []int64{70, 22},
			change: func(s *State) { s.Topics[0].Protection = InfiniteRetention }, cause: ProtectedTopic,
		},
		{
			name: "a flood beside a protected topic", logs: []Log{logOf(0, 62, 1), logOf(1, 30, 1)}, want: []int64{55, 30},
			change: func(s *State) { s.Topics[1].Protection = InfiniteRetention },
		},
		{
			name: "a flood within its fair share", logs: []Log{logOf(0, 22, 1), logOf(1, 70, 1)}, want: []int64{22, 70},
			change: func(s *State) { s.Topics[1].Protection = InfiniteRetention }, cause: ProtectedTopic,
		},
		{
			name: "no fair share", logs: []Log{logOf(0, 22, 1), logOf(1, 70, 1)}, want: []int64{15, 70},
			change: func(s *State) {
				s.Topics[1].Protection = InfiniteRetention
				s.Disks[0].FairShare = 0
			},
		},
		{
			name: "an open transaction", logs: []Log{{Bytes: 90 * mb, TxnBytes: 89 * mb}, logOf(1, 4, 1)},
			want: []int64{90, 4}, cause: OpenTransaction,
		},
		{
			name: "retention.min.bytes", logs: []Log{logOf(0, 94, 1)}, want: []int64{92}, cause: MinRetention,
			change: func(s *State) { s.Topics[0].MinBytes = 92 * mb },
		},
		{
			name: "other files", logs: []Log{logOf(0, 42, 1)}, want: []int64{40}, cause: OtherFiles,
			change: func(s *State) { s.Disks[0].Others, s.Disks[0].Baseline = 54*mb, 40*mb },
		},
		{
			name: "a new replica", logs: []Log{logOf(0, 60, 1), logOf(1, 32, 1)}, want: []int64{60, 32}, cause: NewReplicas,
			change: func(s *State) { s.Logs[1].Role = New },
		},
	} {
		s := &State{
			Disks: []Disk{{
				Total: 100 * mb, Reserve: 5 * mb, Ceiling: 85, FairShare: 50, Demand: true,
				Writers: map[int]Writer{0: {Active: true, Debt: 10 * mb}},
			}},
			Topics: slices.Repeat([]Topic{{Limit: Unlimited}}, 3), Logs: test.logs,
		}
		if test.change != nil {
			test.change(s)
		}
		p := Decide(s)
		var got []int64
		for _, l := range apply(s, &p, Pressure).Logs {
			got = append(got, l.Bytes/mb)
		}
		if !slices.Equal(got, test.want) || p.Disks[0].Cause.Kind != test.cause {
			t.Errorf("%s: got %v and cause %q, want %v and %q", test.name, got, p.Disks[0].Cause.Kind, test.want, test.cause)
		}
	}
}

func BenchmarkDecide(b *testing.B) {
	s := &State{Disks: []Disk{{Total: 1000 << 30, Others: 20 << 30, Ceiling: 85, Reserve: 1 << 29, Demand: true}}}
	for t := range 1000 {
		s.Topics = append(s.Topics, Topic{Limit: Unlimited})
		for p := range 10 {
			l := Log{Topic: t}
			for n := range 9 {
				l.Closed = append(l.Closed, Segment{Bytes: 10 << 20, Newest: int64(n*10_000 + p*1000 + t)})
			}
			l.Bytes = 91 << 20
			s.Logs = append(s.Logs, l)
		}
	}
	for b.Loop() {
		if p := Decide(s); p.Disks[0].Excess > 0 || len(p.Deletions) == 0 {
			b.Fatal(p.Disks)
		}
	}
}
