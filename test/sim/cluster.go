// Package sim runs all nodes of a cluster in one process, in virtual time, on a network and
// on disks in memory.
//
// Its main type is Cluster, whose Machines are started, killed, cut off and started again. It has to be
// used in a synctest bubble. The invariant: a node that was killed reaches neither its disk nor
// another machine any more, though its goroutines take a while to end.
package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// Cluster is some machines on a network, with the same settings.
type Cluster struct {
	t        *testing.T
	Net      *virtualnet.Network
	Machines []*Machine
	seed     uint64
	configs  config.Map
	epochs   epochs
	runs     sync.WaitGroup

	// Overheard is told each packet of gossip that a machine sends. It must not wait, and is set before
	// the first start.
	Overheard func([]byte)
	// equip may change what a process is given. It is set before the first start.
	equip func(*run, *node.Env)
}

// New returns a cluster of n machines that are down and have empty disks. Settings beside those that
// make them a cluster may be given.
func New(t *testing.T, seed uint64, n int, configs config.Map) *Cluster {
	c := &Cluster{
		t: t, Net: virtualnet.New(), seed: seed, configs: config.Map{
			"admin.listener": "", "cluster.secret": "the secret of all machines in this test",
			"cluster.bootstrap.expect": fmt.Sprint(n), "log.dirs": "/data",
		},
		epochs: epochs{leaders: make(map[int64]string), last: make(map[string]int64)},
	}
	var join []string
	for i := range n {
		m := c.Stranger(i + 1)
		join = append(join, m.IP)
		c.Machines = append(c.Machines, m)
	}
	c.configs["cluster.join"] = strings.Join(join, ",")
	maps.Copy(c.configs, configs)
	return c
}

// Stranger returns another machine of the same settings, which isn't among Machines. Its number must be
// free.
func (c *Cluster) Stranger(number int) *Machine {
	return &Machine{
		c: c, Number: number, IP: fmt.Sprintf("10.0.0.%d", number), disk: vfs.NewMem(),
	}
}

// Close kills what runs, and waits until all goroutines have ended.
func (c *Cluster) Close() {
	for _, m := range c.Machines {
		m.Kill()
	}
	c.runs.Wait()
	time.Sleep(10 * time.Second) // the gossip library waits for none of its probes
}

// Machine is a host with a disk, which runs one node at a time.
type Machine struct {
	c      *Cluster
	Number int
	IP     string
	disk   *vfs.Mem
	starts int
	run    *run // nil while the machine is down

	// Configs are settings of this machine alone, and Clock is how much its wall clock is ahead.
	Configs config.Map
	Clock   time.Duration
	// disturbed is asked before each operation on the disk; nil: nobody disturbs them.
	disturbed atomic.Pointer[func(vfs.Op) error]
	// syncLatency is the duration of each fsync in nanoseconds. Unlike disturbed, it outlasts the process.
	syncLatency atomic.Int64
	// MayRefuse says that the nodes started from now on may end with an error.
	MayRefuse bool
}

// run is a node's process.
type run struct {
	node     *node.Node
	host     *virtualnet.Host
	killed   atomic.Bool
	stopping atomic.Bool
	cancel   context.CancelFunc
	ended    chan struct{}
	err      error // when ended is closed
}

// errKilled is what a process gets that isn't there any more.
var errKilled = errors.New("the process was killed")

// Up reports whether a node runs.
func (m *Machine) Up() bool { return m.run != nil }

// Addr is where clients reach the machine's broker.
func (m *Machine) Addr() string { return m.IP + ":9092" }

// Start starts a node. It doesn't wait until that serves.
func (m *Machine) Start() {
	m.c.t.Helper()
	m.starts++
	r := &run{ended: make(chan struct{}), host: m.c.Net.Host(m.IP)}
	cfg := maps.Clone(m.c.configs)
	cfg["listeners"] = "PLAINTEXT://" + m.Addr()
	maps.Copy(cfg, m.Configs)
	env := m.env(r)
	if m.c.equip != nil {
		m.c.equip(r, &env)
	}
	n, err := node.New(cfg, env)
	if err != nil {
		m.c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.node, r.cancel, m.run = n, cancel, r
	mayRefuse := m.MayRefuse
	m.c.runs.Go(func() {
		defer close(r.ended)
		if r.err = n.Run(ctx); r.err != nil && !r.killed.Load() && !mayRefuse {
			m.c.t.Errorf("the node of machine %d ended: %v", m.Number, r.err)
		}
	})
}

// env is what a process has until it is killed.
func (m *Machine) env(r *run) node.Env {
	host := m.c.Net.Host(m.IP)
	listen := func(network, addr string) (net.Listener, error) {
		if err := r.alive(); err != nil {
			return nil, err
		}
		return host.Listen(network, addr)
	}
	return node.Env{
		FS: vfs.NewFault(m.disk, func(op vfs.Op) error {
			switch op.Kind {
			case vfs.OpSync, vfs.OpDatasync, vfs.OpSyncDir, vfs.OpSyncAll:
				if d := time.Duration(m.syncLatency.Load()); d > 0 && r.alive() == nil {
					time.Sleep(d)
				}
			}
			if disturb := m.disturbed.Load(); disturb != nil {
				if err := (*disturb)(op); err != nil {
					return err
				}
			}
			return r.alive()
		}),
		Listen: listen,
		Bind:   func(addr string) (server.Socket, error) { return server.Probe(listen, addr) },
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := r.alive(); err != nil {
				return nil, err
			}
			return host.Dial(ctx, network, addr)
		},
		Gossip: func(addr string) (memberlist.Transport, error) {
			t, err := host.Gossip(addr)
			return living{t, r, m.c.Overheard}, err
		},
		Now:    func() time.Time { return time.Now().Add(m.Clock) },
		Rand:   rand.New(rand.NewPCG(m.c.seed, uint64(m.Number)<<32|uint64(m.starts))),
		Logger: slog.New(&logged{m: m, run: r}),
		Memory: 1 << 30,
	}
}

// die ends what the process does to its disk and its network.
func (r *run) die() {
	r.killed.Store(true)
	r.host.Kill()
}

func (r *run) alive() error {
	if r.killed.Load() {
		return errKilled
	}
	return nil
}

// living is the gossip of a process that may be killed.
type living struct {
	memberlist.Transport
	run       *run
	overheard func([]byte) // nil: nobody listens
}

// WriteTo implements memberlist.Transport.
func (l living) WriteTo(b []byte, to string) (time.Time, error) {
	if l.overheard != nil {
		l.overheard(b)
	}
	return l.Transport.WriteTo(b, to)
}

// disturb has a function decide what becomes of each operation on the disk, until the process is ended.
func (m *Machine) disturb(f func(vfs.Op) error) { m.disturbed.Store(&f) }

// SlowDisk makes each fsync that starts from now on take d. 0 restores the disk.
func (m *Machine) SlowDisk(d time.Duration) { m.syncLatency.Store(int64(d)) }

// Kill ends the process as kill -9 does: what it wrote stays, synced or not.
func (m *Machine) Kill() { m.crash(vfs.Written, 0) }

// CutPower ends the process, and takes from the disk what wasn't synced.
func (m *Machine) CutPower() { m.crash(vfs.Synced, 0) }

func (m *Machine) crash(keeps vfs.Policy, seed uint64) {
	if m.run == nil {
		return
	}
	m.run.die()
	m.disturbed.Store(nil)
	m.disk = m.disk.Crash(keeps, seed)
	m.run.cancel()
	m.run = nil
}

// Stop ends the process in order, and waits until it has ended.
func (m *Machine) Stop() {
	m.run.stopping.Store(true)
	m.run.cancel()
	<-m.run.ended
	m.run = nil
}

// Wipe empties the disk of a machine that is down.
func (m *Machine) Wipe() { m.disk = vfs.NewMem() }

// Ready is closed when the machine's node serves.
func (m *Machine) Ready() <-chan struct{} { return m.run.node.Ready() }

// CopyDisk gives a machine that is down the disk of another one, as it is now.
func (m *Machine) CopyDisk(from *Machine) { m.disk = from.disk.Crash(vfs.Written, 0) }
