package txn

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// rig is a coordinator backed by an in-memory log.
type rig struct {
	t         *testing.T
	log       *coordtest.Log
	markers   *markerLog
	store     *metadata.Store
	nextID    atomic.Int64
	clockSkew atomic.Int64 // added to the wall clock
	fenced    error        // error with which the log rejects writes
	c         *Coordinator
	cancel    context.CancelFunc
	done      chan struct{}
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, log: new(coordtest.Log), markers: &markerLog{released: make(chan struct{})}}
	close(r.markers.released)
	r.nextID.Store(1000)
	r.store = coordtest.Store(1, metadata.Empty())
	r.apply(
		&protocol.TopicRecord{Name: Topic, TopicId: protocol.UUID{1}},
		&protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, Replicas: []int32{1}, Isr: []int32{1},
			Leader: 1, LeaderEpoch: 3,
		},
	)
	r.setFeature(2)
	r.start()
	return r
}

func (r *rig) apply(records ...metadata.Record) {
	img, _, err := r.store.Image().Apply(records)
	if err != nil {
		r.t.Fatal(err)
	}
	r.store.Load(img, r.store.Applied()+1)
}

func (r *rig) setFeature(level int16) {
	r.apply(&protocol.FeatureLevelRecord{Name: Feature, FeatureLevel: level})
}

func (r *rig) start() {
	cfg := config.NewBroker(config.Map{})
	r.c = New(Options{
		Store: r.store, Log: func(int32) (coordinator.Log, error) {
			return r.log, nil
		},
		Config: func() *config.Broker { return cfg },
		NewProducerID: func(context.Context) (int64, error) {
			return r.nextID.Add(1) - 1, nil
		},
		WriteMarkers: r.markers.write, Now: func() time.Time { return time.Now().Add(time.Duration(r.clockSkew.Load())) },
		Logger: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel, r.done = cancel, make(chan struct{})
	go func() { defer close(r.done); _ = r.c.Run(ctx) }()
	synctest.Wait()
}

func (r *rig) stop() {
	r.cancel()
	<-r.done
	if n := r.c.gauges.states[Ongoing].Load(); n != 0 || len(r.c.gauges.open) != 0 {
		r.t.Errorf("after shutdown: got %d ongoing and %d open transactions, want 0", n, len(r.c.gauges.open))
	}
}

// setEpoch overwrites a transactional ID's producer epoch.
func (r *rig) setEpoch(id string, epoch record.ProducerEpoch) error {
	_, err := runOnce(context.Background(), r.c, id,
		-1, func(m *StateMachine, _ record.ProducerID) (step[int], error) {
			t := m.byID[id]
			next := t.persistedState
			next.producer.Epoch = epoch
			next.lastEpoch = -1
			records, err := m.put(t, next)
			return step[int]{records: records}, err
		})
	return err
}

// machineState returns the in-memory state, even while the broker is fenced.
func (r *rig) machineState() map[string]persistedState {
	r.log.SetWritableError(nil)
	defer r.log.SetWritableError(r.fenced)
	sh, err := r.c.ByPartition(0)
	if err != nil {
		r.t.Fatal(err)
	}
	out, err := coordinator.Read(context.Background(), sh, func() map[string]persistedState {
		out := make(map[string]persistedState)
		for id, t := range sh.StateMachine().(*StateMachine).byID {
			out[id] = t.persistedState
		}
		return out
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

// String formats a record for script output. Fields that version 0 lacks are shown if set.
func (f persistedState) String() string {
	out := fmt.Sprintf("%v %d/%d prev=%d", f.state, f.producer.ID, f.producer.Epoch, f.previous)
	if f.next >= 0 {
		out += fmt.Sprintf(" next=%d", f.next)
	}
	return out + fmt.Sprintf(" v=%d started=%t %v", f.version, f.startMs >= 0, f.sortedPartitions())
}

// logged is one record of the log.
type logged struct {
	id      string
	version int16
	fields  *persistedState // nil: a tombstone
}

func (l logged) String() string {
	if l.fields == nil {
		return l.id + " tombstone"
	}
	return fmt.Sprintf("%s.%d %v", l.id, l.version, *l.fields)
}

// records returns the records in the log.
func (r *rig) records() []logged {
	var out []logged
	for _, b := range r.log.Batches() {
		rd := record.Read(b, record.Limits{})
		for rd.Next() {
			out = append(out, r.decode(rd.Record()))
		}
		rd.Close()
	}
	return out
}

func (r *rig) decode(rec *record.Record) logged {
	var key protocol.TransactionLogKey
	var d protocol.Decoder
	d.Reset(rec.Key[2:])
	if err := key.Decode(&d, 0); err != nil {
		r.t.Fatal(err)
	}
	l := logged{id: key.TransactionalId}
	if rec.Value == nil {
		return l
	}
	l.version = int16(binary.BigEndian.Uint16(rec.Value))
	value := protocol.NewTransactionLogValue()
	d.Reset(rec.Value[2:])
	if err := value.Decode(&d, l.version); err != nil {
		r.t.Fatal(err)
	}
	f := decode(value)
	l.fields = &f
	return l
}

// logState returns the last record of each transactional ID.
func (r *rig) logState() map[string]persistedState {
	out := make(map[string]persistedState)
	for _, l := range r.records() {
		if l.fields == nil {
			delete(out, l.id)
		} else {
			out[l.id] = *l.fields
		}
	}
	return out
}

// markerLog is a fake for the partitions that receive markers.
type markerLog struct {
	mu           sync.Mutex
	released     chan struct{} // closed while markers may be written
	err          error         // result of each write
	ignoreCancel bool          // writes ignore context cancellation
	written      []string
	accepted     []marker
}

// marker is a marker that a partition accepted, or rejected as already applied.
type marker struct{ where, end string }

// set implements the markers command.
func (l *markerLog) set(mode string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.released:
	default:
		close(l.released)
	}
	l.err = nil
	switch mode {
	case "hold":
		l.released = make(chan struct{})
	case "release":
	default:
		for e := protocol.Error(1); ; e++ {
			if e.Name() == mode {
				l.err = e
				return
			}
		}
	}
}

func (l *markerLog) write(ctx context.Context, m Markers) []error {
	l.mu.Lock()
	released := l.released
	if l.ignoreCancel {
		ctx = context.Background()
	}
	l.mu.Unlock()
	out := make([]error, len(m.Partitions))
	select {
	case <-released:
	case <-ctx.Done():
		for i := range out {
			out[i] = ctx.Err()
		}
		return out
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, p := range m.Partitions {
		out[i] = l.err
		end := "Abort"
		if m.Commit {
			end = "Commit"
		}
		if l.err == nil || l.err == protocol.ErrInvalidProducerEpoch {
			l.accepted = append(l.accepted, marker{fmt.Sprintf("%v %d/%d", p, m.Producer.ID,
				m.Producer.Epoch), end})
		}
		if l.err == nil {
			l.written = append(l.written, fmt.Sprintf("%v %s %d/%d v=%d epoch=%d", p,
				strings.ToLower(end), m.Producer.ID, m.Producer.Epoch, m.TransactionVersion,
				m.CoordinatorEpoch))
		}
	}
	return out
}

func (l *markerLog) list() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.written)
}
