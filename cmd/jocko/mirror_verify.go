package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/mirror"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/mirrorverify"
)

// mirrorVerification holds the flags of mirror verify.
type mirrorVerification struct {
	conn               connection
	from, sourceConfig string
}

func newMirrorVerify() *cobra.Command {
	var v mirrorVerification
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "verify NAME [TOPIC...]",
		Short: "Compare mirrored topics with their source",
		Long: `Read the given topics, or all topics of the mirror, from both clusters, and compare the committed
records at each offset. The comparison uses a checksum of the timestamp, key, value and headers. You
can run the command while producers are writing, and after a promotion.

The command compares only the offsets that both clusters have when it starts, and prints how many
other offsets there are. In a compacted topic, one cluster may lack a tombstone, or a record whose
key has a later record. That is not a difference. These cases do count as differences:

  - a mirrored topic is ahead of its source
  - a promoted topic lacks the source's last records
  - the copy has deleted records that a group has not yet read in the source

The command connects directly to the source. It uses the mirror's addresses and properties file,
unless you give --from or --source-config. It needs READ and DESCRIBE_CONFIGS on the topics.

The exit code is 1 if there is a difference. It is 3 if a partition could not be read, if the mirror
has not yet created a topic that it is to copy, or if nothing was compared because the copy has
deleted all records that the source retains.`,
		Example: `  jocko mirror verify legacy
  jocko mirror verify legacy orders --source-config kafka.properties`,
		Args:              requireArgs("NAME"),
		ValidArgsFunction: completeMirrors(&v.conn, true),
		RunE: func(cmd *cobra.Command, args []string) error {
			return v.conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				results, err := v.run(ctx, adm, args[0], args[1:])
				if err != nil {
					return err
				}
				return errors.Join(printResult(cmd.OutOrStdout(), format, results, printVerification), checkVerification(results))
			})
		},
	}
	cmd.Flags().StringVar(&v.from, "from", "", "`host:port` of one or more source brokers, comma separated")
	cmd.Flags().StringVar(&v.sourceConfig, "source-config", "", "`file` on this machine with client properties for the source")
	v.conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func (v *mirrorVerification) run(ctx context.Context, adm client.Client, name string, only []string) ([]mirrorverify.Result, error) {
	m, err := client.DescribeMirror(ctx, adm, name)
	if err != nil {
		return nil, err
	}
	for _, topic := range only {
		if !slices.ContainsFunc(m.Topics, func(t client.MirrorTopic) bool { return t.Name == topic }) {
			return nil, fmt.Errorf("mirror %s has no topic %s", name, topic)
		}
	}
	if len(only) > 0 {
		m.Topics = slices.DeleteFunc(m.Topics, func(t client.MirrorTopic) bool { return !slices.Contains(only, t.Name) })
	}
	if len(m.Topics) == 0 {
		return nil, &unknownError{fmt.Errorf("mirror %s has no topics to compare", name)}
	}
	source, err := v.openSource(ctx, &m)
	if err != nil {
		// Wrapping would add hints about --bootstrap and the profile, which select the other cluster.
		return nil, &unknownError{fmt.Errorf("cannot use the source (see --from and --source-config): %s", errorText(err))}
	}
	defer source.Close()
	var uncopied []mirrorverify.Result
	if len(only) == 0 {
		if uncopied, err = findUncopiedTopics(ctx, source, &m); err != nil {
			return nil, err
		}
	}
	var progress mirrorverify.Progress
	defer showProgress(v.conn.cmd.ErrOrStderr(), func() string {
		return fmt.Sprintf("%d of %d partitions compared, %s read", progress.DonePartitions.Load(), progress.Partitions.Load(),
			config.HumanBytes(progress.Bytes.Load()))
	})()
	results, err := mirrorverify.Verify(ctx, source, adm, m.Topics, &progress)
	return append(results, uncopied...), err
}

// findUncopiedTopics returns a failed result for each partition of the source's topics that m selects, but does not have yet.
// A mirror takes up to 30 seconds to create a topic, including a topic that an operator has deleted to have it copied again.
func findUncopiedTopics(ctx context.Context, source client.Client, m *client.Mirror) (results []mirrorverify.Result, err error) {
	topics, err := source.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	for _, t := range m.Topics {
		delete(topics, t.Name)
	}
	names, err := mirror.SelectNewTopics(m.IncludeTopics, m.ExcludeTopics, topics.Names())
	for _, name := range names {
		for p := range int32(len(topics[name].Partitions)) {
			results = append(results, mirrorverify.Result{
				Topic: name, Partition: p, Error: "the mirror has not created this topic yet; wait until `jocko mirror status` lists it",
			})
		}
	}
	return results, err
}

// openSource connects to the source of m, and fails if it reaches another cluster.
func (v *mirrorVerification) openSource(ctx context.Context, m *client.Mirror) (client.Client, error) {
	properties, seeds, err := v.readSourceProperties(m)
	if err != nil {
		return client.Client{}, err
	}
	security, err := v.conn.logins.ConnectionOptions(properties, v.conn.timeout, v.conn.warnOnce)
	if err != nil {
		return client.Client{}, err
	}
	if seeds, err = clientconfig.ResolveBootstrap(ctx, properties, seeds); err != nil {
		return client.Client{}, err
	}
	if dial, ok := ctx.Value(dialerKey{}).(dialFunc); ok {
		security = append(security, kgo.Dialer(dial))
	}
	source, err := client.Open(ctx, client.Options{Seeds: seeds, Timeout: v.conn.timeout, Name: "jocko-cli", Version: kafkaVersion}, security...)
	if err != nil {
		return client.Client{}, err
	}
	meta, err := source.Metadata(ctx, m.Topics[0].Name)
	if err == nil && meta.Cluster != m.SourceClusterID {
		err = fmt.Errorf("the cluster at that address has the ID %s, but the mirror copies cluster %s", meta.Cluster, m.SourceClusterID)
	}
	if err != nil {
		source.Close()
	}
	return source, err
}

func (v *mirrorVerification) readSourceProperties(m *client.Mirror) (properties config.Map, seeds []string, err error) {
	seeds = splitAddresses(v.from)
	if v.sourceConfig != "" {
		properties, err = clientconfig.ReadProperties(v.sourceConfig)
	}
	if len(seeds) == 0 {
		seeds = splitAddresses(properties[clientconfig.BootstrapServers])
	}
	if len(seeds) == 0 {
		seeds = m.Bootstrap
	}
	if v.sourceConfig == "" {
		// The broker chose this path, so the file must consent to the addresses.
		return clientconfig.ReadSourceProperties(m.SourceConfig, seeds)
	}
	return properties, seeds, err
}

func printVerification(w io.Writer, results []mirrorverify.Result) error {
	var total mirrorverify.Result
	var differing [][]string
	compared := 0
	for _, r := range results {
		total.Identical += r.Identical
		total.Differences += r.Differences
		total.Compacted += r.Compacted
		total.OnlyInSource += r.OnlyInSource
		total.Unstable += r.Unstable
		total.Lag += r.Lag
		if r.First != nil {
			differing = append(differing, []string{
				r.Topic, fmt.Sprint(r.Partition), fmt.Sprint(r.Differences), fmt.Sprint(r.First.Offset), r.First.Reason,
			})
		}
		if r.Error == "" {
			compared++
		}
	}
	err := printRows(w, []string{"TOPIC", "PARTITION", "DIFFERENCES", "FIRST OFFSET", "REASON"}, differing, len(differing))
	var skipped []string
	addSkipped := func(n int64, noun, why string) {
		if n > 0 {
			skipped = append(skipped, client.Plural(n, noun)+" "+why)
		}
	}
	addSkipped(total.Lag, "offset", "of lag")
	addSkipped(total.Unstable, "offset", "in or after open transactions")
	addSkipped(total.OnlyInSource, "old offset", "that only the source still retains")
	addSkipped(total.Compacted, "record", "that only one cluster has compacted")
	printPhrases(w, "Not compared", skipped)
	fmt.Fprintf(w, "%s compared: %s, %s\n", count(compared, "partition"),
		client.Plural(total.Identical, "identical record"), client.Plural(total.Differences, "difference"))
	return err
}

// checkVerification returns an error unless every partition was compared and has no difference.
func checkVerification(results []mirrorverify.Result) error {
	var failed []error
	var identical, onlyInSource int64
	for _, r := range results {
		identical += r.Identical
		onlyInSource += r.OnlyInSource
		if r.Error != "" {
			failed = append(failed, fmt.Errorf("%s: %s", client.PartitionName(r.Topic, r.Partition), r.Error))
		}
	}
	if omitted := len(failed) - maxPrintedRows; omitted > 0 {
		failed = append(failed[:maxPrintedRows], fmt.Errorf("... and %d more (see --json)", omitted))
	}
	err := errors.Join(failed...)
	switch {
	case slices.ContainsFunc(results, func(r mirrorverify.Result) bool { return r.Differences > 0 }):
		return errors.Join(errors.New("the mirror differs from its source"), err)
	case err != nil:
		return &unknownError{fmt.Errorf("some partitions could not be compared:\n%w", err)}
	case identical == 0 && onlyInSource > 0:
		return &unknownError{errors.New("nothing was compared: the copy has deleted the records that the source retains")}
	}
	return nil
}
