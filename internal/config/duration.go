package config

import (
	"math"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// checkOffsetReset validates share.auto.offset.reset.
func checkOffsetReset(key string, v any, _ string) (string, string) {
	s := v.(string)
	if s == "earliest" || s == "latest" {
		return "", ""
	}
	if _, ok := ParseByDuration(s); ok {
		return "", ""
	}
	return s, "Invalid value `" + s + "` for configuration " + key +
		". The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
}

// ParseByDuration returns the duration in a share.auto.offset.reset of the form by_duration:PnDTnHnMn.nS, capped at
// about 146 years. ok is false for any other value.
func ParseByDuration(reset string) (d time.Duration, ok bool) {
	text, ok := strings.CutPrefix(reset, "by_duration:")
	if !ok || strings.Contains(text, "-") {
		return 0, false
	}
	seconds, ok := timing.ParseISODuration(text)
	return time.Duration(min(seconds*float64(time.Second), math.MaxInt64/2)), ok
}
