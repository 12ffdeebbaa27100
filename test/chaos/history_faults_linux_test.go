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

// faultType is a fault that can affect hosts, and how to undo it.
type faultType struct {
	name            string
	weight          int  // relative frequency
	multiHost       bool // may affect several hosts at once
	needsHostFaults bool // needs a broker whose disk and clock the test controls
	begin           func(*history, []int)
	end             func(*history, []int)
}

// faultTypes lists all faults. If two of the same type overlap on a host, both end with the first.
var faultTypes = []faultType{
	{"killed", 5, true, false, (*history).kill, (*history).start},
	{"paused", 5, true, false, (*history).pause, (*history).resume},
	{"partitioned from the other brokers", 2, true, false, dropTraffic(true, true, brokerPairs), dropTraffic(false, false, brokerPairs)},
	{"unable to send to the other brokers", 2, true, false, dropTraffic(true, false, brokerPairs), dropTraffic(false, false, brokerPairs)},
	{"unable to receive from the other brokers", 2, true, false, dropTraffic(false, true, brokerPairs), dropTraffic(false, false, brokerPairs)},
	{"the bridge between the others", 2, false, false, dropTraffic(true, true, bridgePairs), dropTraffic(false, false, bridgePairs)},
	{"partitioned from clients", 2, true, false, dropTraffic(true, true, clientPairs), dropTraffic(false, false, clientPairs)},
	{"unable to send to clients", 1, true, false, dropTraffic(true, false, clientPairs), dropTraffic(false, false, clientPairs)},
	{"slow to send", 2, false, false, slow(true), slow(false)},
	{"full", 2, false, false, (*history).fillDisk, (*history).freeDisk},
	{"with a slow disk", 2, false, true, set("disk", 10*time.Millisecond), set("disk", 0)},
	{"with a disk that hangs", 2, false, true, set("disk", time.Hour), set("disk", 0)},
	{"an hour ahead", 1, true, true, set("clock", time.Hour), set("clock", 0)},
	{"an hour behind", 1, true, true, set("clock", -time.Hour), set("clock", 0)},
}

// dropTraffic returns an action that sets whether outbound and inbound traffic is dropped between pairs of hosts.
func dropTraffic(outbound, inbound bool, pairs func(h *history, brokers []int) [][2]int) func(*history, []int) {
	return func(h *history, brokers []int) {
		for _, p := range pairs(h, brokers) {
			h.hosts.link(p[0], p[1], !outbound)
			h.hosts.link(p[1], p[0], !inbound)
		}
	}
}

// brokerPairs pairs the host of each given broker with the host of each other broker.
func brokerPairs(h *history, brokers []int) (pairs [][2]int) {
	for _, i := range brokers {
		for j := range h.Brokers {
			if !slices.Contains(brokers, j) {
				pairs = append(pairs, [2]int{i + 1, j + 1})
			}
		}
	}
	return pairs
}

// bridgePairs pairs the hosts of two halves of the cluster, leaving one broker connected to both.
func bridgePairs(h *history, brokers []int) [][2]int {
	var half []int
	for i := 1; i <= len(h.Brokers)/2; i++ {
		half = append(half, (brokers[0]+i)%len(h.Brokers))
	}
	return slices.DeleteFunc(brokerPairs(h, half), func(p [2]int) bool { return p[1] == brokers[0]+1 })
}

// clientPairs pairs the host of each given broker with the clients' host.
func clientPairs(_ *history, brokers []int) (pairs [][2]int) {
	for _, i := range brokers {
		pairs = append(pairs, [2]int{i + 1, 0})
	}
	return pairs
}

func slow(enabled bool) func(*history, []int) {
	return func(h *history, brokers []int) { h.hosts.slow(brokers[0]+1, enabled) }
}

func set(what string, d time.Duration) func(*history, []int) {
	return func(h *history, brokers []int) {
		for _, i := range brokers {
			h.Brokers[i].setHostFault(what, d)
		}
	}
}

func (h *history) kill(brokers []int) {
	for _, i := range brokers {
		h.Brokers[i].Kill()
	}
}

func (h *history) start(brokers []int) {
	for _, i := range brokers {
		if h.Brokers[i].cmd == nil {
			h.Brokers[i].launch()
		}
	}
}

func (h *history) pause(brokers []int) {
	for _, i := range brokers {
		if p := h.Brokers[i]; p.cmd != nil {
			_ = pauseProcess(p.cmd.Process)
		}
	}
}

func (h *history) resume(brokers []int) {
	for _, i := range brokers {
		if p := h.Brokers[i]; p.cmd != nil {
			_ = resumeProcess(p.cmd.Process)
		}
	}
}

const foreignFile = "foreign"

// fillDisk fills a broker's disk with an unrelated file.
func (h *history) fillDisk(brokers []int) {
	d := &diskCluster{Cluster: h.Cluster}
	total, free := d.space(brokers[0])
	f, err := os.Create(filepath.Join(h.Dirs[brokers[0]], foreignFile))
	if err != nil {
		return // it is full
	}
	defer f.Close()
	occupy(f, free-total/100*h.r.Int64N(5))
}

func (h *history) freeDisk(brokers []int) {
	_ = os.Remove(filepath.Join(h.Dirs[brokers[0]], foreignFile))
}

// loseDisk wipes a broker's disk, but only if all replicas are in sync and all brokers are voters; otherwise the
// loss could exceed the redundancy. A broker that lost its disk earlier is an observer until it has been healthy for
// ten seconds, and until then its vote belongs to the lost disk.
func (h *history) loseDisk(brokers []int) {
	quorum, err := h.Brokers[h.Controller()].quorum()
	all := h.partitions((brokers[0] + 1) % len(h.Brokers))
	missing := err != nil || len(all) == 0 || len(quorum.CurrentVoters) != len(h.Brokers) || len(quorum.Observers) > 0
	for _, p := range all {
		missing = missing || len(p.IsrNodes) != len(p.ReplicaNodes)
	}
	if missing {
		h.logEvent("not all are in sync: no disk is lost")
		return
	}
	h.Brokers[brokers[0]].Kill()
	files, err := filepath.Glob(filepath.Join(h.Dirs[brokers[0]], "*"))
	Must(h.t, err)
	hidden, err := filepath.Glob(filepath.Join(h.Dirs[brokers[0]], ".*"))
	Must(h.t, err)
	for _, name := range append(files, hidden...) {
		Must(h.t, os.RemoveAll(name))
	}
	h.start(brokers)
}

// scheduledAction is a step of the fault schedule.
type scheduledAction struct {
	at   time.Duration
	what string
	do   func()
	ends bool // ends a fault instead of starting one
}

// plan returns a random schedule: about one fault per second for the first 45 seconds of each minute, and a disk
// loss in the rest.
func (h *history) plan(duration time.Duration) (all []scheduledAction) {
	var weights []int
	for i, k := range faultTypes {
		if !k.needsHostFaults || h.Brokers[0].hostFaults {
			weights = append(weights, slices.Repeat([]int{i}, k.weight)...)
		}
	}
	add := func(at time.Duration, do func(*history, []int), brokers []int, what string, ends bool) {
		all = append(all, scheduledAction{at, h.names(brokers) + ": " + what, func() { do(h, brokers) }, ends})
	}
	const minute, busy = time.Minute, 45 * time.Second
	for at := time.Second; at < duration; at += time.Duration(h.r.ExpFloat64() * float64(time.Second)) {
		if at%minute >= busy {
			at = at - at%minute + busy
			add(at+7*time.Second, (*history).loseDisk, h.pickBrokers(false), "without its disk", false)
			at += minute - busy
			continue
		}
		k := faultTypes[weights[h.r.IntN(len(weights))]]
		brokers := h.pickBrokers(k.multiHost)
		// from a tenth of a second to ten, shorter for many
		d := time.Duration(math.Pow(100, h.r.Float64()) * 0.1 / float64(len(brokers)) * float64(time.Second))
		end := min(at+d, at-at%minute+busy, duration)
		add(at, k.begin, brokers, k.name, false)
		add(end, k.end, brokers, "no longer "+k.name, true)
	}
	slices.SortStableFunc(all, func(a, b scheduledAction) int { return cmp.Compare(a.at, b.at) })
	return all
}

// pickBrokers usually picks one broker. If multiHost is set, it may pick a minority, a majority or all.
func (h *history) pickBrokers(multiHost bool) []int {
	n := len(h.Brokers)
	brokers := h.r.Perm(n)
	if !multiHost {
		return brokers[:1]
	}
	return brokers[:[]int{1, 1, 1, 1, 1, 1, n / 2, n / 2, n/2 + 1, n}[h.r.IntN(10)]]
}

func (h *history) names(brokers []int) string {
	out := "broker"
	for _, i := range brokers {
		out += fmt.Sprint(" ", i+1)
	}
	return out
}

// injectFaults runs the schedule and also kills and pauses clients. All scheduled faults have ended when it returns.
func (h *history) injectFaults(duration time.Duration) {
	plan := h.plan(duration)
	began := time.Now()
	for _, m := range plan {
		time.Sleep(time.Until(began.Add(m.at)))
		h.restartExited()
		h.logEvent("%s", m.what)
		m.do()
		if !m.ends {
			h.faults++
		}
		switch h.r.IntN(40) {
		case 0:
			h.logEvent("a client is killed")
			h.transformers.Kill(h.r.IntN(2))
		case 1:
			h.logEvent("a client is paused")
			h.transformers.Pause(h.r.IntN(2), time.Duration(h.r.Int64N(int64(2*sessionTimeout))), h.r.IntN(2) == 0)
		}
	}
	time.Sleep(time.Until(began.Add(duration)))
	h.restartExited()
	h.logEvent("all faults ended")
}

// restartExited reports and restarts brokers that exited on their own.
func (h *history) restartExited() {
	for i, p := range h.Brokers {
		if p.cmd == nil {
			continue
		}
		select {
		case <-p.output:
			p.Kill()
			h.t.Errorf("after %v broker %d exited unexpectedly:\n%s", time.Since(h.began), i+1, Tail(p.Log.String()))
			p.launch()
		default:
		}
	}
}
