package mirror_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
	"github.com/travisjeffery/jocko/internal/tool/mirrorverify"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestFailoverSkipsNoRecord(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a", "b", "c", "d", "e")
		const groups = 250 // more than one operation raises
		for i := range groups {
			source.commit(fmt.Sprint("g", i), "t", 0)
		}
		source.must(source.trim("t", 1))
		local.mirror(source)
		expect(t, "offset below the log start", local.committed("g0", "t").At, 1)

		// A deletion and a new partition arrive and no commit does, as just before a crash.
		local.do(protocol.MirrorAlter, func(r *request) { r.ExcludeGroups = []string{".*"} })
		source.must(source.trim("t", 3))
		source.mustDo(source.adm.CreatePartitions(t.Context(), 1, "t"))
		source.must(source.newClient().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 1, Value: []byte("f")}).FirstErr())
		settle()
		report, err := doctor.Run(t.Context(), client.Wrap(local.wire), doctor.Options{})
		local.must(err)
		expect(t, "the doctor reports a loss", strings.Contains(fmt.Sprint(report), "group-lost-records"), false)

		source.Kill()
		local.Restart()
		local.do(protocol.MirrorPromote, force)
		for i := range groups {
			expect(t, "offset after the failover", local.committed(fmt.Sprint("g", i), "t").At, 3)
		}
		latest := local.newClient(kgo.ConsumerGroup("g0"), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		expect(t, "records", local.drain(latest), "[d e f]")
	}, jockotest.Config("offsets.topic.num.partitions", "1"))
}

// drain returns the sorted values that a consumer receives within half a minute.
func (s *side) drain(cl *kgo.Client) string {
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	var values []string
	for ctx.Err() == nil {
		for r := range cl.PollFetches(ctx).RecordsAll() {
			values = append(values, string(r.Value))
		}
	}
	slices.Sort(values)
	return fmt.Sprint(values)
}

func TestUnreadRecordsThatOnlyTheSourceHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.Config("log.retention.check.interval.ms", "86400000"))})
		local := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.SameNetworkAs(source.Broker))})
		source.CreateTopic("t", 2, jockotest.TopicConfig("retention.ms", "300000"))
		source.produce("t", "a", "b", "c")
		source.commit("g", "t", 1)
		local.mirror(source)
		time.Sleep(11 * time.Minute)
		source.produce("t", "d")
		settle()
		countDifferences := func() int64 {
			results, err := mirrorverify.Verify(t.Context(), client.Wrap(source.wire), client.Wrap(local.wire), local.status().Topics, new(mirrorverify.Progress))
			local.must(err)
			return results[0].Differences
		}
		local.expectState("degraded", "Percent:25", health.MirrorIncomplete)
		expect(t, "differences", countDifferences(), 1)
		local.expectBlocked("have not read: g")
		expectText(t, local.do(protocol.MirrorPromote, force, dryRun).Notes, "have not read: g")

		source.commit("g", "t", 3)
		settle()
		local.expectState("mirroring", "DeletedRecords:3")
		expect(t, "differences", countDifferences(), 0)
		source.must(source.adm.CommitAllOffsets(t.Context(), "partial", kadm.OffsetsList{{Topic: "t", Partition: 1}}.Offsets()))
		local.expectBlocked("have not read: partial")
		local.do(protocol.MirrorAlter, func(r *request) { r.ExcludeGroups = []string{"partial"} })
		expectText(t, local.do(protocol.MirrorPromote).Notes, "has deleted offsets 0-2")
	})
}

func (s *side) setShareStart(topic string, offset int64) {
	s.t.Helper()
	// franz-go retries a description until the coordinator has loaded, but sends an alteration only once.
	s.mustDo(s.adm.DescribeShareGroupOffsets(s.t.Context(), "workers"))
	altered, err := s.adm.AlterShareGroupOffsets(s.t.Context(), "workers", at(topic, offset))
	s.must(err)
	s.must(altered.Error())
}

func (s *side) newWorker(topic string) *kgo.Client {
	return s.newClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics(topic))
}

func TestShareGroupKeepsItsBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, local := startClusters(t)
		for _, topic := range []string{"first", "second"} {
			source.CreateTopic(topic, 1)
			source.produce(topic, "a", "b", "c")
			source.setShareStart(topic, 2)
		}
		local.mirror(source)
		local.whilePaused(func() {
			source.setShareStart("first", 1)
			for _, b := range local.brokers {
				b.Stop()
				local.Start()
				settle()
			}
		})

		trial := local.newWorker("first")
		expect(t, "jobs after a rewind", local.drain(trial), "[b c]")
		trial.Close()
		local.expectBlocked("higher offsets in this cluster than in the source: workers")
		local.mustDo(local.adm.DeleteGroup(t.Context(), "workers"))
		local.do(protocol.MirrorPromote, only("first"))
		moved := local.newWorker("first")
		expect(t, "jobs after the promotion", local.drain(moved), "[b c]")

		// The group now has members in both clusters.
		remaining := source.newWorker("second")
		expect(t, "jobs in the source", source.drain(remaining), "[c]")
		local.expectBlocked("group workers: the group still has members")
		remaining.Close()
		source.produce("second", "d")
		settle()
		for _, b := range source.brokers {
			b.Kill()
		}
		local.do(protocol.MirrorPromote, force)
		expect(t, "jobs after the failover", local.drain(local.newWorker("second")), "[d]")
		local.produce("first", "e")
		expect(t, "jobs of the member that stayed", local.drain(moved), "[e]")
	})
}

// A returning primary restores the members that it had, although their processes have since moved to the standby.
func TestFailbackWaitsForRestoredShareMembers(t *testing.T) {
	withPair(t, func(t *testing.T, primary, standby *side) {
		primary.CreateTopic("t", 1)
		primary.setShareStart("t", 0)
		standby.mirror(primary)
		worker := primary.newWorker("t")
		settle()
		primary.Kill()
		worker.Close()
		standby.do(protocol.MirrorPromote, force)
		standby.produce("t", "done", "waiting")
		standby.setShareStart("t", 1)

		primary.Start()
		primary.mirror(standby, adopt)
		primary.expectBlocked("share group workers has members in this cluster that may be gone")
		time.Sleep(time.Minute)
		primary.do(protocol.MirrorPromote)
		expect(t, "jobs after the failback", primary.drain(primary.newWorker("t")), "[waiting]")
	})
}

func TestShareGroupWithoutStartOffset(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.setShareStart("t", -1)
		source.produce("t", "a")
		local.mirror(source)
		expectText(t, local.do(protocol.MirrorPromote).Notes, "t-0: share group workers has no start offset")
		expect(t, "jobs", local.drain(local.newWorker("t")), "[a]")
	})
}

// commitInOpenTransaction commits an offset for partition 0 as an exactly-once application does, and returns the function that
// commits the transaction.
func (s *side) commitInOpenTransaction(group, topic string, offset int64) (commit func()) {
	s.t.Helper()
	ctx := s.t.Context()
	id := "transaction of " + group
	initialized, err := (&kmsg.InitProducerIDRequest{
		TransactionalID: &id, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1,
	}).RequestWith(ctx, s.wire)
	s.must(cmp.Or(err, kerr.ErrorForCode(initialized.ErrorCode)))
	producer, epoch := initialized.ProducerID, initialized.ProducerEpoch
	s.mustDo(s.adm.FetchOffsets(ctx, group)) // waits until the coordinator has loaded
	s.mustDo((&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group}).RequestWith(ctx, s.wire))
	topics, err := s.adm.ListTopics(ctx, topic)
	s.must(err)
	committed, err := (&kmsg.TxnOffsetCommitRequest{
		TransactionalID: id, Group: group, ProducerID: producer, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
		}},
	}).RequestWith(ctx, s.wire)
	s.must(err)
	s.must(kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode))
	return func() {
		ended, err := (&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Commit: true}).RequestWith(ctx, s.wire)
		s.must(cmp.Or(err, kerr.ErrorForCode(ended.ErrorCode)))
	}
}

func TestPromotionWaitsForPendingCommit(t *testing.T) {
	for _, earlier := range []string{"", "t", "other"} {
		t.Run("earlier offset in "+cmp.Or(earlier, "no topic"), func(t *testing.T) {
			withPair(t, func(t *testing.T, source, local *side) {
				for _, topic := range []string{"t", "other"} {
					source.CreateTopic(topic, 1)
					source.produce(topic, "a", "b")
				}
				if earlier != "" {
					source.commit("g", earlier, 1)
				}
				local.mirror(source)
				commit := source.commitInOpenTransaction("g", "t", 2)
				local.expectBlocked("group g: the group has committed offsets in a transaction that is still open")
				local.do(protocol.MirrorPromote, only("other"))

				commit()
				settle()
				local.do(protocol.MirrorPromote)
				expect(t, "offset", local.committed("g", "t").At, 2)
			})
		})
	}
}

func TestCopiedOffsetsOutliveTheSource(t *testing.T) {
	const retention = 10 * time.Minute
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a", "b")
		source.commit("g", "t", 1)
		local.mirror(source)
		source.Kill()
		time.Sleep(3 * retention)
		local.Restart() // the mirror forgets the source's groups
		expect(t, "offset while the source is down", local.committed("g", "t").At, 1)

		local.do(protocol.MirrorPromote, force)
		time.Sleep(retention / 2)
		expect(t, "offset soon after the failover", local.committed("g", "t").At, 1)
		time.Sleep(retention)
		offsets, _ := local.adm.FetchOffsets(t.Context(), "g")
		expect(t, "topics with offsets after the retention", len(offsets), 0)
	}, jockotest.Config("offsets.retention.minutes", "10"), jockotest.Config("offsets.retention.check.interval.ms", "30000"))
}
