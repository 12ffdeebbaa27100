package node

import (
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/metrics"
)

const exporterPath = "/metrics/kafka-exporter"

func scrapeExporter(t *testing.T, n *runningNode) samples {
	t.Helper()
	return parseSamples(t, get(t, n, exporterPath))
}

func TestExporterDescribesTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, config.Map{
			"admin.listener": ":9680", "offsets.topic.num.partitions": "1", "metrics.partitions.max": "1",
		})
		cl := client(t, s.nodes[0])
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(t.Context(), 2, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		produce(t, cl, "t", 0, 10)
		var start kadm.Offsets
		start.AddOffset("t", 0, 2, -1)
		if _, err := adm.DeleteRecords(t.Context(), start); err != nil {
			t.Fatal(err)
		}
		commit(t, cl, `a"b`, "t", 4)
		member := client(t, s.nodes[0], kgo.ConsumerGroup("live"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		member.PollFetches(t.Context())
		time.Sleep(time.Second)

		got := scrapeExporter(t, s.nodes[0])
		got.expect(t, samples{
			`kafka_brokers`:                     3,
			`kafka_topic_partitions{topic="t"}`: 2,

			`kafka_topic_partition_current_offset{partition="0",topic="t"}`:             10,
			`kafka_topic_partition_oldest_offset{partition="0",topic="t"}`:              2,
			`kafka_topic_partition_leader{partition="0",topic="t"}`:                     float64(s.partition(0, "t", 0).Leader),
			`kafka_topic_partition_leader_is_preferred{partition="0",topic="t"}`:        1,
			`kafka_topic_partition_replicas{partition="0",topic="t"}`:                   3,
			`kafka_topic_partition_in_sync_replica{partition="0",topic="t"}`:            3,
			`kafka_topic_partition_under_replicated_partition{partition="0",topic="t"}`: 0,

			`kafka_consumergroup_members{consumergroup="live"}`:                                1,
			`kafka_consumergroup_members{consumergroup="a\"b"}`:                                0,
			`kafka_consumergroup_current_offset{consumergroup="a\"b",partition="0",topic="t"}`: 4,
			`kafka_consumergroup_current_offset{consumergroup="a\"b",partition="1",topic="t"}`: -1,
			`kafka_consumergroup_current_offset_sum{consumergroup="a\"b",topic="t"}`:           3,
			`kafka_consumergroup_lag{consumergroup="a\"b",partition="0",topic="t"}`:            6,
			`kafka_consumergroup_lag{consumergroup="a\"b",partition="1",topic="t"}`:            -1,
			`kafka_consumergroup_lag_sum{consumergroup="a\"b",topic="t"}`:                      6,

			`jocko_exporter_unknown_partitions`:             0,
			`jocko_exporter_unknown_coordinator_partitions`: 0,
		})
		for _, m := range metrics.ExporterMetrics() {
			if !strings.Contains(get(t, s.nodes[0], exporterPath), "\n"+m.Name) {
				t.Errorf("%s is declared but not exposed", m.Name)
			}
		}
		for i, n := range s.nodes {
			if other := scrapeExporter(t, n); !maps.Equal(got, other) {
				t.Errorf("node %d returns %v, but node 0 returns %v", i, other, got)
			}
		}
		member.Close()

		// The coordinator stops responding, and is replaced.
		var silent int
		for i, n := range s.nodes {
			if n.store.Self() == s.partition(0, group.Topic, 0).Leader {
				silent = i
			}
		}
		other := s.nodes[(silent+1)%3]
		s.network.Isolate(hostAddress(silent))
		got = scrapeExporter(t, other)
		got.expect(t, samples{`jocko_exporter_unknown_coordinator_partitions`: 1})
		if got[`jocko_exporter_unknown_partitions`] == 0 {
			t.Error("the partitions of the silent broker are not counted")
		}
		time.Sleep(time.Minute)
		scrapeExporter(t, other).expect(t, samples{
			`kafka_brokers`: 2,
			`kafka_topic_partition_under_replicated_partition{partition="0",topic="t"}`: 1,
			`kafka_consumergroup_lag_sum{consumergroup="a\"b",topic="t"}`:               6,
			`jocko_exporter_unknown_partitions`:                                         0,
			`jocko_exporter_unknown_coordinator_partitions`:                             0,
		})
		s.network.Rejoin(hostAddress(silent))
	})
}

// The field with which brokers exchange log start offsets is not sent to clients.
func TestListOffsetsHasNoInterNodeFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{}, nil)
		createTopic(t, n, "t")
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Timestamp = -1
		request := kmsg.NewPtrListOffsetsRequest()
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
		resp, err := request.RequestWith(t.Context(), client(t, n))
		if err != nil {
			t.Fatal(err)
		}
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || p.UnknownTags.Len() != 0 {
			t.Errorf("got %+v", p)
		}
	})
}

func TestExporterKeepsHiddenNamesHidden(t *testing.T) {
	for _, key := range []string{"metrics.topics.max", "metrics.groups.max"} {
		synctest.Test(t, func(t *testing.T) {
			n := runWithMetrics(t, Env{}, config.Map{key: "0"})
			code, body := httpGet(t, n, "http://"+n.AdminAddr()+exporterPath)
			if code != http.StatusNotFound || !strings.Contains(body, key) {
				t.Errorf("%s=0: status %d, %s", key, code, body)
			}
		})
	}
}
