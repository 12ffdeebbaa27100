package main

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/kafkaimport"
)

func newImport() *cobra.Command {
	return commandGroup("import", "Convert another broker's data directories", newImportKafka())
}

// importResult is the JSON output of import kafka.
type importResult struct {
	kafkaimport.Summary
	DryRun bool `json:"dry_run"`
}

func newImportKafka() *cobra.Command {
	var opt kafkaimport.Options
	var overrides []string
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "kafka --from DIR --to DIR",
		Short: "Convert a stopped Apache Kafka node",
		Long: `Convert the log directories of a cleanly stopped Apache Kafka node (3.9 to 4.4, in KRaft mode) to
new Jocko directories, and write a server.properties into the first. All IDs, records, offsets,
configs, groups, transactions, ACLs, SCRAM users and quotas are kept. Anything that would be lost or
not enforced is rejected before the first write, and so is a configuration that would not start.
--dry-run also works while Kafka is running.

Kafka's directories are not modified, so you can go back. Within one file system, closed segments
are hard-linked instead of copied. If the command is interrupted, the node does not start until it
is run again.

Run it as the user that ran Kafka. As root, it copies the segments of other users instead of linking
them. For a cluster, stop all nodes, run the command on each broker and controller, and then start
all of them. To do without separate controllers, import only the brokers, with --metadata.`,
		Example: `  jocko import kafka --from /var/lib/kafka --to /var/lib/jocko --dry-run
  jocko import kafka --from /a/kafka,/b/kafka --to /a/jocko,/b/jocko --config server.properties
  jocko import kafka --from /var/lib/kafka --to /var/lib/jocko --secret-file cluster.secret`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(opt.From) == 0 || len(opt.To) == 0 {
				return usagef("--from and --to are required")
			}
			opt.Overrides = make(config.Map)
			for _, o := range overrides {
				key, value, ok := strings.Cut(o, "=")
				if !ok || key == "" {
					return usagef("--override %s: want key=value", redact.MalformedSetting(o))
				}
				opt.Overrides[key] = value
			}
			plan, err := runImport(cmd, opt)
			if err != nil {
				return err
			}
			if format.json() {
				return writeJSON(cmd.OutOrStdout(), importResult{plan.Summary, opt.DryRun})
			}
			printImport(cmd.OutOrStdout(), &plan.Summary, opt.DryRun)
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&opt.From, "from", nil, "Kafka's log directories, `DIR,...`")
	flags.StringSliceVar(&opt.To, "to", nil, "a new directory for each of them, `DIR,...`")
	flags.StringVar(&opt.Config, "config", "", "Kafka's properties `file` (default: searched for near --from and in the usual locations)")
	flags.StringSliceVar(&opt.Metadata, "metadata", nil, "copies of the metadata directories of controllers that the brokers replace, `DIR,...`")
	flags.StringVar(&opt.ControllerConfig, "controller-config", "", "with --metadata, the properties `file` of one of those controllers")
	flags.StringVar(&opt.SecretFile, "secret-file", "", "`file` with the cluster secret, the same on all nodes")
	flags.StringArrayVar(&overrides, "override", nil, "set `key=value` in the new server.properties; repeatable")
	flags.BoolVar(&opt.Copy, "copy", false, "copy all files instead of creating hard links")
	addDryRunFlag(cmd, &opt.DryRun)
	format.addFlag(cmd)
	return cmd
}

func runImport(cmd *cobra.Command, opt kafkaimport.Options) (*kafkaimport.Plan, error) {
	stop := showElapsed(cmd.ErrOrStderr(), "checking Kafka's directories")
	plan, err := kafkaimport.NewPlan(cmd.Context(), opt)
	stop()
	if err == nil {
		err = checkServerConfig(plan.Static())
	}
	if err != nil || opt.DryRun {
		return plan, err
	}
	var done atomic.Int64
	total := plan.LinkedBytes + plan.CopiedBytes
	defer showByteProgress(cmd.ErrOrStderr(), &done, func() int64 { return total })()
	return plan, plan.Run(cmd.Context(), &done)
}

func printImport(w io.Writer, s *kafkaimport.Summary, dryRun bool) {
	for _, note := range s.Notes {
		fmt.Fprintln(w, "Note:", oneLine(note))
	}
	verb := "Imported and verified"
	if dryRun {
		verb = "Would import"
	}
	fmt.Fprintf(w, "%s node %d of cluster %s:\n", verb, s.Node, s.Cluster)
	fmt.Fprintf(w, "  Metadata  %s, up to offset %d\n", s.MetadataFrom, s.MetadataOffset)
	fmt.Fprintf(w, "  Cluster   topics: %d, ACLs: %d, SCRAM credentials: %d, quotas: %d\n", s.Topics, s.ACLs, s.Credentials, s.Quotas)
	fmt.Fprintf(w, "  Node      replicas: %d, hard-linked: %s, copied: %s\n", s.Replicas, config.HumanBytes(s.LinkedBytes),
		config.HumanBytes(s.CopiedBytes))
	fmt.Fprintf(w, "  Config    %s, from %s\n", s.Config, s.KafkaConfig)
	nodes := health.NameBrokers(s.Brokers)
	if len(s.Controllers) > 0 {
		nodes += ", as well as " + health.NameIDs("controller", s.Controllers...)
		fmt.Fprintf(w, "  Roles     kept for %s\n", nodes)
	}
	switch {
	case s.Running:
		fmt.Fprintln(w, "Nothing was written. Kafka is running: stop it cleanly before the import.")
	case dryRun:
		fmt.Fprintln(w, "Nothing was written.")
	case len(s.Brokers)+len(s.Controllers) > 1:
		fmt.Fprintf(w, "Import %s, and then start each of them. On this one:\n  jocko server %s\n",
			nodes, s.Config)
	default:
		fmt.Fprintf(w, "Start it with:\n  jocko server %s\n", s.Config)
	}
}
