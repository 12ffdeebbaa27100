package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newClusterUpgrade() *cobra.Command {
	var conn connection
	var format outputFormat
	var features []string
	var consent consent
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Finish a rolling upgrade by enabling the new version's features",
		Long: `Raise every feature to the highest level of the installed version. Run it after the last node has
been upgraded. It changes nothing, and names the node, while any node runs a version without these
levels, even one that is down.

Afterwards, the previous version can no longer start. --feature raises only the given features.`,
		Example: `  jocko cluster upgrade --dry-run
  jocko cluster upgrade
  jocko cluster upgrade --feature group.version=1`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			levels := make(map[string]int16)
			for _, f := range features {
				name, text, _ := strings.Cut(f, "=")
				level, err := strconv.ParseUint(text, 10, 15)
				if err != nil {
					return usagef("--feature: want name=level, not %q", f)
				}
				levels[name] = int16(level)
			}
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				plan, err := client.UpgradeFeatures(ctx, adm, levels, true)
				if err != nil || len(plan) == 0 {
					return "", err
				}
				return "Raise these feature levels? You can then no longer roll the nodes back to a version that lacks these levels.", printUpgrades(w, plan)
			}
			if err := consent.confirmOnCluster(cmd, &conn, describeLoss); err != nil {
				return err
			}
			upgrade := func(ctx context.Context, adm client.Client) ([]client.FeatureUpgrade, error) {
				return client.UpgradeFeatures(ctx, adm, levels, consent.dryRun)
			}
			return query(cmd, &conn, format, upgrade, printUpgrades)
		},
	}
	cmd.Flags().StringArrayVar(&features, "feature", nil, "feature to raise, as `name=level`; may be repeated")
	consent.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printUpgrades(out io.Writer, upgrades []client.FeatureUpgrade) error {
	if len(upgrades) == 0 {
		_, err := fmt.Fprintln(out, "the features are up to date")
		return err
	}
	var rows [][]string
	for _, u := range upgrades {
		rows = append(rows, []string{u.Feature, strconv.Itoa(int(u.From)), strconv.Itoa(int(u.To)), u.Result})
	}
	return writeTable(out, []string{"FEATURE", "FROM", "TO", "RESULT"}, rows)
}
