package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// resetFlags holds the mutually exclusive target flags of reset-offsets, named as in Kafka.
type resetFlags struct {
	earliest, latest, current bool
	datetime, duration, file  string
	offset, shift             int64
}

var resetFlagNames = []string{
	"to-earliest", "to-latest", "to-current", "to-offset", "shift-by",
	"to-datetime", "by-duration", "from-file",
}

func (r *resetFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&r.earliest, "to-earliest", false, "reset to the log start offset")
	f.BoolVar(&r.latest, "to-latest", false, "reset to the log end offset")
	f.BoolVar(&r.current, "to-current", false,
		"reset to the committed offset, or to the end if there is none")
	f.Int64Var(&r.offset, "to-offset", 0, "reset to this `offset`")
	f.Int64Var(&r.shift, "shift-by", 0,
		"shift by this `number` of offsets; negative shifts backward")
	f.StringVar(
		&r.datetime,
		"to-datetime",
		"",
		"reset to the first record at or after a `time` like 2006-01-02T15:04:05.000 (see jocko help times)",
	)
	f.StringVar(&r.duration, "by-duration", "",
		"reset to the first record within the last `duration`, like PT1H30M, P2D or 90m")
	f.StringVar(&r.file, "from-file", "", "reset to the offsets in a CSV `file` written by --export")
	cmd.MarkFlagsMutuallyExclusive(resetFlagNames...)
	cmd.MarkFlagsOneRequired(resetFlagNames...)
}

// target returns the reset target. Cobra ensures that exactly one target flag is set.
func (r *resetFlags) target(flags *pflag.FlagSet, now time.Time) (client.ResetTarget, error) {
	switch {
	case r.earliest:
		return client.ResetTarget{Kind: client.ResetToEarliest}, nil
	case r.latest:
		return client.ResetTarget{Kind: client.ResetToLatest}, nil
	case r.current:
		return client.ResetTarget{Kind: client.ResetToCurrent}, nil
	case flags.Changed("to-offset"):
		return client.ResetTarget{Kind: client.ResetToOffset, N: r.offset}, nil
	case flags.Changed("shift-by"):
		return client.ResetTarget{Kind: client.ResetShiftBy, N: r.shift}, nil
	case flags.Changed("to-datetime"):
		at, err := parseTime(r.datetime, now)
		if err != nil {
			return client.ResetTarget{}, fmt.Errorf("--to-datetime: %w", err)
		}
		return client.ResetTarget{Kind: client.ResetToTime, N: at}, nil
	case flags.Changed("by-duration"):
		age, err := parseDuration(r.duration)
		if err != nil {
			return client.ResetTarget{}, fmt.Errorf("--by-duration: %w", err)
		}
		if age < 0 { // Kafka's tool reads it as a time in the future, and so skips all unread records.
			return client.ResetTarget{}, fmt.Errorf("--by-duration %s is negative: the duration already counts backward, so omit the sign", r.duration)
		}
		return client.ResetTarget{Kind: client.ResetToTime, N: now.Add(-age).UnixMilli()}, nil
	}
	return client.ResetTarget{Kind: client.ResetFromFile}, nil
}
