package chaos

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// hostsVariable is set in the environment of a test that runs in namespaces of its own.
const hostsVariable = "JOCKO_SIM_HOSTS"

// inNamespaces reports whether the test runs in its own namespaces and may create hosts. If not, it reruns the test
// in new namespaces, and the caller should return.
//
// The rerun is the first process of a PID namespace and has its own network, mounts and /run, so everything it
// creates disappears when it exits.
func inNamespaces(t *testing.T) bool {
	t.Helper()
	if os.Getenv(hostsVariable) != "" {
		return true
	}
	unshare := []string{"--net", "--mount", "--pid", "--mount-proc", "--kill-child"}
	if os.Geteuid() != 0 {
		unshare = append(unshare, "--map-root-user")
	}
	probe := append(unshare[:len(unshare):len(unshare)], "ip", "link", "add", "probe", "type", "bridge")
	if out, err := exec.Command("unshare", probe...).CombinedOutput(); err != nil {
		tier.Missing(t, "network namespaces are unavailable: %v: %s", err, out)
	}
	self, err := os.Executable()
	Must(t, err)
	args := append(unshare, self, "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=0")
	flag.Visit(func(f *flag.Flag) {
		switch {
		case strings.HasPrefix(f.Name, "faults."), f.Name == "test.short", f.Name == "test.artifacts", f.Name == "test.outputdir":
			args = append(args, fmt.Sprintf("-%s=%v", f.Name, f.Value))
		}
	})
	cmd := exec.Command("unshare", args...)
	cmd.Env = append(os.Environ(), hostsVariable+"=1")
	// Pdeathsig fires when the thread that started the process exits.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	Must(t, err)
	cmd.Stderr = cmd.Stdout
	Must(t, cmd.Start())
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		t.Log(lines.Text())
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("rerun in namespaces: %v", err)
	}
	return false
}

// hosts is a set of network namespaces joined by a bridge. Host 0 runs the test and its clients; broker i runs on
// host i+1.
type hosts struct {
	t   *testing.T
	n   int      // beside the test's own
	cut sync.Map // has the pairs of hosts, as [2]int, whose traffic link drops

	stalled atomic.Pointer[stalledConnection] // see stallConnection
}

// firstHostByte ends the address of host 0.
const firstHostByte = 100

func hostIP(host int) string { return fmt.Sprintf("10.0.0.%d", firstHostByte+host) }

// newHosts makes n hosts beside the test's own.
func newHosts(t *testing.T, n int) *hosts {
	t.Helper()
	h := &hosts{t: t, n: n}
	Must(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, "")) // where ip keeps the names of namespaces
	h.ip("link set lo up")
	h.ip("link add lan type bridge")
	h.ip("link set lan address " + hostMAC(0))
	h.ip("address add " + hostIP(0) + "/24 dev lan")
	h.ip("link set lan up")
	for i := 1; i <= n; i++ {
		name := hostName(i)
		h.ip("netns add " + name)
		h.ip("link add " + name + " type veth peer name lan address " + hostMAC(i) + " netns " + name)
		h.ip("link set " + name + " master lan up")
		h.ip("-n " + name + " link set lo up")
		h.ip("-n " + name + " address add " + hostIP(i) + "/24 dev lan")
		h.ip("-n " + name + " link set lan up")
	}
	for from := range n + 1 {
		for to := range n + 1 {
			h.link(from, to, true)
		}
	}
	return h
}

func hostName(host int) string { return fmt.Sprint("host-", host) }

func hostMAC(host int) string { return fmt.Sprintf("02:00:00:00:00:%02x", host) }

func (h *hosts) ip(args string) { h.t.Helper(); h.run("ip", args) }

func (h *hosts) ipOn(host int, args string) {
	h.t.Helper()
	if host > 0 {
		args = "-n " + hostName(host) + " " + args
	}
	h.ip(args)
}

func (h *hosts) run(name, args string) {
	h.t.Helper()
	if out, err := exec.Command(name, strings.Fields(args)...).CombinedOutput(); err != nil {
		h.t.Fatalf("%s %s: %v: %s", name, args, err, out)
	}
}

// link delivers or silently drops traffic from one host to another. It drops by sending to an unused MAC address.
func (h *hosts) link(from, to int, arrives bool) {
	h.t.Helper()
	if from == to {
		return
	}
	mac := hostMAC(to)
	if arrives {
		h.cut.Delete([2]int{from, to})
	} else {
		h.cut.Store([2]int{from, to}, true)
		mac = hostMAC(255)
	}
	h.ipOn(from, "neighbour replace "+hostIP(to)+" lladdr "+mac+" dev lan nud permanent")
}

// slow sets or removes a 2 Mbit/s limit on a host's outbound traffic.
func (h *hosts) slow(host int, enabled bool) {
	h.t.Helper()
	if enabled {
		h.run("tc", "-n "+hostName(host)+" qdisc replace dev lan root tbf rate 2mbit burst 32kbit latency 400ms")
	} else {
		h.run("tc", "-n "+hostName(host)+" qdisc replace dev lan root pfifo_fast")
	}
}

// cluster returns an unstarted cluster with four fetchers per leader and one broker per host. Each broker has its own
// file system of disk bytes.
func (h *hosts) cluster(dir string, disk int64, configs config.Map) *Cluster {
	h.t.Helper()
	c := &Cluster{t: h.t}
	var join []string
	for i := range h.n {
		join = append(join, hostIP(i+1))
	}
	for i := range h.n {
		own := config.Map{
			"node.id": fmt.Sprint(i + 1), "cluster.bootstrap.expect": fmt.Sprint(h.n),
			"cluster.join": strings.Join(join, ","), "cluster.secret": "the secret of this test alone", "num.replica.fetchers": "4",
		}
		for k, v := range configs {
			own[k] = v
		}
		c.Dirs = append(c.Dirs, filepath.Join(dir, fmt.Sprint("broker-", i+1)))
		mountTmpfs(h.t, c.Dirs[i], disk)
		p := newProcess(h.t, hostIP(i+1)+":9092", c.Dirs[i], own)
		p.network = hostName(i + 1)
		c.Brokers = append(c.Brokers, p)
	}
	return c
}
