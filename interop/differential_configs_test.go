//go:build differential

package interop

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// forever is how operators disable a limit of type long.
var forever = strconv.FormatInt(math.MaxInt64, 10)

// comparedBrokerConfigs are extreme values under which every scenario of TestDifferentialClusters runs.
var comparedBrokerConfigs = map[string]string{
	"connections.max.idle.ms":                       "-1",
	"log.initial.task.delay.ms":                     "0",
	"log.retention.check.interval.ms":               "200",
	"log.retention.hours":                           "2147483647",
	"log.roll.hours":                                "2147483647",
	"offset.metadata.max.bytes":                     "0",
	"offsets.retention.check.interval.ms":           "200",
	"offsets.retention.minutes":                     "2147483647",
	"offsets.topic.num.partitions":                  "1",
	"replica.fetch.max.bytes":                       "1",
	"replica.fetch.response.max.bytes":              "0",
	"replica.high.watermark.checkpoint.interval.ms": forever,
	"replica.lag.time.max.ms":                       forever,
	"socket.receive.buffer.bytes":                   "-1",
	"socket.send.buffer.bytes":                      "-1",
}

// backgroundWork is long enough for several of the checks that comparedBrokerConfigs schedules.
const backgroundWork = 2 * time.Second

var configScenarios = []clusterScenario{
	{"config-sizes", func(p *clusterRunner) {
		for i, configs := range []string{
			"max.message.bytes=0",
			"max.message.bytes=1070",
			"max.message.bytes=1070 compression.type=uncompressed",
			"max.message.bytes=1070 compression.type=gzip",
			"max.message.bytes=9000000 segment.bytes=1048576",
			"max.decompressed.message.bytes=1007",
			"max.decompressed.message.bytes=1007 compression.type=uncompressed",
			"max.decompressed.message.bytes=1007 compression.type=gzip",
			"max.decompressed.message.bytes=1007 cleanup.policy=compact",
			"min.insync.replicas=3",
			"index.interval.bytes=0 segment.index.bytes=24 flush.ms=0 flush.messages=1 file.delete.delay.ms=0",
		} {
			p.topic = p.scoped(strconv.Itoa(i))
			p.createPartition(strings.Fields(configs)...)
			for _, codec := range []int8{0, 4} {
				// A value of 1,000 bytes makes a record of 1,007 and a batch of 1,070.
				for _, size := range []int{1000, 1001, 2 << 20} {
					p.sendBatch(wire.Values(codec, batchTime, make([]byte, size)))
				}
				p.sendBatch(wire.Values(codec, batchTime, slices.Repeat([][]byte{make([]byte, 500)}, 5)...))
			}
		}
	}},
	{"config-timestamps", func(p *clusterRunner) {
		for i, configs := range []string{
			"message.timestamp.before.max.ms=0",
			"message.timestamp.after.max.ms=0",
			"message.timestamp.after.max.ms=" + forever,
			"message.timestamp.before.max.ms=0 message.timestamp.after.max.ms=0 message.timestamp.type=LogAppendTime",
		} {
			p.topic = p.scoped(strconv.Itoa(i))
			p.createPartition(strings.Fields(configs)...)
			now := time.Now().UnixMilli()
			for _, timestamp := range []int64{-1, 0, now - 60_000, now + 60_000, math.MaxInt64} {
				p.sendBatch(wire.Values(0, timestamp, []byte("value")))
			}
		}
	}},
	{"config-retention", func(p *clusterRunner) {
		all := []string{
			"",
			"retention.ms=0",
			"retention.ms=-1",
			"retention.ms=" + forever,
			"retention.ms=0 cleanup.policy=",
			"retention.bytes=0",
			"retention.bytes=-2",
			// With retention.bytes=1, the log starts at the active segment.
			"retention.bytes=1",
			"retention.bytes=1 segment.ms=1",
			"retention.bytes=1 segment.ms=" + forever,
			"retention.bytes=1 max.compaction.lag.ms=1",
			"retention.bytes=1 segment.ms=1000000000 segment.jitter.ms=" + forever,
			"retention.bytes=1 segment.index.bytes=36 index.interval.bytes=0",
			"retention.bytes=1 segment.index.bytes=12",
		}
		for i, configs := range all {
			p.topic = p.scoped(strconv.Itoa(i))
			p.createPartition(strings.Fields(configs)...)
			for n := range int64(5) {
				req := wire.ProduceRequest(3, -1, p.topic, 0, wire.Values(0, 1000+2*n, []byte("value")).Encode())
				p.send(req) // this version has no log start offset, which depends on timing
			}
		}
		sleep(backgroundWork)
		for i := range all {
			p.topic = p.scoped(strconv.Itoa(i))
			p.send(p.fetchAt(12, 5))
		}
	}},
	{"config-offsets", func(p *clusterRunner) {
		p.createPartition()
		coordinator := leaderID
		setUp(p, leaderID, &kmsg.FindCoordinatorRequest{CoordinatorKey: p.name}, func(r *kmsg.FindCoordinatorResponse) bool {
			coordinator = max(r.NodeID, leaderID)
			return r.ErrorCode == 0
		})
		p.connectTo(coordinator)
		for _, metadata := range []string{"", "x"} {
			p.send(&kmsg.OffsetCommitRequest{Version: 8, Group: p.name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: p.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7, Metadata: &metadata}}},
			}})
		}
		sleep(backgroundWork)
		p.send(&kmsg.OffsetFetchRequest{Version: 7, Group: p.name})
	}},
	// This scenario is the last, because it uses up a quota of all clients.
	{"config-mutation-quota", func(p *clusterRunner) {
		p.createPartition()
		p.send(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "controller_mutation_rate", Value: 0.01}},
		}}})
		sleep(backgroundWork)
		grow := func(version int16, count int32) {
			p.connectTo(leaderID) // the previous connection may be paused
			resp := request[*kmsg.CreatePartitionsResponse](p.runner, &kmsg.CreatePartitionsRequest{
				Version: version, TimeoutMillis: 5000,
				Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: p.topic, Count: count}},
			})
			p.steps = append(p.steps, step{req: resp.RequestKind(), got: outcome{status: fmt.Sprint("throttled: ", resp.ThrottleMillis > 0)}})
		}
		grow(3, 3) // exceeds the quota
		grow(3, 4)
		grow(3, 1) // invalid
		grow(2, 1)
		grow(2, 4)
	}},
}
