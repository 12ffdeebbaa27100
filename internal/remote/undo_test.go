package remote_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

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
