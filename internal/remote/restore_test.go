package remote_test

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestDeletedTopicReturns(t *testing.T) {
	withSite(t, 3, func(s *site) {
		ctx := s.t.Context()
		s.CreateTopic("t", 2)
		s.produce("t", "trimmed a")
		must(s.adm.DeleteRecords(ctx, offsetIn("t", 1)))
		check(s.beginTransaction("t", "aborted").EndTransaction(ctx, kgo.TryAbort))
		time.Sleep(time.Second)
		committed := s.beginTransaction("t", "b")
		open := s.beginTransaction("t", "open") // the last stable offset stays between b and its marker
		check(committed.EndTransaction(ctx, kgo.TryCommit))
		check(s.adm.CommitAllOffsets(ctx, "g", offsetIn("t", 4)))
		s.checkpoint()
		s.deleteTopic("t")
		time.Sleep(2 * interval)
		s.abort(open)

		result := s.do(change{Topics: []string{"t"}})
		s.expect(result.Topics[0].Retention, "[retention.ms=604800000]")
		s.produce("t", "c")
		s.expect(s.read("t"), "[1:a 4:b 8:c]")
		offsets := must(s.adm.FetchOffsets(ctx, "g"))["t"]
		s.expect([]any{len(offsets), offsets[0].At, offsets[0].Metadata, offsets[1].At}, "[2 4 note 0]")

		s.checkpoint()
		s.expect(s.do(change{Topics: []string{"t"}}).Topics[0].State, "restored")
		s.expect(s.readCopy("t", 0), "[1:a 4:b 8:c]")
	})
}

func TestRestoreOverwritesNothing(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 2)
		s.produce("t", "old")
		s.checkpoint()
		s.deleteTopic("t")
		s.CreateTopic("t", 1)
		s.CreateTopic("empty", 1)
		s.produce("t", "new")
		s.checkpoint()

		s.expectText(must(s.try(change{Topics: []string{"t"}})).Blockers, "has been written to")
		s.expect(s.do(change{Topics: []string{"t"}, SkipExisting: true}).Topics[0].State, "skipped")
		s.expectText(s.do(change{Topics: []string{"t"}, NewName: "empty"}).Notes, "another topic of that name")
		s.expect(s.read("t"), "[0:new]")
		s.expect(s.read("empty"), "[0:old]")
	})
}

func TestClusterIsRestoredOntoOneNode(t *testing.T) {
	secured := []jockotest.Option{jockotest.Authorizer("User:ANONYMOUS")}
	withSite(t, 3, func(s *site) {
		ctx := s.t.Context()
		s.CreateTopic("t", 1, jockotest.TopicConfig("min.insync.replicas", "2"))
		s.produce("t", "a=1")
		must(s.adm.CreateACLs(ctx, kadm.NewACLs().Topics("t").Clusters().Allow("User:alice").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)))
		must(s.adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
		}}))
		s.checkpoint()
		s.Stop()

		time.Sleep(interval)
		replacement := startSite(s.t, 1, s.dir, secured...)
		replacement.checkpoint()
		s.expectText(replacement.do(change{}).Notes, "ACLs on the cluster")
		replacement.produce("t", "b=1")
		s.expect(replacement.read("t"), "[0:a 1:b]")
		anyACL := kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations(kadm.OpAny).ResourcePatternType(kadm.ACLPatternAny)
		s.expect(must(replacement.adm.DescribeACLs(ctx, anyACL))[0].Described, "[{User:alice * TOPIC t LITERAL ALL ALLOW}]")
		s.expectText(must(replacement.adm.DescribeClientQuotas(ctx, false, nil)), "producer_byte_rate=1000")
		configs := must(replacement.adm.DescribeTopicConfigs(ctx, "t"))[0].Configs
		s.expect(*configs[slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == "cleanup.policy" })].Value, "compact")

		replacement.checkpoint()
		_, err := startSite(s.t, 1, "", allowRestore(fileURL(s.dir))).try(change{Url: fileURL(s.dir)})
		s.expectText(err, "several backups")
	}, append(secured, jockotest.Config("log.cleanup.policy", "compact"))...)
}

func TestNeighborsBackupMustBeNamed(t *testing.T) {
	withSite(t, 1, func(s *site) {
		neighbor := startSite(s.t, 1, s.dir)
		neighbor.CreateTopic("t", 1)
		neighbor.produce("t", "theirs")
		time.Sleep(2 * interval)

		s.expectText(must(s.try(change{Topics: []string{"t"}})).Blockers, "no such topic")
		_, err := s.try(change{})
		s.expectText(err, "several backups")
		s.do(change{BackupId: neighbor.status().BackupId})
		s.expect(s.read("t"), "[0:theirs]")
	})
}

func TestOnlyConfiguredBackupsAreRead(t *testing.T) {
	withSite(t, 1, func(source *site) {
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		source.checkpoint()
		private := fileURL(source.dir)
		parent := fileURL(filepath.Dir(source.dir))
		s := startSite(source.t, 1, filepath.Join(filepath.Dir(source.dir), "own"), allowRestore(parent, "s3://backups/prod"))

		for _, key := range []string{"remote.storage.url", "remote.storage.restore.urls"} {
			for _, brokers := range [][]int32{nil, {1}} {
				results := must(s.adm.AlterBrokerConfigs(s.t.Context(), []kadm.AlterConfig{{Name: key, Value: &private}}, brokers...))
				s.expectText(results[0].ErrMessage, "Cannot update these configs dynamically")
			}
		}
		for _, url := range []string{private, fileURL(s.dir) + "/../bucket", "s3://backups/prod?endpoint=http://127.0.0.1:1"} {
			for _, isDryRun := range []bool{true, false} {
				_, err := s.try(change{Url: url, DryRun: isDryRun})
				s.expectText(err, "add "+url+" to remote.storage.restore.urls")
			}
		}
		s.expect(must(s.adm.ListTopics(s.t.Context())).Names(), "[]")

		_, err := startSite(s.t, 1, "", allowRestore(parent, source.dir)).try(change{Url: private})
		s.expectText(err, "entry 2 of remote.storage.restore.urls on node 1 is invalid")

		source.do(change{Url: private + "/", Topics: []string{"t"}, NewName: "copy"}) // the cluster's own URL needs no entry
		s.expect(source.read("copy"), "[0:a]")
	})
}

func TestRestoreWaitsForANodeThatLacksItsURL(t *testing.T) {
	dataDir := jockotest.Dir(t.TempDir())
	withSite(t, 1, func(source *site) {
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		source.checkpoint()
		source.Stop()
		url := fileURL(source.dir)

		// A missing object keeps the restore in the metadata until the node has restarted.
		object := source.listObjects()[0]
		data := must(os.ReadFile(object))
		check(os.Remove(object))
		s := startSite(source.t, 1, "", dataDir, allowRestore(url))
		s.do(change{Url: url})
		s.Stop()
		check(os.WriteFile(object, data, 0o600))

		s = startSite(source.t, 1, "", dataDir)
		time.Sleep(time.Minute)
		s.expectText(s.status().Restores[0].Problems, "add "+url+" to remote.storage.restore.urls")
		s.expect(s.listCauses(), "[restore-failing]")
		s.Stop()

		s = startSite(source.t, 1, "", dataDir, allowRestore(url))
		time.Sleep(time.Minute)
		s.expect(s.read("t"), "[0:a]")
	})
}

func TestCheckpointCannotNameAnotherDirectory(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.checkpoint()
		var forged bytes.Buffer
		w := gzip.NewWriter(&forged)
		must(w.Write([]byte(`{"version": 3, "predecessors": ["../../private/records/id"]}`)))
		check(w.Close())
		checkpoints := must(filepath.Glob(filepath.Join(s.dir, "checkpoints", "*", "*")))
		check(os.WriteFile(slices.Max(checkpoints), forged.Bytes(), 0o600))

		_, err := s.try(change{})
		s.expectText(err, "is not a backup ID")
	})
}

func TestRevokedACLDoesNotReturn(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.CreateTopic("kept", 1)
		s.produce("kept", "a")
		grant := kadm.NewACLs().Topics("t").Allow("User:alice").AllowHosts("*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
		must(s.adm.CreateACLs(s.t.Context(), grant))
		all := change{BackupId: s.status().BackupId, Checkpoint: s.checkpoint(), SkipExisting: true}
		revokeAndRestore := func(s *site) {
			must(s.adm.DeleteACLs(s.t.Context(), grant))
			s.deleteTopic("t")
			s.expect(s.do(all).Acls, "[]")
			s.expect(must(s.adm.DescribeACLs(s.t.Context(), grant))[0].Described, "[]")
		}
		s.reset() // The cluster must still recognize its earlier backup.
		revokeAndRestore(s)

		// Another cluster restores the ACL, but only once.
		other := startSite(s.t, 1, "", allowRestore(fileURL(s.dir)), jockotest.Authorizer("User:ANONYMOUS"))
		all.Url = fileURL(s.dir)
		other.expectText(other.do(all).Acls, "User:alice")
		revokeAndRestore(other)
	}, jockotest.Authorizer("User:ANONYMOUS"))
}

// withBadObject runs a test on a cluster whose restore of topic t has failed at the second of three objects.
func withBadObject(t *testing.T, spoil func(path string, data []byte) error, test func(s *site, repair func())) {
	withSite(t, 1, func(source *site) {
		source.CreateTopic("t", 2)
		for _, key := range []string{"a", "b", "c"} {
			source.produce("t", key)
			source.checkpoint()
		}
		source.Stop()
		path := source.listObjects()[1]
		data := must(os.ReadFile(path))
		check(spoil(path, slices.Clone(data)))

		s := startSite(source.t, 3, "", allowRestore(fileURL(source.dir)))
		s.dir = source.dir
		s.do(change{Url: fileURL(s.dir)})
		s.expect(s.status().Restores[0].State, "failed")
		s.expectText(s.status().Restores[0].Problems, "t-0: object records/")
		s.expect(s.listCauses(), "[restore-failing]")
		s.expect(must(s.adm.ListTopics(s.t.Context())).Names(), "[]")
		test(s, func() { check(os.WriteFile(path, data, 0o600)) })
		s.expect(s.listCauses(), "[]")
	})
}

func removeFile(path string, _ []byte) error   { return os.Remove(path) }
func truncateFile(path string, _ []byte) error { return os.Truncate(path, archive.BlockHeaderSize+1) }

func changeOffset(path string, data []byte) error {
	data[archive.BlockHeaderSize+7]++ // the batch's own checksum does not cover it
	return os.WriteFile(path, data, 0o600)
}

func TestRestoreResumesAfterACrash(t *testing.T) {
	withBadObject(t, changeOffset, func(s *site, repair func()) {
		for _, b := range s.Brokers {
			b.Kill()
		}
		repair()
		s.Start()
		s.connect()
		time.Sleep(time.Minute)
		s.expect(s.read("t"), "[0:a 1:b 2:c]")
	})
}

// The marker that aborts the open transaction takes the log of t-0 beyond the end of its chain. The restore is interrupted after that,
// while it waits for the missing object of t-1.
func TestRestoreResumesAfterItsAbortMarkers(t *testing.T) {
	withSite(t, 1, func(source *site) {
		source.CreateTopic("t", 2)
		source.produce("t", "a")
		source.beginTransaction("t", "open")
		check(source.wire.ProduceSync(source.t.Context(), &kgo.Record{Topic: "t", Partition: 1, Key: []byte("b")}).FirstErr())
		source.checkpoint()
		source.Stop()
		path := source.listObjects()[1]
		check(os.Rename(path, path+".away"))

		s := startSite(source.t, 1, "", allowRestore(fileURL(source.dir)))
		s.do(change{Url: fileURL(source.dir)})
		s.expectText(s.status().Restores[0].Problems, "t-1: object records/")
		s.Stop()
		check(os.Rename(path+".away", path))
		s.Start()
		s.connect()
		time.Sleep(time.Minute)
		s.expect(slices.Sorted(slices.Values(s.read("t"))), "[0:a 0:b]")
	})
}

func TestAcceptedLossLeavesNoHole(t *testing.T) {
	for _, spoil := range []func(string, []byte) error{removeFile, truncateFile} {
		withBadObject(t, spoil, func(s *site, _ func()) {
			s.expect(s.do(change{Url: fileURL(s.dir), AcceptLoss: true}).Topics[0].State, "resumed")
			time.Sleep(interval)
			s.expect(s.read("t"), "[2:c]")
			s.expect(s.status("t").Restores[0].LostOffsets, "2")
		})
	}
}

func TestCancelDeletesOnlyPartialTopics(t *testing.T) {
	withBadObject(t, removeFile, func(s *site, _ func()) {
		s.CreateTopic("other", 1)
		err := s.cancel("other")
		s.expectText(err, "not being restored")
		check(s.cancel())
		s.finish(nil)
		s.CreateTopic("t", 1)
		s.expect(must(s.adm.ListTopics(s.t.Context())).Names(), "[other t]")
	})
}

func TestSalvagedLossOverlapsTheBackup(t *testing.T) {
	dataDir := t.TempDir()
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.produce("t", "b=intact")
		s.checkpoint()
		s.duringOutage(func() {
			s.produce("t", "c=intact")
			s.produce("t", "d")
			s.Stop()
		})

		segment := must(filepath.Glob(filepath.Join(dataDir, "*", "t-0", "*.log")))[0]
		check(os.WriteFile(segment, bytes.ReplaceAll(must(os.ReadFile(segment)), []byte("intact"), []byte("broken")), 0o600))
		s.Start()
		s.connect()
		adm := client.Wrap(s.wire)
		plan := must(client.PlanSalvage(s.t.Context(), adm, 1, "t", 0, false))
		must(client.ExecuteSalvage(s.t.Context(), adm, plan))
		time.Sleep(3 * interval)

		s.expect(s.read("t"), "[0:a 3:d]")
		s.expect(s.readCopy("t", s.checkpoint()), "[0:a 1:b 3:d]")
	}, jockotest.Dir(dataDir))
}
