package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/copier"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

const topicCopyLong = `Copy a topic's records to another topic, to another cluster, to a file, or from such a file.

The copy has the committed records up to the present end, with their partitions, timestamps,
headers and tombstones, and in their order. Offsets change, and consumer groups are not copied; to
keep both, use jocko mirror. --offset, --until, --partition, --key, --search and --filter select
records as in jocko consume.

A target that does not exist is created with the source's partitions and configs. A target that
has other records needs --append. If the numbers of partitions differ, each key goes where the
target's producers would send it: the command recognizes their partitioner from existing keys.

Schemas follow the records. If the target has another registry, they are registered there, and
each record gets its schema's new ID. A key then has another hash, and goes to the partition of
that hash. --key-format none and --value-format none turn all of that off.

Repeating the command never copies a record twice. It continues an interrupted copy, and adds the
source's new records to a complete one. The target cluster keeps that progress in a group for
offsets.retention.minutes, which is seven days by default, or until the target is deleted. With
another range or filter, the command is another copy.

The copy stops before a record that the target's retention would delete at once.

The connection flags select the source's cluster, and the flags that begin with --to the target's.
With --from-file, the connection flags select the target's cluster. A file has one JSON object on
each line, and includes the topic's configs and schemas.`

type topicCopy struct {
	conn     connection
	registry schemaRegistryFlags
	to       targetFlags
	format   outputFormat
	find     findFlags
	force    force

	toFile, fromFile string
	overwrite        bool
	offset, until    string
	partitions       []int32
	target           copier.TopicTarget
	partitioner      string
	configs          []string
	dryRun, quiet    bool
}

func newTopicCopy() *cobra.Command {
	var c topicCopy
	cmd := &cobra.Command{
		Use:   "copy [SOURCE] [TARGET]",
		Short: "Copy records to another topic or cluster, or to and from a file",
		Long:  topicCopyLong,
		Example: `  jocko topic copy orders orders-v2 --partitions 12
  jocko topic copy orders --to-profile staging --offset 24h
  jocko topic copy dlq.jobs jobs --append --new-timestamps
  jocko topic copy orders --to-file orders.jsonl --filter 'value.customer = 7'
  jocko topic copy --from-file orders.jsonl orders-restored`,
		Args:              cobra.MaximumNArgs(2),
		ValidArgsFunction: completeTopics(&c.conn, 2),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.toFile, "to-file", "", "copy to this `file`, or to standard output for -")
	f.StringVar(&c.fromFile, "from-file", "", "copy from this `file`, or from standard input for -")
	f.BoolVar(&c.overwrite, "overwrite", false, "replace the file of --to-file if it exists")
	f.StringVarP(&c.offset, "offset", "o", "beginning", "start position: "+startHelp)
	f.StringVar(&c.until, "until", "", "end position (exclusive), in the same forms (default: the present end)")
	f.Int32SliceVar(&c.partitions, "partition", nil, "source partitions to read (default all)")
	f.BoolVarP(&c.quiet, "quiet", "q", false, "print only warnings and errors")
	c.find.addFlags(cmd)
	c.addTargetFlags(cmd)
	completeValues(cmd, "offset", "beginning")
	completeValues(cmd, "until", "end", "now")
	addDryRunFlag(cmd, &c.dryRun)
	c.force.addFlag(cmd)
	c.conn.addFlags(cmd)
	c.registry.register(cmd)
	c.format.addFlag(cmd)
	return cmd
}

// addTargetFlags adds the flags that apply only if the target is a topic.
func (c *topicCopy) addTargetFlags(cmd *cobra.Command) {
	f, t := cmd.Flags(), &c.target
	f.Int32Var(&t.Partitions, "partitions", 0, "number of partitions of a new target (default: the source's)")
	f.Int16Var(&t.Replicas, "replicas", 0, "replication factor of a new target (default: the source's, or in another cluster its default)")
	addFlagAliases(cmd, "replicas", "replication-factor")
	f.StringArrayVarP(&c.configs, "config", "c", nil, "config of a new target as `key=value`; may be repeated")
	f.StringVar(&c.partitioner, "partitioner", "", "place keys with this `hash`: "+records.PartitionerHelp+"; keep keeps each record's partition")
	f.BoolVar(&t.MayAppend, "append", false, "write to a target that has other records")
	f.BoolVar(&t.UsesNewTimestamps, "new-timestamps", false, "give the records the current time")
	f.BoolVar(&t.AllowsExpired, "allow-expired", false, "also write records that the target's retention would delete at once")
	f.BoolVar(&t.CopiesAgain, "again", false, "copy everything once more, although an earlier run was complete")
	f.StringVar(&t.Group, "progress-group", "", "keep the progress in this `group` (default: jocko-copy-TARGET-HASH)")
	f.BoolVar(&t.KeepsNoProgress, "no-resume", false, "neither use nor keep progress, which needs no permission on a group")
	cmd.MarkFlagsMutuallyExclusive("no-resume", "progress-group")
	completeValues(cmd, "partitioner", "murmur2", "crc32", "fnv1a", string(copier.KeepPartitions))
	for _, name := range slices.Concat(c.to.addFlags(cmd), []string{
		"from-file", "partitions", "replicas", "config", "partitioner", "append", "new-timestamps", "allow-expired", "again", "progress-group", "no-resume",
	}) {
		cmd.MarkFlagsMutuallyExclusive("to-file", name)
	}
}

// nameTopics returns the source's name, or "" for a file, and sets the target's. That stays "" if it is the name in a file.
func (c *topicCopy) nameTopics(args []string) (source string, _ error) {
	if c.fromFile != "" {
		args = append([]string{""}, args...)
	}
	switch {
	case len(args) == 0:
		return "", usagef("SOURCE is missing")
	case len(args) > 2, len(args) == 2 && c.toFile != "":
		return "", usagef("a file replaces one of the two topics, so name only the other")
	case len(args) == 2:
		c.target.Name = args[1]
	case c.to.isOtherCluster():
		c.target.Name = args[0]
	case c.toFile == "" && c.fromFile == "":
		return "", usagef("TARGET is missing: name a topic, another cluster with --to or --to-profile, or a file with --to-file")
	}
	for _, name := range args {
		if name != "" && (!topicName.MatchString(name) || strings.HasSuffix(name, ".jsonl")) {
			return "", usagef("%q seems to be a file, and not a topic: use --to-file or --from-file", name)
		}
	}
	return args[0], c.force.check("copy to", c.target.Name)
}

// parseTargetFlags completes c.target.
func (c *topicCopy) parseTargetFlags(cmd *cobra.Command) (err error) {
	t := &c.target
	if t.Partitions < 1 && cmd.Flags().Changed("partitions") || t.Replicas < 1 && cmd.Flags().Changed("replicas") {
		return usagef("--partitions and --replicas must be at least 1")
	}
	if c.overwrite && c.toFile == "" {
		return usagef("--overwrite requires --to-file")
	}
	if c.toFile == "-" && c.format.json() {
		return usagef("--json cannot be combined with --to-file -, because both write to standard output")
	}
	if t.Configs, err = client.ParseSettings(c.configs); err != nil {
		return usagef("--config: %w", err)
	}
	if t.Partitioner = records.Partitioner(c.partitioner); t.Partitioner != "" && t.Partitioner != copier.KeepPartitions {
		if _, err := records.ParsePartitioner(c.partitioner); err != nil {
			return usagef("--partitioner: %w, or keep", err)
		}
	}
	return nil
}

// describeSelection returns the flags that select records. They identify a copy, so this text must not change.
func (c *topicCopy) describeSelection() string {
	q := c.find.query
	filter, _ := records.ParseFilter(q.Filter) // parseFormats has checked it.
	return fmt.Sprintf("%q %q %d %q %q %q", c.offset, c.until, slices.Sorted(slices.Values(c.partitions)), slices.Sorted(slices.Values(q.Keys)),
		strings.ToLower(q.Search), filter)
}

// chooseSchemaUse returns what --key-format or --value-format says about schemas.
func chooseSchemaUse(cmd *cobra.Command, flag string, format serde.Format) copier.SchemaUse {
	switch {
	case !cmd.Flags().Changed(flag), format == serde.Auto, format == serde.JSON:
		return copier.DetectSchemas
	case format == serde.Schema:
		return copier.AssumeSchemas
	}
	return copier.IgnoreSchemas
}

func (c *topicCopy) run(cmd *cobra.Command, args []string) error {
	sourceName, err := c.nameTopics(args)
	if err := cmp.Or(err, c.parseTargetFlags(cmd)); err != nil {
		return err
	}
	deserializer, err := c.find.parseFormats()
	if err != nil {
		return err
	}
	ends := copyEnds{topicCopy: c, cmd: cmd}
	defer ends.close()
	source, err := ends.openSource(sourceName)
	if err != nil {
		return err
	}
	report := newCopyReport(cmd, c)
	options := &copier.Options{
		Selection: c.describeSelection(), IsDryRun: c.dryRun, OnNote: report.note, OnWarning: report.warn,
		KeySchemas: chooseSchemaUse(cmd, "key-format", deserializer.Key), ValueSchemas: chooseSchemaUse(cmd, "value-format", deserializer.Value),
	}
	deserializer.Registry = source.Catalog().NewDecoder()
	finder, err := c.find.newFinder(cmd, deserializer)
	if err != nil {
		return err
	}
	if finder != nil {
		options.Match = finder.match
	}
	write, err := ends.openTarget(source)
	if err != nil {
		return err
	}
	stopProgress := report.showProgress()
	err = write(options, &report.counts)
	stopProgress()
	if finder != nil && err == nil && finder.examined > 0 {
		finder.report(cmd.ErrOrStderr())
	}
	return report.print(source, err)
}
