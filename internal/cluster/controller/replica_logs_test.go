package controller

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

func TestLongestLog(t *testing.T) {
	for name, c := range map[string]struct {
		ends []logEnd // of the brokers 1, 2 and 3
		want metadata.BrokerID
	}{
		"no log info":                         {nil, 1},
		"tie picks the first replica":         {[]logEnd{{epoch: 1, end: 4}, {epoch: 1, end: 5}, {epoch: 1, end: 5}}, 2},
		"epoch takes precedence over offset":  {[]logEnd{{epoch: 1, end: 9}, {epoch: 2, end: 5}}, 2},
		"one replica lost its log":            {[]logEnd{{epoch: -1, end: 0}, {epoch: 0, end: 1}}, 2},
		"one replica deleted all its records": {[]logEnd{{epoch: 1, end: 5}, {epoch: -1, end: 9}, {epoch: 2, end: 9}}, 2},
		"another replica has later records":   {[]logEnd{{epoch: 1, end: 5}, {epoch: -1, end: 9}, {epoch: 2, end: 10}}, 3},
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
