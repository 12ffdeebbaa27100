package main

import (
	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
)

func newExport() *cobra.Command {
	var conn connection
	var registryFlags schemaRegistryFlags
	var scope declared.Scope
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write a cluster's topics, schemas, users, ACLs and quotas as a file for jocko apply",
		Long: `Write the topics, schemas, users, ACLs and quotas of any Kafka cluster to standard output, in the
format of jocko apply. The output omits internal topics, inherited configs, and passwords, which no
cluster reveals.

With --topic, the output has only the matching topics, their subjects TOPIC-key and TOPIC-value with
what those refer to, and the ACLs that name one of the topics. Its line only_topics keeps jocko apply
from taking the rest of the cluster for undeclared.

If the cluster does not list one of these kinds of resource, or has an ACL that can never match, the
command writes the rest, names what is missing, and exits with 3.`,
		Example: "  jocko export > cluster.yaml\n  jocko export --topic 'orders*' > orders.yaml",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := scope.Check(); err != nil {
				return usagef("--topic: %w", err)
			}
			wire, err := conn.open(cmd.Context())
			if err != nil {
				return err
			}
			defer wire.Close()
			adm := client.Wrap(wire)
			registry, err := registryFlags.forCluster(adm)
			if err != nil {
				return err
			}
			file, missing := declared.Export(cmd.Context(), adm, registry, scope.OnlyTopics)
			return printExport(cmd, file, missing)
		},
	}
	cmd.Flags().StringArrayVar(&scope.OnlyTopics, "topic", nil, "export only the topics that match this shell `pattern`; may be repeated")
	conn.addFlags(cmd)
	registryFlags.register(cmd)
	return cmd
}

// printExport prints a file, and then reports what it lacks.
func printExport(cmd *cobra.Command, file declared.File, missing error) error {
	useExactOutput(cmd)
	if _, err := cmd.OutOrStdout().Write(file.Encode()); err != nil || missing == nil {
		return err
	}
	return &unknownError{missing}
}
