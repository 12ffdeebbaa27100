package mirror_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestFirstWritesAfterPromotion(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		aborted := source.begin("x", "t", "aborted")
		committed := source.begin("y", "t", "committed")
		local.mirror(source)
		local.expectCopy(source, "t")
		local.Restart() // mapped IDs must not raise the next local one
		source.must(aborted.EndTransaction(t.Context(), kgo.TryAbort))
		source.must(committed.EndTransaction(t.Context(), kgo.TryCommit))
		synctest.Wait() // the markers follow the response, and would look like a running producer
		local.do(protocol.MirrorPromote)
		local.expectCopy(source, "t")
		local.produce("t", "b") // with the producer ID and the sequence of "a"
		local.expectRecords("t", "0:a 2:committed 5:b")
		expect(t, "producer ID", local.read("t", kgo.ReadCommitted())[2].ProducerID, 0)
		local.expectState("promoted", "")
	})
}

func TestCopyIsReadOnly(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		local.mirror(source)
		grown, err := local.adm.CreatePartitions(t.Context(), 1, "t")
		local.must(err)
		// Before KIP-890, a producer adds the partition to its transaction itself, and the abort sends a marker to it.
		txn := local.newClient(kgo.TransactionalID("x"), kgo.MaxVersions(kversion.V3_4_0()))
		local.must(txn.BeginTransaction())
		for i, err := range []error{
			local.send(local.wire, "t", "x"), local.send(txn, "t", "x"), local.trim("t", 1), local.setConfig("t", "retention.ms", "1"), grown.Error(),
		} {
			if !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("change %d: %v", i, err)
			}
		}
		expectText(t, grown["t"].ErrMessage, "jocko mirror promote m t")
		local.must(txn.EndTransaction(t.Context(), kgo.TryAbort))
		local.must(local.setConfig("t", "retention.percent", "50"))
		settle()
		described, err := local.adm.DescribeTransactions(t.Context(), "x")
		local.must(err)
		expect(t, "transaction", described["x"].State, "CompleteAbort")
		source.produce("t", "b")
		local.expectRecords("t", "0:a 1:b")
		expect(t, "local config", local.config("t", "retention.percent"), "50.0")
	})
}

func TestLogStartFollows(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		for topic, start := range map[string]int64{"inside": 3, "empty": 5} {
			source.CreateTopic(topic, 1)
			source.produce(topic, "a", "b")
			source.produce(topic, "c", "d", "e")
			source.must(source.trim(topic, start))
		}
		local.mirror(source)
		local.expectRecords("inside", "3:d 4:e")
		local.Kill()
		source.must(source.trim("inside", 4))
		local.Start()
		settle()
		local.expectState("mirroring", "LagRecords:0")
		local.do(protocol.MirrorPromote)
		local.produce("empty", "f")
		local.expectRecords("empty", "5:f")
		local.expectRecords("inside", "4:e")
	})
}

func TestSourceDeletesUnreadRecords(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.CreateTopic("unused", 1)
		txn := source.begin("x", "t", "a")
		local.mirror(source)
		local.whilePaused(func() {
			source.must(txn.EndTransaction(t.Context(), kgo.TryCommit))
			source.produce("t", "b", "c")
			source.produce("unused", "a", "b")
			local.expectState("paused", "LagRecords:5", health.MirrorPaused)
			source.must(source.trim("t", 3))
			source.must(source.trim("unused", 2))
		})
		local.expectRecords("t", "3:c") // the transaction whose marker was deleted does not block it
		local.Restart()
		settle()
		local.expectState("mirroring", "t-0: the source deleted records within offsets 1-2", health.MirrorSkipped)
		expectText(t, local.do(protocol.MirrorPromote, dryRun).Notes, "unused-0: the source deleted records within offsets 0-1")
		local.do(protocol.MirrorDismiss)
		settle()
		local.expectState("mirroring", "")
	})
}

func createCompacted(source *side, topic string) {
	source.CreateTopic(topic, 1, jockotest.TopicConfig("cleanup.policy", "compact"), jockotest.TopicConfig("segment.ms", "1000"),
		jockotest.TopicConfig("min.cleanable.dirty.ratio", "0"), jockotest.TopicConfig("delete.retention.ms", "120000"))
}

// produceSlowly gives each record a segment, and the cleaner time.
func produceSlowly(source *side, topic string, values ...string) {
	cl := source.newClient(kgo.DisableIdempotentWrite())
	for _, v := range values {
		source.must(source.send(cl, topic, v))
		time.Sleep(20 * time.Second)
	}
}

func TestGapsSurviveCrash(t *testing.T) {
	for _, policy := range []string{"compact", "delete"} {
		t.Run(policy, func(t *testing.T) {
			withPair(t, func(t *testing.T, source, local *side) {
				createCompacted(source, "t")
				produceSlowly(source, "t", "a=1", "b=1", "a=2", "c=1", "a=3", "d=1")
				source.must(source.setConfig("t", "cleanup.policy", policy))
				local.mirror(source)
				local.do(protocol.MirrorPromote)
				local.Kill()
				local.Start()
				time.Sleep(time.Minute)
				local.expectRecords("t", "1:b=1 3:c=1 4:a=3 5:d=1")
				local.expectState("promoted", "")
			}, jockotest.Config("log.scrub.interval.ms", "10000"))
		})
	}
}

func TestMissedTombstone(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		createCompacted(source, "t")
		source.produce("t", "a=1")
		local.mirror(source)
		time.Sleep(5 * time.Minute) // an idle partition is not behind
		local.whilePaused(func() { produceSlowly(source, "t", "b=1", "b=2", "c=1") })
		local.expectState("mirroring", "LagRecords:0")
		local.Stop()
		produceSlowly(source, "t", "a=", "d=1")
		time.Sleep(3 * time.Minute)
		produceSlowly(source, "t", "e=1")
		local.Start()
		settle()
		local.expectState("degraded", "may have missed tombstones or transaction markers from offset 4", health.MirrorIncomplete)
		local.expectBlocked("may have missed tombstones")
		local.mustDo(local.adm.DeleteTopic(t.Context(), "t"))
		settle()
		local.expectCopy(source, "t")
		local.do(protocol.MirrorPromote)
	})
}

func TestSourceTopicIsDeletedAndRecreated(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "old")
		local.mirror(source)
		source.mustDo(source.adm.DeleteTopic(t.Context(), "t"))
		settle()
		local.expectState("degraded", "no longer has the topic", health.MirrorIncomplete)
		source.CreateTopic("t", 2, jockotest.TopicConfig("retention.ms", "100000"))
		source.produce("t", "new", "newer")
		source.commit("g", "t", 1)
		settle()
		local.expectState("degraded", "created another", health.MirrorIncomplete)
		local.expectBlocked("created another")
		expect(t, "lag", local.status().Topics[0].LagRecords, 0) // the new topic's offsets are unrelated
		expect(t, "progress", local.status().Percent, -1)
		local.expectRecords("t", "0:old")
		expect(t, "retention", local.config("t", "retention.ms"), "604800000")
		expect(t, "offset", local.committed("g", "t").At, 0)
	})
}

func TestRateLimit(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		for range 400 {
			source.must(source.send(source.wire, "t", strings.Repeat("x", 10_000)))
		}
		local.mirror(source, func(r *request) { r.RateLimit = 100_000 })
		settle()
		m := local.status()
		if m.Percent < 45 || m.Percent > 55 || m.EtaMs < 15_000 || m.EtaMs > 25_000 || m.LagMs < 19_000 {
			t.Fatalf("after half of the time: %+v", m)
		}
		local.expectBlocked("has not caught up")
		local.do(protocol.MirrorAlter, func(r *request) { r.RateLimit = 1000 })
		for range 400 {
			source.must(source.send(source.wire, "t", strings.Repeat("x", 5000)))
			time.Sleep(time.Second)
		}
		local.expectState("mirroring", "EtaMs:-1", health.MirrorLagging)
		local.do(protocol.MirrorAlter, func(r *request) { r.RateLimit = 0 })
		settle()
		local.expectState("mirroring", "Percent:100")
	})
}

func TestSourceEndsWithGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		source := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.Dir(dir))})
		local := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.SameNetworkAs(source.Broker))})
		createCompacted(source, "t")
		produceSlowly(source, "t", "a=1", "b=1", "b=")
		source.Stop()
		// An empty active segment, as a truncation leaves it, lets the cleaner remove the last batch.
		source.must(os.WriteFile(filepath.Join(dir, "t-0", "00000000000000000003.log"), nil, 0o600))
		source.Start()
		time.Sleep(5 * time.Minute)
		source.Stop()
		source.must(os.Remove(filepath.Join(dir, "cleaner-offset-checkpoint"))) // a second pass purges the tombstone
		source.Start()
		time.Sleep(time.Minute)
		source.expectRecords("t", "0:a=1")
		local.mirror(source)
		local.Restart()
		settle()
		local.do(protocol.MirrorPromote)
		local.produce("t", "c=1")
		local.expectRecords("t", "0:a=1 3:c=1")
	})
}

func TestAdoptionWithoutEvidence(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		createCompacted(source, "t")
		produceSlowly(source, "t", "a=1", "b=1", "b=2", "c=1")
		createCompacted(local, "t")
		local.produce("t", "x=1", "y=1")
		local.mirror(source, adopt)
		local.expectBlocked("could not check that the adopted local log matches")
	})
}
