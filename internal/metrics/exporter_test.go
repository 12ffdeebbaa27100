package metrics

import (
	"strings"
	"testing"
)

// A lag that is unknown has no series, because 0 would resolve an alert.
func TestExporterOmitsUnknownLag(t *testing.T) {
	topic := &ClusterTopic{Name: "t", Partitions: []ClusterPartition{{Leader: -1, Replicas: 1, Start: -1, End: -1}}}
	var text strings.Builder
	writeExporterMetrics(&text, &Cluster{
		Topics: []*ClusterTopic{topic},
		Groups: []ClusterGroup{{ID: "a\n\\", Committed: map[*ClusterTopic][]int64{topic: {5}}}},
	})
	for series, want := range map[string]bool{
		`kafka_consumergroup_current_offset{consumergroup="a\n\\",partition="0",topic="t"} 5`: true,
		`kafka_topic_partition_leader{partition="0",topic="t"} -1`:                            true,
		`jocko_exporter_unknown_partitions 1`:                                                 true,
		`kafka_topic_partition_current_offset`:                                                false,
		`kafka_consumergroup_lag`:                                                             false,
	} {
		if strings.Contains(text.String(), "\n"+series) != want {
			t.Errorf("%s: want present %t in\n%s", series, want, &text)
		}
	}
}
