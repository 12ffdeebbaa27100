package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Load is a client workload for a broker that is killed repeatedly. Its workers run from Start until Pause or until
// the broker dies.
type Load struct {
	t       *testing.T
	history *RecordHistory
	dial    Dialer
	addr    string // comma-separated broker addresses
	seed    uint64
	options []kgo.Opt     // extra options for franz-go producers
	pace    time.Duration // franz-go delay before each record

	generation int
	topics     []string // of this generation
	workers    []worker
	franz      []*FranzProducer
	admin      *TopicChanger
	extra      []string // topics whose records are not checked

	cancel context.CancelFunc
	wg     sync.WaitGroup
	down   atomic.Bool   // the broker is being killed: errors are expected
	failed chan struct{} // closed on the first unexpected error
	once   sync.Once

	batches, retries, adminOps atomic.Int64
}

// worker runs until ctx is done, or returns an error when the broker dies.
type worker interface {
	work(ctx context.Context) error
}

// NewLoad makes the topics and the workers of the first generation.
func NewLoad(t *testing.T, l *RecordHistory, dial Dialer, addr string, seed uint64) *Load {
	ld := &Load{t: t, history: l, dial: dial, addr: addr, seed: seed, failed: make(chan struct{})}
	ld.admin = &TopicChanger{
		l: ld, rnd: rand.New(rand.NewPCG(seed, 4)),
		topics: map[string]*expectedTopic{},
	}
	ld.populate()
	// Stop the workers even if the test ends early: reporting to a finished test panics.
	t.Cleanup(func() {
		ld.ExpectErrors()
		if ld.cancel != nil {
			ld.Pause()
		}
		for _, f := range ld.franz {
			f.client.Close()
		}
	})
	return ld
}

// populate creates a generation's topics and workers. The broker must be up and the load paused.
func (l *Load) populate() {
	t := l.t
	c, err := Connect(l.dial)
	Must(t, err)
	defer c.Close()
	g := l.generation
	plain, small, durable := fmt.Sprintf("plain-%d", g), fmt.Sprintf("small-%d", g),
		fmt.Sprintf("durable-%d", g)
	l.topics = []string{plain, small, durable}
	Must(t, c.CreateTopic(plain, 2, nil))
	Must(t, c.CreateTopic(small, 2, map[string]string{
		"segment.bytes":        "1048576",
		"index.interval.bytes": "1024",
	}))
	Must(t, c.CreateTopic(durable, 1, map[string]string{"flush.messages": "1"}))
	l.workers = []worker{
		l.newBatchProducer(Partition{plain, 0}, 1, false, record.None),
		l.newBatchProducer(Partition{small, 0}, -1, false, record.Gzip, record.Snappy, record.LZ4,
			record.Zstd),
		l.newBatchProducer(Partition{plain, 1}, -1, true, record.None, record.LZ4),
		l.newBatchProducer(Partition{small, 1}, 1, true, record.Zstd),
		l.newBatchProducer(Partition{durable, 0}, -1, false, record.None),
		l.newFranzProducer(true, Partition{plain, 0}, Partition{small, 1}),
		l.newFranzProducer(false, Partition{plain, 1}),
		l.admin,
	}
}

// Rotate checks and deletes the current topics and creates new ones. The broker must be up and the load paused.
func (l *Load) Rotate() {
	t := l.t
	l.flush()
	c, err := Connect(l.dial)
	Must(t, err)
	defer c.Close()
	for _, tp := range l.history.Partitions() {
		if l.Running(tp.Topic) {
			v, err := c.ReadPartition(tp)
			Must(t, err)
			for _, p := range l.history.Check(tp, v, Expectation{At: EndOfTime}) {
				t.Error(p)
			}
		}
	}
	for _, name := range append(l.topics, l.extra...) {
		Must(t, c.DeleteTopic(name))
		l.history.Forget(name)
	}
	l.extra = nil
	l.generation++
	l.populate()
}

// flush waits until what franz-go has buffered is acknowledged, and ends these clients.
func (l *Load) flush() {
	ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
	defer cancel()
	for _, f := range l.franz {
		if err := f.client.Flush(ctx); err != nil {
			l.t.Errorf("franz-go failed to flush: %v", err)
		}
		f.client.Close()
	}
	l.franz = nil
}

// Finish waits until everything sent is acknowledged.
func (l *Load) Finish() { l.flush() }

// Running reports whether records may still arrive in topic.
func (l *Load) Running(topic string) bool {
	for _, name := range l.topics {
		if name == topic {
			return true
		}
	}
	return false
}

// SkipCheck registers a topic whose records are not checked.
func (l *Load) SkipCheck(topic string) { l.extra = append(l.extra, topic) }

// Start starts the workers.
func (l *Load) Start() {
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(context.Background())
	l.down.Store(false)
	for _, w := range l.workers {
		l.wg.Go(func() {
			if err := w.work(ctx); err != nil {
				l.checkError(err)
			}
		})
	}
}

// checkError fails the test unless err is a connection error during a kill.
func (l *Load) checkError(err error) {
	var kerr protocol.Error
	if l.down.Load() && !errors.As(err, &kerr) {
		return
	}
	l.t.Errorf("unexpected error, not caused by a kill: %v", err)
	l.once.Do(func() { close(l.failed) })
}

// ExpectErrors is called just before the broker is killed.
func (l *Load) ExpectErrors() { l.down.Store(true) }

// Pause stops the workers and waits for them.
func (l *Load) Pause() {
	l.cancel()
	l.wg.Wait()
}

// Summary returns the operation counts.
func (l *Load) Summary() string {
	return fmt.Sprintf("%d batches, %d repeated after a kill, %d changes of topics",
		l.batches.Load(), l.retries.Load(), l.adminOps.Load())
}
