package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// TestDeletedRecordsStayDeleted: an acknowledged DeleteRecords holds over a power cut.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	m := vfs.NewMem()
	b := MustStartBroker(t, m, nil)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 1, map[string]string{"flush.messages": "1"}))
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
	Must(t, s.Begin())
	for range steps {
		Must(t, s.Step())
	}
	c.Close()
	Must(t, b.Stop())
	return s
}

// crash boots a broker on what a crash at op left, judges what it serves, and takes its power away
// again: the second start must find the same.
func (s *DiskWorkload) crash(t *testing.T, op int, policy vfs.Policy, seed uint64) {
	t.Helper()
	m := s.fs.CrashAt(op, policy, seed)
	first, at := s.inspect(t, m, int64(op))
	if t.Failed() {
		return
	}
	second := vfs.Policies()[seed%uint64(len(vfs.Policies()))]
	again, _ := s.inspect(t, m.CrashAt(at, second, seed), int64(op))
	if !t.Failed() && !sameFound(first, again) {
		t.Errorf("a second crash (%v) changed what is served", second)
	}
}

// inspect boots, looks and judges. It also returns the operation of the file system by which it had
// seen everything.
func (s *DiskWorkload) inspect(t *testing.T, m *vfs.Mem, op int64) (f ClusterView, at int) {
	t.Helper()
	b, err := StartBroker(m, nil)
	if err != nil {
		t.Fatalf("refused to start: %v\n%s", err, b.Log)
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
		t.Logf("the broker's log:\n%s", Tail(b.Log.String()))
	}
	return f, at
}

// TestPowerLoss takes the power away between any two operations on the disk, in every way the file
// system knows (R4, R16 for the whole broker): flush.messages=1 loses nothing acknowledged, other
// topics their unflushed ends at most, metadata never anything.
func TestPowerLoss(t *testing.T) {
	states := 250
	if testing.Short() {
		states = 60
	}
	powerLoss(t, 1, states)
}

// TestPowerLossCampaign is TestPowerLoss for long.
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

// TestDurableMode: with flush.messages=1 what is acknowledged is on disk, whichever acks were asked
// for.
func TestDurableMode(t *testing.T) {
	m := vfs.NewMem()
	b := MustStartBroker(t, m, nil)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 1, map[string]string{"flush.messages": "1"}))
	l := NewRecordHistory()
	s := l.NewStream(tp0, false)
	for i := range 20 {
		r := l.Send(s, 1, 0)
		builder := record.NewBuilder(record.None, 0)
		builder.Append(0, r.Key(), r.Value(100))
		offset, err := c.Produce(tp0, builder.Build(), []int16{1, -1}[i%2])
		Must(t, err)
		l.Acknowledge(tp0, r, 1, offset, 0)
		crashed := MustStartBroker(t, m.Crash(vfs.Synced, 0), nil)
		cc := crashed.Client(t)
		v, err := cc.ReadPartition(tp0)
		Must(t, err)
		if p := l.Check(tp0, v, Expectation{At: EndOfTime}); len(p) > 0 {
			t.Errorf("acks=%d: %v", []int16{1, -1}[i%2], p)
		}
		cc.Close()
		Must(t, crashed.Stop())
	}
	c.Close()
	Must(t, b.Stop())
}
