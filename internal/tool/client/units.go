package client

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
)

// durationUnits maps the last element of a config key's name to the unit of its value.
var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute, "hours": time.Hour,
}

var (
	// sizeKey matches the config keys whose unit is bytes or bytes per second.
	sizeKey = regexp.MustCompile(`(^|\.)bytes($|\.)|\.buffer\.size$|\.throttled\.rate$`)
	// numberWithUnit matches a value that starts with a digit and ends with a letter.
	numberWithUnit = regexp.MustCompile(`^[0-9].*[A-Za-z]$`)
	// groupedNumber and wordDuration match what the tools display, such as "1,000" and "2 days".
	groupedNumber = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+$`)
	wordDuration  = regexp.MustCompile(`^([0-9]+) *(millisecond|second|minute|hour|day)s?$`)
	byteCount     = regexp.MustCompile(`^([0-9]*\.?[0-9]+(?:e[0-9]+)?) *(?:([kmgt])(i?))?b?$`)
)

// unitSymbols maps the units of wordDuration to those of ParseAge.
var unitSymbols = map[string]string{"millisecond": "ms", "second": "s", "minute": "m", "hour": "h", "day": "d"}

// isIntegerConfig reports whether a key is a known config of topics or brokers whose value is one integer.
func isIntegerConfig(name string) bool {
	key := cmp.Or(config.Topics.Get(name), config.Brokers.Get(name))
	return key != nil && (key.Type == config.TypeInt || key.Type == config.TypeLong)
}

// convertUnit converts a config value such as 64MB or 7d to a plain number in the key's unit. It also accepts each exact
// result of FormatConfigValue, and digits that are grouped by commas. Other values are returned unchanged for the broker to
// validate.
func convertUnit(key, value string) (string, error) {
	trimmed := strings.TrimSpace(value)
	switch {
	case trimmed == noLimit && isRetentionLimit(key):
		return "-1", nil
	case trimmed == noLimit && isIntegerConfig(key):
		return strconv.FormatInt(math.MaxInt64, 10), nil
	case groupedNumber.MatchString(trimmed) && isIntegerConfig(key):
		return strings.ReplaceAll(trimmed, ",", ""), nil
	case !numberWithUnit.MatchString(trimmed):
		return value, nil
	}
	unitName := key[strings.LastIndex(key, ".")+1:]
	if unit, ok := durationUnits[unitName]; ok {
		if m := wordDuration.FindStringSubmatch(trimmed); m != nil {
			trimmed = m[1] + unitSymbols[m[2]]
		}
		d, ok := ParseAge(trimmed)
		if !ok {
			return "", fmt.Errorf("invalid duration %q: want 500ms, 90s, 1h30m or 7d, up to 31 years", value)
		}
		if d = d.Round(time.Microsecond); d%unit != 0 { // ParseAge computes in floating point
			return "", fmt.Errorf("%s is not a whole number of %s", value, unitName)
		}
		return strconv.FormatInt(int64(d/unit), 10), nil
	}
	if sizeKey.MatchString(key) {
		n, err := ParseBytes(trimmed)
		if err != nil {
			return "", err
		}
		return strconv.FormatInt(n, 10), nil
	}
	return value, nil
}

// ParseBytes parses a byte count with an optional decimal (MB) or binary (MiB) unit, rounded to the nearest byte. It
// returns 0 for an empty string. It fails for an invalid number or unit, and for a count that overflows.
func ParseBytes(s string) (int64, error) {
	s = strings.TrimSuffix(strings.TrimSpace(s), "/s")
	if s == "" {
		return 0, nil
	}
	if groupedNumber.MatchString(s) {
		s = strings.ReplaceAll(s, ",", "")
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

var dayAge = regexp.MustCompile(`^([0-9]+)d(.*)$`)

// ParseAge parses a Go duration with an optional days prefix, or Java's PnDTnHnMn.nS. It rejects durations above 31
// years.
func ParseAge(s string) (time.Duration, bool) {
	days, rest := 0.0, s
	if m := dayAge.FindStringSubmatch(s); m != nil {
		days, _ = strconv.ParseFloat(m[1], 64) // digits only
		rest = m[2]
	}
	if rest == "" && s != "" {
		return secondsToDuration(days * 24 * 60 * 60)
	}
	if d, err := time.ParseDuration(rest); err == nil && !strings.HasPrefix(rest, "-") {
		return secondsToDuration(days*24*60*60 + d.Seconds())
	}
	seconds, ok := timing.ParseISODuration(s)
	if !ok || s[0] == '-' || s[0] == '+' { // a sign before an age is for the caller to interpret
		return 0, false
	}
	return secondsToDuration(seconds)
}

// secondsToDuration converts n seconds and reports whether the result is within 31 years, well below the 292 years
// at which time.Duration overflows.
func secondsToDuration(n float64) (time.Duration, bool) {
	return time.Duration(n * float64(time.Second)), n <= 1e9 && n >= -1e9
}

// ParseSettings parses key=value arguments, converts values that have a unit, and rejects duplicate keys. It also fails
// for an argument of another form, or an invalid unit.
func ParseSettings(args []string) (map[string]string, error) {
	settings := make(map[string]string, len(args))
	for _, w := range args {
		key, value, ok := strings.Cut(w, "=")
		key = strings.TrimSpace(key)
		if !ok || key == "" {
			return nil, newMalformedSettingError(w)
		}
		if _, duplicate := settings[key]; duplicate {
			return nil, fmt.Errorf("%s is set twice", key)
		}
		value, err := convertUnit(key, value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		settings[key] = value
	}
	return settings, nil
}

// newMalformedSettingError quotes only the key of a setting, because the rest may be a secret.
func newMalformedSettingError(setting string) error {
	switch key, isShortened := strings.CutSuffix(redact.MalformedSetting(setting), redact.Hidden); {
	case !isShortened:
		return fmt.Errorf("%q is not of the form key=value", key)
	case key == "":
		return errors.New("a setting is not of the form key=value")
	default:
		return fmt.Errorf("the setting that begins with %q is not of the form key=value", key)
	}
}
