package restart

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
)

// Run drives one broker through operations and restarts. No observable state may change across a restart.
type Run struct {
	t        *testing.T
	seed     uint64
	rnd      *rand.Rand // for restarts; separate from the workload's
	b        restartBroker
	w        *Workload
	restarts int
	stops    []string
	// normalized holds the observation after each restart, for comparison with a peer.
	normalized []map[string]string
}

// NewRun starts a broker whose kind depends on the seed: every eighth runs in a subprocess. Of the others, two cache their
// writes, one also flushes those with acks=1, and four have the default settings.
func NewRun(t *testing.T, seed uint64) *Run {
	if seed%8 == 0 {
		return NewRunWithBroker(t, seed, NewProcessBroker(t))
	}
	b, err := NewMemoryBroker(map[uint64]config.Map{
		3: {"log.write.caching": "true"}, 6: {"log.flush.interval.messages": "1"}, 7: {"log.write.caching": "true"},
	}[seed%8])
	chaos.Must(t, err)
	return NewRunWithBroker(t, seed, b)
}

// NewRunWithBroker returns a run for a broker that is already started.
func NewRunWithBroker(t *testing.T, seed uint64, b restartBroker) *Run {
	h := &Run{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 19)), b: b}
	h.w = NewWorkload(seed, func() (net.Conn, error) { return h.b.Dial() })
	_, h.w.moves = h.b.(*MemoryBroker)
	h.w.moves = h.w.moves && *chaos.PeerFlag == ""
	h.w.needsAcksAll = h.defersAcksOne()
	return h
}

// Close ends the broker.
func (h *Run) Close() {
	h.w.close()
	h.b.Close()
}

// durable reports whether all acknowledged writes survive power loss.
func (h *Run) durable() bool {
	m, ok := h.b.(*MemoryBroker)
	return ok && m.configs["log.write.caching"] != "true"
}

// defersAcksOne reports whether the broker acknowledges a write with acks=1 before it is committed, as it does by default.
func (h *Run) defersAcksOne() bool {
	m, ok := h.b.(*MemoryBroker)
	return !ok || h.durable() && m.configs["log.flush.interval.messages"] != "1"
}

// Execute alternates operations and restarts, and fails the test at the first difference.
func (h *Run) Execute() {
	h.do(h.w.setUp)
	for range 4 {
		for range 8 + h.rnd.IntN(16) {
			h.do(h.w.step)
		}
		mode := StopMode(h.rnd.IntN(2))
		if h.durable() {
			mode = StopMode(h.rnd.IntN(3))
		}
		h.restart(mode)
	}
	if m, ok := h.b.(*MemoryBroker); ok {
		h.checkCrashPoints(m)
	}
}

func (h *Run) do(op func() error) {
	h.t.Helper()
	if err := op(); err != nil {
		h.fail(err.Error())
	}
}

// fail fails the test with the information needed to reproduce the failure.
func (h *Run) fail(found string) {
	h.t.Helper()
	h.t.Fatalf("seed %d, restart %d (%s):\n%s\n\nsince the last successful comparison:\n%s\n\nbroker log:\n%s",
		h.seed, h.restarts, strings.Join(h.stops, ", "), found, strings.Join(h.w.ops, "\n"),
		chaos.Tail(h.b.Log()))
}

// restart compares, ends the broker, starts it, and compares again.
func (h *Run) restart(mode StopMode) {
	h.t.Helper()
	before := h.awaitMatch()
	before.moved = h.w.moved()
	h.stops = append(h.stops, mode.String())
	h.w.logOp("restart: %v", mode)
	h.w.close()
	if err := h.b.Restart(mode, h.rnd.Uint64()); err != nil {
		h.fail(err.Error())
	}
	h.restarts++
	h.adoptLeaderEpochs()
	if mode == powerLost {
		h.do(h.w.relearnEmptyLogDirs)
	}
	after, differences := h.compareAfterRestart(before)
	if len(differences) > 0 {
		h.fail(formatDifferences(differences))
	}
	if *chaos.PeerFlag != "" {
		h.normalized = append(h.normalized, h.normalize(after))
	}
	h.probe()
	h.w.ops = nil
}

// compareAfterRestart compares immediately, because every response must be correct. Only a peer gets retries: Apache
// Kafka briefly lists no transactions after startup.
func (h *Run) compareAfterRestart(before *Observation) (*Observation, []string) {
	h.t.Helper()
	_, peer := h.b.(peerBroker)
	for deadline := time.Now().Add(10 * time.Second); ; {
		after, differences := h.compareWithModel()
		differences = append(differences, compareAcrossRestart(before, after)...)
		if len(differences) == 0 || !peer || time.Now().After(deadline) {
			return after, differences
		}
	}
}

// awaitMatch compares until the broker matches the model, because some work completes asynchronously.
func (h *Run) awaitMatch() *Observation {
	h.t.Helper()
	for deadline := time.Now().Add(5 * time.Second); ; {
		seen, differences := h.compareWithModel()
		if len(differences) == 0 {
			return seen
		}
		if time.Now().After(deadline) {
			h.fail("before the restart:\n" + formatDifferences(differences))
		}
		<-time.After(5 * time.Millisecond)
	}
}

// compareWithModel observes the broker and returns its differences from the model.
func (h *Run) compareWithModel() (*Observation, []string) {
	h.t.Helper()
	seen, err := Observe(h.w.s)
	if err != nil {
		h.fail(err.Error())
	}
	want := h.w.m.expect()
	want.expectEpochs(seen, h.w.m.leaders())
	return seen, compare(want, seen)
}

// adoptLeaderEpochs copies the leader epochs into the model after a restart and checks that none decreased.
func (h *Run) adoptLeaderEpochs() {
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
			l.epochs = withEpoch(l.epochs, now, l.end)
		}
	}
}

// probe sends requests that change state only if recovery was wrong: heartbeats, duplicates and sequence gaps.
func (h *Run) probe() {
	h.t.Helper()
	h.do(h.w.verifyMembership)
	for i, b := range h.w.lastBatches() {
		h.do(func() error { return h.w.resendOne(b) })
		if i%2 == 0 {
			h.do(func() error { return h.w.sendGapAfter(b) })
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

// checkCrashPoints runs more operations and then simulates crashes at random points within them. Acknowledged
// operations must survive; the interrupted one may be complete, partial or absent.
func (h *Run) checkCrashPoints(m *MemoryBroker) {
	h.t.Helper()
	const steps, crashes = 6, 3
	checkpoints := []checkpoint{{at: m.fs.Ops(), want: h.w.m.expect()}}
	for range steps {
		h.do(h.w.step)
		checkpoints = append(checkpoints, checkpoint{
			m.fs.Ops(), h.w.m.expect(), h.w.ops[len(h.w.ops)-1],
			h.w.touched,
		})
	}
	h.w.close()
	for range crashes {
		at := checkpoints[0].at + h.rnd.IntN(checkpoints[steps].at-checkpoints[0].at+1)
		i := 1
		for i < steps && checkpoints[i].at < at {
			i++
		}
		policy := vfs.Written
		if h.durable() {
			policy = vfs.Policies()[h.rnd.IntN(len(vfs.Policies()))]
		}
		h.checkCrashAt(m, at, policy, checkpoints[i-1], checkpoints[i])
	}
}

// checkCrashAt starts a broker on the disk state after at file system operations and validates it.
func (h *Run) checkCrashAt(m *MemoryBroker, at int, policy vfs.Policy, before, after checkpoint) {
	h.t.Helper()
	h.stops = append(h.stops, fmt.Sprintf("%v at %d in %q", policy, at, after.op))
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
	if differences := compareEither(before, after, seen); len(differences) > 0 {
		h.fail(formatDifferences(differences) + "\n" + chaos.Tail(other.Log()))
	}
}
