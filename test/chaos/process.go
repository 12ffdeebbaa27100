package chaos

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/test/ports"
)

// childVariable is the environment variable that holds a child's configuration, one key=value per line.
const childVariable = "JOCKO_SIM_SERVE"

// downgradeVariable names a feature whose highest level the child lacks, to simulate an earlier release.
const downgradeVariable = "JOCKO_SIM_LACKS"

// hostFaultsVariable is set if the parent controls the child's disk and clock. Such a child does not use sendfile.
const hostFaultsVariable = "JOCKO_SIM_DISTURBED"

const readyLine = "is ready"

// childFS reports spare space on the host's disk, and the real usage of the small file systems that tests mount in order to fill them.
type childFS struct{ vfs.FS }

func (c childFS) Usage(dir string) (total, free int64, err error) { return c.selectFS(dir).Usage(dir) }

func (c childFS) Inodes(dir string) (total, free int64, err error) {
	return c.selectFS(dir).Inodes(dir)
}

func (c childFS) selectFS(dir string) vfs.FS {
	hostDevice, hostErr := c.Device(os.TempDir())
	device, err := c.Device(dir)
	if hostErr == nil && err == nil && device == hostDevice {
		return vfs.OSWithSpareSpace()
	}
	return c.FS
}

// serveAsChild is main of a child: a broker that runs until it is killed or its parent is gone.
func serveAsChild() int {
	cfg := config.Map{}
	for line := range strings.Lines(os.Getenv(childVariable)) {
		k, v, _ := strings.Cut(strings.TrimSpace(line), "=")
		cfg[k] = v
	}
	name, level, hasLevel := strings.Cut(os.Getenv(downgradeVariable), "=")
	for i := range controller.Features {
		if f := &controller.Features[i]; f.Name == name {
			f.Max--
			if hasLevel {
				_, _ = fmt.Sscan(level, &f.Max) // the parent has formatted it
			}
			f.New = min(f.New, f.Max)
		}
	}
	node.TuneRuntime()
	ctx, stop := context.WithCancel(context.Background())
	var faults hostFaults
	go func() {
		faults.readCommands(os.Stdin) // until the parent ends
		stop()
	}()
	env := node.Env{FS: childFS{vfs.OS()}, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	injectRPCFaults(&env)
	if os.Getenv(hostFaultsVariable) != "" {
		faults.install(&env)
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

// Process is a broker subprocess that can be killed and restarted with the same directory and port.
type Process struct {
	t                 *testing.T
	Addr              string
	DowngradedFeature string // feature whose highest level the next start lacks, or NAME=LEVEL for its maximum, or ""
	Binary            string // another revision's jocko binary that the next start runs, or "" for this one
	RPCFaultSeed      string // seed for inter-node RPC faults, or "" for none
	hostFaults        bool   // see hostFaultsVariable
	network           string // network namespace, or "" for the test's own
	configFile        string // server.properties of a Binary, or "" for none
	configs           config.Map
	Log               *LogBuffer
	cmd               *exec.Cmd
	stdin             io.WriteCloser
	output            chan struct{} // closed when the process's output ended
}

// NewProcess returns a broker that isn't started, with its log dirs in dir and a port of its own.
func NewProcess(t *testing.T, dir string, configs config.Map) *Process {
	return newProcess(t, ports.FreeAddr(t), dir, configs)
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

// Start starts the broker and returns how long it took until it served.
func (p *Process) Start() time.Duration {
	p.t.Helper()
	took, err := p.TryStart()
	if err != nil {
		p.t.Fatalf("%v:\n%s", err, Tail(p.Log.String()))
	}
	return took
}

// isBinary reports whether the process runs a jocko binary instead of the test binary.
func (p *Process) isBinary() bool {
	return p.Binary != "" || *jockoFlag != "" && p.DowngradedFeature == "" && p.RPCFaultSeed == ""
}

// TryStart is like Start but returns an error if the broker fails to start.
func (p *Process) TryStart() (took time.Duration, err error) {
	p.t.Helper()
	ready := p.launch()
	select {
	case took := <-ready:
		return took, nil
	case <-p.output:
		p.Kill() // completes the log
		return 0, errors.New("the broker did not start")
	case <-time.After(2 * time.Minute):
		return 0, errors.New("the broker did not start within 2 minutes")
	}
}

// launch starts the process. The channel receives the startup time once the broker is ready.
func (p *Process) launch() <-chan time.Duration {
	p.t.Helper()
	if p.isBinary() {
		args := []string{"server"}
		if p.configFile != "" {
			args = append(args, p.configFile)
		}
		for k, v := range p.configs {
			args = append(args, "--override", k+"="+v)
		}
		p.cmd = exec.Command(cmp.Or(p.Binary, *jockoFlag), args...)
	} else {
		self, err := os.Executable()
		Must(p.t, err)
		var env strings.Builder
		for k, v := range p.configs {
			fmt.Fprintf(&env, "%s=%s\n", k, v)
		}
		p.cmd = exec.Command(self)
		p.cmd.Env = append(os.Environ(), childVariable+"="+env.String(), downgradeVariable+"="+p.DowngradedFeature,
			rpcFaultsVariable+"="+p.RPCFaultSeed)
		if p.hostFaults {
			p.cmd.Env = append(p.cmd.Env, hostFaultsVariable+"=1")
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

// Memory returns the resident set size in bytes, or 0 if unavailable.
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

// CPUTime returns the CPU time used, or 0 if unavailable.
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

// Tail returns the end of a log.
func Tail(s string) string {
	if len(s) > 4000 {
		return "..." + s[len(s)-4000:]
	}
	return s
}

// Stop shuts the process down cleanly and waits for it to exit.
func (p *Process) Stop() {
	if p.isBinary() {
		_ = p.cmd.Process.Signal(os.Interrupt)
	}
	p.stdin.Close() // EOF stops a child
	<-p.output
	_ = p.cmd.Wait() // however it ended
	p.cmd = nil
}
