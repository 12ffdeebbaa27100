package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newClusterHealth() *cobra.Command {
	var conn connection
	var format outputFormat
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check that all brokers are up and all replicas are in sync",
		Long: `Check that the cluster has a controller, that all brokers and voters are up, and that no partition
is offline or under-replicated. The exit code is 0 if so, and 1 otherwise. A voter that has lost its
metadata log makes the cluster unhealthy until it is replaced. Reassignments are shown, but do not.

To check a single node, use jocko health. To find causes and fixes, use jocko doctor.`,
		Example: `  jocko cluster health
  jocko cluster health --wait 10m`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var h *client.Health
			err := conn.retryUntil(cmd, wait, func(ctx context.Context, adm client.Client) (problems []string, err error) {
				if h, err = client.CheckHealth(ctx, adm); err != nil {
					return nil, err
				}
				return h.Problems, nil
			})
			switch {
			case err != nil:
				return err
			case format.json():
				err = writeJSON(cmd.OutOrStdout(), h)
			default:
				printHealth(cmd.OutOrStdout(), h)
			}
			return errors.Join(err, problemsError("the cluster is unhealthy", h.Problems))
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", 0, "wait up to this long for the cluster to become healthy")
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printHealth(w io.Writer, h *client.Health) {
	state, controller := "healthy", "none: "+client.NoMajority
	if !h.Healthy {
		state = "unhealthy"
	}
	if h.Controller >= 0 {
		controller = fmt.Sprint(h.Controller)
	}
	fmt.Fprintf(w, "cluster      %s\ncontroller   %s\n", state, controller)
	fmt.Fprintf(w, "brokers      up %s, down %s\n", client.JoinIDs(h.Brokers), client.JoinIDs(h.BrokersDown))
	fmt.Fprintf(w, "voters       %s, down %s\n", client.JoinIDs(h.Voters), client.JoinIDs(h.VotersDown))
	fmt.Fprintf(w, "partitions   %d, offline %d, below min.insync.replicas %d, under-replicated %d\n",
		h.Partitions, h.Offline, h.UnderMinISR, h.UnderReplicated)
	s := h.Balancer
	if s == nil {
		return
	}
	fmt.Fprintf(w, "moves        running %d, pending %d, blocked %d", s.RunningMoves, s.PendingMoves, s.BlockedMoves)
	if s.Paused != "" && s.PendingMoves > 0 {
		fmt.Fprintf(w, " (paused: %s)", s.Paused)
	}
	fmt.Fprintln(w)
	if len(s.Maintenance) > 0 {
		fmt.Fprintf(w, "maintenance  %s\n", client.JoinIDs(s.Maintenance))
	}
	if len(s.Decommissioning) > 0 {
		fmt.Fprintf(w, "decommission %s\n", client.JoinIDs(s.Decommissioning))
	}
}

// problemsError returns an error that lists problems under a heading, or nil if there are none.
func problemsError(heading string, problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%s:\n  %s", heading, strings.Join(problems, "\n  "))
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
