package main

import (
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
