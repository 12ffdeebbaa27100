package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newMirrorCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Start copying from a source cluster",
		Long: `Create a mirror. The command prints what the mirror will copy, whether the copy fits on the disks,
and what is not copied. It also lists blockers: problems that prevent a complete copy until you fix
them, such as a missing permission on the source. With blockers, a dry run fails, but a real run
still creates the mirror.

For a source with TLS or SASL, put a file of client properties at the same path on every Jocko node,
and give that path to --source-config. The file's name must end in .properties, and the file must
list the source's addresses in bootstrap.servers. Only the path is sent to the cluster and stored.

Patterns are regular expressions that match whole names. An exclusion overrides an inclusion.

--adopt turns local topics that already have records into read-only copies, as in a failback. On a
terminal, the command lists those topics and prompts. To adopt more topics later, run jocko mirror
alter --adopt.`,
		Example: `  jocko mirror create legacy --from kafka-1:9092
  jocko mirror create legacy --source-config /etc/jocko/legacy.properties --dry-run
  jocko mirror create shop --from kafka-1:9092 --include 'shop-.*' --rate-limit 50MB`,
	}
	c := newMirrorChange(cmd, protocol.MirrorCreate, "created")
	settings := addMirrorSettings(cmd, c.req)
	cmd.MarkFlagsOneRequired("from", "source-config")
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := settings.apply(cmd, c.req); err != nil {
			return err
		}
		if err := c.confirmAdoption(cmd, args); err != nil {
			return err
		}
		result, err := c.send(cmd, args, c.consent.dryRun)
		if err != nil {
			return err
		}
		err = printResult(cmd.OutOrStdout(), c.format, result, func(w io.Writer, r mirrorResult) error {
			return errors.Join(printMirrorPlan(w, r.Plan), c.printText(w, r))
		})
		if result.Result == resultBlocked {
			return fmt.Errorf("%s would prevent a complete copy", count(len(result.Blockers), "blocker"))
		}
		return err
	}
	return cmd
}

func newMirrorAlter() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change the settings of a mirror",
		Long: `Change the given settings of a mirror, and keep the other settings. A pattern flag, such as
--include, replaces all patterns that were set with that flag before. An empty value, as in
--exclude '', clears the setting.`,
		Example: `  jocko mirror alter legacy --rate-limit 0
  jocko mirror alter legacy --exclude '' --skip-acls=false`,
	}
	c := newMirrorChange(cmd, protocol.MirrorAlter, "altered")
	settings := addMirrorSettings(cmd, c.req)
	cmd.MarkFlagsOneRequired("from", "source-config", "include", "exclude", "include-group", "exclude-group", "skip-acls",
		"adopt", "rate-limit")
	allowEmptyFlags(cmd, "clears it", "from", "source-config", "include", "exclude", "include-group", "exclude-group", "rate-limit")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := settings.apply(cmd, c.req); err != nil {
			return err
		}
		if err := c.confirmAdoption(cmd, args); err != nil {
			return err
		}
		return c.run(cmd, args)
	}
	return cmd
}

const adoptedHeading = "Local topics that --adopt makes read-only"

// confirmAdoption returns nil if the change adopts no local topic, or if the user accepts that.
func (c *mirrorChange) confirmAdoption(cmd *cobra.Command, args []string) error {
	if c.req.Adopt <= 0 {
		return nil
	}
	return c.consent.confirm(cmd, func(w io.Writer) (string, error) {
		preview, err := c.send(cmd, args, true)
		if err != nil || len(preview.Topics) == 0 {
			return "", err
		}
		printPhrases(w, adoptedHeading, preview.Topics)
		printPhrases(w, "Blockers", preview.Blockers)
		fmt.Fprintln(w, "Producers to these topics will fail, and the source's configs, ACLs and group offsets will be copied to the topics.")
		fmt.Fprintf(w, "`jocko mirror promote %s --force` makes the topics writable again, but does not undo what was copied.\n", oneLine(preview.Mirror))
		return "Make these topics read-only? Continue only if no application uses the cluster at --bootstrap.", nil
	})
}

// mirrorSettings holds the flags of create and alter that the request represents differently.
type mirrorSettings struct {
	from, sourceConfig, rateLimit string
	skipACLs, adopt               bool
}

func addMirrorSettings(cmd *cobra.Command, req *protocol.ManageMirrorRequest) *mirrorSettings {
	s := new(mirrorSettings)
	f := cmd.Flags()
	f.StringVar(&s.from, "from", "", "`host:port` of one or more source brokers, comma separated")
	f.StringVar(&s.sourceConfig, "source-config", "", "`file` on every Jocko node with client properties for the source")
	f.StringArrayVar(&req.IncludeTopics, "include", nil, "copy only the topics that match this `pattern`; repeatable")
	f.StringArrayVar(&req.ExcludeTopics, "exclude", nil, "do not copy the topics that match this `pattern`; repeatable")
	f.StringArrayVar(&req.IncludeGroups, "include-group", nil, "copy only the offsets of groups that match this `pattern`; repeatable")
	f.StringArrayVar(&req.ExcludeGroups, "exclude-group", nil, "do not copy the offsets of groups that match this `pattern`; repeatable")
	f.BoolVar(&s.skipACLs, "skip-acls", false, "do not copy ACLs")
	f.BoolVar(&s.adopt, "adopt", false, "also copy into local topics that already have records, as in a failback")
	f.StringVar(&s.rateLimit, "rate-limit", "", "`bytes` per second for all brokers together, such as 50MB; 0 for no limit")
	return s
}

// apply sets the fields of req whose flags were given.
func (s *mirrorSettings) apply(cmd *cobra.Command, req *protocol.ManageMirrorRequest) (err error) {
	given := cmd.Flags().Changed
	// A nil list keeps the setting, and an empty one clears it.
	for _, patterns := range []*[]string{&req.IncludeTopics, &req.ExcludeTopics, &req.IncludeGroups, &req.ExcludeGroups} {
		*patterns = slices.DeleteFunc(*patterns, func(pattern string) bool { return pattern == "" })
	}
	if given("from") {
		req.Bootstrap = append([]string{}, splitAddresses(s.from)...)
	}
	if s.sourceConfig != "" {
		if s.sourceConfig, err = filepath.Abs(s.sourceConfig); err != nil {
			return err
		}
	}
	if given("source-config") {
		req.ConfigFile = &s.sourceConfig
	}
	if given("skip-acls") {
		req.SkipAcls = boolToInt8(s.skipACLs)
	}
	if given("adopt") {
		req.Adopt = boolToInt8(s.adopt)
	}
	if given("rate-limit") {
		req.RateLimit, err = client.ParseBytes(s.rateLimit)
		if err != nil {
			return usagef("--rate-limit %s: want bytes per second, such as 50MB, or 0", s.rateLimit)
		}
	}
	return nil
}

func boolToInt8(b bool) int8 {
	if b {
		return 1
	}
	return 0
}

func printMirrorPlan(w io.Writer, plan *client.MirrorPlan) error {
	var rows [][]string
	partitions := 0
	for _, t := range plan.Topics {
		rows = append(rows, []string{t.Name, numberOrUnknown(t.PartitionCount), numberOrUnknown(t.Records), bytesOrUnknown(t.Bytes)})
		partitions += int(t.PartitionCount)
	}
	err := printRows(w, []string{"TOPIC", "PARTITIONS", "RECORDS", "SIZE"}, rows, len(rows))
	fmt.Fprintf(w, "To copy: %s, %s, %s, %s\n", count(len(rows), "topic"), count(partitions, "partition"),
		countOrUnknown(plan.GroupCount, "group"), countOrUnknown(plan.ACLCount, "ACL"))
	verdict := "it fits"
	switch {
	case plan.RequiredBytes < 0 || plan.AvailableBytes < 0:
		verdict = "whether it fits is unknown"
	case plan.RequiredBytes > plan.AvailableBytes:
		verdict = paint(w, styleBad, "it does not fit")
	}
	fmt.Fprintf(w, "Disk: %s needed for all replicas, %s available: %s\n", bytesOrUnknown(plan.RequiredBytes),
		bytesOrUnknown(plan.AvailableBytes), verdict)
	return err
}
