package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/internal/virtualnet"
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

// Broker is an in-process broker with its own in-memory network.
type Broker struct {
	host *virtualnet.Host
	Log  *LogBuffer
	stop context.CancelFunc
	done chan error
}

// errNotStarted wraps the reason why a broker ended before it served.
var errNotStarted = errors.New("the broker did not start")

// StartBroker starts a broker and waits until it serves.
func StartBroker(fs vfs.FS, configs config.Map) (*Broker, error) {
	cfg := config.Map{
		"listeners": "PLAINTEXT://" + brokerAddress, "admin.listener": "", "log.dirs": DataDir,
		"auto.create.topics.enable": "false", "log.retention.check.interval.ms": "3600000",
	}
	for k, v := range configs {
		cfg[k] = v
	}
	b := &Broker{host: virtualnet.New().Host(brokerHost), Log: new(LogBuffer), done: make(chan error, 1)}
	n, err := node.New(cfg, node.Env{
		FS: fs, Listen: b.host.Listen,
		Logger: slog.New(slog.NewTextHandler(b.Log, nil)),
	})
	if err != nil {
		return nil, err
	}
	var ctx context.Context
	ctx, b.stop = context.WithCancel(context.Background())
	go func() { b.done <- n.Run(ctx) }()
	select {
	case <-n.Ready():
		return b, nil
	case err := <-b.done:
		b.stop()
		return b, fmt.Errorf("%w: %w", errNotStarted, err)
	}
}

// Dial opens a connection to the broker.
func (b *Broker) Dial() (net.Conn, error) {
	return b.host.Dial(context.Background(), "tcp", brokerAddress)
}

// Stop shuts the broker down cleanly and returns the result of Run.
func (b *Broker) Stop() error {
	b.stop()
	return <-b.done
}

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
