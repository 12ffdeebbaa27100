package retention

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestProtection(t *testing.T) {
	limited := config.Map{"log.retention.hours": "24", "log.retention.bytes": "1000"}
	for _, test := range []struct {
		topic, broker config.Map
		want          Protection
	}{
		{nil, nil, ""},
		{nil, limited, ""},
		{config.Map{"retention.ms": "3600000"}, nil, ""},
		{config.Map{"retention.bytes": "5000"}, nil, ""},
		{config.Map{"retention.ms": "86400000", "retention.bytes": "1000"}, limited, ""},
		{config.Map{"retention.ms": "86400001"}, limited, LongRetention},
		{config.Map{"retention.bytes": "1001"}, limited, LongRetention},
		{config.Map{"retention.bytes": "-1"}, limited, LongRetention},
		{config.Map{"retention.ms": "-1"}, limited, LongRetention},
		{config.Map{"retention.ms": "-1"}, nil, InfiniteRetention},
		{nil, config.Map{"log.retention.hours": "-1"}, InfiniteRetention},
		{config.Map{"cleanup.policy": "compact"}, nil, Compacted},
		{config.Map{"cleanup.policy": "delete,compact"}, nil, Compacted},
		{nil, config.Map{"log.cleanup.policy": "compact,delete"}, Compacted},
	} {
		topic := config.Inherited{Overrides: test.topic, Broker: test.broker}
		if got := TopicOf(false, topic, test.broker).Protection; got != test.want {
			t.Errorf("topic %v, broker %v: got %q, want %q", test.topic, test.broker, got, test.want)
		}
		if got := TopicOf(true, topic, test.broker); got.Protection != Internal || !got.Kept {
			t.Errorf("internal topic %v: got %+v", test.topic, got)
		}
	}
}
