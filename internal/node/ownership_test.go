package node

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// disk is an in-memory file system that outlives a node.
type disk struct {
	t *testing.T
	*vfs.Mem
}

func newDisk(t *testing.T) disk { return disk{t, vfs.NewMem()} }

// populate starts a node, writes five records to partition t-0, and stops it.
func (d disk) populate(cfg config.Map) {
	d.t.Helper()
	n := run(d.t, Env{FS: d.Mem}, cfg)
	cl := client(d.t, n)
	produce(d.t, cl, "t", 0, 5)
	cl.Close()
	if err := n.Stop(); err != nil {
		d.t.Fatal(err)
	}
}

// expectStart checks that a node starts and has the records of populate.
func (d disk) expectStart(cfg config.Map) {
	d.t.Helper()
	n := run(d.t, Env{FS: d.Mem}, cfg)
	consume(d.t, n, "t", 5)
	if err := n.Stop(); err != nil {
		d.t.Error(err)
	}
}

// expectStartFailure checks that startup fails without writing, with an error that contains all substrings.
func (d disk) expectStartFailure(cfg config.Map, substrings ...string) {
	d.t.Helper()
	ops := d.Ops()
	err := launch(d.t, Env{FS: d.Mem}, cfg).awaitStartFailure(d.t)
	for _, w := range append(substrings, "docs/") {
		if !strings.Contains(err.Error(), w) {
			d.t.Errorf("%v: %v, without %q", cfg, err, w)
		}
	}
	if d.Ops() != ops {
		d.t.Errorf("%v: the failed start wrote to disk", cfg)
	}
}

func (d disk) write(name, data string) {
	d.t.Helper()
	err := d.MkdirAll(filepath.Dir(name))
	if err == nil {
		err = vfs.WriteAtomic(d.Mem, name, []byte(data))
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d disk) move(from, to string) {
	d.t.Helper()
	err := d.MkdirAll(filepath.Dir(to))
	if err == nil {
		err = d.Rename(from, to)
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d disk) remove(name string) {
	d.t.Helper()
	if err := d.RemoveAll(name); err != nil {
		d.t.Fatal(err)
	}
}

func (d disk) exists(name string) bool {
	_, err := d.Stat(name)
	return err == nil
}

// The metadata log is separate from the log dirs, and each is lost in turn.
func TestMetadataLogDir(t *testing.T) {
	cfg := config.Map{"log.dirs": "/a,/b", "metadata.log.dir": "/m"}
	d := newDisk(t)
	d.populate(cfg)
	if !d.exists("/m/__raft/segments") || d.exists("/a/__raft") || d.exists("/b/__raft") {
		t.Fatal("the metadata log is not in metadata.log.dir")
	}
	d.expectStart(cfg)
	with, without := "/a", "/b"
	if d.exists("/b/t-0") {
		with, without = without, with
	}
	t.Run("the first log dir is lost", func(t *testing.T) {
		d := disk{t, d.Crash(vfs.Written, 0)}
		cfg := config.Map{"log.dirs": without + "," + with, "metadata.log.dir": "/m"}
		d.remove(without)
		d.expectStart(cfg)
		d.expectStart(cfg)
	})
	t.Run("the metadata log is lost", func(t *testing.T) {
		d := disk{t, d.Crash(vfs.Written, 0)}
		d.move("/m", "/backup")
		d.expectStartFailure(cfg, "no metadata log in /m/__raft", "partitions, such as", "Restore /m/__raft")
		d.move("/backup", "/m")
		d.expectStart(cfg)
	})
	t.Run("the key is lost", func(t *testing.T) {
		d := disk{t, d.Crash(vfs.Written, 0)}
		d.expectStartFailure(config.Map{"log.dirs": "/a,/b"}, "no metadata log in /a/__raft",
			"Restore /a/__raft, or set metadata.log.dir")
		d.expectStart(cfg)
	})
	t.Run("the log moves with the key", func(t *testing.T) {
		d := disk{t, d.Crash(vfs.Written, 0)}
		d.move("/m/__raft", "/elsewhere/__raft")
		d.expectStart(config.Map{"log.dirs": "/a,/b", "metadata.log.dir": "/elsewhere"})
	})
}

// Adding metadata.log.dir or reordering log.dirs makes the node look for the metadata log in the wrong place.
func TestMetadataLogInWrongDirectory(t *testing.T) {
	d := newDisk(t)
	d.populate(config.Map{"log.dirs": "/a,/b"})
	want := "there is one in /a/__raft: set metadata.log.dir=/a"
	d.expectStartFailure(config.Map{"log.dirs": "/a,/b", "metadata.log.dir": "/m"}, want)
	d.expectStartFailure(config.Map{"log.dirs": "/b,/a"}, want)
	d.expectStart(config.Map{"log.dirs": "/b,/a", "metadata.log.dir": "/a"})
}

// Earlier versions identified the Raft server by the first log dir, wherever the metadata log was.
func TestLegacyServerIDFromFirstLogDir(t *testing.T) {
	for _, metadata := range []string{"/m", "/b"} {
		cfg := config.Map{"log.dirs": "/a,/b", "metadata.log.dir": metadata}
		d := newDisk(t)
		d.populate(config.Map{"log.dirs": "/a,/b"}) // bootstraps with the directory ID of /a
		d.move("/a/__raft", metadata+"/__raft")
		d.expectStart(cfg)
		if d.exists("/b/t-0") {
			d.remove("/a")
			d.expectStart(cfg)
		}
	}
}

func TestAddedLogDirIsNoUncleanShutdown(t *testing.T) {
	d := newDisk(t)
	d.populate(config.Map{"log.dirs": "/a"})
	n := run(t, Env{FS: d.Mem}, config.Map{"log.dirs": "/a,/b"})
	if !n.Report().Clean {
		t.Error("the report claims a recovery")
	}
}

// The node starts repeatedly without the log dir that holds a partition. The partition stays offline and is not
// recreated, and its records return with the directory.
func TestMissingLogDir(t *testing.T) {
	d := newDisk(t)
	cfg := config.Map{"log.dirs": "/a,/b", "metadata.log.dir": "/m"}
	d.populate(cfg)
	with, without := "/a", "/b"
	if d.exists("/b/t-0") {
		with, without = "/b", "/a"
	}
	d.move(with, "/unmounted")
	unmounted := func(cfg config.Map) {
		t.Helper()
		n := run(t, Env{FS: d.Mem}, cfg)
		cl := client(t, n)
		defer cl.Close()
		topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "t")
		if p := topics["t"].Partitions[0]; err != nil || p.Leader != -1 ||
			!slices.Equal(p.OfflineReplicas, []int32{1}) {
			t.Errorf("%v: got partition %+v, error %v; want replica 1 offline", cfg, p, err)
		}
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{
			Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1}},
		}}
		resp, err := req.RequestWith(t.Context(), cl.Broker(1))
		if err != nil ||
			resp.Topics[0].Partitions[0].ErrorCode != kerr.KafkaStorageError.Code {
			t.Errorf("%v: ListOffsets: got %+v, %v; want KafkaStorageError", cfg, resp, err)
		}
		if d.exists(without + "/t-0") {
			t.Errorf("%v: the partition was recreated", cfg)
		}
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	}
	for range 2 {
		unmounted(config.Map{"log.dirs": without, "metadata.log.dir": "/m"})
		unmounted(cfg) // an empty mount point
	}
	d.remove(with)
	d.move("/unmounted", with)
	d.expectStart(cfg)
}

// The node loses its metadata log and other files.
func TestPartitionsWithoutMetadata(t *testing.T) {
	for name, c := range map[string]struct {
		lose       []string
		substrings []string
	}{
		"the metadata log": {[]string{"/data/__raft"}, []string{
			"holds", "partitions",
			"Restore /data/__raft",
		}},
		"metadata log and meta.properties": {
			[]string{"/data/__raft", "/data/meta.properties"},
			[]string{"holds", "partitions"},
		},
		"metadata log and partitions": {
			[]string{"/data/__raft", "/data/t-0"},
			[]string{"belongs to cluster"},
		},
		"only meta.properties": {
			[]string{"/data/meta.properties"},
			[]string{"but has no meta.properties"},
		},
		"metadata log segments": {
			[]string{"/data/__raft/segments"},
			[]string{"corrupt", "/data/__raft/segments is missing"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			d.populate(nil)
			for _, file := range c.lose {
				d.remove(file)
			}
			d.expectStartFailure(nil, c.substrings...)
		})
	}
}

// A corrupt term and vote file fails the start before anything is written.
func TestCorruptVotesFile(t *testing.T) {
	for name, bytes := range map[string][]byte{
		"overwritten": make([]byte, 8192),
		"empty":       {}, "missing": nil,
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			d.populate(nil)
			d.remove("/data/__raft/votes")
			if bytes != nil {
				d.write("/data/__raft/votes", string(bytes))
			}
			d.expectStartFailure(nil, "corrupt", "/data/__raft/votes")
		})
	}
}

// kafkaMeta is what Apache Kafka writes into each of its directories.
const kafkaMeta = "#\n#Tue Dec 01 02:00:00 UTC 2026\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\ndirectory.id=ZUDE4yzYTTGfyvVMYrCnNg\nnode.id=1\nversion=1\n"

// The directories of various Kafka releases are rejected, alone and next to Jocko's own.
func TestKafkaDirectoriesAreRejected(t *testing.T) {
	segment := "/00000000000000000000.log"
	for name, c := range map[string]struct {
		files      map[string]string
		substrings []string
	}{
		"KRaft": {map[string]string{
			"meta.properties": kafkaMeta, "__cluster_metadata-0" + segment: "x",
			"orders-0" + segment: "x",
		}, []string{"Apache Kafka directory (it contains __cluster_metadata-0)"}},
		"formatted": {map[string]string{
			"meta.properties":      kafkaMeta,
			"bootstrap.checkpoint": "x",
		}, []string{"it contains bootstrap.checkpoint"}},
		"a further log dir": {map[string]string{
			"meta.properties":    kafkaMeta,
			"orders-0" + segment: "x",
		}, []string{"docs/manual/migrate.md"}},
		"an empty log dir": {
			map[string]string{"meta.properties": kafkaMeta},
			[]string{"belongs to cluster AAAAAAAAAAAAAAAAAAAAAQ", "docs/manual/migrate.md"},
		},
		"ZooKeeper mode": {map[string]string{
			"meta.properties":    "#\nversion=0\nbroker.id=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\n",
			"orders-0" + segment: "x",
		}, []string{"Apache Kafka directory (it contains meta.properties of version 0)"}},
		"ZooKeeper mode, empty": {map[string]string{"meta.properties": "#\nversion=0\nbroker.id=1\n"}, []string{"of version 0"}},
		"copied partition directories": {
			map[string]string{"orders-0" + segment: "x"},
			[]string{"docs/manual/migrate.md"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			for file, data := range c.files {
				d.write(filepath.Join("/kafka", file), data)
			}
			d.expectStartFailure(config.Map{"log.dirs": "/kafka"}, c.substrings...)
			d.expectStartFailure(config.Map{"log.dirs": "/data,/kafka"}, c.substrings...)
			d.expectStartFailure(config.Map{"metadata.log.dir": "/kafka"}, c.substrings...)
		})
		t.Run(name+", added to our own", func(t *testing.T) {
			d := newDisk(t)
			d.populate(nil)
			for file, data := range c.files {
				d.write(filepath.Join("/kafka", file), data)
			}
			d.expectStartFailure(config.Map{"log.dirs": "/data,/kafka"}, "/kafka")
			d.expectStart(nil)
		})
	}
}

// A Kafka directory that an earlier version adopted has Jocko's metadata log for the same cluster.
func TestAdoptedKafkaDirectory(t *testing.T) {
	d := newDisk(t)
	d.populate(nil)
	d.write("/data/bootstrap.checkpoint", "x")
	d.expectStart(nil)
}

// Each of these files fails the start before anything is written.
func TestNewerFileVersionsAreRejected(t *testing.T) {
	for file, data := range map[string]string{
		"meta.properties":                  strings.Replace(kafkaMeta, "version=1", "version=2", 1),
		"recovery-point-offset-checkpoint": "1\n0\n",
		"replication-offset-checkpoint":    "1\n0\n",
		"log-start-offset-checkpoint":      "2\n{}\n",
		"cleaner-offset-checkpoint":        "1\n",
	} {
		d := newDisk(t)
		d.populate(nil)
		d.write("/data/"+file, data)
		d.expectStartFailure(nil, file, "version")
	}
}

// Only the affected partition is offline, and its file is left unchanged.
func TestNewerPartitionVersionIsOffline(t *testing.T) {
	d := newDisk(t)
	d.populate(nil)
	const file, data = "/data/t-0/partition.metadata", "version: 1\ntopic: t\n"
	d.write(file, data)
	n := run(t, Env{FS: d.Mem}, nil)
	if log := n.dirs.Get(commitlog.TP{Topic: "t"}); log == nil || log.Err() == nil ||
		!strings.Contains(log.Err().Error(), "version 1") {
		t.Error("log did not fail with an error about version 1")
	}
	if err := n.Stop(); err != nil {
		t.Error(err)
	}
	if b, err := vfs.ReadFile(d.Mem, file); err != nil || string(b) != data {
		t.Errorf("%s is %q now, %v", file, b, err)
	}
}

// The directory belongs to another node or another cluster.
func TestForeignDirectoryIsRejected(t *testing.T) {
	d := newDisk(t)
	d.populate(nil)
	d.expectStartFailure(config.Map{"node.id": "2"},
		"belongs to node 1 according to its meta.properties, but this is node 2")
	d.populate(config.Map{"log.dirs": "/other"})
	d.expectStartFailure(config.Map{"log.dirs": "/data,/other"}, "/other belongs to cluster")
}

// The audit log is usually on the same volume as the rejected directory.
func TestRejectedStartCreatesNoAuditLog(t *testing.T) {
	d := newDisk(t)
	d.populate(nil)
	dir := filepath.Join(t.TempDir(), "audit")
	d.expectStartFailure(config.Map{"node.id": "2", "audit.log.file": filepath.Join(dir, "audit.log")}, "belongs to node 1")
	if _, err := os.Stat(dir); err == nil {
		t.Error("the failed start created the audit log")
	}
}

// proposeRecord appends a record to the metadata log, as a later version might have.
func (d disk) proposeRecord(r metadata.Record) {
	d.t.Helper()
	n := run(d.t, Env{FS: d.Mem}, nil)
	ctx := testContext(d.t)
	if err := n.raft.Barrier(ctx); err != nil {
		d.t.Fatal(err)
	}
	_, _ = n.raft.Propose(ctx, []metadata.Record{r})
	_ = n.Stop()
}

// A node does not restart on a metadata log with unsupported records.
func TestNewerMetadataIsRejected(t *testing.T) {
	for name, c := range map[string]struct {
		record     metadata.Record
		substrings string
	}{
		"unknown feature": {&protocol.FeatureLevelRecord{
			Name:         "tiers.version",
			FeatureLevel: 1,
		}, "tiers.version at level 1, which this version does not support"},
		"unsupported feature level": {&protocol.FeatureLevelRecord{
			Name:         "metadata.version",
			FeatureLevel: 99,
		}, "metadata.version at level 99, but this version supports levels up to"},
		"an unsupported record": {
			&protocol.ClearElrRecord{},
			"written by a newer version",
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			d.populate(nil)
			d.proposeRecord(c.record)
			ops := d.Ops()
			err := launch(t, Env{FS: d.Mem}, nil).awaitStartFailure(t)
			if !strings.Contains(err.Error(), c.substrings) {
				t.Error(err)
			}
			if d.Ops() != ops {
				t.Error("the failed start wrote to disk")
			}
		})
	}
}

// A running node stops when it applies an unsupported record.
func TestRunningNodeStopsAtUnsupportedRecord(t *testing.T) {
	n := run(t, Env{}, nil)
	ctx := testContext(t)
	if err := n.raft.Barrier(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := n.raft.Propose(ctx,
		[]metadata.Record{&protocol.ClearElrRecord{}}); err == nil {
		t.Error("the record was accepted")
	}
	select {
	case <-n.Done():
		if err := n.Wait(); err == nil || !strings.Contains(err.Error(), "written by a newer version") {
			t.Error(err)
		}
	case <-time.After(testTimeout):
		t.Error("the node is still running")
	}
}
