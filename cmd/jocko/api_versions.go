package main

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newAPIVersions() *cobra.Command {
	var conn connection
	var format outputFormat
	broker := int32(-1)
	cmd := &cobra.Command{
		Use:   "api-versions",
		Short: "Compare a broker's APIs and features with those of Kafka " + kafkaVersion,
		Example: `  jocko api-versions
  jocko api-versions --broker 2 --format json`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			describe := func(ctx context.Context, adm client.Client) (*client.Versions, error) {
				return client.DescribeVersions(ctx, adm, broker)
			}
			return query(cmd, &conn, format, describe, printVersions)
		},
	}
	cmd.Flags().Int32Var(&broker, "broker", -1, "`id` of the broker to query (default any)")
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printVersions(out io.Writer, v *client.Versions) error {
	var rows [][]string
	for _, a := range v.APIs {
		rows = append(rows, []string{
			strconv.Itoa(int(a.Key)), a.Name, a.Broker.String(), a.Kafka.String(), difference(&a),
		})
	}
	header := []string{"KEY", "API", "BROKER", "KAFKA " + v.Kafka, "DIFFERENCE"}
	if err := writeTable(out, header, rows); err != nil || len(v.Features) == 0 {
		return err
	}
	fmt.Fprintln(out)
	rows = nil
	for _, f := range v.Features {
		level := "-"
		if f.Level != nil {
			level = strconv.Itoa(int(*f.Level))
		}
		supported := client.VersionRange{Min: f.Min, Max: f.Max}
		rows = append(rows, []string{f.Name, supported.String(), level})
	}
	return writeTable(out, []string{"FEATURE", "SUPPORTED", "LEVEL"}, rows)
}

// difference summarizes how the broker's version range for an API differs from Kafka's.
func difference(a *client.APIVersion) string {
	switch b, k := a.Broker, a.Kafka; {
	case b == nil:
		return "not served"
	case k == nil:
		return "not in Kafka " + kafkaVersion
	case *b == *k:
		return "-"
	case b.Max < k.Max:
		return "older"
	case b.Max > k.Max:
		return "newer"
	}
	return "different min version"
}
