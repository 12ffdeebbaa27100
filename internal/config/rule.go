package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/redact"
)

// Rule validates a value of the correct type. The zero Rule accepts everything.
type Rule struct {
	valid string // describes the valid values, for documentation
	check check
}

// A check receives the parsed value and its original text. It returns the value to show in the error and the reason
// it is invalid, or an empty reason if it is valid.
type check func(key string, value any, text string) (shown, reason string)

// Valid describes the key's valid values, or returns "" if every value of its type is valid.
func (k *Key) Valid() string { return k.Rule.valid }

// Error reports a rejected config. Its text matches Kafka's.
type Error struct {
	Key    string
	Value  string
	Reason string
	// Text replaces the whole message, for errors that Kafka formats differently.
	Text string
	// Request is true if Kafka reports the error as INVALID_REQUEST rather than INVALID_CONFIG.
	Request bool

	isRedacted bool // see withoutRedaction
}

func (e *Error) Error() string {
	redactText := redact.Text
	if e.isRedacted {
		redactText = func(text string) string { return text }
	}
	if e.Text != "" {
		return redactText(e.Text)
	}
	return fmt.Sprintf("Invalid value %s for configuration %s: %s", redactText(e.Value), e.Key, e.Reason)
}

// withoutRedaction returns an error of Key.Check or about a key's name, marked so that its message is not redacted again.
// That would be too slow for the controller, which formats one for each resource of a tenant's request.
func withoutRedaction(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.isRedacted = true
	}
	return err
}

// formatValue formats a number as Java does in messages: a double always has a decimal point.
func formatValue(v any, text string) string {
	if f, ok := v.(float64); ok {
		s := strconv.FormatFloat(f, 'f', -1, 64)
		if !strings.Contains(s, ".") {
			s += ".0"
		}
		return s
	}
	return strings.TrimSpace(text)
}

func number(v any) float64 {
	if n, ok := v.(int64); ok {
		return float64(n)
	}
	return v.(float64)
}

// The rules without parameters.
var (
	gzipLevel         = Rule{"-1, or 1 to 9", checkGzipLevel}
	throttledReplicas = Rule{"*, or partition:broker pairs", checkThrottledReplicas}
	addressLimits     = Rule{"address:count pairs", checkAddressLimits}
	httpURL           = Rule{"an http or https URL", checkHTTPURL}
	dirCapacity       = Rule{"-1, or at least 1048576", checkDirCapacity}
	offsetReset       = Rule{
		"earliest, latest, or by_duration: and an ISO 8601 duration",
		checkOffsetReset,
	}
)

// formatBound formats a bound without an exponent.
func formatBound(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

func atLeast(low float64) Rule {
	return Rule{"at least " + formatBound(low), func(_ string, v any, text string) (string, string) {
		if number(v) < low {
			return formatValue(v, text), "Value must be at least " + formatBound(low)
		}
		return "", ""
	}}
}

func between(low, high float64) Rule {
	return Rule{formatBound(low) + " to " + formatBound(high), func(key string, v any, text string) (string,
		string,
	) {
		if number(v) > high {
			return formatValue(v, text), "Value must be no more than " + formatBound(high)
		}
		return atLeast(low).check(key, v, text)
	}}
}

// checkGzipLevel accepts 1 to 9, or -1 for the codec's default.
func checkGzipLevel(_ string, v any, text string) (string, string) {
	if n := v.(int64); n != -1 && (n < 1 || n > 9) {
		return formatValue(v, text), "Value must be between 1 and 9 or equal to -1"
	}
	return "", ""
}

// checkDirCapacity rejects a capacity too small for a segment, which suggests a wrong unit.
func checkDirCapacity(_ string, v any, text string) (string, string) {
	if n := number(v); n != -1 && n < 1<<20 {
		return formatValue(v, text), "Value must be at least 1048576 or equal to -1"
	}
	return "", ""
}

func oneOf(valid ...string) Rule {
	return Rule{strings.Join(valid, ", "), func(_ string, v any, _ string) (string, string) {
		if s := v.(string); !slices.Contains(valid, s) {
			return s, "String must be one of: " + strings.Join(valid, ", ")
		}
		return "", ""
	}}
}

func oneOfAnyCase(valid ...string) Rule {
	return Rule{strings.Join(valid, ", ") + ", in any case", func(_ string, v any,
		_ string,
	) (string, string) {
		s := v.(string)
		if !slices.ContainsFunc(valid, func(o string) bool { return strings.EqualFold(o, s) }) {
			return s, "String must be one of (case insensitive): " + strings.Join(valid, ", ")
		}
		return "", ""
	}}
}

func listOf(valid ...string) Rule {
	return Rule{"any of " + strings.Join(valid, ", "), func(_ string, v any, _ string) (string,
		string,
	) {
		for _, s := range v.([]string) {
			if !slices.Contains(valid, s) {
				return s, "String must be one of: " + strings.Join(valid, ", ")
			}
		}
		return "", ""
	}}
}

// checkThrottledReplicas accepts "*" or partition:broker pairs.
func checkThrottledReplicas(key string, v any, _ string) (string, string) {
	list := v.([]string)
	if len(list) == 1 && list[0] == "*" {
		return "", ""
	}
	for _, pair := range list {
		p, b, ok := strings.Cut(pair, ":")
		if !ok || !allDigits(p) || !allDigits(b) {
			return "[" + strings.Join(list, ", ") + "]",
				key + " must be the literal '*' or a list of replicas in the " +
					"following format: [partitionId]:[brokerId],[partitionId]:[brokerId],..."
		}
	}
	return "", ""
}

func allDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// checkHTTPURL accepts an http or https URL.
func checkHTTPURL(_ string, _ any, text string) (shown, reason string) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		if strings.ContainsAny(text, "@?") { // in a malformed URL, the credentials cannot be located
			text = redact.Hidden
		}
		return text, "Want a URL, http://host:port/path"
	}
	return "", ""
}

// addressOrHost matches what Kafka accepts as an IP address or a host name.
var addressOrHost = regexp.MustCompile(`^[\w.:%-]+$`)

// checkAddressLimits accepts address:count pairs.
func checkAddressLimits(_ string, v any, text string) (string, string) {
	if _, ok := parseAddressLimits(v.(string)); !ok {
		return text, "Want address:count pairs, each with a single IP address or host name"
	}
	return "", ""
}

// AddressLimits returns max.connections.per.ip.overrides by IP address or host name.
func AddressLimits(l Lookup) map[string]int {
	limits, _ := parseAddressLimits(MaxConnectionsPerIPOverrides.In(l)) // In returns only valid values
	return limits
}

func parseAddressLimits(text string) (limits map[string]int, ok bool) {
	limits = make(map[string]int)
	for _, pair := range splitList(text) {
		i := strings.LastIndexByte(pair, ':')
		host := strings.Trim(pair[:max(i, 0)], "[] ")
		n, err := strconv.Atoi(strings.TrimSpace(pair[i+1:]))
		if err != nil || n < 0 || !addressOrHost.MatchString(host) {
			return nil, false
		}
		limits[host] = n
	}
	return limits, true
}
