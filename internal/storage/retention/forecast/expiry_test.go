package forecast

import (
	"testing"
	"time"
)

func TestExpiredBytes(t *testing.T) {
	for name, c := range map[string]struct {
		age         time.Duration
		bytes       int64
		isKept      bool
		tieredBytes int64
		want        int64
	}{
		"no limit":            {age: -1, bytes: -1},
		"all records younger": {age: time.Hour, bytes: 100},
		"all records older":   {age: 5 * time.Minute, bytes: -1, want: 200},
		"half are older":      {age: 25 * time.Minute, bytes: -1, want: 100},
		"size is stricter":    {age: 25 * time.Minute, bytes: 25, want: 150},
		"compacted":           {age: time.Minute, bytes: 0, isKept: true},
		"only evicted ones":   {age: 25 * time.Minute, bytes: -1, tieredBytes: 1000, want: 500},
		"evicted and local":   {age: time.Minute, bytes: -1, tieredBytes: 1000, want: 900 + 200},
	} {
		topic := Topic{Age: c.age, Bytes: c.bytes, Partitions: []Partition{{
			Replicas: []Replica{{Size: 100}, {Size: 100}}, TieredBytes: c.tieredBytes, Ages: Ages{30 * time.Minute, 20 * time.Minute},
		}}}
		topic.Kept = c.isKept
		if got := topic.ExpiredBytes(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
