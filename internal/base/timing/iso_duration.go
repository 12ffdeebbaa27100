package timing

import (
	"regexp"
	"strconv"
	"strings"
)

// isoDuration matches a sign, and then days, hours, minutes and seconds, each with its own optional sign.
var isoDuration = regexp.MustCompile(
	`^(?i)([-+]?)P(?:([-+]?[0-9]+)D)?(?:T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+(?:[.,][0-9]{0,9})?)S)?)?$`)

// ParseISODuration parses PnDTnHnMn.nS like Java's Duration.parse, and reports whether the text has that form. The result is in
// seconds, because it may exceed the range of a time.Duration.
func ParseISODuration(text string) (seconds float64, ok bool) {
	m := isoDuration.FindStringSubmatch(text)
	if m == nil || strings.ContainsAny(text[len(text)-1:], "PpTt") { // a number must follow P and T
		return 0, false
	}
	for i, unit := range []float64{24 * 60 * 60, 60 * 60, 60, 1} {
		n, _ := strconv.ParseFloat(strings.Replace(m[2+i], ",", ".", 1), 64) // 0 if absent, and infinite if too large
		seconds += n * unit
	}
	if m[1] == "-" {
		seconds = -seconds
	}
	return seconds, true
}
