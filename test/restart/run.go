package restart

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

// Run is one broker's life: work, and restarts between which nothing observable may change.
type Run struct {
	t        *testing.T
	seed     uint64
	rnd      *rand.Rand // of restarts, apart from the workload's
	b        restartBroker
	w        *Workload
	restarts int
	endings  []string
	// after each restart, without what is the broker's own; kept beside a peer
	shown []map[string]string
}

// NewRun makes a broker of the kind that the seed says: every eighth in a process of its own.
func NewRun(t *testing.T, seed uint64) *Run {
	if seed%8 == 0 {
		return NewRunOf(t, seed, NewProcessBroker(t))
	}
	b, err := NewMemoryBroker(seed%2 == 0)
	chaos.Must(t, err)
	return NewRunOf(t, seed, b)
}

// NewRunOf begins the life of a broker that is started.
func NewRunOf(t *testing.T, seed uint64, b restartBroker) *Run {
	h := &Run{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 19)), b: b}
	h.w = NewWorkload(seed, func() (net.Conn, error) { return h.b.Dial() })
	_, h.w.moves = h.b.(*MemoryBroker)
	h.w.moves = h.w.moves && *chaos.PeerFlag == ""
	return h
}

// Close ends the broker.
func (h *Run) Close() {
	h.w.close()
	h.b.Close()
}

// durable says whether everything acknowledged survives a power cut.
func (h *Run) durable() bool {
	m, ok := h.b.(*MemoryBroker)
	return ok && m.configs["log.flush.interval.messages"] == "1"
}

// Live works and restarts, and fails the test at the first difference.
func (h *Run) Live() {
	h.do(h.w.begin)
	for range 4 {
		for range 8 + h.rnd.IntN(16) {
			h.do(h.w.step)
		}
		how := Ending(h.rnd.IntN(2))
		if h.durable() {
			how = Ending(h.rnd.IntN(3))
		}
		h.restart(how)
	}
	if m, ok := h.b.(*MemoryBroker); ok {
		h.interrupt(m)
	}
}

func (h *Run) do(op func() error) {
	h.t.Helper()
	if err := op(); err != nil {
		h.fail(err.Error())
	}
}

// fail reports what was found, with all that is needed to see it again.
func (h *Run) fail(found string) {
	h.t.Helper()
	h.t.Fatalf("seed %d, restart %d (%s):\n%s\n\nsince the last good comparison:\n%s\n\nthe broker's log:\n%s",
		h.seed, h.restarts, strings.Join(h.endings, ", "), found, strings.Join(h.w.ops, "\n"),
		chaos.Tail(h.b.Log()))
}

// restart compares, ends the broker, starts it, and compares again.
func (h *Run) restart(how Ending) {
	h.t.Helper()
	before := h.settled()
	before.moved = h.w.moved()
	h.endings = append(h.endings, how.String())
	h.w.note("restart: %v", how)
	h.w.close()
	if err := h.b.Restart(how, h.rnd.Uint64()); err != nil {
		h.fail(err.Error())
	}
	h.restarts++
	h.adopt()
	after, differences := h.lookAgain(before)
	if len(differences) > 0 {
		h.fail(firstOf(differences))
	}
	if *chaos.PeerFlag != "" {
		h.shown = append(h.shown, h.plain(after))
	}
	h.probe()
	h.w.ops = nil
}

// lookAgain compares after a restart: at once, for what is answered must be right. Only a peer is
// given time: Apache Kafka lists no transactions for a moment after its start.
func (h *Run) lookAgain(before *Observation) (*Observation, []string) {
	h.t.Helper()
	_, peer := h.b.(peerBroker)
	for deadline := time.Now().Add(10 * time.Second); ; {
		after, differences := h.look()
		differences = append(differences, unchanged(before, after)...)
		if len(differences) == 0 || !peer || time.Now().After(deadline) {
			return after, differences
		}
	}
}

// settled compares until nothing differs: what a broker does behind its answers may take a moment.
func (h *Run) settled() *Observation {
	h.t.Helper()
	for deadline := time.Now().Add(5 * time.Second); ; {
		seen, differences := h.look()
		if len(differences) == 0 {
			return seen
		}
		if time.Now().After(deadline) {
			h.fail("before the restart:\n" + firstOf(differences))
		}
		<-time.After(5 * time.Millisecond)
	}
}

// look observes and compares with the model.
func (h *Run) look() (*Observation, []string) {
	h.t.Helper()
	seen, err := Observe(h.w.s)
	if err != nil {
		h.fail(err.Error())
	}
	want := h.w.m.expect()
	want.expectEpochs(seen, h.w.m.leaders())
	return seen, compare(want, seen)
}

// adopt tells the model the leader epochs of a new start, which may not go back.
func (h *Run) adopt() {
	h.t.Helper()
	leaders, err := leaderEpochs(h.w.s)
	if err != nil {
		h.fail(err.Error())
	}
	for name, t := range h.w.m.topics {
		for i, l := range t.parts {
			was, now := l.epochs[len(l.epochs)-1].epoch, leaders[chaos.TP(name, int32(i))]
			if now < was {
				h.fail(fmt.Sprintf("%s-%d: leader epoch %d after %d", name, i, now, was))
			}
			l.epochs = led(l.epochs, now, l.end)
		}
	}
}

// probe asks what changes something when it is wrong: members' heartbeats, duplicates, gaps.
func (h *Run) probe() {
	h.t.Helper()
	h.do(h.w.stillMembers)
	for i, b := range h.w.sent() {
		h.do(func() error { return h.w.resendOne(b) })
		if i%2 == 0 {
			h.do(func() error { return h.w.gapOne(b) })
		}
	}
}

// leaders are the newest leader epochs that the model knows.
func (m *Model) leaders() map[chaos.Partition]int32 {
	out := map[chaos.Partition]int32{}
	for name, t := range m.topics {
		for i, l := range t.parts {
			out[chaos.TP(name, int32(i))] = l.epochs[len(l.epochs)-1].epoch
		}
	}
	return out
}

// interrupt goes on working, and then looks at what is left if the broker had ended in the middle
// of it: of each operation that was not answered, everything, nothing, or a part must be there, and
// everything of those before it.
func (h *Run) interrupt(m *MemoryBroker) {
	h.t.Helper()
	const steps, looks = 6, 3
	moments := []moment{{at: m.fs.Ops(), want: h.w.m.expect()}}
	for range steps {
		h.do(h.w.step)
		moments = append(moments, moment{
			m.fs.Ops(), h.w.m.expect(), h.w.ops[len(h.w.ops)-1],
			h.w.touched,
		})
	}
	h.w.close()
	for range looks {
		at := moments[0].at + h.rnd.IntN(moments[steps].at-moments[0].at+1)
		i := 1
		for i < steps && moments[i].at < at {
			i++
		}
		policy := vfs.Written
		if h.durable() {
			policy = vfs.Policies()[h.rnd.IntN(len(vfs.Policies()))]
		}
		h.lookAt(m, at, policy, moments[i-1], moments[i])
	}
}

// lookAt starts a broker on what an ending after so many operations of the file system left.
func (h *Run) lookAt(m *MemoryBroker, at int, policy vfs.Policy, before, after moment) {
	h.t.Helper()
	h.endings = append(h.endings, fmt.Sprintf("%v at %d in %q", policy, at, after.op))
	other := &MemoryBroker{configs: m.configs, fs: m.fs.CrashAt(at, policy, h.rnd.Uint64())}
	if err := other.boot(); err != nil {
		h.fail(fmt.Sprintf("%v\n%s", err, other.Log()))
	}
	h.restarts++
	s := newRawConn(other.Dial, "observer")
	defer other.Close()
	defer s.close()
	leaders, err := leaderEpochs(s)
	if err != nil {
		h.fail(fmt.Sprintf("%v\n%s", err, chaos.Tail(other.Log())))
	}
	seen, err := Observe(s)
	if err != nil {
		h.fail(fmt.Sprintf("%v\n%s", err, chaos.Tail(other.Log())))
	}
	before.want.expectEpochs(seen, leaders)
	after.want.expectEpochs(seen, leaders)
	if differences := either(before, after, seen); len(differences) > 0 {
		h.fail(firstOf(differences) + "\n" + chaos.Tail(other.Log()))
	}
}
