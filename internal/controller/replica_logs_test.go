package controller

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/metadata"
)

func TestLongestLog(t *testing.T) {
	for name, c := range map[string]struct {
		ends []logEnd // of the brokers 1, 2 and 3
		want metadata.BrokerID
	}{
		"no log info":                         {nil, 1},
		"tie picks the first replica":         {[]logEnd{{1, 4, false}, {1, 5, false}, {1, 5, false}}, 2},
		"epoch takes precedence over offset":  {[]logEnd{{1, 9, false}, {2, 5, false}}, 2},
		"one replica lost its log":            {[]logEnd{{-1, 0, false}, {0, 1, false}}, 2},
		"one replica deleted all its records": {[]logEnd{{1, 5, false}, {-1, 9, false}, {2, 9, false}}, 2},
		"another replica has later records":   {[]logEnd{{1, 5, false}, {-1, 9, false}, {2, 10, false}}, 3},
	} {
		logs := replicaLogs{}
		for i, end := range c.ends {
			logs[replicaLog{broker: metadata.BrokerID(i + 1)}] = end
		}
		if got := logs.longest(metadata.TopicID{}, 0, []metadata.BrokerID{1, 2, 3}); got != c.want {
			t.Errorf("%s: broker %d, want %d", name, got, c.want)
		}
	}
}

// TestUncleanOrderPrefersLastKnownELR checks the tie-break for equal logs. Other replicas may still have deleted
// records.
func TestUncleanOrderPrefersLastKnownELR(t *testing.T) {
	type ids = []metadata.BrokerID
	got := uncleanOrder(&metadata.Partition{Replicas: ids{1, 2, 3, 4}, Adding: ids{1}, LastKnownELR: ids{4, 3}})
	if want := (ids{3, 4, 2, 1}); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
