package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const startHelp = "beginning, end, an offset N, -N (the last N records), or a TIME (the first record at or after it; " +
	"prefix a Unix time with @; see jocko help times)"

// parseStart parses --offset.
func parseStart(s string, now time.Time) (records.Start, error) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		if strings.HasPrefix(s, "-") {
			return records.Start{At: client.AtLatest, Back: -n}, nil
		}
		return records.Start{At: n, Absolute: true}, nil
	}
	at, err := parseTime(s, now)
	switch {
	case err != nil && strings.HasPrefix(s, "@"):
		return records.Start{}, err
	case err != nil:
		return records.Start{}, fmt.Errorf("%q: want %s", s, startHelp)
	}
	return records.Start{At: at}, nil
}

// warnOfTimeAsOffset warns if a flag that takes OFFSET|TIME has a number that would be a recent Unix time with the prefix @.
func warnOfTimeAsOffset(cmd *cobra.Command, flags ...string) {
	const year = 365 * 24 * time.Hour
	for _, flag := range flags {
		text := cmd.Flag(flag).Value.String()
		_, notNumber := strconv.ParseUint(text, 10, 64)
		if at, err := parseTime(text, time.Now()); notNumber == nil && err == nil && time.Since(time.UnixMilli(at)).Abs() < year {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: --%s %s is an offset; for a Unix time, write @%[2]s\n", flag, text)
		}
	}
}

// parseUntil parses --until, which has the same syntax as --offset. It rejects future times, because the first
// record at or after them is not yet known.
func parseUntil(s string, now time.Time) (*records.Start, error) {
	p, err := parseStart(s, now)
	if err != nil {
		return nil, err
	}
	if !p.Absolute && p.At > now.UnixMilli() {
		return nil, fmt.Errorf("%s is in the future: want a past time", s)
	}
	return &p, nil
}
