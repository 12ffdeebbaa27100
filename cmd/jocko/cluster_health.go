package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newClusterHealth() *cobra.Command {
	var conn connection
	var format outputFormat
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check that the cluster serves all partitions and can survive a failure",
		Long: `Check the controller, the brokers, their disks and all partitions, and list the root causes of what is
wrong, each with the partitions that it affects. Every broker gives the same answer. Without a controller, the
answer is the last known state, with its age. Reassignments are shown, but do not affect the result.

The exit code is 0 if the cluster is healthy, 1 if it is degraded or critical, and 3 if its health is
unknown: no broker responds, the user may not describe the cluster, or a broker did not report.

To check a single node, use jocko health. To find fixes and future problems, use jocko doctor.`,
		Example: `  jocko cluster health
  jocko cluster health --wait 10m`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return conn.show(cmd, format, func(out io.Writer) error {
				var h *client.Health
				err := conn.retryUntil(cmd, wait, func(ctx context.Context, adm client.Client) (problems []string, err error) {
					if h, err = client.CheckHealth(ctx, adm); err != nil {
						return nil, err
					}
					return h.Problems, nil
				})
				switch {
				case errors.As(err, new(*usageError)):
					return err
				case err != nil:
					return &unknownError{err}
				}
				return errors.Join(printResult(out, format, h, printHealth), healthError(h))
			})
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", 0, "wait up to this long for the cluster to become healthy")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("wait", "watch")
	format.addFlag(cmd)
	return cmd
}

// healthError returns the error that selects the exit code for h, or nil if the cluster is healthy.
func healthError(h *client.Health) error {
	switch h.Status {
	case health.Healthy:
		return nil
	case health.Unknown:
		return &unknownError{errors.New("the cluster's health is unknown: " + h.Causes[0].Summary)}
	}
	return fmt.Errorf("the cluster is unhealthy: %s", h.Causes[0].Summary)
}

func printHealth(w io.Writer, h *client.Health) error {
	fmt.Fprintf(w, "cluster      %s\n", paintState(w, string(h.Status)))
	if h.MetadataAgeMs > 0 {
		age := (time.Duration(h.MetadataAgeMs) * time.Millisecond).Round(time.Second)
		fmt.Fprintf(w, "as of        %v ago, when broker %d last heard from a controller\n", age, h.ReportedBy)
	}
	controller := "none"
	if h.Controller != health.None {
		controller = nameNodes(h, h.Controller)
	}
	fmt.Fprintf(w, "controller   %s\n", controller)
	fmt.Fprintf(w, "brokers      %s\n", describeMembers(h, len(h.Brokers)+len(h.BrokersDown), h.BrokersDown))
	if len(h.Voters) > 0 {
		fmt.Fprintf(w, "voters       %s\n", describeMembers(h, len(h.Voters), h.VotersDown))
	}
	unhealthy := 0
	for _, condition := range health.Conditions {
		unhealthy += h.Count(condition)
	}
	fmt.Fprintf(w, "partitions   %d of %d healthy\n", h.Partitions-unhealthy, h.Partitions)
	printBalancer(w, h.Balancer)
	for i := range h.Causes {
		printCause(w, &h.Causes[i])
	}
	return nil
}

// describeMembers returns text such as "2 of 3 up; down: broker 1". An ID of health.None is counted, but not named.
func describeMembers(h *client.Health, total int, down []int32) string {
	text := fmt.Sprintf("%d of %d up", total-len(down), total)
	named := slices.DeleteFunc(slices.Clone(down), func(id int32) bool { return id == health.None })
	if len(named) == 0 {
		return text
	}
	return text + "; down: " + nameNodes(h, named...)
}

// maxPrintedSubjects bounds the lines about a cause's faults. JSON output has more.
const maxPrintedSubjects = 5

func printCause(w io.Writer, c *health.Cause) {
	label := paintState(w, string(c.Status))
	if c.Status == health.Healthy {
		label = "notice"
	}
	fmt.Fprintf(w, "\n%s: %s\n", label, escapeLine(c.Summary))
	subjects := c.Subjects[:min(len(c.Subjects), maxPrintedSubjects)]
	for _, s := range subjects {
		fmt.Fprintf(w, "  %s\n", escapeLine(fmt.Sprint(s)))
	}
	if more := c.Faults - len(subjects); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
	for _, s := range c.Symptoms {
		fmt.Fprintf(w, "  effect: %s\n", escapeLine(fmt.Sprint(s)))
	}
}

func printBalancer(w io.Writer, s *balance.Status) {
	if s == nil {
		return
	}
	fmt.Fprintf(w, "moves        running %d, pending %d, blocked %d", s.RunningMoves, s.PendingMoves, s.BlockedMoves)
	if s.Paused != "" && s.PendingMoves > 0 {
		fmt.Fprintf(w, " (paused: %s)", s.Paused)
	}
	fmt.Fprintln(w)
	if len(s.Maintenance) > 0 {
		fmt.Fprintf(w, "maintenance  %s\n", health.NameBrokers(s.Maintenance))
	}
	if len(s.Decommissioning) > 0 {
		fmt.Fprintf(w, "decommission %s\n", health.NameBrokers(s.Decommissioning))
	}
}

// problemsError returns an error that lists problems under a heading, or nil if there are none.
func problemsError(heading string, problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return client.ListError(heading, problems...)
}

// retryUntil repeats check until it finds no problems or wait has passed, and returns the last error. It also retries
// connection errors, because the cluster may be restarting.
func (c *connection) retryUntil(cmd *cobra.Command, wait time.Duration,
	check func(context.Context, client.Client) (problems []string, err error),
) error {
	for deadline, last := time.Now().Add(wait), ""; ; {
		var problems []string
		err := c.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
			problems, err = check(ctx, adm)
			return err
		})
		var code *kerr.Error
		if err == nil && len(problems) == 0 || !time.Now().Before(deadline) || errors.As(err, new(*usageError)) ||
			errors.As(err, &code) && !code.Retriable {
			return err
		}
		if err != nil {
			problems = []string{errorText(err)}
		}
		if problems[0] != last && cmd.Context().Err() == nil {
			last = problems[0]
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting: %s\n", last)
		}
		select {
		case <-time.After(pollInterval):
		case <-cmd.Context().Done():
			return cmd.Context().Err()
		}
	}
}

// nameNodes returns "brokers 1 and 2", or "nodes 1 and 2" if one of them is not a broker.
func nameNodes(h *client.Health, ids ...int32) string {
	for _, id := range ids {
		if !h.IsBroker(id) {
			return health.NameIDs("node", ids...)
		}
	}
	return health.NameBrokers(ids)
}
