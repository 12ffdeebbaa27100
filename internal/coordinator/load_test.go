package coordinator_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// padding makes a few hundred records span more than three load chunks.
var padding = strings.Repeat("x", 16<<10)

// entry returns the contents of record n in a shard's log. Loads are verified against it.
func entry(shard int32, n int) (group, metadata string, offset int64) {
	return fmt.Sprintf("group-%d-%d", shard, n), fmt.Sprintf("%d/%d/%s", shard, n, padding),
		int64(shard)*1000 + int64(n)
}

// filledLog returns a log of entry records in small batches.
func filledLog(t testing.TB, shard int32, records int) *coordtest.Log {
	return batchedLog(t, shard, records, 8, record.None)
}

func batchedLog(t testing.TB, shard int32, records, batch int, c record.Codec) *coordtest.Log {
	log := &coordtest.Log{}
	for n := 0; n < records; {
		b := record.NewBuilder(c, 0)
		for range min(batch, records-n) {
			group, metadata, offset := entry(shard, n)
			key, value := encodeOffset(group, metadata, offset)
			b.Append(1, key, value)
			n++
		}
		if _, err := log.AppendInternal(b.Build(), 0, replica.InternalAppend{}); err != nil {
			t.Fatal(err)
		}
	}
	return log
}

func encodeOffset(group, metadata string, offset int64) (key, value []byte) {
	e := protocol.NewEncoder()
	e.Int16(1)
	(&protocol.OffsetCommitKey{Group: group}).Encode(e, 0)
	key = append(key, e.Bytes()...)
	e.Reset()
	e.Int16(4)
	(&protocol.OffsetCommitValue{Offset: offset, Metadata: metadata}).Encode(e, 4)
	return key, append(value, e.Bytes()...)
}

// auditor is a state machine that compares replayed records with entry.
type auditor struct {
	shard    int32
	replayed int
	mismatch string
	before   func(*auditor) // called before each record
	loaded   func(*auditor)
}

func (a *auditor) RecordFor(int16) (key, value protocol.Record) {
	return new(protocol.OffsetCommitKey), new(protocol.OffsetCommitValue)
}

func (a *auditor) Replay(at coordinator.Position, key, value protocol.Record) {
	if a.before != nil {
		a.before(a)
	}
	k, v := key.(*protocol.OffsetCommitKey), value.(*protocol.OffsetCommitValue)
	group, metadata, offset := entry(a.shard, int(at.Offset))
	if a.mismatch == "" && (k.Group != group || v.Metadata != metadata || v.Offset != offset ||
		int(at.Offset) != a.replayed) {
		a.mismatch = fmt.Sprintf("record %d is %q at %d", at.Offset, k.Group, v.Offset)
	}
	a.replayed++
}

func (a *auditor) EndTxn(coordinator.Position, bool) {}
func (a *auditor) Loaded()                           { a.loaded(a) }
func (a *auditor) Unloaded()                         {}

// manyShards returns a runtime that leads one partition per log.
func manyShards(t testing.TB, logs []coordinator.Log,
	machine func(*coordinator.Shard) coordinator.StateMachine,
	logger *slog.Logger,
) *coordinator.Runtime {
	records := []metadata.Record{&protocol.TopicRecord{Name: topic, TopicId: protocol.UUID{1}}}
	for i := range logs {
		records = append(records, &protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, PartitionId: int32(i), Replicas: []int32{1}, Isr: []int32{1},
			Leader: 1, LeaderEpoch: 3,
		})
	}
	img, _, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	return coordinator.NewRuntime(coordinator.Options{
		Topic: topic, Store: coordtest.Store(1, img),
		Log: func(i int32) (coordinator.Log, error) { return logs[i], nil },
		New: machine, Now: time.Now, Logger: logger, CommitTimeout: func() time.Duration {
			return 5 * time.Second
		},
		ReloadBackoff: time.Millisecond,
	})
}

// gatedLog blocks BoundsAsLeader until gate is closed.
type gatedLog struct {
	*coordtest.Log
	gate chan struct{}
}

func (g gatedLog) BoundsAsLeader(e record.LeaderEpoch) (start, end record.Offset, err error) {
	<-g.gate
	return g.Log.BoundsAsLeader(e)
}

// A load replays its last chunk after its reader has exited, while another partition's log is being read. The two
// must not share buffers.
func TestLoadKeepsBuffersUntilLastChunk(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a pool reuses a released buffer only on the same processor
	logs := [2]*coordtest.Log{filledLog(t, 0, 200), filledLog(t, 1, 200)}
	synctest.Test(t, func(t *testing.T) {
		gate, resume := make(chan struct{}), make(chan struct{})
		var done [2]*auditor
		rt := manyShards(t, []coordinator.Log{logs[0], gatedLog{logs[1], gate}},
			func(sh *coordinator.Shard) coordinator.StateMachine {
				a := &auditor{shard: sh.Index, loaded: func(a *auditor) { done[a.shard] = a }}
				if sh.Index == 0 {
					a.before = func(a *auditor) {
						if a.replayed == 199-7 { // in the last chunk
							<-resume
						}
					}
				}
				return a
			}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- rt.Run(ctx) }()
		synctest.Wait()
		close(gate)
		synctest.Wait()
		close(resume)
		synctest.Wait()
		cancel()
		<-ended
		for i, a := range done {
			if a == nil || a.mismatch != "" || a.replayed != 200 {
				t.Errorf("shard %d replayed records that are not in its log: %+v", i, a)
			}
		}
	})
}

// errorLogHandler calls failed for each logged error.
type errorLogHandler struct {
	slog.Handler
	failed func()
}

func (f errorLogHandler) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		f.failed()
	}
	return nil
}
func (f errorLogHandler) Enabled(context.Context, slog.Level) bool { return true }
func (f errorLogHandler) WithAttrs([]slog.Attr) slog.Handler       { return f }

// Many shards load concurrently and repeatedly, and every other round is stopped midway. Each state machine must
// replay its own log or a prefix of it.
func TestManyShardsLoadConcurrently(t *testing.T) {
	const shards, records = 24, 200
	logs := make([]coordinator.Log, shards)
	for i := range logs {
		logs[i] = filledLog(t, int32(i), records)
	}
	for _, procs := range []int{2, 8} {
		t.Run(fmt.Sprint("GOMAXPROCS=", procs), func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
			for round := range 6 {
				loadAll(t, logs, records, round)
			}
		})
	}
}

// Stored batches were validated on append, so the decompression limits for clients do not apply to a load.
func TestLoadIgnoresDecompressionLimits(t *testing.T) {
	const records = record.FreeBytes>>14 + 100 // each is 16 KiB of one letter
	loadAll(t, []coordinator.Log{batchedLog(t, 0, records, records, record.Zstd)}, records, 0)
}

// loadAll loads all shards once. Odd rounds stop partway through the replay.
func loadAll(t *testing.T, logs []coordinator.Log, records, round int) {
	var mu sync.Mutex
	var machines []*auditor
	var replayed, loaded, failed atomic.Int64
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	rt := manyShards(t, logs, func(sh *coordinator.Shard) coordinator.StateMachine {
		a := &auditor{shard: sh.Index, loaded: func(*auditor) {
			if loaded.Add(1) == int64(len(logs)) {
				cancel()
			}
		}}
		a.before = func(*auditor) {
			if n := replayed.Add(1); round%2 == 1 && n == int64(len(logs)*records*round/8) {
				cancel()
			}
		}
		mu.Lock()
		defer mu.Unlock()
		machines = append(machines, a)
		return a
	}, slog.New(errorLogHandler{failed: func() { failed.Add(1); cancel() }}))
	_ = rt.Run(ctx) // until all are loaded or one fails
	for _, a := range machines {
		if a.mismatch != "" || round%2 == 0 && a.replayed != records {
			t.Errorf("round %d: shard %d replayed %d records, mismatch: %s", round, a.shard,
				a.replayed, a.mismatch)
		}
	}
	if n := failed.Load(); n > 0 {
		t.Errorf("round %d: %d loads failed", round, n)
	}
}

// A state machine that panics in Replay or Loaded is unloaded, and the log is replayed into a new one.
func TestPanicDuringLoadUnloadsStateMachine(t *testing.T) {
	for _, panicIn := range []string{"Replay", "Loaded"} {
		log := filledLog(t, 0, 3)
		synctest.Test(t, func(t *testing.T) {
			var machines []*panickingMachine
			rt := manyShards(t, []coordinator.Log{log},
				func(*coordinator.Shard) coordinator.StateMachine {
					b := &panickingMachine{auditor: auditor{loaded: func(*auditor) {}}}
					if len(machines) == 0 {
						b.panicIn = panicIn
					}
					machines = append(machines, b)
					return b
				}, slog.New(slog.DiscardHandler))
			ctx, cancel := context.WithCancel(context.Background())
			ended := make(chan error)
			go func() { ended <- rt.Run(ctx) }()
			time.Sleep(time.Second) // virtual time; the load is retried
			synctest.Wait()
			if len(machines) != 2 || machines[0].unloaded != 1 || machines[1].unloaded != 0 ||
				machines[1].replayed != 3 {
				t.Errorf("after a panic in %s: unexpected state: %d state machines, the first unloaded %d times", panicIn,
					len(machines), machines[0].unloaded)
			}
			cancel()
			<-ended
		})
	}
}

func TestRepeatedLoadFailureIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := 0
		rt := manyShards(t, []coordinator.Log{filledLog(t, 0, 3)},
			func(*coordinator.Shard) coordinator.StateMachine { return &panickingMachine{panicIn: "Loaded"} },
			slog.New(errorLogHandler{failed: func() { logged++ }}))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_ = rt.Run(ctx)
		if logged != 1 {
			t.Errorf("%d errors were logged, want 1", logged)
		}
	})
}

// panickingMachine panics in the method named by panicIn.
type panickingMachine struct {
	auditor
	panicIn  string
	unloaded int
}

func (b *panickingMachine) Replay(at coordinator.Position, key, value protocol.Record) {
	if b.panicIn == "Replay" {
		panic("in a record")
	}
	b.auditor.Replay(at, key, value)
}

func (b *panickingMachine) Loaded() {
	if b.panicIn == "Loaded" {
		panic("at the end")
	}
}

func (b *panickingMachine) Unloaded() { b.unloaded++ }

// retainingMachine retains the byte fields of replayed records.
type retainingMachine struct {
	auditor
	kept [][]byte
}

func (k *retainingMachine) RecordFor(int16) (key, value protocol.Record) {
	return new(protocol.GroupMetadataKey), new(protocol.GroupMetadataValue)
}

func (k *retainingMachine) Replay(_ coordinator.Position, _, value protocol.Record) {
	m := value.(*protocol.GroupMetadataValue).Members[0]
	k.kept = append(k.kept, m.Subscription, m.Assignment)
}

// Bytes retained by a state machine must outlive the load buffers.
func TestReplayedBytesOutliveLoadBuffers(t *testing.T) {
	log, want := &coordtest.Log{}, []string(nil)
	for n := range 200 {
		want = append(want, fmt.Sprint("subscription ", n, padding), fmt.Sprint("assignment ", n))
		appendGroup(t, log, want[len(want)-2], want[len(want)-1])
	}
	synctest.Test(t, func(t *testing.T) {
		k := &retainingMachine{auditor: auditor{loaded: func(*auditor) {}}}
		rt := manyShards(t, []coordinator.Log{log}, func(*coordinator.Shard) coordinator.StateMachine {
			return k
		}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- rt.Run(ctx) }()
		synctest.Wait()
		cancel()
		<-ended
		if len(k.kept) != len(want) {
			t.Fatalf("%d byte fields", len(k.kept))
		}
		for i := range want {
			if string(k.kept[i]) != want[i] {
				t.Fatalf("byte field %d has unexpected value %.30q", i, k.kept[i])
			}
		}
	})
}

func appendGroup(t *testing.T, log *coordtest.Log, subscription, assignment string) {
	e := protocol.NewEncoder()
	e.Int16(2)
	(&protocol.GroupMetadataKey{Group: "g"}).Encode(e, 0)
	key := append([]byte(nil), e.Bytes()...)
	e.Reset()
	e.Int16(3)
	(&protocol.GroupMetadataValue{Members: []protocol.GroupMetadataValueMemberMetadata{
		{Subscription: []byte(subscription), Assignment: []byte(assignment)},
	}}).Encode(e, 3)
	b := record.NewBuilder(record.None, 0)
	b.Append(1, key, e.Bytes())
	if _, err := log.AppendInternal(b.Build(), 0, replica.InternalAppend{}); err != nil {
		t.Fatal(err)
	}
}
