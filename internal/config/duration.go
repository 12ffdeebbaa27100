package config

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// isoDuration matches the syntax of Java's Duration.parse: days, hours, minutes and seconds, each with an optional
// sign.
var isoDuration = regexp.MustCompile(
	`^(?i)([-+]?)P(?:([-+]?[0-9]+)D)?(T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]{0,9}))?S)?)?$`)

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
	if !ok || !validDuration(text) {
		return 0, false
	}
	m := isoDuration.FindStringSubmatch(text)
	var total float64
	for unit, digits := range map[time.Duration]string{
		24 * time.Hour: m[2], time.Hour: m[4], time.Minute: m[5], time.Second: m[6] + "." + m[7],
	} {
		n, _ := strconv.ParseFloat(digits, 64) // 0 if absent
		total += n * float64(unit)
	}
	return time.Duration(min(total, math.MaxInt64/2)), true
}

// validDuration reports whether d is a valid, non-negative ISO 8601 duration.
func validDuration(d string) bool {
	m := isoDuration.FindStringSubmatch(d)
	if m == nil || strings.EqualFold(m[3], "T") {
		return false
	}
	days, rest := m[2], m[4]+m[5]+m[6]
	return days+rest != "" && !strings.Contains(m[1]+days+rest, "-")
}
