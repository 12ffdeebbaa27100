package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
)

func newDoctor() *cobra.Command {
	var conn connection
	var format outputFormat
	var opt doctor.Options
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Report what is wrong with a cluster or soon will be, and how to fix it",
		Long: `Examine a cluster and report what is wrong or soon will be, each with its evidence and the commands
that fix it. Nothing is changed. It also works against Apache Kafka.

The checks are brokers, listeners, quorum, partitions, replication-factor, balance, disks,
corruption, groups, transactions, certificates and configs. Those that cannot run, for example for
lack of a permission, are listed with the reason.

The exit code is 1 if there is a warning or a critical finding, or if a check's requests failed.`,
		Example: `  jocko doctor
  jocko doctor --skip balance,configs
  jocko doctor --json | jq '.findings[] | select(.severity == "critical")'`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, name := range opt.Skip {
				if !slices.Contains(doctor.Checks(), name) {
					return usagef("--skip %q: want one of %s", name, strings.Join(doctor.Checks(), ", "))
				}
			}
			opt.Timeout = 3 * conn.timeout // a check sends several requests
			return conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				report, err := doctor.Run(ctx, adm, opt)
				switch {
				case err != nil:
					return err
				case format.json():
					err = writeJSON(cmd.OutOrStdout(), report)
				default:
					printDiagnosis(cmd.OutOrStdout(), report)
				}
				if err == nil && !report.Healthy {
					err = errors.New("the cluster needs attention")
				}
				return err
			})
		},
	}
	cmd.Flags().StringSliceVar(&opt.Skip, "skip", nil, "`checks` not to run, comma separated")
	cmd.Flags().DurationVar(&opt.TransactionAge, "transaction-age", 15*time.Minute,
		"how long a transaction must have been idle to count as hanging")
	completeValues(cmd, "skip", doctor.Checks()...)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printDiagnosis(out io.Writer, r *doctor.Report) {
	for _, f := range r.Findings {
		fmt.Fprintf(out, "%s: %s [%s]\n", strings.ToUpper(string(f.Severity)), printable(f.Summary), f.ID)
		for _, line := range f.Evidence {
			fmt.Fprintf(out, "  - %s\n", printable(client.SimplifyText(line)))
		}
		fmt.Fprintf(out, "  %s\n", f.Fix)
		for _, command := range f.Commands {
			fmt.Fprintf(out, "    $ %s\n", printable(command))
		}
		fmt.Fprintln(out)
	}
	for _, s := range r.Skipped {
		fmt.Fprintf(out, "Not checked: %s (%s): %s\n", s.Check, s.Reason, printable(client.SimplifyText(s.Detail)))
	}
	fmt.Fprintf(out, "Passed: %s\n", orDash(strings.Join(r.Passed, ", ")))
	if r.Healthy {
		fmt.Fprintln(out, "No problems found.")
	}
}

// printable quotes s if it has control characters, with which a group ID could forge output.
func printable(s string) string {
	if strings.ContainsFunc(s, unicode.IsControl) {
		return strconv.Quote(s)
	}
	return s
}
