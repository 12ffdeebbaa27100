package remote_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestOnlyALongOutageIsAFault(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		time.Sleep(10 * interval)
		s.expect(s.status().State, "ok")
		s.expect(s.status().RequestsPerMonth, "518400")
		s.duringOutage(func() {
			time.Sleep(interval + interval/2)
			s.expect(s.listCauses(), "[]")
			s.produce("t", "b")
			time.Sleep(2 * interval)
			s.expect(s.listCauses(), "[backup-failing]")
			s.expectText(s.status().Problem, s.dir)
		})
		time.Sleep(2 * interval)
		s.expect(s.listCauses(), "[]")
		s.expect(s.readCopy("t", 0), "[0:a 1:b]")
	})
}

func TestWrongURLIsReportedWithoutItsSecret(t *testing.T) {
	for url, cause := range map[string]string{
		"s3://key:hunter2@bucket":      "must not contain credentials",
		"s3://bucket?password=hunter2": "only query parameters",
		"s3://b?endpoint=hunter2%40h":  "for credentials",
		"/var/backup":                  "must be file:///",
		"file:///no/such/parent":       "parent",
	} {
		withSite(t, 1, func(s *site) {
			s.CreateTopic("t", 1)
			s.produce("t", "a")
			time.Sleep(interval)
			s.expect(s.listCauses(), "[backup-failing]")
			s.expectText(s.status().Problem, cause)
			s.expect(strings.Contains(fmt.Sprint(s.status()), "hunter2"), "false")
		}, jockotest.Config("remote.storage.url", url))
	}
}

// Such a backup would be lost with the data, and this one could be mistaken for a partition.
func TestBucketInADataDirectoryIsRejected(t *testing.T) {
	for _, key := range []string{"log.dirs", "metadata.log.dir"} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			s := startSite(t, 1, filepath.Join(dir, "backup-1"), jockotest.Config(key, dir))
			s.CreateTopic("t", 1)
			s.produce("t", "a")
			time.Sleep(interval)
			s.expect(s.listCauses(), "[backup-failing]")
			s.expectText(s.status().Problem, "is in the data directory "+dir)
			s.expect(must(os.ReadDir(dir)), "[]")
		})
	}
}

func TestBucketMayContainADataDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := startSite(t, 1, dir, jockotest.Config("log.dirs", filepath.Join(dir, "data")))
		time.Sleep(interval)
		s.expect(s.listCauses(), "[]")
	})
}

func TestObjectsExpireByTheBackupsClock(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("kept", 1)
		s.produce("kept", "a")
		s.checkpoint()
		s.produce("kept", "b")
		s.checkpoint()
		needed := s.listObjects()[1]
		orphan := filepath.Join(filepath.Dir(needed), fmt.Sprintf("%020d-%020d-%016x-%016x", 2, 1, 7, 0))
		foreign := filepath.Join(filepath.Dir(needed), "README")
		check(os.WriteFile(orphan, nil, 0o600))
		check(os.WriteFile(foreign, nil, 0o600))
		s.CreateTopic("deleted", 1)
		s.produce("deleted", "c")
		before := s.checkpoint()

		s.deleteTopic("deleted")
		must(s.adm.DeleteRecords(s.t.Context(), offsetIn("kept", 1)))
		s.duringOutage(func() { time.Sleep(20 * interval) })
		time.Sleep(3 * interval)
		s.expect(s.readCopy("deleted", 0), "[0:c]")
		s.expect(s.readCopy("kept", before), "[0:a 1:b]")

		time.Sleep(10 * interval)
		s.expect(s.listObjects(), fmt.Sprint([]string{needed, foreign}))
		s.expectText(must(s.try(change{Topics: []string{"deleted"}})).Blockers, "no such topic")
		s.expect(s.readCopy("kept", 0), "[1:b]")
	}, jockotest.Config("backup.retention.ms", "70000"))
}

func TestPurgedTombstoneReplacesTheChain(t *testing.T) {
	var log reasonLog
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("cleanup.policy", "compact"), jockotest.TopicConfig("segment.ms", "1000"),
			jockotest.TopicConfig("delete.retention.ms", "1000"), jockotest.TopicConfig("min.cleanable.dirty.ratio", "0.01"))
		s.produce("t", "gone=1 kept=1")
		s.checkpoint()
		s.duringOutage(func() {
			for _, records := range []string{"gone", "x=1", "y=1", "z=1"} {
				s.produce("t", records)
				time.Sleep(time.Minute)
			}
		})
		s.checkpoint()
		s.expect(s.readCopy("t", 0), "[1:kept 3:x 4:y 5:z]")
		s.expectText(log.last(), "INFO compaction removed a tombstone")
	}, log.option())
}

func TestDeletionBeforeTheUploadReplacesTheChain(t *testing.T) {
	var log reasonLog
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("retention.ms", "60000"))
		s.produce("t", "a")
		s.checkpoint()
		s.duringOutage(func() {
			s.produce("t", "expired")
			time.Sleep(2 * time.Minute)
			s.produce("t", "b")
		})
		s.expect(s.readCopy("t", s.checkpoint()), "[2:b]")
		s.expect(log.last(), "DEBUG records were deleted before their upload")
	}, log.option(), fastRetention)
}

func TestDivergedLogReplacesTheChain(t *testing.T) {
	var log reasonLog
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1, jockotest.ReplicationFactor(2), jockotest.TopicConfig("unclean.leader.election.enable", "true"),
			jockotest.TopicConfig("min.insync.replicas", "1"))
		replicas := must(s.adm.ListTopics(s.t.Context(), "t"))["t"].Partitions[0].Replicas
		leader, follower := s.Brokers[replicas[0]-1], s.Brokers[replicas[1]-1]
		s.produce("t", "a")
		follower.Stop()
		s.produce("t", "lost")
		s.connect()
		before := s.checkpoint()
		s.duringOutage(func() {
			leader.Kill()
			follower.Start()
			s.produce("t", "b c")
		})
		leader.Start()
		s.connect()
		s.checkpoint()
		s.expect(s.readCopy("t", 0), "[0:a 1:b 2:c]")
		s.expect(s.readCopy("t", before), "[0:a 1:lost]")
		s.expectText(log.last(), "WARN the log has other records")
	}, log.option())
}

func TestExcludedTopicExpiresAndReturns(t *testing.T) {
	var log reasonLog
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		s.configure("t", "backup.enable", "false")
		time.Sleep(5 * interval)
		s.expect(s.listObjects(), "[]")
		s.expect(s.status("t").TopicsCompleteMs, "[0]")

		s.configure("t", "backup.enable", "true")
		s.checkpoint()
		status := s.status("t")
		s.expect(status.TopicsCompleteMs[0], fmt.Sprint(status.CheckpointMs))
		s.expect(s.readCopy("t", 0), "[0:a]")
		s.expectText(log.last(), "INFO the topic has joined the backup")
	}, jockotest.Config("backup.retention.ms", "20000"), log.option())
}

// A round can fail after a leader has begun a chain, which the controller then knows nothing about. If the topic is excluded again, the
// collector deletes that chain, so the leader must not continue it later.
func TestExclusionCoversTheUploadsOfAFailedRound(t *testing.T) {
	for _, returnsWith := range []string{"remote.storage.enable", "backup.enable"} {
		withSite(t, 1, func(s *site) {
			s.CreateTopic("t", 1, jockotest.TopicConfig("backup.enable", "false"), jockotest.TopicConfig("local.retention.ms", "1000"))
			s.CreateTopic("slow", 1)
			s.produce("t", "a")
			s.checkpoint()
			s.produce("slow", "b")
			unblock := s.blockUploads("slow") // The retries delay the leader's response to a round by a second.

			s.configure("t", "backup.enable", "true")
			s.expect(s.checkpointWithin(300*time.Millisecond).Name(), "REQUEST_TIMED_OUT")
			s.configure("t", "backup.enable", "false")
			s.expect(len(s.listObjects()), "1")
			uncommitted := s.listObjects()[0]
			unblock()
			time.Sleep(5 * interval)
			s.expect(slices.Contains(s.listObjects(), uncommitted), "false")

			s.configure("t", returnsWith, "true")
			time.Sleep(3 * time.Second)
			s.expect(s.read("t"), "[0:a]")
			s.expect(s.readCopy("t", s.checkpoint()), "[0:a]")
		}, fastRetention, jockotest.Config("backup.retention.ms", "20000"))
	}
}

func TestMissingObjectIsUploadedAgain(t *testing.T) {
	var log reasonLog
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		check(os.Remove(s.listObjects()[0]))
		s.checkpoint()
		s.checkpoint()
		s.expect(s.readCopy("t", 0), "[0:a]")
		s.expectText(log.last(), "INFO the bucket lacks an object")
	}, log.option())
}

func TestBackupStopsUnlessItIsThisClusters(t *testing.T) {
	for cause, interfere := range map[string]func(*site){
		"does not contain this cluster's backup": func(s *site) { check(os.RemoveAll(filepath.Join(s.dir, "checkpoints"))) },
		"another cluster is writing": func(s *site) {
			theirs := archive.Name{Backup: s.status().BackupId, Number: s.status().Checkpoint, Time: time.Now().UTC(), Nonce: 2}
			check(os.WriteFile(filepath.Join(s.dir, theirs.Key()), nil, 0o600))
		},
	} {
		withSite(t, 1, func(s *site) {
			s.CreateTopic("t", 1)
			s.produce("t", "a")
			s.checkpoint()
			interfere(s)
			s.produce("t", "b")
			time.Sleep(2 * interval)
			s.expect(s.listCauses(), "[backup-failing]")
			s.expectText(s.status().Problem, cause)
			s.expect(len(s.listObjects()), "1")

			s.reset()
			s.expect(s.listCauses(), "[]")
			s.expect(len(s.listObjects()), "2")
			s.expect(s.readCopy("t", 0), "[0:a 1:b]")
		})
	}
}

func TestResetOutlastsAFailedCheckpoint(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		var id string
		s.duringOutage(func() {
			check(os.WriteFile(s.dir, nil, 0o600)) // a new backup would create the directory
			result := must(s.tryReset())
			s.expectText(result.Blockers, "node 1: ")
			id = result.BackupId
			check(os.Remove(s.dir))
		})

		time.Sleep(time.Minute)
		s.expect(s.status().BackupId, id)
		s.expect(s.status().Problem, "")
		s.expect(s.readCopy("t", 0), "[0:a]")
	}, jockotest.Config("backup.interval.ms", "300000"))
}

func TestRestartContinuesTheChain(t *testing.T) {
	var log reasonLog
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1)
		for _, b := range s.Brokers {
			s.produce("t", "a")
			b.Restart()
			s.connect()
			s.checkpoint()
		}
		objects := s.listObjects()
		s.expect(filepath.Dir(objects[0]), filepath.Dir(objects[len(objects)-1]))
		s.expect(s.readCopy("t", 0), "[0:a 1:a 2:a]")
		s.expectText(log.last(), "DEBUG this is the partition's first upload")
	}, log.option())
}

// A node cannot tell a restart from a start on a snapshot of its disk.
func TestCopyLetsItsOriginalWriteFirst(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		last := s.checkpoint()
		s.Brokers[0].Restart()
		s.connect()
		time.Sleep(interval)
		s.expect(s.status().Checkpoint, fmt.Sprint(last))

		theirs := archive.Name{Backup: s.status().BackupId, Number: last + 1, Time: time.Now().UTC(), Nonce: 2}
		check(os.WriteFile(filepath.Join(s.dir, theirs.Key()), nil, 0o600))
		time.Sleep(3 * interval)
		s.expectText(s.status().Problem, "another cluster is writing")
		s.expect(s.readCopy("t", 0), "[0:a]")
	})
}

func TestSchemasIgnoreTheDefault(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.CreateTopic("_schemas", 1, jockotest.TopicConfig("cleanup.policy", "compact"))
		s.checkpoint()
		status := s.status("t", "_schemas")
		s.expect(status.TopicsCompleteMs, fmt.Sprint([]int64{0, status.CheckpointMs}))
	}, jockotest.Config("log.backup.enable", "false"))
}
