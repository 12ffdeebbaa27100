package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// timesHelp is the text of `jocko help times`.
const timesHelp = `Every flag that takes a TIME accepts these formats:

  2026-01-02T15:04:05Z      RFC 3339, with optional fractional seconds and a zone offset like
                            +02:00; a space may replace the T
  2026-01-02T15:04:05       without a zone offset, UTC, like all times that jocko prints
  2026-01-02                the start of that day
  90m, 24h, 7d, PT1H30M     that long ago; so are -90m, -24h, -7d, -PT1H30M
  1767366245000             Unix time in milliseconds
  now                       the time at which the command starts
  earliest, latest          the start and end of each log; also beginning and end

Flags that take OFFSET|TIME treat an integer as an offset. Prefix milliseconds with @, as in
@1767366245000. The @ prefix is optional for every other TIME. Flags that take N|TIME treat an
integer of up to 12 digits as the number of a checkpoint.`

// newTimes returns a help topic, which is not runnable.
func newTimes() *cobra.Command {
	return &cobra.Command{Use: "times", Short: "Time formats accepted by flags", Long: timesHelp}
}

// timeSyntaxHint is appended to the error for an invalid time.
const timeSyntaxHint = "want a date and time like 2026-01-02T15:04:05Z, an age like 90m or 7d, " +
	"milliseconds since 1970, now, earliest or latest (see `jocko help times`)"

// timeLayouts are the accepted date formats. A time without a zone is UTC, as in Kafka's tools. Seconds may have a
// fraction.
var timeLayouts = func() []string {
	var list []string
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", ""} {
		for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04"} {
			list = append(list, "2006-01-02"+clock+zone)
		}
	}
	return append(list, "2006-01-02")
}()

// parseTime parses a TIME into a ListOffsets timestamp: Unix milliseconds, client.AtEarliest or client.AtLatest.
func parseTime(s string, now time.Time) (int64, error) {
	s = strings.TrimPrefix(s, "@")
	switch s {
	case "now":
		return now.UnixMilli(), nil
	case "earliest", "beginning", "start":
		return client.AtEarliest, nil
	case "latest", "end":
		return client.AtLatest, nil
	}
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil && ms >= 0 {
		return ms, nil
	}
	if age, ok := client.ParseAge(strings.TrimPrefix(s, "-")); ok {
		return now.Add(-age).UnixMilli(), nil
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, s); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("%q is not a time: %s", s, timeSyntaxHint)
}

// parseDuration parses a duration flag, which may be negative.
func parseDuration(s string) (time.Duration, error) {
	if age, ok := client.ParseAge(strings.TrimPrefix(s, "-")); ok {
		if strings.HasPrefix(s, "-") {
			age = -age
		}
		return age, nil
	}
	return 0, fmt.Errorf("%q is not a duration: want PnDTnHnMnS like PT1H30M, or 90m, or 7d", s)
}
