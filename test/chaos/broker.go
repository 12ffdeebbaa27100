package chaos

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"net"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// DataDir is the log dir of brokers in memory.
const DataDir = "/data"

// The address of a Broker on its own network.
const (
	brokerHost    = "127.0.0.1"
	brokerAddress = brokerHost + ":9092"
)

// LogBuffer keeps a broker's log for when a test fails.
type LogBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write implements io.Writer. It never fails.
func (l *LogBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// SmallJournalBytes is a log.journal.max.bytes with which a short test reuses the journal many times.
const SmallJournalBytes = "262144"

// Broker is an in-process broker with its own in-memory network.
type Broker struct {
	host *virtualnet.Host
	Log  *LogBuffer
	run  *node.Running
}

// StartBroker starts a broker and waits until it serves. It fails if the configuration is invalid, or with an error
// that wraps node.ErrNotStarted if the broker exits first. The result is never nil, so that its Log can be reported.
func StartBroker(fs vfs.FS, configs config.Map) (*Broker, error) {
	cfg := config.Map{
		"listeners": "PLAINTEXT://" + brokerAddress, "admin.listener": "", "log.dirs": DataDir,
		"auto.create.topics.enable": "false", "log.retention.check.interval.ms": "3600000",
		"log.journal.max.bytes": SmallJournalBytes,
	}
	maps.Copy(cfg, configs)
	b := &Broker{host: virtualnet.New().Host(brokerHost), Log: new(LogBuffer)}
	n, err := node.New(cfg, node.Env{
		FS: fs, Listen: b.host.Listen,
		Logger: slog.New(slog.NewTextHandler(b.Log, nil)),
	})
	if err != nil {
		return b, err
	}
	b.run = n.Launch()
	return b, b.run.AwaitReady(context.Background())
}

// Dial opens a connection to the broker. It fails with syscall.ECONNREFUSED if the broker has stopped.
func (b *Broker) Dial() (net.Conn, error) {
	return b.host.Dial(context.Background(), "tcp", brokerAddress)
}

// Stop shuts the broker down cleanly and returns the error of node.Node.Run.
func (b *Broker) Stop() error { return b.run.Stop() }

// MustStartBroker is like StartBroker but fails the test on error.
func MustStartBroker(t *testing.T, fs vfs.FS, configs config.Map) *Broker {
	t.Helper()
	b, err := StartBroker(fs, configs)
	if err != nil {
		t.Fatalf("%v\n%s", err, b.Log)
	}
	return b
}

// Client returns a client that is connected to the broker.
func (b *Broker) Client(t *testing.T) *Client {
	t.Helper()
	c, err := Connect(b.Dial)
	Must(t, err)
	return c
}

// Must ends the test if there is an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
