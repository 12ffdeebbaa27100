package config_test

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestMinISR(t *testing.T) {
	for name, c := range map[string]struct {
		topic, broker config.Map
		want          [5]int // of 1 to 5 replicas
	}{
		"not set":                {want: [5]int{1, 1, 2, 2, 2}},
		"broker sets 3":          {broker: config.Map{"min.insync.replicas": "3"}, want: [5]int{1, 2, 3, 3, 3}},
		"broker sets 1":          {broker: config.Map{"min.insync.replicas": "1"}, want: [5]int{1, 1, 1, 1, 1}},
		"topic sets 1":           {topic: config.Map{"min.insync.replicas": "1"}, want: [5]int{1, 1, 1, 1, 1}},
		"topic overrides broker": {topic: config.Map{"min.insync.replicas": "4"}, broker: config.Map{"min.insync.replicas": "2"}, want: [5]int{1, 2, 3, 4, 4}},
	} {
		l := config.Inherited{Overrides: c.topic, Broker: config.NewBroker(c.broker)}
		for i, want := range c.want {
			if got := config.MinISR(config.ConfiguredMinISR(l), i+1); got != want {
				t.Errorf("%s: %d of %d replicas, want %d", name, got, i+1, want)
			}
		}
	}
}

func TestReplicationFactor(t *testing.T) {
	unset, two := config.NewBroker(nil), config.NewBroker(config.Map{"default.replication.factor": "2"})
	for brokers, want := range []int{1, 1, 2, 3, 3} {
		if got := config.ReplicationFactor(unset, brokers); got != want {
			t.Errorf("%d of %d brokers, want %d", got, brokers, want)
		}
		if got := config.ReplicationFactor(two, brokers); got != 2 {
			t.Errorf("got replication factor %d with %d brokers, want the configured 2", got, brokers)
		}
	}
}

// TestBrokerSession checks that any values Kafka accepts are clamped so that a healthy broker is not fenced.
func TestBrokerSession(t *testing.T) {
	for _, c := range []struct{ interval, timeout, wantInterval, wantTimeout string }{
		{"", "", "500ms", "3s"},
		{"", "9000", "500ms", "9s"},
		{"2000", "9000", "2s", "9s"},
		{"2000", "", "1s", "3s"},
		{"9000", "9000", "3s", "9s"},
		{"0", "0", "333.333333ms", "1s"},
		{"-2", "-2", "333.333333ms", "1s"},
	} {
		set := config.Map{}
		if c.interval != "" {
			set["broker.heartbeat.interval.ms"] = c.interval
		}
		if c.timeout != "" {
			set["broker.session.timeout.ms"] = c.timeout
		}
		interval, timeout := config.BrokerSession(config.NewBroker(set))
		if interval.String() != c.wantInterval || timeout.String() != c.wantTimeout {
			t.Errorf("%q and %q: %v and %v, want %s and %s", c.interval, c.timeout, interval, timeout,
				c.wantInterval, c.wantTimeout)
		}
	}
}

func TestGroupOverridesStayWithinBounds(t *testing.T) {
	broker := config.Map{"group.consumer.max.session.timeout.ms": "50000"}
	for _, test := range []struct{ name, stored, want string }{
		{"consumer.session.timeout.ms", "60000", "50000"},
		{"consumer.session.timeout.ms", "46000", "46000"},
		{"consumer.session.timeout.ms", "1000", "45000"},
		{"streams.num.standby.replicas", "9", "2"},
		{"streams.task.offset.interval.ms", "1", "15000"},
		{"share.auto.offset.reset", "earliest", "earliest"},
	} {
		got, _ := config.Group{Overrides: config.Map{test.name: test.stored}, Broker: broker}.Lookup(config.Groups.Get(test.name))
		if got != test.want {
			t.Errorf("%s=%s: got %s, want %s", test.name, test.stored, got, test.want)
		}
	}
}

func TestShareInitializeRetryInterval(t *testing.T) {
	for ms, want := range map[string]int64{"1": 5000, "6000": 6000} {
		if got := config.ShareInitializeRetryInterval(config.Map{config.GroupShareInitializeRetryIntervalMs.Name: ms}); got.Milliseconds() != want {
			t.Errorf("configured as %s ms: got %v, want %d ms", ms, got, want)
		}
	}
}
