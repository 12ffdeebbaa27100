package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestDeletedRecordsStayDeleted checks that an acknowledged DeleteRecords survives power loss.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	m := vfs.NewMem()
	b := MustStartBroker(t, m, nil)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 1, nil))
	for range 10 {
		builder := record.NewBuilder(record.None, 0)
		builder.Append(0, nil, []byte("x"))
		_, err := c.Produce(tp0, builder.Build(), -1)
		Must(t, err)
	}
	low, err := c.DeleteRecords(tp0, 7)
	Must(t, err)
	crashed := m.Crash(vfs.Synced, 0)
	c.Close()
	Must(t, b.Stop())
	b = MustStartBroker(t, crashed, nil)
	c = b.Client(t)
	start, err := c.Offset(tp0, -2)
	if err != nil || low != 7 || start != 7 {
		t.Errorf("log start %d (%v) after it was %d, want 7", start, err, low)
	}
	c.Close()
	Must(t, b.Stop())
}

// runDiskWorkload does a workload of so many steps on a new file system, and stops the broker at
// its end.
func runDiskWorkload(t *testing.T, seed uint64, steps int) *DiskWorkload {
	m := vfs.NewMem()
	b := MustStartBroker(t, m, nil)
	c := b.Client(t)
	s := NewDiskWorkload(t, m, c, seed)
	Must(t, s.CreateTopics())
	for range steps {
		Must(t, s.Step())
	}
	c.Close()
	Must(t, b.Stop())
	return s
}

// crash starts a broker on the disk state after a crash at op and validates it. It then cuts power again and checks
// that the second start serves the same data.
func (s *DiskWorkload) crash(t *testing.T, op int, policy vfs.Policy, seed uint64) {
	t.Helper()
	m := s.fs.CrashAt(op, policy, seed)
	first, at := s.inspect(t, m, int64(op))
	if t.Failed() {
		return
	}
	second := vfs.Policies()[seed%uint64(len(vfs.Policies()))]
	again, _ := s.inspect(t, m.CrashAt(at, second, seed), int64(op))
	if !t.Failed() && !sameView(first, again) {
		t.Errorf("a second crash (%v) changed the fetched data", second)
	}
}

// inspect starts a broker, reads everything and validates it. It also returns the file system operation count after
// the reads.
func (s *DiskWorkload) inspect(t *testing.T, m *vfs.Mem, op int64) (f ClusterView, at int) {
	t.Helper()
	b, err := StartBroker(m, nil)
	if err != nil {
		t.Fatalf("failed to start: %v\n%s", err, b.Log)
	}
	c := b.Client(t)
	f, err = ReadCluster(c)
	at = m.Ops()
	if err != nil {
		t.Errorf("reading after the crash: %v", err)
	} else {
		for _, p := range s.Check(f, op, true) {
			t.Error(p)
		}
	}
	c.Close()
	if err := b.Stop(); err != nil {
		t.Errorf("ended with %v", err)
	}
	if t.Failed() {
		t.Logf("broker log:\n%s", Tail(b.Log.String()))
	}
	return f, at
}

// TestPowerLoss cuts power between random disk operations under every crash policy. Topics with the default settings
// must lose nothing acknowledged, those with write.caching=true at most their unflushed suffix, and metadata nothing.
func TestPowerLoss(t *testing.T) {
	tier.Integration(t)
	states := 250
	if testing.Short() {
		states = 60
	}
	powerLoss(t, 1, states)
}

// TestPowerLossCampaign is the long form of TestPowerLoss.
func TestPowerLossCampaign(t *testing.T) {
	if *StatesFlag == 0 {
		t.Skip("campaign: -faults.states=10000")
	}
	powerLoss(t, *SeedFlag, *StatesFlag)
}

func powerLoss(t *testing.T, seed uint64, states int) {
	const perScript = 125
	for ; states > 0 && !t.Failed(); states -= perScript {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			s := runDiskWorkload(t, seed, 120)
			rnd := rand.New(rand.NewPCG(seed, 6))
			ops := make([]int, min(perScript, states))
			for i := range ops {
				ops[i] = rnd.IntN(s.fs.Ops() + 1)
			}
			slices.Sort(ops)
			for i, op := range ops {
				policy := vfs.Policies()[i%len(vfs.Policies())]
				if !t.Run(fmt.Sprintf("op=%d/%v", op, policy), func(t *testing.T) {
					s.crash(t, op, policy, rnd.Uint64())
				}) {
					return
				}
			}
		})
		seed++
	}
}

// TestDurableMode checks which configs put a record on disk before it is acknowledged.
func TestDurableMode(t *testing.T) {
	for _, tc := range []struct {
		name          string
		broker, topic map[string]string
		acks          []int16
		wantLoss      bool
	}{
		{name: "default", acks: []int16{-1}},
		{name: "imported flush interval", topic: map[string]string{"flush.messages": "10000"}, acks: []int16{-1}},
		{name: "flushed topic", topic: map[string]string{"flush.messages": "1", "write.caching": "true"}, acks: []int16{1, -1}},
		{name: "cached topic", topic: map[string]string{"write.caching": "true"}, acks: []int16{-1}, wantLoss: true},
		{name: "cached broker", broker: map[string]string{"log.write.caching": "true"}, acks: []int16{-1}, wantLoss: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if lost := losePowerAfterEachWrite(t, tc.broker, tc.topic, tc.acks); len(lost) > 0 != tc.wantLoss {
				t.Errorf("got the violations %v, want a loss: %t", lost, tc.wantLoss)
			}
		})
	}
}

// losePowerAfterEachWrite writes with each of acks in turn, and returns what a power loss after each acknowledgement would violate.
func losePowerAfterEachWrite(t *testing.T, broker, topic map[string]string, acks []int16) (violations []Violation) {
	m := vfs.NewMem()
	b := MustStartBroker(t, m, broker)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 1, topic))
	l := NewRecordHistory()
	s := l.NewStream(tp0, false)
	for i := range 6 {
		r := l.Send(s, 1, 0)
		builder := record.NewBuilder(record.None, 0)
		builder.Append(0, r.Key(), r.Value(100))
		offset, err := c.Produce(tp0, builder.Build(), acks[i%len(acks)])
		Must(t, err)
		l.Acknowledge(tp0, r, 1, offset, 0)
		crashed := MustStartBroker(t, m.Crash(vfs.Synced, 0), nil)
		cc := crashed.Client(t)
		v, err := cc.ReadPartition(tp0)
		Must(t, err)
		violations = append(violations, l.Check(tp0, v, Expectation{At: EndOfTime})...)
		cc.Close()
		Must(t, crashed.Stop())
	}
	c.Close()
	Must(t, b.Stop())
	return violations
}
