package restart

import (
	"fmt"
	"maps"
	"net"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
)

// StopMode is the way a broker stops before a restart.
type StopMode int

const (
	stopped   StopMode = iota // clean shutdown
	killed                    // kill -9: what was written stays
	powerLost                 // what was not synced may be gone
)

func (e StopMode) String() string { return [...]string{"stop", "kill", "power loss"}[e] }

// restartBroker is a broker that can be restarted.
type restartBroker interface {
	Dial() (net.Conn, error)
	Restart(mode StopMode, seed uint64) error
	Log() string
	Close()
}

// brokerConfig returns the configuration of all test brokers. Compaction runs promptly, and the coordinators' logs
// have several partitions and small segments so that they are compacted too.
func brokerConfig() config.Map {
	return config.Map{
		"auto.create.topics.enable":            "false",
		"offsets.topic.num.partitions":         fmt.Sprint(offsetsPartitions),
		"transaction.state.log.num.partitions": "4", "group.initial.rebalance.delay.ms": "0",
		"log.cleaner.backoff.ms":      "20",
		"offsets.topic.segment.bytes": "1048576", "transaction.state.log.segment.bytes": "1048576",
		"log.retention.check.interval.ms": "3600000", "log.segment.delete.delay.ms": "1000",
		"group.consumer.assignment.interval.ms": "0",
	}
}

const offsetsPartitions = 8

// MemoryBroker is an in-process broker with an in-memory disk.
type MemoryBroker struct {
	configs config.Map
	fs      *vfs.Mem
	b       *chaos.Broker
}

// NewMemoryBroker starts a MemoryBroker. configs adds to its settings. It fails like chaos.StartBroker.
func NewMemoryBroker(configs config.Map) (*MemoryBroker, error) {
	m := &MemoryBroker{configs: brokerConfig(), fs: vfs.NewMem()}
	m.configs["log.dirs"] = "/data,/more"
	maps.Copy(m.configs, configs)
	return m, m.boot()
}

func (m *MemoryBroker) boot() (err error) {
	m.b, err = chaos.StartBroker(m.fs, m.configs)
	return err
}

// Dial opens a connection. It fails if the broker is not running.
func (m *MemoryBroker) Dial() (net.Conn, error) { return m.b.Dial() }
func (m *MemoryBroker) Log() string             { return m.b.Log.String() }
func (m *MemoryBroker) Close()                  { _ = m.b.Stop() }

// Restart stops the broker and starts it on the disk state that mode leaves behind. It fails if the broker exits with
// an error or does not start again.
func (m *MemoryBroker) Restart(mode StopMode, seed uint64) error {
	after := m.fs
	switch mode {
	case killed:
		after = m.fs.Crash(vfs.Written, seed)
	case powerLost:
		after = m.fs.Crash(vfs.Policies()[seed%uint64(len(vfs.Policies()))], seed)
	}
	if err := m.b.Stop(); err != nil {
		return fmt.Errorf("stopping: %w", err)
	}
	m.fs = after
	return m.boot()
}

// ProcessBroker is a broker in a process of its own, on the system's disk.
type ProcessBroker struct{ p *chaos.Process }

// NewProcessBroker starts a broker in a process of its own.
func NewProcessBroker(t *testing.T) *ProcessBroker {
	configs := brokerConfig()
	p := chaos.NewProcess(t, t.TempDir()+","+t.TempDir(), configs)
	p.Start()
	return &ProcessBroker{p}
}

// Dial opens a connection. It fails if the broker is not running.
func (b *ProcessBroker) Dial() (net.Conn, error) { return chaos.TCP(b.p.Addr)() }
func (b *ProcessBroker) Log() string             { return b.p.Log.String() }
func (b *ProcessBroker) Close()                  { b.p.Kill() }

// Restart ends the process and starts it again. It always returns nil: a broker that does not start fails the test.
func (b *ProcessBroker) Restart(mode StopMode, _ uint64) error {
	if mode == stopped {
		b.p.Stop()
	} else {
		b.p.Kill()
	}
	b.p.Start()
	return nil
}
