package config

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestResolve(t *testing.T) {
	const (
		threads, buffer = "log.cleaner.threads", "log.cleaner.dedupe.buffer.size"
		minLag, maxLag  = "log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"
		retention       = "log.retention.ms"
	)
	for _, c := range []struct {
		perBroker, cluster, want Map
		ignored                  int
	}{
		{Map{threads: "134217728"}, Map{threads: "2"}, Map{threads: "2"}, 1},
		{Map{threads: "0"}, Map{threads: "999"}, Map{threads: "1"}, 2},
		{Map{threads: "2", buffer: "0"}, nil, Map{threads: "2", buffer: "134217728"}, 1},
		{Map{threads: "200"}, Map{buffer: "1000000000"}, Map{threads: "200"}, 0},
		{Map{retention: "x"}, Map{retention: "0"}, Map{retention: "77"}, 2},
		{Map{retention: "-1", "log.roll.ms": "0"}, nil, Map{retention: "-1"}, 1},
		{Map{minLag: "10"}, Map{maxLag: "9"}, Map{minLag: "10"}, 1},
		{Map{retention: strings.Repeat("0", 30_000) + "5"}, nil, Map{retention: "5"}, 0},
	} {
		stored := maps.Clone(c.perBroker)
		b := NewBroker(Map{retention: "77"}).Resolve(c.perBroker, c.cluster)
		if err := checkRelations(b); err != nil || len(b.Ignored()) != c.ignored || !maps.Equal(stored, c.perBroker) {
			t.Errorf("per-broker config %.40v over cluster config %v: unexpected result: error %v, ignored %v", stored, c.cluster, err, b.Ignored())
		}
		for name, want := range c.want {
			if got := Brokers.Get(name).raw(b); got != want {
				t.Errorf("%.40v over %v: %s is %.40s, want %s", stored, c.cluster, name, got, want)
			}
		}
	}
}

type recordingLookup map[*Key]bool

func (r recordingLookup) Lookup(k *Key) (string, bool) {
	r[k] = true
	return "", false
}

// A dynamic key that a constraint does not list would bypass it.
func TestConstraintsListTheirDynamicKeys(t *testing.T) {
	for i, c := range constraints {
		read := recordingLookup{}
		if err := c.check(read); err != nil {
			t.Error(err)
		}
		for k := range read {
			if k.Mode != ReadOnly && !slices.Contains(c.keys, k.Name) {
				t.Errorf("constraint %d does not list %s", i, k.Name)
			}
		}
	}
}

func TestNegativeBrokerRetentionIsUnlimited(t *testing.T) {
	for _, broker := range []Map{{"log.retention.ms": "-2"}, {"log.retention.hours": "-2"}} {
		if got := RetentionMs.In(Inherited{Broker: broker}); got >= 0 {
			t.Errorf("%v: retention is %v", broker, got)
		}
	}
}

func TestSynonymWithTrailingSpaceKeepsItsUnit(t *testing.T) {
	if got := RetentionMs.In(Inherited{Broker: Map{"log.retention.hours": "168 "}}); got.Hours() != 168 {
		t.Errorf("retention is %v", got)
	}
}
