package client

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestConvertUnit(t *testing.T) {
	for setting, want := range map[string]string{
		"segment.bytes=64MB":                         "64000000",
		"segment.bytes=64mb":                         "64000000",
		"segment.bytes=64MiB":                        "67108864",
		"retention.bytes=4.35kB":                     "4350",
		"log.cleaner.dedupe.buffer.size=1G":          "1000000000",
		"log.cleaner.io.max.bytes.per.second=10MB/s": "10000000",
		"leader.replication.throttled.rate=1MiB":     "1048576",
		"retention.ms=7d":                            "604800000",
		"retention.ms=1d12h":                         "129600000",
		"retention.ms=1.001s":                        "1001",
		"retention.ms=10000d1ms":                     "864000000001",
		"leader.imbalance.check.interval.seconds=5m": "300",
		"offsets.retention.minutes=2h":               "120",
		"log.retention.hours=7d":                     "168",
		// These are left for the broker to validate.
		"retention.ms=-1":                     "-1",
		"retention.bytes=9223372036854775807": "9223372036854775807",
		"retention.ms=soon":                   "soon",
		"retention.ms=":                       "",
		"group.max.size=1k":                   "1k",
		"broker.rack=1d":                      "1d",
	} {
		key, value, _ := strings.Cut(setting, "=")
		if got, err := convertUnit(key, value); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", setting, got, err, want)
		}
	}
	for setting, want := range map[string]string{
		"retention.ms=64MB":       "invalid duration",
		"retention.ms=99999d":     "up to 31 years",
		"segment.bytes=7d":        "invalid byte count",
		"segment.bytes=9999999TB": "too large",
		"log.retention.hours=90m": "not a whole number of hours",
		"retention.ms=500us":      "not a whole number of ms",
	} {
		key, value, _ := strings.Cut(setting, "=")
		if got, err := convertUnit(key, value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want an error containing %q", setting, got, err, want)
		}
	}
}

// TestConvertUnitOnlyNumericKeys checks that no name of a non-numeric key looks like a size or a duration.
func TestConvertUnitOnlyNumericKeys(t *testing.T) {
	for _, set := range []*config.Set{config.Brokers, config.Topics, config.Groups, config.Clients} {
		for k := range set.All() {
			switch k.Type {
			case config.TypeShort, config.TypeInt, config.TypeLong, config.TypeDouble:
				continue
			}
			if got, err := convertUnit(k.Name, "1h"); got != "1h" || err != nil {
				t.Errorf("%s has type %s, but 1h becomes %q, %v", k.Name, k.Type, got, err)
			}
		}
	}
}

func TestParseBytes(t *testing.T) {
	for s, want := range map[string]int64{
		"": 0, "17": 17, "500kB": 500_000, "1.5 MB": 1_500_000, "5MB/s": 5_000_000, "2GiB": 2 << 30, "1K": 1000,
	} {
		if got, err := ParseBytes(s); got != want || err != nil {
			t.Errorf("%q: %d, %v", s, got, err)
		}
	}
	for _, s := range []string{"fast", "MB", "-1", "1EB", "1 MMB", "9999999999TB", "NaN"} {
		if got, err := ParseBytes(s); err == nil {
			t.Errorf("%q: %d", s, got)
		}
	}
}

func TestParseSettings(t *testing.T) {
	got, err := ParseSettings([]string{"a=1", "b=x=y", "c="})
	if err != nil || len(got) != 3 || got["a"] != "1" || got["b"] != "x=y" || got["c"] != "" {
		t.Errorf("got %v, %v", got, err)
	}
	for _, in := range [][]string{{"a"}, {"=1"}, {"a=1", "a=2"}} {
		if got, err := ParseSettings(in); err == nil {
			t.Errorf("ParseSettings(%q) = %v; want an error", in, got)
		}
	}
}
