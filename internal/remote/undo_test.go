package remote_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/jockotest"
)

var rareCheckpoints = jockotest.Config("backup.interval.ms", "3600000")

func (s *site) plan(c change) *protocol.RestoreTopicsResponse {
	c.DryRun = true
	return must(s.try(c))
}

func (s *site) commitOffset(group, topic string, offset int64) {
	check(s.adm.CommitAllOffsets(s.t.Context(), group, offsetIn(topic, offset)))
}

func (s *site) fetchOffset(group, topic string) int64 {
	return must(s.adm.FetchOffsets(s.t.Context(), group))[topic][0].At
}

// listDeleted returns "name:offsets" for each deleted topic that the backup has, newest first.
func (s *site) listDeleted() (topics []string) {
	for _, t := range s.list().Topics {
		topics = append(topics, fmt.Sprintf("%s:%d", t.Name, t.Offsets))
	}
	return topics
}

func TestTopicThatNoCheckpointHadIsSavedAtItsDeletion(t *testing.T) {
	withSite(t, 3, func(s *site) {
		before := s.checkpoint()
		s.CreateTopic("t", 2, jockotest.TopicConfig("max.message.bytes", "5000"))
		s.produce("t", "a b")
		s.commitOffset("g", "t", 1)
		s.deleteTopic("t")
		s.expect(s.listDeleted(), "[t:2]")
		s.expectText(s.plan(change{Topics: []string{"t"}, Checkpoint: before}).Blockers, "no such topic")

		s.checkpoint()
		s.expect(s.do(change{Topics: []string{"t"}}).Topics[0].IsFinal, "true")
		s.expect(s.read("t"), "[0:a 1:b]")
		s.expect(s.fetchOffset("g", "t"), "1")
		s.expect(s.do(change{Topics: []string{"t"}}).Topics[0].State, "restored")
	}, rareCheckpoints)
}

func TestOnlyTheTopicWithAnOpenTransactionIsUnsaved(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.CreateTopic("quiet", 1)
		s.produce("t", "a")
		s.beginTransaction("t", "open")
		deleted := must(s.adm.DeleteTopics(s.t.Context(), "t", "quiet"))
		s.expectText(deleted["t"].ErrMessage, "could not be backed up")
		s.expect(deleted["quiet"].ErrMessage, "")
		s.expectText(s.do(change{Topics: []string{"t"}}).Topics[0].Inexact, "still open when the topic was deleted")
		s.expect(s.read("t"), "[0:a]")
	}, rareCheckpoints)
}

func TestFinalCheckpointExpiresWithItsObjects(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.deleteTopic("t")
		time.Sleep(5 * interval)
		s.expect(s.readCopy("t", 0), "[0:a]")
		time.Sleep(12 * interval)
		s.expect(s.listDeleted(), "[]")
		s.expect(s.listObjects(), "[]")
		s.expect(must(filepath.Glob(filepath.Join(s.dir, "checkpoints", "*", "*final*"))), "[]")
	}, jockotest.Config("backup.retention.ms", "70000"))
}

func TestDeletionWarnsIfTheBucketIsDown(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.CreateTopic("excluded", 1, jockotest.TopicConfig("backup.enable", "false"))
		s.produce("t", "a")
		s.checkpoint()
		s.produce("t", "lost")
		s.duringOutage(func() {
			s.expectText(must(s.adm.DeleteTopic(s.t.Context(), "t")).ErrMessage, "could not be backed up")
			s.expect(must(s.adm.DeleteTopic(s.t.Context(), "excluded")).ErrMessage, "")
		})
		s.expectText(s.plan(change{Topics: []string{"t"}}).Topics[0].Inexact, "deleted while its last records could not be uploaded")
		s.expect(s.readCopy("t", 0), "[0:a]")
	}, rareCheckpoints)
}

func TestReplacementKeepsBothTopics(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.produce("t", "a b")
		s.commitOffset("g", "t", 2)
		s.deleteTopic("t")
		s.CreateTopic("t", 3, jockotest.TopicConfig("max.message.bytes", "5000"))
		s.produce("t", "new")
		s.commitOffset("g", "t", 1)
		s.expectText(s.plan(change{Topics: []string{"t"}}).Blockers, "--replace")

		replace := change{Topics: []string{"t"}, Replace: true}
		s.duringOutage(func() {
			_, err := s.try(replace)
			s.expect(err != nil, "true")
		})
		s.expect(s.read("t"), "[0:new]")

		replaced := s.do(replace).Topics[0]
		s.expect(replaced.ReplacedOffsets, "1")
		s.connect()
		s.produce("t", "c")
		s.expect(s.read("t"), "[0:a 1:b 2:c]")
		s.expect(s.fetchOffset("g", "t"), "2")
		s.expect(len(must(s.adm.ListTopics(s.t.Context(), "t"))["t"].Partitions), "1")

		s.expect(s.do(replace).Topics[0].State, "restored") // It must not swap the two topics back.
		s.expect(s.readCopy(replaced.ReplacedId.String(), 0), "[0:new]")
	}, rareCheckpoints)
}

func TestReplacementReturnsATopicToAnEarlierState(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "good")
		before := s.checkpoint()
		s.produce("t", "bad")
		s.expectText(s.plan(change{Topics: []string{"t"}, Replace: true}).Blockers, "add --at")

		s.configure("t", "backup.enable", "false")
		s.expectText(s.plan(change{Topics: []string{"t"}, Replace: true, Checkpoint: before}).Blockers, "would lose its records")
		s.configure("t", "backup.enable", "true")

		replaced := s.do(change{Topics: []string{"t"}, Replace: true, Checkpoint: before}).Topics[0]
		s.expect(s.read("t"), "[0:good]")
		s.expect(s.readCopy(replaced.ReplacedId.String(), 0), "[0:good 1:bad]")

		s.produce("t", "worse")
		s.do(change{Topics: []string{"t"}, Replace: true, Checkpoint: before})
		s.expect(s.read("t"), "[0:good]")
	}, rareCheckpoints)
}

func TestReplacementDoesNotGuessAmongDeletedTopics(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		deleteAndWrite := func(records string) {
			s.deleteTopic("t")
			s.CreateTopic("t", 1)
			s.produce("t", records)
		}
		replace := change{Topics: []string{"t"}, Replace: true}
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		for range 2 { // The second undo is not ambiguous, because the topic that it restores has the records of the first.
			deleteAndWrite("junk")
			s.do(replace)
			s.produce("t", "b")
		}
		s.expect(s.read("t"), "[0:a 1:b 2:b]")

		deleteAndWrite("junk")
		deleteAndWrite("junk")
		blockers := s.plan(replace).Blockers
		s.expectText(blockers, "several deleted topics")
		s.expectText(blockers, "(3 offsets at")
	}, rareCheckpoints)
}

func TestReplacementAndListingFollowTheACLs(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		for _, name := range []string{"t", "secret"} {
			s.CreateTopic(name, 1)
			s.produce(name, "a")
			s.deleteTopic(name)
		}
		s.CreateTopic("t", 1)
		s.produce("t", "new")
		id := s.plan(change{Topics: []string{"t"}}).Topics[0].SourceId.String()
		allow := func(b *kadm.ACLBuilder, op kadm.ACLOperation) {
			must(s.adm.CreateACLs(s.t.Context(), b.Allow("User:ANONYMOUS").AllowHosts("*").Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)))
		}
		allow(kadm.NewACLs().Clusters(), kadm.OpAlter) // From here on, a resource with an ACL is closed to everything else.
		allow(kadm.NewACLs().Topics("t"), kadm.OpRead)
		must(s.adm.CreateACLs(s.t.Context(), kadm.NewACLs().Topics("secret").Allow("User:other").AllowHosts("*").Operations(kadm.OpRead).
			ResourcePatternType(kadm.ACLPatternLiteral)))

		s.expect(s.listDeleted(), "[t:1]")
		for _, c := range []change{{Topics: []string{"t"}}, {Topics: []string{id}, NewName: "t"}} {
			c.Replace = true
			_, err := s.try(c)
			s.expectText(err, "TOPIC_AUTHORIZATION_FAILED")
		}
		s.expectText(must(s.try(change{Topics: []string{id}, Replace: true})).Blockers, "by its ID, add --as t")
		s.expect(s.read("t"), "[0:new]")
	}, rareCheckpoints, jockotest.Authorizer(), jockotest.Config("allow.everyone.if.no.acl.found", "true"))
}

func TestPlanNamesTheApplicationsThatNeedTheOperator(t *testing.T) {
	withSite(t, 1, func(s *site) {
		topics := []string{"orders", "order-counts-by-user-changelog", "unknown-store-changelog"}
		for _, name := range append(topics, "other") {
			s.CreateTopic(name, 1)
		}
		for group, topic := range map[string]string{"billing": "orders", "stopped": "orders", "order": "other", "order-counts": "other"} {
			s.commitOffset(group, topic, 0)
		}
		before := s.checkpoint()
		s.newClient(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders", "other"))
		s.newClient(kgo.ConsumerGroup("order"), kgo.ConsumeTopics("other"))
		must(s.adm.DeleteTopics(s.t.Context(), topics...))
		time.Sleep(10 * time.Second)

		plan := s.plan(change{Topics: topics})
		s.expect(plan.RunningGroups, "[billing]")
		s.expect(plan.StreamsApplications, "[order-counts the owner of unknown-store-changelog]")
		s.expect(s.plan(change{Topics: topics[:1], NewName: "copy"}).RunningGroups, "[]")

		s.CreateTopic("order-store-changelog", 1)
		s.expectText(s.plan(change{Topics: []string{"other"}, Replace: true, Checkpoint: before}).Notes, "application order: ")
	}, rareCheckpoints)
}

// The tombstone in the bucket has a delete horizon that has long passed at the time of the restore.
func TestRestoredTombstoneStaysForTheDeleteRetention(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("cleanup.policy", "compact"), jockotest.TopicConfig("segment.ms", "1000"),
			jockotest.TopicConfig("delete.retention.ms", "120000"), jockotest.TopicConfig("min.cleanable.dirty.ratio", "0.01"))
		writeAndClean := func(records string) {
			s.produce("t", records)
			time.Sleep(20 * time.Second)
		}
		writeAndClean("gone=1")
		s.checkpoint()
		writeAndClean("gone")
		writeAndClean("x=1")
		s.deleteTopic("t")
		time.Sleep(2 * time.Minute)

		s.do(change{Topics: []string{"t"}})
		s.connect()
		writeAndClean("y=1")
		writeAndClean("z=1")
		s.expect(s.read("t"), "[1:gone 2:x 3:y 4:z]")
		time.Sleep(2 * time.Minute)
		writeAndClean("x=2")
		s.expect(s.read("t"), "[2:x 3:y 4:z 5:x]")
	}, rareCheckpoints)
}

func TestLowerRetentionDeletesNothingUntilTheOperatorInsists(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		s.deleteTopic("t")
		s.setDefault("backup.retention.ms", "3600")
		time.Sleep(3 * interval)
		s.checkpoint()
		s.expect(s.status().GraceRetentionMs, "604800000")
		s.expect(s.listDeleted(), "[t:1]")

		expired := must(operate[*protocol.ExpireBackupResponse](s, new(protocol.ExpireBackupRequest)))
		s.finish(nil)
		s.expect(len(expired.Checkpoints) > 0, "true")
		s.expect(s.listDeleted(), "[]")
		s.expect(s.status().GraceUntilMs, "0")
	})
}

func TestFaultMakesOnlyItsTopicsInexact(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.CreateTopic("offline", 1, jockotest.ReplicationFactor(1))
		s.CreateTopic("partner", 1)
		s.CreateTopic("healthy", 1)
		s.produce("healthy", "a")
		exact := s.checkpoint()
		cl := s.beginTransaction("offline", "b")
		s.send(cl, "partner", "c")
		s.Brokers[must(s.adm.ListTopics(s.t.Context(), "offline"))["offline"].Partitions[0].Leader-1].Stop()
		check(cl.EndTransaction(s.t.Context(), kgo.TryCommit)) // The marker for the offline partition cannot be written.
		s.connect()

		other := s.beginTransaction("healthy", "d")
		time.AfterFunc(3*time.Second, func() { check(other.EndTransaction(s.t.Context(), kgo.TryCommit)) })
		written := must(s.tryCheckpoint())
		s.expectText(written.Blockers, "offline-0: the partition has no leader")
		s.expectText(written.Blockers, "partner: the checkpoint is inexact: a committed transaction still lacked a commit marker")

		for topic, want := range map[string]string{"offline": "its upload was behind", "partner": "restored in part"} {
			plan := s.plan(change{Topics: []string{topic}, NewName: "copy"})
			s.expectText(plan.Topics[0].Inexact, want)
			s.expectText(plan.Notes, fmt.Sprintf("--at %d selects it", exact))
		}
		s.expect(s.plan(change{Topics: []string{"healthy"}, NewName: "copy"}).Topics[0].Inexact, "")
		s.expect(s.readCopy("healthy", 0), "[0:a 1:d]")
		s.expect(s.list().Checkpoints[0].IsInexact, "true")
	}, rareCheckpoints)
}
