package replica

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestMissingPartitionDirectory starts a broker without a partition's directory. If the log had records in the
// previous run, it is recreated only when that cannot lose data.
func TestMissingPartitionDirectory(t *testing.T) {
	all, other := []int32{self, 2}, []int32{2}
	byHand := func(fs vfs.FS) error { return fs.RemoveAll("/logs/t-0") }
	for _, tt := range []struct {
		name     string
		replicas []int32
		records  int
		remove   func(vfs.FS) error
		isr      []int32
		want     Fault
	}{
		{"records were removed", all, 3, byHand, []int32{self}, FaultLost},
		{"all replicas are in sync", all, 3, byHand, all, FaultLost},
		{"another replica has all records", all, 3, byHand, other, FaultNone},
		{"this was the only replica", []int32{self}, 3, byHand, []int32{self}, FaultLost},
		{"there were no records", all, 0, byHand, []int32{self}, FaultNone},
		{"an earlier version deleted another topic of the name", all, 3, func(fs vfs.FS) error {
			return errors.Join(fs.Remove("/logs/jocko-log-inventory"),
				fs.Rename("/logs/t-0", "/logs/t-0.0123456789abcdef0123456789abcdef-delete"))
		}, []int32{self}, FaultNone},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fs := vfs.NewVolatile()
			f := newFixture(t, fixtureOptions{fs: fs})
			f.createOn("t", 1, tt.replicas, self)
			p := f.partition("t", 0)
			if tt.records > 0 {
				_, err := f.append(p, tt.records, 10, false)
				mustDo(t, err)
			}
			f.shutdown()
			mustDo(t, tt.remove(fs))

			g := newFixture(t, fixtureOptions{fs: fs})
			c := f.change(p)
			c.Isr, c.Leader = tt.isr, tt.isr[0]
			image, _, err := f.image.Apply([]metadata.Record{c})
			mustDo(t, err)
			g.image = image
			g.replicas.Apply(nil, image, metadata.Diff(metadata.Empty(), image))
			mustDo(t, g.replicas.FinishStartup(t.Context()))
			q := g.partition("t", 0)
			if fault := q.Fault(); fault != tt.want || (q.Log() == nil) != (tt.want == FaultLost) {
				t.Fatalf("fault %d, want %d, log %v", fault, tt.want, q.Log())
			}
			if tt.want == FaultNone {
				return
			}
			g.lead(q, self)
			if _, err := g.append(q, 1, 10, false); protocol.CodeOf(err) != int16(protocol.ErrKafkaStorageError) {
				t.Errorf("append returned %v", err)
			}
			if len(tt.replicas) == 1 {
				return
			}
			c = g.change(q)
			c.Isr, c.Leader = other, 2
			g.apply(c)
			if q.Fault() != FaultNone || q.Log() == nil {
				t.Error("replica is not restored from the elected leader: still faulty or without a log")
			}
		})
	}
}

// TestRecreatedTopicIsNotLost starts a broker that has missed the recreation of a topic, with and without the directory of
// the deleted one.
func TestRecreatedTopicIsNotLost(t *testing.T) {
	for _, removed := range []bool{false, true} {
		fs := vfs.NewVolatile()
		f := newFixture(t, fixtureOptions{fs: fs})
		f.createOn("t", 1, []int32{self}, self)
		_, err := f.append(f.partition("t", 0), 3, 10, false)
		mustDo(t, err)
		f.shutdown()
		if removed {
			mustDo(t, fs.RemoveAll("/logs/t-0"))
		}
		id := f.image.Topic("t").ID
		_, created := f.topicRecords("t", 1, []int32{self}, self)
		image, _, err := f.image.Apply(append([]metadata.Record{&protocol.RemoveTopicRecord{TopicId: id}}, created...))
		mustDo(t, err)

		g := newFixture(t, fixtureOptions{fs: fs})
		g.image = image
		g.replicas.Apply(nil, image, metadata.Diff(metadata.Empty(), image))
		mustDo(t, g.replicas.FinishStartup(t.Context()))
		if p := g.partition("t", 0); p.Fault() != FaultNone || p.Log() == nil {
			t.Errorf("removed=%v: got fault %d and log %v", removed, p.Fault(), p.Log())
		}
	}
}
