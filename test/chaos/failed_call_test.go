package chaos

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestFailedCall fails each of the first few file system calls of every kind, one per broker run.
func TestFailedCall(t *testing.T) {
	tier.Integration(t)
	calls := 6
	if testing.Short() {
		calls = 2
	}
	failCalls(t, calls, 7)
}

// TestFailedCallCampaign is the long form of TestFailedCall.
func TestFailedCallCampaign(t *testing.T) {
	if *CallsFlag == 0 {
		t.Skip("campaign: -faults.calls=500")
	}
	failCalls(t, *CallsFlag, 1)
}

// failCalls fails the calls 1, 1+stride, ... of each kind.
func failCalls(t *testing.T, calls, stride int) {
	runs := 0
	for _, kind := range CallKinds {
		for _, failure := range []error{syscall.EIO, syscall.ENOSPC} {
			if failure == syscall.ENOSPC && kind != vfs.OpWriteAt && kind != vfs.OpCreate &&
				kind != vfs.OpSync && kind != vfs.OpMkdirAll {
				continue // the others take no space
			}
			for i := range calls {
				at, done := 1+i*stride, false
				t.Run(fmt.Sprintf("%v/%v/%d", kind, failure, at), func(t *testing.T) {
					done = failCall(t, FailCall(kind, at, failure))
				})
				runs++
				if done || t.Failed() {
					break
				}
			}
		}
	}
	t.Logf("%d calls failed", runs)
}

// failCall runs a workload with one failing file system call and restarts the broker on the resulting disk. It
// returns true if the workload never made that call.
func failCall(t *testing.T, f *FailingCall) (done bool) {
	m := vfs.NewMem()
	b, err := StartBroker(vfs.NewFault(m, f.Check), nil)
	s := NewDiskWorkload(t, m, nil, 1)
	unknown := map[string]bool{}
	if err == nil {
		s.attempt(b, unknown)
		if op := f.FailedOp(); op != nil {
			s.checkOffline(b, f, op)
		}
		_ = b.Stop() // may well be an error
	} else if f.FailedOp() == nil {
		t.Fatalf("without a failure: %v", err)
	}
	if f.FailedOp() == nil {
		return true
	}
	for _, policy := range []vfs.Policy{vfs.Synced, vfs.Written} {
		s.restart(t, m.Crash(policy, 1), unknown, policy == vfs.Synced || f.kind == vfs.OpSync ||
			f.kind == vfs.OpDatasync)
		if t.Failed() {
			t.Logf("failed operation %v, crash policy %v; broker log:\n%s", f.FailedOp(), policy,
				Tail(b.Log.String()))
			return false
		}
	}
	return false
}

// attempt runs as much of the workload as possible. It adds topics with an unknown outcome to unknown.
func (s *DiskWorkload) attempt(b *Broker, unknown map[string]bool) {
	defer func() { s.c.Close() }()
	do := func(step func() error) bool {
		if s.c == nil {
			c, err := Connect(b.Dial)
			if err != nil {
				return false
			}
			s.c = c
		}
		s.touched = ""
		err := step()
		if err == nil {
			return true
		}
		if s.touched != "" {
			unknown[s.touched] = true
		}
		if kerr := protocol.Error(0); !errors.As(err, &kerr) {
			s.c.Close()
			s.c = nil
		}
		return true
	}
	for _, name := range []string{"durable", "rolled", "both", "plain"} {
		configs := map[string]string{}
		if name == "rolled" || name == "plain" {
			configs["write.caching"] = "true"
		}
		if name == "rolled" || name == "both" {
			configs["internal.segment.bytes"] = "8000"
		}
		if !do(func() error { return s.Create(name, 1, configs) }) {
			return
		}
	}
	for range 60 {
		if len(s.writers) == 0 || !do(s.Step) {
			return
		}
	}
}

// checkOffline verifies that after a failed sync the broker exits or acknowledges no more durable writes.
func (s *DiskWorkload) checkOffline(b *Broker, f *FailingCall, op *vfs.Op) {
	t := s.t
	if f.kind != vfs.OpSync && f.kind != vfs.OpDatasync && f.kind != vfs.OpSyncDir ||
		f.err == syscall.ENOSPC {
		return
	}
	c, err := Connect(b.Dial)
	if err != nil {
		return // the broker has exited
	}
	defer c.Close()
	s.c = c
	if strings.Contains(op.Path, "__raft") {
		if err := c.CreateTopic("after", 1, nil); err == nil {
			t.Errorf("a topic was created after %v had failed", op)
		}
		return
	}
	for _, w := range s.writers {
		if durable(s.names[w.s.to.Topic]) {
			if err := s.Write(w); err == nil {
				t.Errorf("a durable write was acknowledged after %v had failed", op)
			}
		}
	}
	s.c = nil
}

// restart starts a broker on m and validates it. For topics in unknown, it checks only the records.
func (s *DiskWorkload) restart(t *testing.T, m *vfs.Mem, unknown map[string]bool, lossy bool) {
	b, err := StartBroker(m, nil)
	if err != nil {
		t.Errorf("failed to start: %v\n%s", err, b.Log)
		return
	}
	c := b.Client(t)
	f, err := ReadCluster(c)
	if err != nil {
		t.Errorf("reading after the restart: %v", err)
	} else {
		s.checkKnown(t, f, unknown, lossy)
	}
	c.Close()
	if err := b.Stop(); err != nil {
		t.Errorf("ended with %v", err)
	}
	if t.Failed() {
		t.Logf("broker log after the restart:\n%s", Tail(b.Log.String()))
	}
}

func (s *DiskWorkload) checkKnown(t *testing.T, f ClusterView, unknown map[string]bool,
	lossy bool,
) {
	want := maps.Clone(s.states[len(s.states)-1].topics)
	got := maps.Clone(f.Topics)
	for name := range unknown {
		delete(want, name)
		delete(got, name)
	}
	for tp, v := range f.Views {
		if lossy && v.Start == v.High && f.Topics[tp.Topic].Starts != nil {
			f.Topics[tp.Topic].Starts[tp.Index] = EndOfTime
		}
	}
	if !sameTopics(got, want) {
		t.Errorf("metadata: %s", differences(got, []map[string]TopicState{want}))
	}
	for tp, v := range f.Views {
		if s.names[tp.Topic] == nil {
			continue
		}
		for _, p := range s.history.Check(tp, v, Expectation{At: EndOfTime, Lossy: lossy &&
			!durable(s.names[tp.Topic]), AllowStartRegression: true}) {
			t.Error(p)
		}
	}
}
