package client

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

const noLimit = "no limit"

// FormatConfigValue returns the value of a duration or size config with a unit, such as "7 days" or "1 GiB". A value that
// has to be rounded starts with "about". The result is empty for other configs, and for special values that it does not
// know.
func FormatConfigValue(key, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	unit, isDuration := durationUnits[key[strings.LastIndex(key, ".")+1:]]
	switch {
	case err != nil, !isDuration && !sizeKey.MatchString(key):
		return ""
	case n == math.MaxInt64, n == -1 && isRetentionLimit(key):
		return noLimit
	case n <= 0:
		return ""
	case isDuration:
		return formatMillis(float64(n) * float64(unit.Milliseconds()))
	case strings.HasSuffix(key, ".rate"):
		return formatSize(n) + "/s"
	}
	return formatSize(n)
}

// isRetentionLimit reports whether -1 disables the config. For other keys, it can select a default instead.
func isRetentionLimit(key string) bool {
	switch strings.TrimPrefix(key, "log.") {
	case "retention.ms", "retention.minutes", "retention.hours", "retention.bytes":
		return true
	}
	return false
}

// formatMillis takes a float64 because a config can exceed the range of time.Duration.
func formatMillis(millis float64) string {
	units := []struct {
		name string
		size time.Duration
	}{{"day", 24 * time.Hour}, {"hour", time.Hour}, {"minute", time.Minute}, {"second", time.Second}}
	for _, unit := range units {
		count := millis / float64(unit.size.Milliseconds())
		switch {
		case count >= 1 && count == math.Trunc(count):
			return Plural(int64(count), unit.name)
		case count >= 3: // below that, the next unit is still short, and may be exact
			return "about " + Plural(int64(math.Round(count)), unit.name)
		}
	}
	return Plural(int64(millis), "millisecond")
}

func formatSize(bytes int64) string {
	units := []struct {
		name string
		size int64
	}{
		{"TiB", 1 << 40},
		{"TB", 1e12},
		{"GiB", 1 << 30},
		{"GB", 1e9},
		{"MiB", 1 << 20},
		{"MB", 1e6},
		{"KiB", 1 << 10},
		{"kB", 1e3},
		{"B", 1},
	}
	for _, unit := range units {
		if bytes%unit.size == 0 && bytes/unit.size < 1000 {
			return fmt.Sprint(bytes/unit.size, " ", unit.name)
		}
	}
	return "about " + config.HumanBytes(bytes)
}
