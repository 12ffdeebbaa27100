package mirror_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestPromotionLeavesNothingBehind(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.CreateTopic("done", 1)
		local.mirror(source)
		time.AfterFunc(time.Second, func() { source.produce("t", "a") })
		local.expectBlocked("t: the source still receives records")

		txn := source.begin("x", "t", "b")
		local.expectBlocked("t-0: a transaction is open")
		local.do(protocol.MirrorPromote, only("done"))
		local.produce("done", "own")
		source.must(txn.EndTransaction(t.Context(), kgo.TryCommit))

		time.AfterFunc(time.Second, func() { source.commit("g", "t", 1) })
		local.expectBlocked("group g: the group still commits")
		member := source.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		settle()
		local.expectBlocked("group g: the group still has members")
		member.Close()

		_, err := local.try(protocol.MirrorDelete)
		expectText(t, err, "still has read-only topics (t)")
		local.mustDo(local.adm.DeleteTopic(t.Context(), "done"))
		local.expectBlocked("done: the topic was promoted and then deleted")
		local.do(protocol.MirrorAlter, func(r *request) { r.ExcludeTopics = []string{"done"} })
		source.CreateTopic("late", 1)
		source.produce("late", "a")
		source.commit("g", "late", 1)
		expect(t, "promoted", fmt.Sprint(local.do(protocol.MirrorPromote).Topics), "[late t]")
		expect(t, "offset", local.committed("g", "late").At, 1)
		local.do(protocol.MirrorDelete)
		local.expectRecords("t", "0:a 1:b")
	})
}

func TestForcedPromotionReportsTheCut(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		source.begin("x", "t", "open")
		local.mirror(source)
		local.do(protocol.MirrorPause)
		source.produce("t", "b", "c")
		source.commit("g", "t", 4)
		local.expectBlocked("paused")
		planned := local.do(protocol.MirrorPromote, force, dryRun)
		change := local.do(protocol.MirrorPromote, force)
		expect(t, "dry run", fmt.Sprint(planned), fmt.Sprint(change))
		expectText(t, change.Cuts, "End:2 SourceEnd:4 SourceAgeMs:0 AbortedOffsets:[1]")
		expect(t, "capped", change.CappedOffsets[0], client.MirrorCappedOffset{Group: "g", Topic: "t", SourceOffset: 4, Offset: 2})
		expect(t, "offset", local.committed("g", "t").At, 2)
		local.produce("t", "new")
		local.expectRecords("t", "0:a 3:new")
	})
}

func TestUnfinishedPromotionResumesTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, local := startClusters(t)
		source.CreateTopic("t", 3)
		local.CreateTopic("t", 3, jockotest.ReplicationFactor(1))
		txn := source.begin("x", "t", "a")
		local.mirror(source)
		local.brokers[2].Stop()
		change, err := newSide(t, local.brokers[:2]).try(protocol.MirrorPromote, force)
		local.must(err)
		expectText(t, change.Blockers, "leader in this cluster does not respond")
		local.Start()
		source.must(txn.EndTransaction(t.Context(), kgo.TryCommit))
		settle()
		local.expectState("mirroring", "LagRecords:0")
		local.expectRecords("t", "0:a")
	})
}

func TestSourceHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newSide(t, jockotest.StartCluster(t, 2).Brokers)
		local := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.SameNetworkAs(source.Broker))})
		source.CreateTopic("t", 1)
		local.mirror(source)
		for _, b := range source.brokers {
			b.Pause()
			defer b.Resume()
		}
		for range 20 {
			began := time.Now()
			local.status()
			expect(t, "the status is prompt", time.Since(began) < 3*time.Second, true)
			time.Sleep(2 * time.Second)
		}
		local.expectState("waiting", "", health.MirrorSourceDown)
		began := time.Now()
		local.do(protocol.MirrorPromote, force)
		expect(t, "the promotion is prompt", time.Since(began) < 8*time.Second, true)
	})
}

func startClusters(t *testing.T) (source, local *side) {
	small := []jockotest.Option{jockotest.Config("offsets.topic.num.partitions", "2"), jockotest.Config("transaction.state.log.num.partitions", "1")}
	source = newSide(t, jockotest.StartCluster(t, 3, small...).Brokers)
	return source, newSide(t, jockotest.StartCluster(t, 3, append(small, jockotest.SameNetworkAs(source.Broker))...).Brokers)
}

func TestBrokersAreKilledOnBothSides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, local := startClusters(t)
		source.CreateTopic("t", 3)
		source.produce("t", "deleted", "too")
		source.must(source.trim("t", 2))
		local.mirror(source)
		for i := range 6 {
			victim := []*side{source, local}[i%2]
			txn := source.begin(fmt.Sprint(i), "t", "before")
			victim.brokers[i/2].Kill()
			for partition := range int32(3) {
				source.must(txn.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Value: []byte("after")}).FirstErr())
			}
			source.must(txn.EndTransaction(t.Context(), i%3 != 1))
			settle()
			local.expectCopy(source, "t")
			victim.Start()
			settle()
		}
		local.expectState("mirroring", "LagRecords:0 LagMs:0")
		local.do(protocol.MirrorPromote)
		local.expectCopy(source, "t")
	})
}

func TestSourceLosesRecords(t *testing.T) {
	for _, rewritten := range [][]string{{}, {"B"}, {"B", "C"}} {
		t.Run(fmt.Sprint(rewritten), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := newSide(t, jockotest.StartCluster(t, 3).Brokers)
				local := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.SameNetworkAs(source.Broker))})
				source.CreateTopic("t", 1, jockotest.ReplicationFactor(2), jockotest.TopicConfig("min.insync.replicas", "1"),
					jockotest.TopicConfig("unclean.leader.election.enable", "true"))
				source.produce("t", "a")
				local.mirror(source)
				topics, err := source.adm.ListTopics(t.Context())
				source.must(err)
				replicas := topics["t"].Partitions[0].Replicas
				leader, follower := source.brokers[replicas[0]-1], source.brokers[replicas[1]-1]
				follower.Stop()
				source.produce("t", "b")
				settle()
				local.whilePaused(func() {
					leader.Kill()
					follower.Start()
					time.Sleep(time.Minute)
					for _, value := range rewritten {
						source.produce("t", value)
					}
				})
				source.produce("t", "later", "still later")
				local.Restart()
				settle()
				local.expectState("degraded", "t-0: the source has diverged", health.MirrorIncomplete)
				local.expectBlocked("diverged")
				local.expectRecords("t", "0:a 1:b")
			})
		})
	}
}

func TestFailoverAndBack(t *testing.T) {
	withPair(t, func(t *testing.T, primary, standby *side) {
		for _, topic := range []string{"whole", "cut"} {
			primary.CreateTopic(topic, 1)
			primary.produce(topic, "a", "b")
		}
		primary.commit("g", "whole", 1)
		primary.commit("rewound", "whole", 2)
		standby.mirror(primary)
		_, err := primary.try(protocol.MirrorCreate, from(standby), adopt)
		expectText(t, err, "would make the topics read-only in both clusters")
		standby.Stop()
		primary.produce("cut", "lost")
		primary.Kill()
		standby.Start()
		settle()
		standby.expectState("waiting", "refused", health.MirrorSourceDown)
		standby.expectBlocked("use --force")
		standby.do(protocol.MirrorPromote, force)
		standby.do(protocol.MirrorDelete)
		expect(t, "offset after the failover", standby.committed("g", "whole").At, 1)
		standby.produce("whole", "c")
		standby.produce("cut", "c")
		standby.commit("g", "whole", 3)
		standby.commit("rewound", "whole", 1)

		primary.Start()
		plan, err := primary.try(protocol.MirrorCreate, from(standby), dryRun)
		primary.must(err)
		expectText(t, plan.Blockers, "cut, whole: a local topic of that name has records")
		primary.mirror(standby, adopt)
		primary.expectState("degraded", "cut-0: the source has diverged", health.MirrorIncomplete)
		primary.expectRecords("cut", "0:a 1:b 2:lost")
		primary.mustDo(primary.adm.DeleteTopic(t.Context(), "cut"))
		settle()
		primary.do(protocol.MirrorPromote)
		expect(t, "offset after the failback", primary.committed("g", "whole").At, 3)
		expect(t, "rewound offset", primary.committed("rewound", "whole").At, 1)
		for _, topic := range []string{"whole", "cut"} {
			primary.produce(topic, "d")
			primary.expectRecords(topic, "0:a 1:b 2:c 3:d")
		}
	})
}

func TestRolledBackTopicIsNotForgotten(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.CreateTopic("other", 1)
		source.produce("t", "a")
		local.mirror(source)
		local.do(protocol.MirrorPromote, only("t"))
		local.produce("t", "a trial", "that is longer")
		settle()
		local.expectState("mirroring", "Percent:100")

		source.produce("t", "b")
		local.Restart()
		settle()
		local.expectState("degraded", "Percent:-1", health.MirrorIncomplete)
		local.expectBlocked("t: the source has received records after the promotion")
		_, err := local.try(protocol.MirrorDismiss, only("t"))
		expectText(t, err, "first delete the local topic")

		local.mustDo(local.adm.DeleteTopic(t.Context(), "t"))
		local.do(protocol.MirrorDismiss)
		settle()
		local.expectState("degraded", "Percent:-1", health.MirrorIncomplete)
		expectText(t, local.do(protocol.MirrorPromote, force, dryRun).Notes, "t: the topic was promoted and then deleted")

		local.do(protocol.MirrorDismiss, only("t"))
		settle()
		local.expectState("mirroring", "Percent:100")
		local.do(protocol.MirrorPromote)
		local.expectRecords("t", "0:a 1:b")
	})
}
