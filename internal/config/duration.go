package config

import (
	"regexp"
	"strings"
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
	if d, ok := strings.CutPrefix(s, "by_duration:"); ok && validDuration(d) {
		return "", ""
	}
	return s, "Invalid value `" + s + "` for configuration " + key +
		". The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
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
