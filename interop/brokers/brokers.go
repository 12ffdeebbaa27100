// Package brokers runs Apache Kafka and Jocko as processes on the loopback interface, so that tests and benchmarks
// can drive both the same way.
//
// The main type is Broker, one running process. A Broker is only ever terminated by its process ID, and after Stop
// or Kill nothing remains but the files in its directory.
package brokers

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/test/ports"
)

// Kind selects the broker implementation.
type Kind string

// The kinds of broker.
const (
	Kafka Kind = "kafka"
	Jocko Kind = "jocko"
)

// Options configures a broker. Zero fields select the defaults.
type Options struct {
	Dir    string            // holds all of the broker's files; not removed by Stop
	Port   int               // 0 picks a free one below 32768
	Config map[string]string // server.properties entries that override this package's defaults
	Admin  bool              // serve Jocko's admin endpoint at Broker.AdminAddr
	CPUs   string            // CPU list for taskset; empty means no affinity
	Heap   string            // Kafka's -Xmx and -Xms; default 1g, as in its start script
	Binary string            // Jocko's binary; empty builds it from this repository
	Java   []string          // additional flags for Kafka's JVM
	Env    []string          // additional environment variables
	TLS    bool              // add a listener named SSL, with a certificate from a generated CA
	SASL   bool              // add a SASL_PLAINTEXT listener, except to a Kafka cluster; Config sets its users
	Memory int64             // limit in bytes, enforced by a cgroup, which needs Linux and root; 0 means none
	Jars   Jars              // Kafka's version; default ServerJars

	Properties string                     // an existing server.properties, used instead of Config; Kafka's storage is not formatted
	PerNode    func(node int, o *Options) // StartCluster calls it last for each node, numbered from 1

	// StartCluster sets these, so that the brokers can connect to each other's TLS listeners.
	ca      *certs.Authority
	tlsPort int
}

// Broker is one running broker process.
type Broker struct {
	Kind    Kind
	Addr    string    // host:port of the Kafka listener
	Dir     string    // Options.Dir
	DataDir string    // the only log directory
	Started time.Time // when the process was last started

	AdminAddr string // host:port of the admin endpoint; "" without Options.Admin
	SASLAddr  string // host:port of the SASL listener; "" without Options.SASL

	TLSAddr string           // host:port of the TLS listener; "" without Options.TLS
	CA      *certs.Authority // issued its certificate, and is trusted for client certificates

	opt    Options
	child  *Child // nil until the first start
	cgroup cgroup // "" without Options.Memory, and after Stop or Kill
}

// startTimeout bounds how long a broker may take to listen; a JVM on a busy machine is slow.
const startTimeout = 2 * time.Minute

// Start starts a broker of the kind and waits until it accepts connections.
func Start(ctx context.Context, kind Kind, opt Options) (*Broker, error) {
	if opt.Dir == "" {
		return nil, errors.New("brokers: Options.Dir is empty")
	}
	if err := os.MkdirAll(opt.Dir, 0o755); err != nil {
		return nil, err
	}
	port := opt.Port
	if port == 0 {
		var err error
		if port, err = ports.Find(); err != nil {
			return nil, err
		}
		opt.Port = port
	}
	b := &Broker{
		Kind: kind, Dir: opt.Dir, DataDir: filepath.Join(opt.Dir, "data"),
		Addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), opt: opt,
	}
	var err error
	if opt.Admin {
		if b.AdminAddr, err = FindAddr(); err != nil {
			return nil, err
		}
	}
	if opt.SASL {
		if b.SASLAddr, err = FindAddr(); err != nil {
			return nil, err
		}
	}
	if opt.TLS {
		if err := b.setUpTLS(); err != nil {
			return nil, err
		}
	}
	return b, b.start(ctx)
}

// FindAddr returns a free address on loopback as host:port. It fails like ports.Find.
func FindAddr() (string, error) {
	port, err := ports.Find()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), err
}

// Restart starts a stopped or killed broker again, with the same directory and port.
func (b *Broker) Restart(ctx context.Context) error { return b.start(ctx) }

func (b *Broker) start(ctx context.Context) error {
	cmd, err := b.command(ctx)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(b.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Dir = b.Dir
	cmd.Env = append(os.Environ(), b.opt.Env...)
	b.Started = time.Now()
	child, err := StartChild(cmd)
	if err != nil {
		return err
	}
	b.child = child
	if err := b.waitListening(ctx); err != nil {
		b.Kill()
		return err
	}
	return nil
}

// LogFile returns the path of the file that receives the broker's standard output and error.
func (b *Broker) LogFile() string { return filepath.Join(b.Dir, "log") }

// Config returns an entry of Options.Config, including those that StartCluster has added, or "".
func (b *Broker) Config(key string) string { return b.opt.Config[key] }

// SetConfig changes a config from the next Restart on. Options.Config must not be nil.
func (b *Broker) SetConfig(key, value string) { b.opt.Config[key] = value }

// PID returns the broker's process ID.
func (b *Broker) PID() int { return b.child.PID() }

func (b *Broker) waitListening(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	var d net.Dialer
	for {
		conn, err := d.DialContext(ctx, "tcp", b.Addr)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-b.child.Done():
			return fmt.Errorf("%s broker exited during startup: %w\n%s", b.Kind, b.child.Wait(),
				b.logTail())
		case <-ctx.Done():
			return fmt.Errorf("%s broker is not listening on %s: %w\n%s", b.Kind, b.Addr,
				ctx.Err(), b.logTail())
		case <-tick.C:
		}
	}
}

func (b *Broker) logTail() string {
	data, err := os.ReadFile(b.LogFile())
	if err != nil {
		return err.Error()
	}
	const maxBytes = 4 << 10
	return string(data[max(0, len(data)-maxBytes):])
}

// Stop shuts the broker down cleanly and waits for it to exit. After StopTimeout it kills the broker and returns an error.
func (b *Broker) Stop() error {
	defer b.cgroup.remove()
	if err := b.child.Stop(); err != nil {
		return fmt.Errorf("stop %s broker: %w", b.Kind, err)
	}
	return nil
}

// Kill sends SIGKILL to the broker and waits for it to exit.
func (b *Broker) Kill() {
	b.child.Kill()
	b.cgroup.remove()
}

// Running reports whether the process is still running.
func (b *Broker) Running() bool { return !b.child.exited() }

func (b *Broker) command(ctx context.Context) (*exec.Cmd, error) {
	var argv []string
	var err error
	switch b.Kind {
	case Kafka:
		argv, err = b.kafkaArgs(ctx)
	case Jocko:
		argv, err = b.jockoArgs(ctx)
	default:
		err = fmt.Errorf("unknown kind of broker %q", b.Kind)
	}
	if err != nil {
		return nil, err
	}
	if b.opt.CPUs != "" {
		argv = append([]string{"taskset", "-c", b.opt.CPUs}, argv...)
	}
	if b.opt.Memory > 0 {
		if b.cgroup, err = createCgroup(b.opt.Memory); err != nil {
			return nil, fmt.Errorf("limit the broker's memory: %w", err)
		}
		argv = b.cgroup.wrap(argv)
	}
	return exec.Command(argv[0], argv[1:]...), nil
}

// writeProperties writes server.properties from the defaults and Options.Config, and returns its path.
func (b *Broker) writeProperties(defaults [][2]string) (string, error) {
	name := filepath.Join(b.Dir, "server.properties")
	f, err := os.Create(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for _, kv := range b.withTLS(b.withListeners(defaults)) {
		if _, overridden := b.opt.Config[kv[0]]; overridden {
			continue
		}
		fmt.Fprintf(f, "%s=%s\n", kv[0], kv[1])
	}
	for k, v := range b.opt.Config {
		if _, err := fmt.Fprintf(f, "%s=%s\n", k, v); err != nil {
			return "", err
		}
	}
	return name, f.Close()
}

// withListeners adds the TLS and SASL listeners, if there are any, to a broker's default properties.
func (b *Broker) withListeners(defaults [][2]string) [][2]string {
	var added string
	if b.TLSAddr != "" {
		added += ",SSL://" + b.TLSAddr
	}
	if b.SASLAddr != "" {
		added += ",SASL_PLAINTEXT://" + b.SASLAddr
	}
	if added == "" {
		return defaults
	}
	for i, kv := range defaults {
		if kv[0] == "listeners" || kv[0] == "advertised.listeners" {
			defaults[i][1] += added
		}
	}
	const protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"
	return append(defaults, [2]string{"listener.security.protocol.map", protocols})
}

func checksum(p []byte) uint32 { return crc32.ChecksumIEEE(p) }

// Text returns the contents of r, or the text of the read error. It is meant for test failure messages.
func Text(r io.Reader) string {
	data, err := io.ReadAll(r)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(data))
}
