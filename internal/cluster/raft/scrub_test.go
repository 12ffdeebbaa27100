package raft

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

const unthrottled = 1 << 40

// corruptRunning changes a byte of a file, at a fraction of its size.
func corruptRunning(t *testing.T, m *vfs.Mem, name string, fraction float64) {
	f, err := m.OpenWrite(name)
	ok(t, err)
	size, err := f.Size()
	ok(t, err)
	ok(t, errors.Join(flip(int(float64(size-1)*fraction))(f), f.Sync(), f.Close()))
}

// TestScrubRepairsEveryFile corrupts each file of a running node. After the scrub, the node must start with the same
// image.
func TestScrubRepairsEveryFile(t *testing.T) {
	run := func(file int, fraction float64) (done bool) {
		synctest.Test(t, func(t *testing.T) {
			m := memory(t)
			o := options(m, testDir)
			o.SegmentBytes = 2048
			n := start(t, o)
			for i := range 40 {
				set(t, n, strconv.Itoa(i), strings.Repeat("x", 40))
				if i == 10 || i == 20 {
					ok(t, n.instance.raft.Snapshot().Error())
				}
			}
			synctest.Wait()
			if corruption, err := n.Scrub(t.Context(), unthrottled); corruption != nil || err != nil {
				t.Fatalf("scrub of an intact log: %v, %v", corruption, err)
			}
			entries, err := m.ReadDir(testDir)
			ok(t, err)
			if done = file >= len(entries); done {
				return
			}
			name := testDir + "/" + entries[file].Name
			if info, _ := m.Stat(name); info.Size == 0 {
				return
			}
			at := fraction
			if entries[file].Name == votesFile {
				at = float64(n.instance.storage.votes.sequence%2*slotSize+slotHeader+4) / (2 * slotSize)
			}
			corruptRunning(t, m, name, at)
			if corruption, err := n.Scrub(t.Context(), unthrottled); !errors.Is(corruption, ErrCorrupt) || err != nil {
				t.Fatalf("%s: got corruption %v and error %v", name, corruption, err)
			}
			if corruption, err := n.Scrub(t.Context(), unthrottled); corruption != nil || err != nil {
				t.Fatalf("%s: second scrub: %v, %v", name, corruption, err)
			}
			set(t, n, "after", "repair")
			want := settings(n.Image())
			o.FS = m.Crash(vfs.Synced, 0)
			if got := settings(start(t, o).Image()); !maps.Equal(got, want) {
				t.Fatalf("%s: got %v after a restart, want %v", name, got, want)
			}
		})
		return done
	}
	for _, fraction := range []float64{0.5, 0, 1}[:tier.Size(1, 3)] {
		for file := 0; !run(file, fraction) && !t.Failed(); file++ {
		}
	}
}

// A power failure during a repair may leave the corruption, but must not lose metadata silently.
func TestScrubPowerLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory(t)
		n := start(t, options(m, testDir))
		for i := range 10 {
			set(t, n, strconv.Itoa(i), "x")
		}
		name, _ := file(t, m, ".wal")
		corruptRunning(t, m, name, 0.5)
		first := m.Ops()
		_, err := n.Scrub(t.Context(), unthrottled)
		ok(t, err)
		synctest.Wait()
		for op := first; op <= m.Ops(); op++ {
			for _, policy := range vfs.Policies() {
				restarted, err := Open(options(m.CrashAt(op, policy, uint64(op)), testDir))
				if errors.Is(err, ErrCorrupt) && op < m.Ops() {
					continue
				}
				ok(t, err)
				if got := settings(restarted.Image()); !maps.Equal(got, settings(n.Image())) {
					t.Errorf("operation %d, %v: got %v", op-first, policy, got)
				}
				ok(t, restarted.Close())
			}
		}
	})
}

// Every server repairs its log while one of them lags, and replication continues.
func TestScrubInQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		q.propose(leader, "first", q.members...)
		lagging := q.members[int(leader.id)%3]
		running := []*member{leader, q.members[int(lagging.id)%3]}
		lagging.stop()
		for i := range 20 {
			q.propose(leader, fmt.Sprint(i), running...)
		}
		time.Sleep(time.Second)
		for _, m := range running {
			name, _ := file(t, m.disk, ".wal")
			corruptRunning(t, m.disk, name, 0.5)
			if corruption, err := m.node.Scrub(t.Context(), unthrottled); corruption == nil || err != nil {
				t.Fatalf("server %d: got corruption %v and error %v", m.id, corruption, err)
			}
		}
		lagging.start()
		q.propose(leader, "second", q.members...)
		running[1].stop()
		running[1].start()
		q.propose(leader, "third", q.members...)
	})
}
