package group

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// commitManyOffsets commits the given number of offsets, size per group.
func commitManyOffsets(r *rig, offsets, size int) {
	for done := 0; done < offsets; done += size {
		rq := &CommitRequest{Group: fmt.Sprintf("g%d", done/size), Epoch: -1, RetentionMs: -1}
		for p := range size {
			rq.Offsets = append(rq.Offsets, Commit{
				Topic: "x", TopicID: topicID("x"),
				Partition: int32(p), Offset: 1, LeaderEpoch: -1,
			})
		}
		if _, err := r.c.CommitOffsets(context.Background(), Client{}, rq); err != nil {
			r.t.Fatal(err)
		}
	}
}

// countOffsets returns the number of offsets that can be fetched.
func countOffsets(r *rig, groups int) (n int) {
	for g := range groups {
		offsets, err := r.c.FetchOffsets(context.Background(),
			&FetchRequest{Group: fmt.Sprintf("g%d", g), Epoch: -1})
		if err != nil {
			r.t.Fatal(err)
		}
		n += len(offsets)
	}
	return n
}

// A mass deletion of offsets, by expiry or topic deletion and in one group or many, is split into bounded steps.
func TestSweepsAreBounded(t *testing.T) {
	sweeps := map[string]func(*rig){
		"expired": func(r *rig) { time.Sleep(62 * time.Second) },
		"deleted topic": func(r *rig) {
			r.apply(&protocol.RemoveTopicRecord{TopicId: topicID("x")})
			time.Sleep(time.Second)
		},
	}
	const offsets = 4500
	for name, sweep := range sweeps {
		for _, size := range []int{1, 100, offsets} {
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRig(t)
					defer func() { r.stop() }()
					r.config = map[string]string{
						"offsets.retention.minutes":           "1",
						"offsets.retention.check.interval.ms": "1000",
					}
					r.run("restart")
					r.run("topic x 1")
					commitManyOffsets(r, offsets, size)
					before := len(r.log.Batches())
					sweep(r)
					synctest.Wait()
					if n := countOffsets(r, offsets/size); n > 0 {
						t.Errorf("got %d remaining offsets, want 0", n)
					}
					sizes := batchSizes(r.log.Batches()[before:])
					if len(sizes) < 5 || slices.Max(sizes) > maxSweepRecords+10 {
						t.Errorf("got batch sizes %v, want at least 5 batches, none above maxSweepRecords+10", sizes)
					}
					if name == "expired" && r.state(r.c, "") != "nothing" {
						t.Error("expired groups were not deleted")
					}
				})
			})
		}
	}
}

func batchSizes(batches []record.Batch) (sizes []int) {
	for _, b := range batches {
		sizes = append(sizes, int(b.Count()))
	}
	return sizes
}

// slowLog is a log whose reads block until gate is closed.
type slowLog struct {
	coordinator.Log
	gate chan struct{}
}

func (l slowLog) ReadInternal(buf []byte, from record.Offset) ([]byte, record.Offset, error) {
	<-l.gate
	return l.Log.ReadInternal(buf, from)
}

// A deleted topic's offsets are purged even if the shard is loading, an append fails, or the log rejects writes.
func TestDeletedTopicOffsetsArePurgedEventually(t *testing.T) {
	scenarios := map[string]func(r *rig, deletion func()){
		"loading": func(r *rig, deletion func()) {
			r.stop()
			gate := make(chan struct{})
			r.wrap = func(l coordinator.Log) coordinator.Log { return slowLog{l, gate} }
			r.start()
			deletion()
			synctest.Wait()
			close(gate)
		},
		"failing": func(r *rig, deletion func()) {
			failed := r.log.Appends() + 2
			r.log.SetFail(func(n int, _ record.Batch) error {
				if n == failed {
					return protocol.ErrKafkaStorageError
				}
				return nil
			})
			deletion()
		},
		"rejected": func(r *rig, deletion func()) {
			r.log.SetWritableError(protocol.ErrNotEnoughReplicas)
			deletion()
			time.Sleep(5 * time.Second)
			r.log.SetWritableError(nil)
		},
	}
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				defer func() { r.stop() }()
				r.run("topic x 1")
				r.run("topic y 1")
				commitManyOffsets(r, 2500, 2500)
				r.run("commit g0 y:0=7")
				scenario(r, func() { r.apply(&protocol.RemoveTopicRecord{TopicId: topicID("x")}) })
				time.Sleep(3 * time.Second)
				synctest.Wait()
				got, err := r.c.FetchOffsets(context.Background(), &FetchRequest{
					Group: "g0",
					Epoch: -1,
				})
				if err != nil || len(got) != 1 || got[0].Topic != "y" || got[0].Offset != 7 {
					t.Errorf("got %d remaining offsets (error %v), want only offset 7 of topic y", len(got), err)
				}
				if n := len(r.c.options.deleted.pending(0)); n > 0 {
					t.Errorf("%d deleted topics are still pending", n)
				}
			})
		})
	}
}

// Other requests are served between the steps of a sweep.
func TestSweepDoesNotBlockRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		defer func() { r.stop() }()
		r.run("topic x 1")
		commitManyOffsets(r, 4500, 100)
		appends := r.log.Appends()
		r.apply(&protocol.RemoveTopicRecord{TopicId: topicID("x")})
		time.Sleep(sweepStepDelay + sweepStepDelay/2)
		r.run("commit h x:0=1")
		if n := r.log.Appends() - appends; n < 2 || n > 3 {
			t.Errorf("commit completed after %d of the sweep's five appends", n)
		}
	})
}
