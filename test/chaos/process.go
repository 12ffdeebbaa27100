package chaos

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/node"
)

// childVariable holds, in the environment of a child, the broker's configuration, a key=value a
// line.
const childVariable = "JOCKO_SIM_SERVE"

// lacksVariable names a feature of which a child knows one level less than this version does. So it is the
// build before, as far as that feature goes.
const lacksVariable = "JOCKO_SIM_LACKS"

// disturbedVariable is set if the child's disk and clock are as its parent says. Then it doesn't use sendfile.
const disturbedVariable = "JOCKO_SIM_DISTURBED"

const readyLine = "is ready"

// serveAsChild is main of a child: a broker that runs until it is killed or its parent is gone.
func serveAsChild() int {
	cfg := config.Map{}
	for line := range strings.Lines(os.Getenv(childVariable)) {
		k, v, _ := strings.Cut(strings.TrimSpace(line), "=")
		cfg[k] = v
	}
	for i := range controller.Features {
		if f := &controller.Features[i]; f.Name == os.Getenv(lacksVariable) {
			f.Max--
			f.New = min(f.New, f.Max)
		}
	}
	node.TuneRuntime()
	ctx, stop := context.WithCancel(context.Background())
	var around surroundings
	go func() {
		around.obey(os.Stdin) // until the parent ends
		stop()
	}()
	env := node.Env{Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	roughPlane(&env)
	if os.Getenv(disturbedVariable) != "" {
		around.disturb(&env)
	}
	n, err := node.New(cfg, env)
	if err == nil {
		go func() {
			<-n.Ready()
			fmt.Println(readyLine)
		}()
		err = n.Run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// Process is a broker in a process of its own, which can be killed and started again on the same
// directory and port.
type Process struct {
	t         *testing.T
	Addr      string
	Lacks     string // a feature of which the next start knows one level less; "": it knows them all
	Rough     string // the seed by which it mistreats what it says to other nodes; "": it doesn't
	disturbed bool   // see disturbedVariable
	network   string // the name of the network namespace that it runs in; "": that of the test
	configs   config.Map
	Log       *LogBuffer
	cmd       *exec.Cmd
	stdin     io.WriteCloser
	output    chan struct{} // closed when the process's output ended
}

// NewProcess returns a broker that isn't started, with its log dirs in dir and a port of its own.
func NewProcess(t *testing.T, dir string, configs config.Map) *Process {
	return newProcess(t, "127.0.0.1:"+strconv.Itoa(freePort(t)), dir, configs)
}

func newProcess(t *testing.T, addr, dir string, configs config.Map) *Process {
	p := &Process{t: t, Addr: addr, configs: config.Map{}, Log: new(LogBuffer)}
	for k, v := range configs {
		p.configs[k] = v
	}
	p.configs["listeners"] = "PLAINTEXT://" + p.Addr
	p.configs["admin.listener"] = ""
	p.configs["log.dirs"] = dir
	t.Cleanup(p.Kill)
	return p
}

// lastPort is where freePort goes on. Processes of tests begin in different places.
var lastPort atomic.Uint32

func init() { lastPort.Store(rand.Uint32N(10_000)) }

// freePort finds a port that the system doesn't give to outgoing connections, so that it stays free
// over a restart. None is given twice before all others were: the first time it may be for a broker that is down.
func freePort(t *testing.T) int {
	for range 100 {
		port := 20_000 + int(lastPort.Add(1)%10_000)
		if l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port)); err == nil {
			l.Close()
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}

// Start starts the broker and returns how long it took until it served.
func (p *Process) Start() time.Duration {
	p.t.Helper()
	took, err := p.TryStart()
	if err != nil {
		p.t.Fatalf("%v:\n%s", err, Tail(p.Log.String()))
	}
	return took
}

// isBinary tells whether the process is the binary of -faults.jocko, and not this one.
func (p *Process) isBinary() bool { return *jockoFlag != "" && p.Lacks == "" && p.Rough == "" }

// TryStart is Start for a broker that may refuse to.
func (p *Process) TryStart() (took time.Duration, err error) {
	p.t.Helper()
	ready := p.launch()
	select {
	case took := <-ready:
		return took, nil
	case <-p.output:
		p.Kill() // after which its log is whole
		return 0, errors.New("the broker did not start")
	case <-time.After(2 * time.Minute):
		return 0, errors.New("the broker did not start within 2 minutes")
	}
}

// launch starts the process and doesn't wait until the broker serves. Then it yields how long that took.
func (p *Process) launch() <-chan time.Duration {
	p.t.Helper()
	if p.isBinary() {
		args := []string{"server"}
		for k, v := range p.configs {
			args = append(args, "--override", k+"="+v)
		}
		p.cmd = exec.Command(*jockoFlag, args...)
	} else {
		self, err := os.Executable()
		Must(p.t, err)
		var env strings.Builder
		for k, v := range p.configs {
			fmt.Fprintf(&env, "%s=%s\n", k, v)
		}
		p.cmd = exec.Command(self)
		p.cmd.Env = append(os.Environ(), childVariable+"="+env.String(), lacksVariable+"="+p.Lacks,
			roughVariable+"="+p.Rough)
		if p.disturbed {
			p.cmd.Env = append(p.cmd.Env, disturbedVariable+"=1")
		}
	}
	if p.network != "" {
		into := exec.Command("nsenter", append([]string{"--net=/run/netns/" + p.network}, p.cmd.Args...)...)
		into.Env, p.cmd = p.cmd.Env, into
	}
	p.cmd.Stderr = p.Log
	stdin, err := p.cmd.StdinPipe()
	Must(p.t, err)
	p.stdin = stdin
	stdout, err := p.cmd.StdoutPipe()
	Must(p.t, err)
	begin := time.Now()
	Must(p.t, p.cmd.Start())
	ready, ended := make(chan time.Duration, 1), make(chan struct{})
	p.output = ended
	go func() {
		defer close(ended)
		for s := bufio.NewScanner(stdout); s.Scan(); {
			if strings.Contains(s.Text(), readyLine) {
				ready <- time.Since(begin)
			}
		}
	}()
	return ready
}

// Kill ends the process as kill -9 does, and waits until it is gone.
func (p *Process) Kill() {
	if p.cmd == nil {
		return
	}
	_ = p.cmd.Process.Kill()
	<-p.output
	_ = p.cmd.Wait() // it was killed
	p.stdin.Close()
	p.cmd = nil
}

// Memory is the resident memory of the process in bytes, 0 where the system doesn't tell.
func (p *Process) Memory() int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if rest, found := strings.CutPrefix(line, "VmRSS:"); found {
			kib, _ := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			return kib << 10
		}
	}
	return 0
}

// CPUTime is the processor time the process has taken, 0 where the system doesn't tell.
func (p *Process) CPUTime() time.Duration {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	_, after, _ := strings.Cut(string(b), ") ") // the name in front may hold anything
	f := strings.Fields(after)
	if len(f) < 13 {
		return 0
	}
	user, _ := strconv.ParseInt(f[11], 10, 64)
	system, _ := strconv.ParseInt(f[12], 10, 64)
	return time.Duration(user+system) * 10 * time.Millisecond // a tick is a hundredth of a second
}

// Tail is the end of a log.
func Tail(s string) string {
	if len(s) > 4000 {
		return "..." + s[len(s)-4000:]
	}
	return s
}

// Stop ends the process as an operator does, and waits until it is gone.
func (p *Process) Stop() {
	if p.isBinary() {
		_ = p.cmd.Process.Signal(os.Interrupt)
	}
	p.stdin.Close() // a child's sign to stop
	<-p.output
	_ = p.cmd.Wait() // however it ended
	p.cmd = nil
}
