package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/monitor/health"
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
that fix it. Root causes come first, each with its effects. A command is suggested only if its dry
run succeeds. Nothing is changed. It also works against Apache Kafka.

The checks are brokers, listeners, quorum, partitions, replication-factor, balance, disks,
corruption, groups, transactions, clients, connect, mirrors, certificates and configs. Those that
cannot run, for example for lack of a permission, are listed with the reason.

The exit code is 1 if there is a warning or a critical finding, which means that you must act.
Otherwise the exit code is 3 if a check failed or lacked a permission, and 0 if not. Checks that you
exclude with --skip do not count.`,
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
			var report *doctor.Report
			err := conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
				report, err = doctor.Run(ctx, adm, opt)
				return err
			})
			if err != nil {
				return &unknownError{err}
			}
			return errors.Join(printResult(cmd.OutOrStdout(), format, report, printDiagnosis), diagnosisError(report))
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

// diagnosisError returns the error that selects the exit code for r, or nil if the cluster is healthy.
func diagnosisError(r *doctor.Report) error {
	switch r.Status {
	case health.Healthy:
		return nil
	case health.Unknown:
		return &unknownError{errors.New("the result is unknown, because a part of the cluster was not examined")}
	}
	return errors.New("the cluster needs attention")
}

var effectHeadings = map[doctor.Effect]string{
	doctor.Shows: "To see more:", doctor.Fixes: "To fix it:",
	doctor.IfPermanent: "If the failure is permanent:", doctor.LosesData: "As a last resort, which loses data:",
}

func printDiagnosis(out io.Writer, r *doctor.Report) error {
	unexplained := slices.Clone(r.Skipped)
	for i := range r.Findings {
		f := &r.Findings[i]
		fmt.Fprintf(out, "%s: %s [%s]\n", strings.ToUpper(string(f.Severity)), oneLine(f.Summary), f.ID)
		for _, line := range f.Evidence {
			fmt.Fprintf(out, "  - %s\n", oneLine(client.SimplifyText(line)))
		}
		for _, s := range f.Symptoms {
			fmt.Fprintf(out, "  effect: %s\n", oneLine(s.Summary))
		}
		isExplained := func(s doctor.Skipped) bool { return s.Cause == f.ID }
		for _, s := range unexplained {
			if isExplained(s) {
				fmt.Fprintf(out, "  effect: the %s check is incomplete (%s)\n", s.Check, oneLine(s.Detail))
			}
		}
		unexplained = slices.DeleteFunc(unexplained, isExplained)
		printAdvice(out, f)
		fmt.Fprintln(out)
	}
	for _, s := range unexplained {
		fmt.Fprintf(out, "Not checked: %s (%s): %s\n", s.Check, s.Reason, oneLine(s.Detail))
	}
	_, err := fmt.Fprintf(out, "Passed: %s\n", orDash(strings.Join(r.Passed, ", ")))
	if r.Healthy {
		fmt.Fprintln(out, "No problems found.")
	}
	return err
}

func printAdvice(out io.Writer, f *doctor.Finding) {
	fmt.Fprintf(out, "  %s\n", f.Fix)
	for _, line := range f.Obstacles {
		fmt.Fprintf(out, "  %s\n", oneLine(line))
	}
	for i, a := range f.Actions {
		if i == 0 || a.Effect != f.Actions[i-1].Effect {
			fmt.Fprintf(out, "  %s\n", effectHeadings[a.Effect])
		}
		fmt.Fprintf(out, "    $ %s\n", a.Command)
	}
}
