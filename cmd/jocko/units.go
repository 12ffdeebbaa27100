package main

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// unitsHelp is the text of `jocko help units`.
const unitsHelp = `The values of jocko config set, and of --config in jocko topic create, jocko topic alter and
jocko simulate, may have a unit. The command converts them to the unit in the key's name and sends
a plain number, so this works with any Kafka cluster.

  kB, MB, GB, TB            powers of 1000: segment.bytes=64MB is 64000000
  KiB, MiB, GiB, TiB        powers of 1024: segment.bytes=64MiB is 67108864
  ms, s, m, h, d            retention.ms=7d is 604800000, log.retention.hours=7d is 168;
                            units can be combined, as in 1h30m

Size units are not case-sensitive. A duration must be a whole number of the key's unit. The
configuration file, environment variables and --override of jocko server take plain numbers only,
as in Kafka.`

// newUnits returns a help topic, which is not runnable.
func newUnits() *cobra.Command {
	return &cobra.Command{Use: "units", Short: "Size and duration units accepted in config values", Long: unitsHelp}
}

// durationUnits maps the last element of a config key's name to the unit of its value.
var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute, "hours": time.Hour,
}

var (
	// sizeKey matches the config keys whose unit is bytes or bytes per second.
	sizeKey = regexp.MustCompile(`(^|\.)bytes($|\.)|\.buffer\.size$|\.throttled\.rate$`)
	// numberWithUnit matches a value that starts with a digit and ends with a letter.
	numberWithUnit = regexp.MustCompile(`^[0-9].*[A-Za-z]$`)
	byteCount      = regexp.MustCompile(`^([0-9]*\.?[0-9]+(?:e[0-9]+)?) *(?:([kmgt])(i?))?b?$`)
)

// convertUnit converts a config value such as 64MB or 7d to a plain number in the key's unit. Values without a unit,
// and the values of keys that are neither sizes nor durations, are returned unchanged for the broker to validate.
func convertUnit(key, value string) (string, error) {
	trimmed := strings.TrimSpace(value)
	if !numberWithUnit.MatchString(trimmed) {
		return value, nil
	}
	unitName := key[strings.LastIndex(key, ".")+1:]
	if unit, ok := durationUnits[unitName]; ok {
		d, ok := parseAge(trimmed)
		if !ok {
			return "", fmt.Errorf("invalid duration %q: want 500ms, 90s, 1h30m or 7d, up to 31 years", value)
		}
		if d = d.Round(time.Microsecond); d%unit != 0 { // parseAge computes in floating point
			return "", fmt.Errorf("%s is not a whole number of %s", value, unitName)
		}
		return strconv.FormatInt(int64(d/unit), 10), nil
	}
	if sizeKey.MatchString(key) {
		n, err := parseBytes(trimmed)
		if err != nil {
			return "", err
		}
		return strconv.FormatInt(n, 10), nil
	}
	return value, nil
}

// parseBytes parses a byte count with an optional decimal (MB) or binary (MiB) unit, rounded to the nearest byte. It
// returns 0 for an empty string.
func parseBytes(s string) (int64, error) {
	s = strings.TrimSuffix(strings.TrimSpace(s), "/s")
	if s == "" {
		return 0, nil
	}
	m := byteCount.FindStringSubmatch(strings.ToLower(s))
	if m == nil {
		return 0, fmt.Errorf("invalid byte count %q: want 1500000, 1500kB or 1.5MB", s)
	}
	base := 1000.0
	if m[3] == "i" {
		base = 1024
	}
	n, err := strconv.ParseFloat(m[1], 64)
	n *= math.Pow(base, float64(slices.Index([]string{"", "k", "m", "g", "t"}, m[2])))
	if err != nil || n > 1<<60 {
		return 0, fmt.Errorf("%q is too large", s)
	}
	return int64(math.Round(n)), nil
}
