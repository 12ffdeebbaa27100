package client

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// timeLayouts are the accepted date formats. A time without a zone is UTC, as in Kafka's tools. Seconds may have a
// fraction.
var timeLayouts = func() []string {
	var list []string
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", ""} {
		for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04"} {
			list = append(list, "2006-01-02"+clock+zone)
		}
	}
	return append(list, "2006-01-02")
}()

// unixTime captures the digits of a Unix time before and after its optional decimal point.
var unixTime = regexp.MustCompile(`^([0-9]+)(?:\.([0-9]+))?$`)

// ParseTime parses a time that a user has written into a ListOffsets timestamp: Unix milliseconds, AtEarliest or AtLatest.
// It fails for unknown syntax, for a number whose unit is unclear, and for a date before 1970, whose negative timestamp
// could equal a special one.
func ParseTime(text string, now time.Time) (int64, error) {
	s := strings.TrimPrefix(text, "@")
	switch s {
	case "now":
		return now.UnixMilli(), nil
	case "earliest", "beginning", "start":
		return AtEarliest, nil
	case "latest", "end":
		return AtLatest, nil
	case "0": // the same time in every unit
		return 0, nil
	}
	if number := unixTime.FindStringSubmatch(s); number != nil {
		return parseUnixTime(number[1], number[2])
	}
	if age, ok := ParseAge(strings.TrimPrefix(s, "-")); ok {
		return now.Add(-age).UnixMilli(), nil
	}
	for _, layout := range timeLayouts {
		t, err := time.Parse(layout, s)
		switch {
		case err != nil:
		case t.UnixMilli() < 0:
			return 0, fmt.Errorf("%q is before 1970", s)
		default:
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("%q is not a time: want a date and time like 2026-01-02T15:04:05Z, an age like 90m or 7d, "+
		"a Unix time, now, earliest or latest", s)
}

// IsUnixSeconds reports whether a number that should be in milliseconds has the 10 digits of a time in seconds.
func IsUnixSeconds(n int64) bool { return n >= 1e9 && n < 1e10 }

// parseUnixTime returns milliseconds. From 2001 to 2286, the number of digits identifies the unit, and the first 13 digits
// are the milliseconds in each unit.
func parseUnixTime(whole, fraction string) (int64, error) {
	const seconds, millis, micros, nanos = 10, 13, 16, 19
	switch len(whole) {
	case seconds, millis, micros, nanos:
		if whole[0] != '0' {
			return strconv.ParseInt((whole + fraction + "000")[:millis], 10, 64)
		}
	}
	return 0, fmt.Errorf("%s is not a Unix time in seconds (10 digits), milliseconds (13), microseconds (16) or nanoseconds (19); "+
		"write an age with its unit, like 90m, and a time before 2002 as a date", whole)
}
