package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Since the backup, other leaders have written in epochs that the restored metadata would assign again. All replicas
// must follow, no record may be lost, and no epoch may be reused.
func TestMetadataRestoredFromAnOlderCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, nil)
		if _, err := kadm.NewClient(s.client()).CreateTopic(testContext(t), 1, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		inSync := func(p *metadata.Partition) bool { return len(p.ISR) == 3 && p.Leader >= 0 }
		produce(t, s.client(), "t", 0, 10)
		before := s.awaitPartition(0, "t", 0, "in sync", inSync)
		copies := make([]*vfs.Mem, len(s.disks))
		for i, d := range s.disks {
			copies[i] = d.Crash(vfs.Written, 0)
		}
		for i := range s.nodes { // new leaders
			if err := s.nodes[i].Stop(); err != nil {
				t.Error(err)
			}
			produce(t, s.client(), "t", 10+i, 11+i)
			s.start(i)
			s.ready(i)
			s.awaitPartition(i, "t", 0, "in sync", inSync)
		}
		later := s.awaitPartition(0, "t", 0, "in sync", inSync)
		for i := range s.nodes {
			s.kill(i, vfs.Written, 0)
			replaceTree(t, s.disks[i], copies[i], "/data/"+raft.DirName)
		}
		for i := range s.nodes {
			s.start(i)
		}
		for i := range s.nodes {
			s.ready(i)
		}
		produce(t, s.client(), "t", 13, 20)
		after := s.awaitPartition(0, "t", 0, "in sync", inSync)
		t.Logf("leader epochs: %d in the backup, %d in the logs, %d after the restore", before.LeaderEpoch, later.LeaderEpoch,
			after.LeaderEpoch)
		if after.LeaderEpoch <= later.LeaderEpoch {
			t.Error("a leader epoch was reused")
		}
		consume(t, s.nodes[s.indexOf(after.Leader)], "t", 20)
	})
}

// A repair reads quarantined logs, so they must not enter another generation. A quarantined metadata log may.
func TestQuarantinedLogsKeepTheirGeneration(t *testing.T) {
	for name, want := range map[string]bool{"t": true, raft.DirName: false} {
		mem := vfs.NewMem()
		if err := mem.MkdirAll("/data/" + name); err != nil {
			t.Fatal(err)
		}
		if _, err := commitlog.QuarantinePath(mem, "/data/"+name); err != nil {
			t.Fatal(err)
		}
		contents, err := commitlog.InspectDir(mem, "/data")
		if got := mayHoldRecords(contents); err != nil || got != want {
			t.Errorf("%s: got %t and error %v, want %t", name, got, err, want)
		}
	}
}

// A node that has not caught up with the cluster cannot know whether its logs are from a discarded history.
func TestNoRepairSourceBeforeRegistration(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, nil)
		read := func() error {
			n := s.nodes[0]
			_, err := n.transport.Call(testContext(t), n.store.Self(), &protocol.ReadExtentsRequest{Topic: "t", EndOffset: 1})
			return err
		}
		for i := range s.nodes {
			s.kill(i, vfs.Written, 0)
		}
		s.start(0)
		synctest.Wait()
		if err := read(); !errors.Is(err, protocol.ErrBrokerNotAvailable) {
			t.Errorf("without a quorum: got error %v, want BROKER_NOT_AVAILABLE", err)
		}
		s.start(1)
		s.start(2)
		for i := range s.nodes {
			s.ready(i)
		}
		if err := read(); err != nil {
			t.Errorf("after registration: %v", err)
		}
	})
}

// The error names the directory to quarantine if the other nodes can restore it.
func TestMetadataLogErrorSuggestsRecovery(t *testing.T) {
	for err, wantHint := range map[error]bool{
		raft.ErrAppliedConflict: true, raft.ErrCorrupt: true, raft.ErrUnsupportedFormat: false,
	} {
		got := metadataLogError(fmt.Errorf("entry 7: %w", err), "/data/__raft", false)
		if !errors.Is(got, err) || strings.Contains(got.Error(), "quarantine /data/__raft with") != wantHint {
			t.Errorf("%v", got)
		}
	}
}

// replaceTree replaces a directory with its copy from another file system.
func replaceTree(t *testing.T, to, from vfs.FS, dir string) {
	t.Helper()
	if err := to.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	copyTree(t, to, from, dir)
}

func copyTree(t *testing.T, to, from vfs.FS, dir string) {
	t.Helper()
	entries, err := from.ReadDir(dir)
	if err == nil {
		err = to.MkdirAll(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name)
		if e.IsDir {
			copyTree(t, to, from, path)
			continue
		}
		b, err := vfs.ReadFile(from, path)
		if err == nil {
			err = vfs.WriteAtomic(to, path, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
