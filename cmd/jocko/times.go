package main

import (
	"fmt"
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
  1767366245000             Unix time in seconds (10 digits), milliseconds (13), microseconds (16)
                            or nanoseconds (19); any other number but 0 is rejected
  now                       the time at which the command starts
  earliest, latest          the start and end of each log; also beginning and end

Flags that take OFFSET|TIME treat an integer as an offset. Prefix a Unix time with @, as in
@1767366245. The @ prefix is optional for every other TIME. Flags that take N|TIME treat an
integer of up to 9 digits as the number of a checkpoint.`

// newTimes returns a help topic, which is not runnable.
func newTimes() *cobra.Command {
	return &cobra.Command{Use: "times", Short: "Time formats accepted by flags", Long: timesHelp}
}

// parseTime is client.ParseTime with a pointer to the help in its error.
func parseTime(s string, now time.Time) (int64, error) {
	at, err := client.ParseTime(s, now)
	if err != nil {
		return 0, fmt.Errorf("%w (see `jocko help times`)", err)
	}
	return at, nil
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
