package chaos

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// trouble is something that may happen to hosts, and how it ends.
type trouble struct {
	name   string
	often  int  // beside the others
	many   bool // it may happen to several at once
	inside bool // only to brokers whose disk and clock can be disturbed
	begin  func(*history, []int)
	relief func(*history, []int)
}

// troubles are all kinds. If two of the same kind overlap on a host, the end of the first is that of both.
var troubles = []trouble{
	{"killed", 5, true, false, (*history).kill, (*history).start},
	{"paused", 5, true, false, (*history).pause, (*history).resume},
	{"cut off from the other brokers", 2, true, false, severed(true, true, apart), severed(false, false, apart)},
	{"not heard by the other brokers", 2, true, false, severed(true, false, apart), severed(false, false, apart)},
	{"deaf to the other brokers", 2, true, false, severed(false, true, apart), severed(false, false, apart)},
	{"the bridge between the others", 2, false, false, severed(true, true, bridged), severed(false, false, bridged)},
	{"cut off from clients", 2, true, false, severed(true, true, clients), severed(false, false, clients)},
	{"not heard by clients", 1, true, false, severed(true, false, clients), severed(false, false, clients)},
	{"slow to send", 2, false, false, slow(true), slow(false)},
	{"full", 2, false, false, (*history).fillDisk, (*history).freeDisk},
	{"with a slow disk", 2, false, true, set("disk", 10*time.Millisecond), set("disk", 0)},
	{"with a disk that hangs", 2, false, true, set("disk", time.Hour), set("disk", 0)},
	{"an hour ahead", 1, true, true, set("clock", time.Hour), set("clock", 0)},
	{"an hour behind", 1, true, true, set("clock", -time.Hour), set("clock", 0)},
}

// severed drops what some hosts send to others, and what these send to them, or drops it no more.
func severed(sent, heard bool, pairs func(h *history, on []int) [][2]int) func(*history, []int) {
	return func(h *history, on []int) {
		for _, p := range pairs(h, on) {
			h.hosts.link(p[0], p[1], !sent)
			h.hosts.link(p[1], p[0], !heard)
		}
	}
}

// apart are the pairs of one of some brokers' hosts and one of the others'. There are none if it happens to all.
func apart(h *history, on []int) (pairs [][2]int) {
	for _, i := range on {
		for j := range h.Brokers {
			if !slices.Contains(on, j) {
				pairs = append(pairs, [2]int{i + 1, j + 1})
			}
		}
	}
	return pairs
}

// bridged are the pairs of brokers' hosts in two halves, to neither of which one broker belongs.
func bridged(h *history, on []int) [][2]int {
	var half []int
	for i := 1; i <= len(h.Brokers)/2; i++ {
		half = append(half, (on[0]+i)%len(h.Brokers))
	}
	return slices.DeleteFunc(apart(h, half), func(p [2]int) bool { return p[1] == on[0]+1 })
}

// clients are the pairs of brokers' hosts and that of the clients.
func clients(_ *history, on []int) (pairs [][2]int) {
	for _, i := range on {
		pairs = append(pairs, [2]int{i + 1, 0})
	}
	return pairs
}

func slow(is bool) func(*history, []int) {
	return func(h *history, on []int) { h.hosts.slow(on[0]+1, is) }
}

func set(what string, d time.Duration) func(*history, []int) {
	return func(h *history, on []int) {
		for _, i := range on {
			h.Brokers[i].set(what, d)
		}
	}
}

func (h *history) kill(on []int) {
	for _, i := range on {
		h.Brokers[i].Kill()
	}
}

func (h *history) start(on []int) {
	for _, i := range on {
		if h.Brokers[i].cmd == nil {
			h.Brokers[i].launch()
		}
	}
}

func (h *history) pause(on []int) {
	for _, i := range on {
		if p := h.Brokers[i]; p.cmd != nil {
			_ = pauseProcess(p.cmd.Process)
		}
	}
}

func (h *history) resume(on []int) {
	for _, i := range on {
		if p := h.Brokers[i]; p.cmd != nil {
			_ = resumeProcess(p.cmd.Process)
		}
	}
}

const foreignFile = "foreign"

// fillDisk fills a broker's disk with a file that isn't the broker's.
func (h *history) fillDisk(on []int) {
	d := &diskCluster{Cluster: h.Cluster}
	total, free := d.space(on[0])
	f, err := os.Create(filepath.Join(h.Dirs[on[0]], foreignFile))
	if err != nil {
		return // it is full
	}
	defer f.Close()
	occupy(f, free-total/100*h.r.Int64N(5))
}

func (h *history) freeDisk(on []int) {
	_ = os.Remove(filepath.Join(h.Dirs[on[0]], foreignFile))
}

// loseDisk empties the disk of a broker, if all replicas of all partitions are in sync, and all brokers vote on the
// metadata: otherwise more is lost than there are copies for. A broker that lost its disk before is an observer until it
// was well for ten seconds. Until then the vote is that of the lost disk.
func (h *history) loseDisk(on []int) {
	quorum, err := h.Brokers[h.Controller()].quorum()
	all := h.partitions((on[0] + 1) % len(h.Brokers))
	missing := err != nil || len(all) == 0 || len(quorum.CurrentVoters) != len(h.Brokers) || len(quorum.Observers) > 0
	for _, p := range all {
		missing = missing || len(p.IsrNodes) != len(p.ReplicaNodes)
	}
	if missing {
		h.note("not all are in sync: no disk is lost")
		return
	}
	h.Brokers[on[0]].Kill()
	files, err := filepath.Glob(filepath.Join(h.Dirs[on[0]], "*"))
	Must(h.t, err)
	hidden, err := filepath.Glob(filepath.Join(h.Dirs[on[0]], ".*"))
	Must(h.t, err)
	for _, name := range append(files, hidden...) {
		Must(h.t, os.RemoveAll(name))
	}
	h.start(on)
}

// moment is when something is done.
type moment struct {
	at   time.Duration
	what string
	do   func()
	ends bool // a trouble, and doesn't begin one
}

// plan draws what happens: about one trouble a second begins, in three quarters of each minute. In the last
// quarter a disk is lost.
func (h *history) plan(lasts time.Duration) (all []moment) {
	var weights []int
	for i, k := range troubles {
		if !k.inside || h.Brokers[0].disturbed {
			weights = append(weights, slices.Repeat([]int{i}, k.often)...)
		}
	}
	add := func(at time.Duration, do func(*history, []int), on []int, what string, ends bool) {
		all = append(all, moment{at, h.names(on) + ": " + what, func() { do(h, on) }, ends})
	}
	const minute, busy = time.Minute, 45 * time.Second
	for at := time.Second; at < lasts; at += time.Duration(h.r.ExpFloat64() * float64(time.Second)) {
		if at%minute >= busy {
			at = at - at%minute + busy
			add(at+7*time.Second, (*history).loseDisk, h.some(false), "without its disk", false)
			at += minute - busy
			continue
		}
		k := troubles[weights[h.r.IntN(len(weights))]]
		on := h.some(k.many)
		// from a tenth of a second to ten, shorter for many
		d := time.Duration(math.Pow(100, h.r.Float64()) * 0.1 / float64(len(on)) * float64(time.Second))
		end := min(at+d, at-at%minute+busy, lasts)
		add(at, k.begin, on, k.name, false)
		add(end, k.relief, on, "no longer "+k.name, true)
	}
	slices.SortStableFunc(all, func(a, b moment) int { return cmp.Compare(a.at, b.at) })
	return all
}

// some draws brokers: mostly one, else a minority, a majority, or all.
func (h *history) some(many bool) []int {
	n := len(h.Brokers)
	on := h.r.Perm(n)
	if !many {
		return on[:1]
	}
	return on[:[]int{1, 1, 1, 1, 1, 1, n / 2, n / 2, n/2 + 1, n}[h.r.IntN(10)]]
}

func (h *history) names(on []int) string {
	out := "broker"
	for _, i := range on {
		out += fmt.Sprint(" ", i+1)
	}
	return out
}

// disturb does what the plan says, and kills and pauses clients beside it. In the end all is well.
func (h *history) disturb(lasts time.Duration) {
	plan := h.plan(lasts)
	began := time.Now()
	for _, m := range plan {
		time.Sleep(time.Until(began.Add(m.at)))
		h.dead()
		h.note("%s", m.what)
		m.do()
		if !m.ends {
			h.faults++
		}
		switch h.r.IntN(40) {
		case 0:
			h.note("a client is killed")
			h.transformers.Kill(h.r.IntN(2))
		case 1:
			h.note("a client is paused")
			h.transformers.Pause(h.r.IntN(2), time.Duration(h.r.Int64N(int64(2*sessionTimeout))), h.r.IntN(2) == 0)
		}
	}
	time.Sleep(time.Until(began.Add(lasts)))
	h.dead()
	h.note("all is well")
}

// dead looks for brokers that have ended by themselves, and starts them again.
func (h *history) dead() {
	for i, p := range h.Brokers {
		if p.cmd == nil {
			continue
		}
		select {
		case <-p.output:
			p.Kill()
			h.t.Errorf("after %v broker %d has ended by itself:\n%s", time.Since(h.began), i+1, Tail(p.Log.String()))
			p.launch()
		default:
		}
	}
}
