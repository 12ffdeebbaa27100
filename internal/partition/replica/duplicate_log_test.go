package replica

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// TestDuplicateLogResolvedByAssignment checks that of two copies of a log, the one in the assigned directory wins
// even if it is shorter.
func TestDuplicateLogResolvedByAssignment(t *testing.T) {
	for _, test := range []struct {
		name     string
		assigned func(ids map[string]protocol.UUID) []protocol.UUID
		end      int64
	}{
		{"shorter log", func(ids map[string]protocol.UUID) []protocol.UUID {
			return []protocol.UUID{ids["/a"], ids["/b"]}
		}, 2},
		{"longer log", func(ids map[string]protocol.UUID) []protocol.UUID {
			return []protocol.UUID{ids["/b"], ids["/a"]}
		}, 5},
		{"none", func(map[string]protocol.UUID) []protocol.UUID { return nil }, 5},
	} {
		t.Run(test.name, func(t *testing.T) {
			fs, ids := vfs.NewVolatile(), map[string]protocol.UUID{}
			topic := protocol.UUID{7}
			for dir, n := range map[string]int{"/a": 5, "/b": 2} {
				f := newFixture(t, fixtureOptions{fs: fs, paths: []string{dir}})
				log, err := f.dirs.Create(commitlog.TP{Topic: "t"}, topic,
					commitlog.DefaultLogConfig())
				if err == nil {
					_, err = log.AppendLeader(batchOf(n, 10), 0, commitlog.AppendOptions{})
				}
				if err != nil {
					t.Fatal(err)
				}
				ids[dir] = log.DirID()
				f.shutdown()
			}
			f := newFixture(t, fixtureOptions{fs: fs, paths: []string{"/a", "/b"}, assigns: true})
			f.apply(&protocol.TopicRecord{Name: "t", TopicId: topic}, &protocol.PartitionRecord{
				TopicId: topic, Replicas: []int32{2, self}, Isr: []int32{self}, Leader: self,
				Directories: test.assigned(ids),
			})
			p, err := f.replicas.ByID(metadata.TopicID(topic), 0)
			if err != nil {
				t.Fatal(err)
			}
			if end := int64(p.Log().End()); end != test.end {
				t.Errorf("log end offset in %s: got %d, want %d", p.Log().Dir(), end, test.end)
			}
		})
	}
}
