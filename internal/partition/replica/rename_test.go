package replica

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

var twoDirs = []string{"/a", "/b"}

// restart reopens the log directories, and applies the metadata together with the records that the broker has missed.
func (f *fixture) restart(missed ...metadata.Record) *fixture {
	f.Helper()
	f.shutdown()
	image, _, err := f.image.Apply(missed)
	mustDo(f, err)
	g := newFixture(f.TB, fixtureOptions{fs: f.fs, paths: f.paths})
	g.image, g.topics = image, f.topics
	g.replicas.Apply(nil, image, metadata.Diff(metadata.Empty(), image))
	mustDo(f, g.replicas.FinishStartup(f.Context()))
	return g
}

// leaveUnidentifiedLog creates the directory t-0 as a power failure may leave it, and returns a restarted broker that has no such topic.
func leaveUnidentifiedLog(t *testing.T, records int) *fixture {
	f := newFixture(t, fixtureOptions{})
	log, err := f.dirs.Create(commitlog.TP{Topic: "t"}, protocol.UUID{9}, commitlog.DefaultLogConfig())
	mustDo(t, err)
	if records > 0 {
		_, err = log.AppendLeader(batchOf(records, 10), 0, commitlog.AppendOptions{})
		mustDo(t, err)
	}
	f.shutdown()
	mustDo(t, f.fs.Remove("/logs/t-0/partition.metadata"))
	return f.restart()
}

func (f *fixture) expectEnd(topic string, want int) {
	f.Helper()
	if log := f.partition(topic, 0).Log(); log == nil || int(log.End()) != want {
		_, end := f.partition(topic, 0).Bounds()
		f.Errorf("%s ends at %d, and has a log: %v; want %d", topic, end, log != nil, want)
	}
}

func TestShownTopicKeepsItsLogBesideAnUnidentifiedOne(t *testing.T) {
	for _, missesRename := range []bool{false, true} {
		f := leaveUnidentifiedLog(t, 0)
		id, records := f.topicRecords("t", 1, []int32{self}, self)
		records[0] = &protocol.TopicRecord{Name: metadata.HiddenName("t", id), TopicId: id}
		f.apply(append(records, &protocol.HiddenTopicRecord{TopicId: id, State: protocol.HiddenReplacement, Name: "t"})...)
		_, err := f.partition(metadata.HiddenName("t", id), 0).Log().AppendLeader(batchOf(3, 10), 0, commitlog.AppendOptions{})
		mustDo(t, err)

		show := &protocol.HiddenTopicRecord{TopicId: id, State: protocol.HiddenNone, Name: "t"}
		if missesRename {
			f = f.restart(show)
		} else {
			f.apply(show)
		}
		f.expectEnd("t", 3)
		if quarantined := f.dirs.Quarantined("/logs"); len(quarantined) > 0 {
			t.Errorf("a directory without records was quarantined: %v", quarantined)
		}
	}
}

func TestNewTopicDoesNotServeAnUnidentifiedLog(t *testing.T) {
	f := leaveUnidentifiedLog(t, 5)
	f.create("t", 1)
	f.expectEnd("t", 0)
	if quarantined := f.dirs.Quarantined("/logs"); len(quarantined) != 1 {
		t.Errorf("got the quarantined directories %v, want the one with the records", quarantined)
	}
}

func TestExistingTopicClaimsItsUnidentifiedLog(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	id := f.create("t", 1)
	f.mustAppend(f.partition("t", 0), 3, 10)
	for _, name := range []string{"t", metadata.HiddenName("t", id)} {
		f.shutdown()
		mustDo(t, f.fs.Remove("/logs/"+name+"-0/partition.metadata"))
		f = f.restart()
		f.expectEnd(name, 3)
		f.apply(&protocol.HiddenTopicRecord{TopicId: id, State: protocol.HiddenDeleted, Name: "t"})
	}
}

func TestIdentifiedLogPrecedesOneInAnotherDirectory(t *testing.T) {
	for i, dir := range twoDirs {
		f := newFixture(t, fixtureOptions{fs: vfs.NewVolatile(), paths: []string{dir}})
		f.create("t", 1)
		f.mustAppend(f.partition("t", 0), 3, 10)
		f.paths = twoDirs
		f = f.restart()
		f.shutdown()
		mustDo(t, f.fs.MkdirAll(twoDirs[1-i]+"/t-0"))
		f.restart().expectEnd("t", 3)
	}
}
