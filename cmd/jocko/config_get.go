package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newConfigGet() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "get TYPE [NAME] KEY",
		Short: "Print the value of one config",
		Long: `Print the value of one config, whether it is set or a default, and nothing else. A config without a
value prints an empty line. The command fails for a secret, which brokers do not reveal.

The type cluster has only the defaults that are set for all brokers; for the others, name a broker.`,
		Example: `  jocko config get topic orders retention.ms
  jocko config get broker 1 log.dirs`,
		Args:              requireArgs("TYPE"),
		ValidArgsFunction: completeResource(&conn, ""),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, keys, err := parseResource(args)
			if err != nil {
				return err
			}
			if len(keys) != 1 {
				return usagef("want one KEY; for several, use jocko config describe")
			}
			useExactOutput(cmd)
			get := func(ctx context.Context, adm client.Client) (client.ConfigEntry, error) {
				return getConfig(ctx, adm, r, keys[0])
			}
			return queryPartial(cmd, &conn, format, get, func(out io.Writer, e client.ConfigEntry) error {
				_, err := fmt.Fprintln(out, e.ValueText())
				return err
			})
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// getConfig returns one config. It fails for a secret, so that a script cannot mistake a placeholder for its value.
func getConfig(ctx context.Context, adm client.Client, r client.ConfigResource, key string) (client.ConfigEntry, error) {
	found, err := client.DescribeConfigs(ctx, adm, []client.ConfigResource{r}, []string{key}, false)
	if err != nil {
		return client.ConfigEntry{}, err
	}
	entries := found[0].Configs
	at := slices.IndexFunc(entries, func(e client.ConfigEntry) bool { return e.Key == key })
	switch {
	case at < 0 && r.TypeName() == "cluster":
		return client.ConfigEntry{}, fmt.Errorf("%s is not set for the cluster: see `jocko config get broker ID %[1]s`", key)
	case at < 0:
		return client.ConfigEntry{}, missingKeys(r, []string{key}, entries)
	case entries[at].Sensitive:
		return client.ConfigEntry{}, fmt.Errorf("%s: the broker does not reveal the value of %s", r, key)
	}
	return entries[at], nil
}
