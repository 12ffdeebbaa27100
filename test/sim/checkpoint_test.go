package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// brokerDistance is the latency between two brokers of a checkpointFixture. The clients are much closer, so an application completes
// several steps while one request of the controller travels.
const brokerDistance = 5 * time.Millisecond

// A checkpointFixture is a cluster of three brokers with a slow bucket, on which applications run while checkpoints are written.
type checkpointFixture struct {
	*Cluster
	t      *testing.T
	bucket *agedBucket
	wire   *kgo.Client
	adm    *kadm.Client
	// near is the active controller's broker, whose positions the controller reads first. far is another broker.
	near, far int32

	stopped      atomic.Bool
	applications sync.WaitGroup
}

func withCheckpoints(t *testing.T, test func(f *checkpointFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &checkpointFixture{t: t, bucket: newAgedBucket(t, vfs.NewMem(), rand.New(rand.NewPCG(1, 0)))}
		f.bucket.setFaults(time.Second, 0, 0)
		f.Cluster = New(t, 1, 3, config.Map{
			"remote.storage.url": bucketURL, "backup.interval.ms": "3600000", "auto.balance.enable": "false", "log.cleaner.backoff.ms": "100",
			"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		})
		defer f.bucket.late.Wait()
		defer f.Close()
		f.configureEnv = func(p *nodeProcess, env *node.Env) { env.OpenBucket = f.bucket.openFor(p) }
		for _, m := range f.Machines {
			f.Net.Delay(clientsIP, m.IP, time.Millisecond)
			for _, other := range f.Machines {
				if other != m {
					f.Net.Delay(m.IP, other.IP, brokerDistance)
				}
			}
			m.Start()
		}
		f.awaitServing(t)
		f.wire = f.Client(f.Machines, kgo.RequestTimeoutOverhead(time.Minute))
		defer f.wire.Close()
		f.adm = kadm.NewClient(f.wire)
		f.adm.SetTimeoutMillis(30_000)
		report, err := client.CheckHealth(t.Context(), client.Wrap(f.wire))
		chaos.Must(t, err)
		f.near = report.Controller
		f.far = f.near%3 + 1
		f.checkpoint()
		defer f.stopApplications()
		test(f)
	})
}

// create creates a topic with one replica on the given broker. settings are configs of the form name=value.
func (f *checkpointFixture) create(name string, broker int32, settings ...string) {
	rq := protocol.CreateTopicsRequestCreatableTopic{
		Name: name, NumPartitions: -1, ReplicationFactor: -1,
		Assignments: []protocol.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIds: []int32{broker}}},
	}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		rq.Configs = append(rq.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	f.retry("create "+name, func(conn *chaos.Client) error {
		var rs protocol.CreateTopicsResponse
		err := conn.Call(&protocol.CreateTopicsRequest{Topics: []protocol.CreateTopicsRequestCreatableTopic{rq}, TimeoutMs: 5000}, 7, &rs)
		if err != nil {
			return err
		}
		return chaos.CodeError(rs.Topics[0].ErrorCode)
	})
}

// run calls step with the numbers 1, 2 and so on, until the applications are stopped.
func (f *checkpointFixture) run(step func(cl *kgo.Client, number int) error, opts ...kgo.Opt) {
	cl := f.Client(f.Machines, append(opts, kgo.ProducerLinger(0), kgo.RequestTimeoutOverhead(time.Minute))...)
	f.applications.Go(func() {
		defer cl.Close()
		for number := 1; !f.stopped.Load(); number++ {
			if err := step(cl, number); err != nil {
				f.t.Errorf("step %d of an application: %v", number, err)
				return
			}
		}
	})
}

func (f *checkpointFixture) stopApplications() {
	f.stopped.Store(true)
	f.applications.Wait()
}

// write writes a record with a number as its value.
func (f *checkpointFixture) write(cl *kgo.Client, topic, key string, number int) error {
	return cl.ProduceSync(f.t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: fmt.Append(nil, number)}).FirstErr()
}

// checkpoint writes a checkpoint, which must be exact.
func (f *checkpointFixture) checkpoint() *protocol.CheckpointBackupResponse {
	f.t.Helper()
	request := new(protocol.CheckpointBackupRequest)
	result, err := client.SendBackupOperation[*protocol.CheckpointBackupResponse](f.t.Context(), client.Wrap(f.wire), request)
	chaos.Must(f.t, err)
	if len(result.Blockers) > 0 {
		f.t.Fatalf("the checkpoint is incomplete: %q", result.Blockers)
	}
	return result
}

// awaitCollection waits for the collection that follows an operator's checkpoint, whose download awaitCut would mistake for a leader's.
func (f *checkpointFixture) awaitCollection() { time.Sleep(time.Minute) }

// awaitCut returns when the next round has taken its cut, and has uploaded nothing yet. A leader then looks for the previous checkpoint.
func (f *checkpointFixture) awaitCut() {
	for before := f.bucket.downloads.Load(); f.bucket.downloads.Load() == before; {
		time.Sleep(time.Millisecond)
	}
}

// writeCheckpoints writes checkpoints while the applications run, and then stops the applications.
func (f *checkpointFixture) writeCheckpoints() (checkpoints []*protocol.CheckpointBackupResponse) {
	for range 8 {
		time.Sleep(time.Second)
		checkpoints = append(checkpoints, f.checkpoint())
	}
	f.stopApplications()
	f.bucket.heal()
	return checkpoints
}

// A restoredTopic is a topic's copy from one checkpoint.
type restoredTopic struct {
	// values has the numbers of the committed records.
	values []int
	// offset is that of the group "application", or 0. A restore raises an offset to the log start offset.
	offset int
}

func (r restoredTopic) last() int { return slices.Max(append(r.values, 0)) }

// restore restores a topic under another name, and reads the copy.
func (f *checkpointFixture) restore(topic string, change protocol.RestoreTopicsRequest) (r restoredTopic) {
	f.t.Helper()
	ctx := f.t.Context()
	name := fmt.Sprint("copy-", time.Now().UnixMilli())
	change.Topics, change.NewName = []string{topic}, name
	result, err := client.SendBackupOperation[*protocol.RestoreTopicsResponse](ctx, client.Wrap(f.wire), &change)
	for deadline := time.Now().Add(2 * time.Minute); err == nil && result.IsEarly && time.Now().Before(deadline); {
		result, err = client.SendBackupOperation[*protocol.RestoreTopicsResponse](ctx, client.Wrap(f.wire), &change)
	}
	chaos.Must(f.t, err)
	if len(result.Blockers) > 0 {
		f.t.Fatalf("%+v: %q", change, result.Blockers)
	}
	time.Sleep(5 * time.Second)

	cl := f.Client(f.Machines, kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	time.AfterFunc(2*time.Second, cl.Close)
	for fetches := (kgo.Fetches{}); !fetches.IsClientClosed(); fetches = cl.PollFetches(ctx) {
		fetches.EachRecord(func(rec *kgo.Record) {
			number, _ := strconv.Atoi(string(rec.Value))
			r.values = append(r.values, number)
		})
	}
	offsets, err := f.adm.FetchOffsets(ctx, "application")
	chaos.Must(f.t, err)
	r.offset = int(offsets[name][0].At)
	return r
}

// commitInTransaction adds an offset of the group "application" to the open transaction of the producer "application".
func (f *checkpointFixture) commitInTransaction(cl *kgo.Client, topic string, offset int) error {
	return commitOffsetInTransaction(f.t.Context(), cl, "application", chaos.TP(topic, 0), int64(offset), "")
}

func offsetIn(topic string, offset int) kadm.Offsets {
	return kadm.OffsetsList{{Topic: topic, At: int64(offset), LeaderEpoch: -1}}.Offsets()
}

// An exactly-once application counts its input. It is almost always in the middle of a commit, and its changelog is compacted long before
// the slow bucket has the records.
func TestTransactionsAreRestoredWithTheirOffsets(t *testing.T) {
	withCheckpoints(t, func(f *checkpointFixture) {
		f.create("input", f.far)
		f.create("output", f.near)
		f.create("changelog", f.far, "cleanup.policy=compact", "internal.segment.bytes=1000", "min.cleanable.dirty.ratio=0.01")
		for i := range 20 { // These delay the upload of the changelog, because a broker uploads 16 partitions at a time.
			f.create(fmt.Sprint("busy", i), f.far)
		}
		f.run(func(cl *kgo.Client, number int) error {
			time.Sleep(20 * time.Millisecond)
			return f.write(cl, fmt.Sprint("busy", number%20), "", number)
		})
		var longestCommit time.Duration
		f.run(func(cl *kgo.Client, count int) error {
			err := errors.Join(f.write(f.wire, "input", "", count), cl.BeginTransaction(), f.write(cl, "output", "", count),
				f.write(cl, "changelog", "count", count), f.commitInTransaction(cl, "input", count))
			began := time.Now()
			err = errors.Join(err, cl.EndTransaction(f.t.Context(), kgo.TryCommit))
			longestCommit = max(longestCommit, time.Since(began))
			return err
		}, kgo.TransactionalID("application"))

		for _, c := range f.writeCheckpoints() {
			at := protocol.RestoreTopicsRequest{Checkpoint: c.Checkpoint}
			input, output, changelog := f.restore("input", at), f.restore("output", at), f.restore("changelog", at)
			if input.offset == 0 || output.last() != input.offset || changelog.last() != input.offset || input.last() < input.offset {
				f.t.Errorf("checkpoint %d has the offset %d of %d inputs, the output %d and the count %d",
					c.Checkpoint, input.offset, input.last(), output.last(), changelog.last())
			}
		}
		if limit := 30 * brokerDistance; longestCommit > limit {
			f.t.Errorf("a commit took %v, want at most %v", longestCommit, limit)
		}
	})
}

// The position is on a distant broker, so it would be ahead of the rows if the controller read both at once.
func TestSourcePositionIsNeverAheadOfItsRows(t *testing.T) {
	for name, c := range map[string]struct{ rowPolicy, positionKey string }{
		"Kafka Connect with compacted rows": {"compact", `["orders",{"table":"orders"}]`},
		"another source with ordinary rows": {"delete", "position"},
	} {
		t.Run(name, func(t *testing.T) {
			withCheckpoints(t, func(f *checkpointFixture) {
				f.create("rows", f.near, "cleanup.policy="+c.rowPolicy)
				f.create("state", f.far, "cleanup.policy=compact")
				f.run(func(cl *kgo.Client, row int) error {
					return errors.Join(f.write(cl, "rows", fmt.Sprint(row), row), f.write(cl, "state", c.positionKey, row))
				})
				for _, c := range f.writeCheckpoints() {
					at := protocol.RestoreTopicsRequest{Checkpoint: c.Checkpoint}
					if rows, position := f.restore("rows", at).last(), f.restore("state", at).last(); position == 0 || position > rows {
						f.t.Errorf("checkpoint %d has %d rows, and the position %d", c.Checkpoint, rows, position)
					}
				}
			})
		})
	}
}

// Like Kafka Streams with a repartition topic, the application deletes its input right after it has committed the offset.
func TestGroupKeepsTheInputThatItHasNotProcessed(t *testing.T) {
	// The records of a repartition topic are deleted at once, and those of another topic are hidden first.
	for _, c := range []struct{ topic, isTiered string }{
		{"input", "false"}, {"input", "true"}, {"input-repartition", "false"}, {"input-repartition", "true"},
	} {
		t.Logf("%+v", c)
		withCheckpoints(t, func(f *checkpointFixture) {
			const lag = 5
			f.create(c.topic, f.far, "remote.storage.enable="+c.isTiered)
			f.create("output", f.near)
			f.run(func(cl *kgo.Client, number int) error {
				err := f.write(cl, c.topic, "", number)
				if done := number - lag; done > 0 {
					err = errors.Join(err, f.write(cl, "output", "", done), f.adm.CommitAllOffsets(f.t.Context(), "application", offsetIn(c.topic, done)))
					deleted, deleteErr := f.adm.DeleteRecords(f.t.Context(), offsetIn(c.topic, done))
					err = errors.Join(err, deleteErr, deleted.Error())
				}
				return err
			})
			for _, written := range f.writeCheckpoints() {
				at := protocol.RestoreTopicsRequest{Checkpoint: written.Checkpoint}
				input, output := f.restore(c.topic, at), f.restore("output", at)
				if input.offset > output.last() || input.last() < output.last() {
					f.t.Errorf("checkpoint %d resumes at %d with the input %v, but has %d outputs",
						written.Checkpoint, input.offset, input.values, output.last())
				}
			}
		})
	}
}

// A trim and a bad write follow the cut, while the checkpoint is still being uploaded.
func TestRestoreHasNothingAfterTheGivenTime(t *testing.T) {
	withCheckpoints(t, func(f *checkpointFixture) {
		f.create("orders", f.far)
		chaos.Must(f.t, f.write(f.wire, "orders", "", 1))
		first := f.checkpoint()
		f.awaitCollection()
		chaos.Must(f.t, f.write(f.wire, "orders", "", 2))

		var mistakeAt time.Time
		f.applications.Go(func() {
			f.awaitCut()
			mistakeAt = time.Now()
			time.Sleep(time.Millisecond)
			err := f.write(f.wire, "orders", "", 666)
			_, deleteErr := f.adm.DeleteRecords(f.t.Context(), offsetIn("orders", 2))
			if err := errors.Join(err, deleteErr); err != nil {
				f.t.Error(err)
			}
		})
		second := f.checkpoint()
		f.stopApplications()
		f.bucket.heal()

		for atMs, want := range map[int64][]int{mistakeAt.UnixMilli(): {1, 2}, second.TimeMs - 1: {1}, first.TimeMs: {1}} {
			if got := f.restore("orders", protocol.RestoreTopicsRequest{AtMs: atMs}).values; !slices.Equal(got, want) {
				f.t.Errorf("the restore at %d has %v, want %v", atMs, got, want)
			}
		}
	})
}

// The deletion runs beside an ordinary round, which must stay exact.
func TestDeletionLosesNoAcknowledgedRecord(t *testing.T) {
	withCheckpoints(t, func(f *checkpointFixture) {
		f.create("orders", f.far)
		f.awaitCollection()
		var acknowledged int
		producing, stop := context.WithCancel(f.t.Context())
		producer := f.Client(f.Machines, kgo.ProducerLinger(0), kgo.UnknownTopicRetries(0))
		defer producer.Close()
		f.applications.Go(func() {
			for producer.ProduceSync(producing, &kgo.Record{Topic: "orders", Value: fmt.Append(nil, acknowledged+1)}).FirstErr() == nil {
				acknowledged++
			}
		})
		f.applications.Go(func() {
			defer stop()
			f.awaitCut()
			if deleted, err := f.adm.DeleteTopic(f.t.Context(), "orders"); err != nil || deleted.ErrMessage != "" {
				f.t.Errorf("the deletion has the error %v and the message %q", err, deleted.ErrMessage)
			}
		})
		time.Sleep(time.Second)
		f.checkpoint()
		f.stopApplications()
		f.bucket.heal()
		if restored := f.restore("orders", protocol.RestoreTopicsRequest{}); len(restored.values) != acknowledged || acknowledged == 0 {
			f.t.Errorf("%d records were acknowledged, and %d are restored", acknowledged, len(restored.values))
		}
	})
}

func TestDeletionDoesNotHangWithTheBucket(t *testing.T) {
	withCheckpoints(t, func(f *checkpointFixture) {
		f.create("orders", f.far)
		chaos.Must(f.t, f.write(f.wire, "orders", "", 1))
		f.bucket.setFaults(100*time.Hour, 0, 0)
		f.adm.SetTimeoutMillis(100)
		if _, err := f.adm.DeleteTopic(f.t.Context(), "orders"); err != nil {
			f.t.Errorf("the deletion has the error %v", err)
		}
		time.Sleep(time.Minute)
		if topics, err := f.adm.ListTopics(f.t.Context()); err != nil || topics.Has("orders") {
			f.t.Errorf("the topics are %v (%v)", topics.Names(), err)
		}
		f.bucket.heal()
		if got := f.restore("orders", protocol.RestoreTopicsRequest{}).values; !slices.Equal(got, []int{1}) {
			f.t.Errorf("the restore has %v", got)
		}
	})
}

// Each transaction writes to two topics and commits an offset in a third. One of these topics is deleted meanwhile. The application pauses
// after each write for longer than a cut takes, so the deletion finds a transaction open and must wait for that transaction.
func TestUndoHasEveryCommittedTransaction(t *testing.T) {
	const pauseAfterWrite = 100 * brokerDistance
	for _, deleted := range []string{"input", "credits"} {
		t.Run(deleted, func(t *testing.T) {
			withCheckpoints(t, func(f *checkpointFixture) {
				for _, name := range []string{"input", "debits", "credits"} {
					f.create(name, f.far)
				}
				for number := range 100 {
					chaos.Must(f.t, f.write(f.wire, "input", "", number))
				}
				ctx, stop := context.WithTimeout(f.t.Context(), time.Minute)
				defer stop()
				cl := f.Client(f.Machines, kgo.TransactionalID("application"), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(0), kgo.WithContext(ctx))
				defer cl.Close()
				var committed int
				f.applications.Go(func() {
					for cl.BeginTransaction() == nil {
						write := func(topic string) error {
							defer time.Sleep(pauseAfterWrite)
							return cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: fmt.Append(nil, committed+1)}).FirstErr()
						}
						if write("credits") != nil || f.commitInTransaction(cl, "input", committed+1) != nil ||
							write("credits") != nil || write("debits") != nil || cl.EndTransaction(ctx, kgo.TryCommit) != nil {
							return
						}
						committed++
					}
				})

				time.Sleep(2 * time.Second)
				if result, err := f.adm.DeleteTopic(f.t.Context(), deleted); err != nil || result.ErrMessage != "" {
					f.t.Errorf("the deletion has the error %v and the message %q", err, result.ErrMessage)
				}
				f.stopApplications()
				f.bucket.heal()
				restored := f.restore(deleted, protocol.RestoreTopicsRequest{})
				got := map[string]int{"input": restored.offset, "credits": restored.last()}[deleted]
				if got != committed || committed == 0 {
					f.t.Errorf("%d transactions were committed, and the restored topic has %d", committed, got)
				}
			})
		})
	}
}
