package upgrade_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// These tests cover format 1 of the bucket, with two fixtures that are named after the commits whose code wrote them.
const (
	// unindexedFixture has jocko.version 7. Its objects have no indexes, and its BackupRecord has the first layout.
	unindexedFixture = "testdata/064a7c8c"

	// tieredFixture has jocko.version 8, and these topics besides the usual ones:
	//
	//   - ledger is tiered. Its records are dated one day apart from 2020-01-01 on. Offsets 0 to 10 are evicted, and have transactions
	//     that span their four objects. Two transactions are open in the fifth object, and only the local log has their markers.
	//   - ledger-resumed is half restored. The listing is from after the same commit had finished that restore, on a copy.
	//   - broken and broken-tiered are marked as lacking an object, which has since been put back.
	//   - excluded has backup.enable=false, and removed was deleted after some checkpoints.
	//
	// Its directory has all metadata in the log. Its offline backup is of the same node, with all metadata in a snapshot.
	tieredFixture = "testdata/b2e9ed5e"
)

// An earlierFixture is an extracted fixture with a bucket.
type earlierFixture struct {
	t              *testing.T
	dir, bucketDir string
	store          bucket.Store
	listing        string
}

func extractFixture(t *testing.T, name string) *earlierFixture {
	f := &earlierFixture{t: t, dir: t.TempDir(), bucketDir: t.TempDir()}
	must(t, errors.Join(extract(name+".tar.gz", f.dir), extract(name+bucketSuffix, f.bucketDir)))
	listing, err := os.ReadFile(name + ".txt")
	must(t, err)
	f.listing = string(listing)
	f.store, err = bucket.Open(formatURL(f.bucketDir), bucket.Options{FS: vfs.OS()})
	must(t, err)
	t.Cleanup(func() { f.store.Close() })
	return f
}

// restoreOffline replaces the fixture's directory with a restored offline backup.
func (f *earlierFixture) restoreOffline(name string) {
	t := f.t
	saved := t.TempDir()
	must(t, extract(name+".offline.tgz", saved))
	manifest, err := backup.Read(saved)
	must(t, err)
	must(t, manifest.Verify(t.Context(), saved, new(backup.Progress)))
	f.dir = filepath.Join(t.TempDir(), "restored")
	must(t, manifest.Restore(t.Context(), saved, backup.Layout{Dirs: []string{f.dir}}, new(backup.Progress)))
}

// newestBackup returns the backup that has the bucket's last checkpoint.
func (f *earlierFixture) newestBackup() *archive.Backup {
	backups, err := archive.ListBackups(f.t.Context(), f.store)
	must(f.t, err)
	return backups[len(backups)-1]
}

func (f *earlierFixture) readCheckpoints() (checkpoints []*archive.Checkpoint) {
	for _, name := range f.newestBackup().Checkpoints {
		c, err := archive.ReadCheckpoint(f.t.Context(), f.store, name)
		must(f.t, err)
		checkpoints = append(checkpoints, c)
	}
	return checkpoints
}

// verify does what `jocko backup verify` does for a checkpoint of the newest backup, and fails the test at a missing or corrupt object.
func (f *earlierFixture) verify(c *archive.Checkpoint) {
	t := f.t
	versions, err := backup.ListVersions(t.Context(), f.newestBackup(), c, nil)
	must(t, err)
	problems, err := backup.VerifyVersions(t.Context(), f.store, versions, new(backup.Progress))
	must(t, err)
	if found := slices.Concat(problems...); len(found) > 0 {
		t.Errorf("checkpoint %d: %q", c.Name.Number, found)
	}
}

// listObjects returns the objects that a checkpoint needs for the first partition of a topic.
func (f *earlierFixture) listObjects(c *archive.Checkpoint, t *archive.Topic) []archive.Object {
	id := archive.TopicVersion{Topic: t, Checkpoint: c}.ChainID(0)
	objects, err := archive.ListObjects(f.t.Context(), f.store, id, t.Partitions[0].Chain, c.Predecessors)
	must(f.t, err)
	return objects
}

func findTopic(c *archive.Checkpoint, name string) *archive.Topic {
	return c.Topics[slices.IndexFunc(c.Topics, func(t *archive.Topic) bool { return t.Name == name })]
}

func selectLines(text, pattern string) []string {
	return regexp.MustCompile(`(?m)^(`+pattern+`).*$`).FindAllString(text, -1)
}

// wantLines waits until the lines that begin with a pattern are the same in the broker's contents as in a listing.
func (b *broker) wantLines(listing, pattern string) {
	b.t.Helper()
	want := selectLines(listing, pattern)
	if len(want) == 0 {
		b.t.Fatalf("the listing has no line for %s", pattern)
	}
	b.eventually(func() error {
		contents, err := b.describe()
		if got := selectLines(contents, pattern); !slices.Equal(got, want) {
			return fmt.Errorf("got (%v):\n%s\nwant:\n%s", err, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		return nil
	})
}

// checkpoint writes checkpoints until the backup has no problem.
func (b *broker) checkpoint() {
	b.t.Helper()
	b.eventually(func() error {
		result, err := client.SendBackupOperation[*protocol.CheckpointBackupResponse](b.ctx, b.admin, new(protocol.CheckpointBackupRequest))
		if err != nil {
			return err
		}
		status, err := client.ReadBackupStatus(b.ctx, b.admin)
		if err == nil && (len(result.Blockers) > 0 || status.State != "ok" || status.Problem != "") {
			err = fmt.Errorf("the checkpoint has the blockers %q, and the status is %+v", result.Blockers, status)
		}
		return err
	})
}

func (b *broker) restore(req *protocol.RestoreTopicsRequest) *protocol.RestoreTopicsResponse {
	b.t.Helper()
	result, err := client.SendBackupOperation[*protocol.RestoreTopicsResponse](b.ctx, b.admin, req)
	must(b.t, err)
	if len(result.Blockers) > 0 || len(result.Topics) == 0 {
		b.t.Fatalf("the restore has not begun: %+v", result)
	}
	return result
}

func TestEarlierRecordsGetTheirStates(t *testing.T) {
	want := map[string]string{
		"events": "active", "excluded": "excluded", "broken": "broken", "broken-tiered": "tiered-broken, lacks [offsets 0 to 0]",
		"ledger": "tiered", "ledger-resumed": "tiered, loading", "payments-restored": "tiered, restored",
	}
	restoreStates := map[metadata.RestoreState]string{metadata.RestoreLoading: ", loading", metadata.RestoreDone: ", restored"}
	for _, source := range []string{"log", "snapshot"} {
		t.Run(source, func(t *testing.T) {
			f := extractFixture(t, tieredFixture)
			if source == "snapshot" {
				f.restoreOffline(tieredFixture)
			}
			img := metadata.Empty()
			must(t, raft.Dump(vfs.OS(), filepath.Join(f.dir, "__raft"), func(_, _ uint64, records []metadata.Record) (err error) {
				img, _, err = img.Apply(records)
				return err
			}))

			for topic, state := range want {
				id := img.Topic(topic).ID
				progress := archive.ProgressOf(img.Archive(id, 0))
				got := progress.State.String()
				if progress.Missing != "" {
					got += fmt.Sprint(", lacks ", progress.Missing.Items())
				}
				got += restoreStates[img.RestoreState(id)]
				if got != state || img.MirroredTopic(id) != nil {
					t.Errorf("%s is %s with the mirror %v, want %s without one", topic, got, img.MirroredTopic(id), state)
				}
			}
		})
	}
}

func TestEarlierTieredChainContinues(t *testing.T) {
	f := extractFixture(t, tieredFixture)
	earlierCount := len(f.readCheckpoints())
	b := startBroker(t, f.dir, withBackup(f.bucketDir))
	b.wantContents(f.listing)
	for _, topic := range []string{"ledger", "ledger-resumed", "payments"} {
		b.evict(topic)
	}
	b.wantLines(f.listing, "record ")
	b.checkpoint()

	checkpoints := f.readCheckpoints()
	newest := checkpoints[len(checkpoints)-1]
	objects := f.listObjects(newest, findTopic(newest, "ledger"))
	const earlierObjects = 5
	index, err := objects[earlierObjects].ReadIndex(t.Context(), f.store)
	must(t, err)
	if len(index.Aborted) != 1 || index.Aborted[0].First != 11 || index.Aborted[0].Last != 15 {
		t.Errorf("the first new object has the aborted transactions %+v, want the one from offset 11 to 15", index.Aborted)
	}

	listed, err := client.SendBackupOperation[*protocol.ListBackupResponse](b.ctx, b.admin, new(protocol.ListBackupRequest))
	must(t, err)
	for _, c := range listed.Checkpoints {
		if isEarlier := c.Number <= int64(earlierCount); isEarlier && !c.IsInexact {
			t.Errorf("checkpoint %d of the earlier format is listed as exact", c.Number)
		}
	}
	if flaw := findTopic(newest, "ledger").Inexact; flaw != "" {
		t.Errorf("the new checkpoint is inexact: %s", flaw)
	}

	// Each checkpoint is the oldest one at some time, and the collector must then keep what it and the later ones need.
	for i, oldest := range checkpoints {
		f.verify(oldest)
		for _, c := range checkpoints[i:] {
			for _, topic := range c.Topics {
				if slices.Contains(oldest.Spared, topic.ID) { // The collector skips these topics.
					continue
				}
				var position *archive.Chain
				if inOldest := oldest.TopicsByID()[topic.ID.UUID]; inOldest != nil {
					position = &inOldest.Partitions[0].Chain
				}
				id := archive.TopicVersion{Topic: topic, Checkpoint: c}.ChainID(0)
				if garbage := archive.SelectGarbage(id, f.listObjects(c, topic), position, oldest.MetadataIndex); len(garbage) > 0 {
					t.Errorf("checkpoint %d lets the collector delete %v, which checkpoint %d needs", oldest.Name.Number, garbage, c.Name.Number)
				}
			}
		}
	}
}

func TestEarlierCheckpointsExpire(t *testing.T) {
	f := extractFixture(t, tieredFixture)
	removed := findTopic(f.readCheckpoints()[2], "removed")
	b := startBroker(t, f.dir, withBackup(f.bucketDir), jockotest.Config("backup.retention.ms", "1000"))
	b.wantContents(f.listing)
	b.eventually(func() error {
		_, err := client.SendBackupOperation[*protocol.ExpireBackupResponse](b.ctx, b.admin, new(protocol.ExpireBackupRequest))
		if objects, _ := filepath.Glob(filepath.Join(f.bucketDir, "records", "*", removed.ID.String(), "*", "*", "*")); len(objects) > 0 {
			return errors.Join(err, fmt.Errorf("the objects of a deleted topic remain: %q", objects))
		}
		return err
	})
	b.Restart() // It empties the cache of evicted records.
	b.wantContents(f.listing)
	b.Stop()
	for _, c := range f.readCheckpoints() {
		f.verify(c)
	}
}

func TestEarlierObjectsAreSearchedByTime(t *testing.T) {
	f := extractFixture(t, tieredFixture)
	b := startBroker(t, f.dir, withBackup(f.bucketDir))
	day := func(n int) time.Time { return time.Date(2020, 1, n, 0, 0, 0, 0, time.UTC) }
	for n, want := range map[int]int64{1: 0, 3: 2, 4: 3} {
		b.eventually(func() error {
			found, err := b.admin.ListOffsetsAfterMilli(b.ctx, day(n).UnixMilli(), "ledger")
			if got := found["ledger"][0]; err == nil && (got.Err != nil || got.Offset != want) {
				err = fmt.Errorf("got %+v for day %d, want offset %d", got, n, want)
			}
			return err
		})
	}

	// The first two objects expire, by more than the slack of retention. The third has a marker from the day on which it was written.
	retention := fmt.Sprint(time.Since(day(1).AddDate(3, 0, 0)).Milliseconds())
	altered, err := b.admin.AlterTopicConfigs(b.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &retention}}, "ledger")
	must(t, err)
	must(t, altered[0].Err)
	b.eventually(func() error {
		starts, err := b.admin.ListStartOffsets(b.ctx, "ledger")
		if start := starts["ledger"][0].Offset; err == nil && start != 4 {
			err = fmt.Errorf("ledger starts at %d, want 4", start)
		}
		return err
	})
	b.wantLines(regexp.MustCompile(`record ledger-0@0[0-3].*\n`).ReplaceAllString(f.listing, ""), "record ledger-0")
}

func TestObjectsWithoutIndexesAreUploadedAgain(t *testing.T) {
	f := extractFixture(t, unindexedFixture)
	b := startBroker(t, f.dir, withBackup(f.bucketDir))
	b.evict("payments")
	b.wantLines(f.listing, "record ")
	b.checkpoint()
	checkpoints := f.readCheckpoints()
	for _, c := range checkpoints {
		f.verify(c)
	}
	for _, topic := range checkpoints[len(checkpoints)-1].Topics {
		if slices.ContainsFunc(topic.Partitions, func(p archive.Partition) bool { return p.LacksIndexes }) {
			t.Errorf("the new checkpoint has objects of %s without indexes", topic.Name)
		}
	}
}

func TestEarlierCheckpointRestoresIntoNewCluster(t *testing.T) {
	for name, records := range map[string]string{
		unindexedFixture: "record ",
		// The rest of ledger was not committed at the last checkpoint, which omits the excluded topic and the one that was being restored.
		tieredFixture: "record (orders|events|payments|profiles|copied|promoted|broken|ledger-0@0)",
	} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			f := extractFixture(t, name)
			before := readFiles(t, f.bucketDir)
			url := formatURL(f.bucketDir)
			b := startBroker(t, t.TempDir(), withBackup(t.TempDir()), jockotest.Config("remote.storage.restore.urls", url))
			result := b.restore(&protocol.RestoreTopicsRequest{Url: url})
			for _, topic := range result.Topics {
				if !strings.Contains(topic.Inexact, "before 1.0.0") {
					t.Errorf("%s is inexact for the reason %q, want its format", topic.Name, topic.Inexact)
				}
			}
			if notes := strings.Join(result.Notes, "\n"); strings.Contains(notes, "last exact checkpoint") {
				t.Errorf("the restore suggests an exact checkpoint, but there is none: %s", notes)
			}
			b.wantLines(f.listing, records+"|acl |quota |schema |offset (classic|consumer) ")

			if name == tieredFixture {
				b.restore(&protocol.RestoreTopicsRequest{Url: url, Topics: []string{"removed"}})
				b.eventually(func() error {
					records, err := b.read("removed", 0, kgo.ReadCommitted())
					if err == nil && (len(records) != 1 || string(records[0].Value) != "a record of removed") {
						err = fmt.Errorf("the deleted topic has the records %v", records)
					}
					return err
				})
			}
			if !maps.Equal(before, readFiles(t, f.bucketDir)) {
				t.Error("the restore has changed the bucket, which may be read-only")
			}
		})
	}
}

// readFiles returns the contents of all files below a directory, by path.
func readFiles(t *testing.T, dir string) map[string]string {
	files := make(map[string]string)
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	}))
	return files
}

func TestEarlierNodeStartsWithoutItsBucket(t *testing.T) {
	f := extractFixture(t, tieredFixture)
	b := startBroker(t, f.dir)
	b.checkWrites()
	b.Stop()
	startBroker(t, f.dir, withBackup(f.bucketDir)).wantLines(f.listing, "record ledger")
}

func TestEarlierOfflineBackup(t *testing.T) {
	f := extractFixture(t, tieredFixture)
	f.restoreOffline(tieredFixture)
	b := startBroker(t, f.dir, withBackup(f.bucketDir))
	const prefix = `config DYNAMIC_DEFAULT_BROKER_CONFIG "" `
	b.wantContents(strings.Replace(f.listing, prefix, prefix+"log.retention.hold=offline-restore\n"+prefix, 1))

	// A restored node needs a new online backup, whose tiered chains begin in the earlier one.
	_, err := client.SendBackupOperation[*protocol.ResetBackupResponse](b.ctx, b.admin, new(protocol.ResetBackupRequest))
	must(t, err)
	b.evict("ledger")
	b.checkpoint()
	b.wantLines(f.listing, "record ")
	checkpoints := f.readCheckpoints()
	f.verify(checkpoints[len(checkpoints)-1])
	b.checkWrites()
}
