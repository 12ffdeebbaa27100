package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

const consumeLong = `Consume records from topics and print them, either from given partitions and
offsets or as a member of a consumer group or share group.

A topic written as /EXPRESSION/, or every topic with --regex, is a regular expression (RE2). It
must match the whole name, is evaluated once at startup, and never matches internal topics.

Without a group, a single argument may also name partitions, such as orders-3. A topic of that
name takes precedence.

Each value is printed unchanged and followed by --delimiter, including the last one, regardless
of how the input to jocko produce ended. --raw prints values without delimiters. Records are
ordered within a partition and interleaved across partitions. Without --exit, --until or --count,
the command waits for more records until it is interrupted.

--offset sets the start position in each partition and --until the end: --offset 100 --until 200
prints records 100 to 199, and --offset 2h --until 1h prints one hour of records.

--key, --search and --filter print only the matching records, and --count counts those. See
jocko help filter.

Records of aborted transactions are skipped, and each partition is read only up to its first open
transaction. With --exit, the command waits up to a second for such a transaction to end, and
otherwise stops there with a warning. --uncommitted, or the client property
isolation.level=read_uncommitted, prints the records of open and aborted transactions too.

With --group, the command joins the group, consumes its assignment, and commits the offsets of
printed records every five seconds, when partitions are revoked, and on exit. --offset then
applies only to partitions without a committed offset. With --exit or --until, the command exits
when the whole group has reached the end: it has printed its own partitions, and the other
members have committed theirs. Without them, a member waits for offline partitions and brokers
indefinitely. Other consumers give up after 30 seconds.

With --share-group, the command acquires records from a share group and accepts each one after
printing it. The group's configs decide where it starts and whether it reads uncommitted records;
by default a new group receives only records produced after it first fetches. The command warns if
it receives a transaction's record and the group's share.isolation.level is not read_committed.

Keys and values in Confluent's wire format (Avro, Protobuf or JSON Schema) are printed as JSON if the
cluster has a schema registry, or if --schema-registry names one. Data that fails to decode is printed
unchanged, with a warning, and the exit status is 1. --raw and --schema-registry "" turn this off.

--key-format and --value-format print other data as JSON in the same way: integer (Kafka's Short,
Integer and Long serializers), msgpack or cbor. auto tries the registry and then guesses, as the
web console does. none prints the data unchanged. With json, --format json prints plain JSON data
as an object instead of a string, so that jq can select its fields.

--format json prints one object per line, from which jocko produce --format json restores the same
bytes. What is not UTF-8 is base64-encoded, as in key_base64, and decoded data is followed by its
bytes, as in value_original. Other formats do not escape bytes, so a record may contain a
delimiter, a comma or the null text. Any other --format value is a template:
` + records.FormatHelp

// printBytes is the size of the output buffer.
const printBytes = 256 << 10

// defaultMaxWait is the default of fetch.max.wait.ms in Kafka's consumer.
const defaultMaxWait = 500 * time.Millisecond

type consume struct {
	conn         connection
	format       string
	delimiter    string
	keyDelimiter string
	null         string
	find         findFlags
	offset       string
	until        string
	regex        bool
	partitions   []int32
	exit         bool
	count        int64
	raw          bool
	isolation    isolationFlags
	maxWait      time.Duration
	group        groupFlags
	shareGroup   string
	dryRun       bool
	registry     schemaRegistryFlags
}

func newConsume() *cobra.Command {
	var c consume
	cmd := &cobra.Command{
		Use:   "consume TOPIC...",
		Short: "Consume records and print them",
		Long:  consumeLong,
		Example: `  jocko consume orders
  jocko consume orders --offset -10 --exit
  jocko consume orders --offset 2026-01-02T15:04:05Z --partition 0 --partition 3
  jocko consume orders refunds '/audit-.*/' --offset 2h --until 1h --format '%t %o %s\n'
  jocko consume orders --format '%p/%o %k: %s\n'
  jocko consume orders --exit --key customer-7
  jocko consume orders --exit --offset 2h --filter 'value.total > 100'
  jocko consume orders --exit --json --value-format json | jq '{offset, total: .value.total}'
  jocko consume orders --schema-registry http://localhost:8081
  jocko consume word-counts --value-format integer --key-delimiter =
  jocko consume orders --group payments --group-protocol consumer
  jocko consume jobs --share-group workers --count 10`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&c.conn, 0),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.StringVarP(&c.offset, "offset", "o", "beginning", "start position: "+startHelp)
	f.Bool("from-beginning", false, "same as --offset beginning, which is the default")
	f.StringVar(&c.until, "until", "",
		"end position (exclusive): an offset, the first record at or after a past TIME, end, or -N (N before the end)")
	f.BoolVar(&c.regex, "regex", false,
		"treat each TOPIC as a regular expression (RE2) that must match the whole name")
	f.Int32SliceVarP(&c.partitions, "partition", "p", nil, "partitions to read (default all)")
	f.BoolVarP(&c.exit, "exit", "e", false, "exit at the end offsets observed at startup")
	f.Int64VarP(&c.count, "count", "c", 0, "exit after this many records (0: no limit)")
	addFlagAliases(cmd, "count", "max-messages")
	f.Int64VarP(&c.count, "num", "n", 0, "same as --count")
	f.StringVarP(&c.format, "format", "f", "", "`json`, or a template like '%k %s\\n'")
	f.StringVarP(&c.delimiter, "delimiter", "D", `\n`,
		`text to print after each record; escapes: \n \r \t \0 \xHH`)
	f.StringVarP(&c.keyDelimiter, "key-delimiter", "K", "",
		"print keys, with this text between key and value")
	f.StringVar(&c.null, "null", "", "text to print for a null key or value")
	c.find.addFlags(cmd)
	f.BoolVar(&c.raw, "raw", false, "print values without delimiters")
	c.isolation.addFlags(cmd)
	f.DurationVar(&c.maxWait, "max-wait", defaultMaxWait,
		"maximum time a broker waits for records before responding to a fetch")
	addJSONFlag(cmd, &c.format)
	for _, format := range []string{"format", "json"} {
		cmd.MarkFlagsMutuallyExclusive(format, "delimiter", "raw")
		cmd.MarkFlagsMutuallyExclusive(format, "key-delimiter")
	}
	cmd.MarkFlagsMutuallyExclusive("from-beginning", "offset")
	cmd.MarkFlagsMutuallyExclusive("format", "json")
	cmd.MarkFlagsMutuallyExclusive("raw", "key-delimiter")
	for _, name := range []string{"key-format", "value-format"} {
		cmd.MarkFlagsMutuallyExclusive("raw", name)
	}
	c.group.addFlags(cmd, &c.conn)
	c.addShareGroupFlag(cmd)
	for _, name := range queryFlagNames { // A group would never receive the other records.
		cmd.MarkFlagsMutuallyExclusive("group", name)
		cmd.MarkFlagsMutuallyExclusive("share-group", name)
	}
	completeValues(cmd, "format", "json")
	completeValues(cmd, "offset", "beginning", "end")
	completeValues(cmd, "until", "end", "now")
	addDryRunFlag(cmd, &c.dryRun)
	c.conn.addFlags(cmd)
	c.registry.register(cmd)
	cmd.MarkFlagsMutuallyExclusive("raw", "schema-registry")
	allowEmptyFlags(cmd, "prints nothing", "delimiter", "null")
	allowEmptyFlags(cmd, "turns decoding off", "schema-registry")
	return cmd
}

// formatter returns the record formatter selected by the flags, for the output out.
func (c *consume) formatter(out io.Writer) (records.Formatter, error) {
	null := []byte(c.null)
	switch {
	case c.format == "json":
		return records.AppendJSON, nil
	case c.format != "":
		if !strings.ContainsAny(c.format, `%\`) {
			return nil, fmt.Errorf("--format %s: want json or a template: %s", c.format,
				records.FormatHelp)
		}
		f, err := records.NewTemplate(keepOwnControls(out, c.format), null)
		if err != nil {
			return nil, fmt.Errorf("--format: %w", err)
		}
		return f, nil
	case c.raw:
		return records.NewDelimited("", "", null), nil
	}
	delimiter, err := records.Unescape(keepOwnControls(out, c.delimiter))
	if err != nil {
		return nil, fmt.Errorf("--delimiter: %w", err)
	}
	keyDelimiter, err := records.Unescape(keepOwnControls(out, c.keyDelimiter))
	if err != nil {
		return nil, fmt.Errorf("--key-delimiter: %w", err)
	}
	return records.NewDelimited(keyDelimiter, delimiter, null), nil
}

func (c *consume) run(cmd *cobra.Command, args []string) error {
	useExactOutput(cmd)
	format, err := c.formatter(cmd.OutOrStdout())
	if err != nil {
		return &usageError{err}
	}
	cluster := lazyConnection{conn: &c.conn}
	defer cluster.close()
	d, err := c.deserializer(cmd.Context(), &cluster)
	if err != nil {
		return err
	}
	p := &printer{w: cmd.OutOrStdout(), format: format, remaining: c.count}
	if p.finder, err = c.find.newFinder(cmd, d); err != nil {
		return err
	}
	f := decodingFormatter{deserializer: d, next: format, stderr: cmd.ErrOrStderr(), isMember: c.group.ID+c.shareGroup != ""}
	if !c.raw {
		p.format = f.format
	}
	if err := c.runConsumer(cmd, args, p); err != nil {
		return err
	}
	if p.finder != nil && !c.dryRun {
		p.finder.report(cmd.ErrOrStderr())
	}
	return f.err()
}

// deserializer returns the decoding selected by the flags.
func (c *consume) deserializer(ctx context.Context, cluster *lazyConnection) (serde.Deserializer, error) {
	d, err := c.find.parseFormats()
	if err != nil || c.raw && c.find.query.IsEmpty() {
		return d, err
	}
	d.KeepsOriginal = c.format == "json"
	registry, err := c.registry.external(c.conn.timeout)
	if err != nil || c.registry.isDisabled() {
		return d, err
	}
	if registry == nil {
		registry = schemaregistry.ForConnector(cluster.connector(ctx))
	}
	d.Registry = schemaregistry.NewDecoder(registry)
	return d, nil
}

func (c *consume) runConsumer(cmd *cobra.Command, args []string, p *printer) error {
	warnOfTimeAsOffset(cmd, "offset", "until")
	start, end, err := c.parseRange(time.Now())
	if err != nil {
		return err
	}
	if args, err = c.resolvePartitionName(cmd, args); err != nil {
		return err
	}
	wanted, err := parseTopics(args, c.regex)
	if err != nil {
		return &usageError{err}
	}
	if cmd.Flags().Changed("share-group") {
		return c.runShareMember(cmd, wanted, p)
	}
	o := c.conn.consumeOptions(wanted)
	o.Partitions = c.partitions
	o.Start, o.End = start, end
	if o.Committed, err = c.isolation.readsCommitted(cmd, &c.conn); err != nil {
		return err
	}
	o.MaxWait = c.maxWait
	o.OnWait = func(cause error) { fmt.Fprintf(cmd.ErrOrStderr(), "waiting: %s\n", errorText(cause)) }
	if cmd.Flags().Changed("group") {
		if err := c.group.check(start); err != nil {
			return &usageError{err}
		}
		o.Group = &c.group.GroupOptions
	} else if c.group.Instance != "" {
		return usagef("--group-instance-id requires --group")
	}
	if c.dryRun {
		return c.preview(cmd, wanted, c.group.ID)
	}
	consumer, err := records.OpenConsumer(cmd.Context(), c.conn.open, o)
	if err != nil {
		return err
	}
	defer consumer.Close()
	warnOpenTransactions(cmd.ErrOrStderr(), consumer.OpenTransactions())
	growPipe(cmd.OutOrStdout())
	return consumer.Run(cmd.Context(), p)
}

// preview is the dry run. group is the group or share group to join, or "".
func (c *consume) preview(cmd *cobra.Command, wanted records.TopicSelector, group string) error {
	format := formatTable
	if selectsJSON(cmd) {
		format = formatJSON
	}
	plan := func(ctx context.Context, adm client.Client) (consumePreview, error) {
		topics, err := records.PreviewConsume(ctx, adm, wanted, c.partitions, group)
		return consumePreview{topics, group, client.ResultPlanned}, err
	}
	return query(cmd, &c.conn, format, plan, func(out io.Writer, p consumePreview) error {
		text := strings.Join(p.Topics, ", ") + " would be consumed"
		if group != "" {
			text += ", and group " + oneLine(group) + " would advance past the printed records"
		}
		_, err := fmt.Fprintln(out, text)
		return err
	})
}

// consumePreview is what `consume --dry-run` prints with --format json.
type consumePreview struct {
	Topics []string `json:"topics"`
	Group  string   `json:"group,omitempty"`
	Result string   `json:"result"` // planned
}

// consumeOptions returns the default options for consuming topics.
func (c *connection) consumeOptions(topics records.TopicSelector) records.ConsumeOptions {
	return records.ConsumeOptions{
		Topics: topics, MaxWait: defaultMaxWait, Timeout: c.timeout, OnNoResponse: c.warnConnectionLost,
	}
}

// parseRange parses the start and end positions from the flags.
func (c *consume) parseRange(now time.Time) (start records.Start, end records.End, err error) {
	if start, err = parseStart(c.offset, now); err != nil {
		return start, end, usagef("--offset: %w", err)
	}
	end.Now = c.exit
	if c.until != "" {
		if end.Until, err = parseUntil(c.until, now); err != nil {
			return start, end, usagef("--until: %w", err)
		}
	}
	if c.count < 0 {
		return start, end, usagef("--count: want 0 or more")
	}
	return start, end, nil
}

// printer is a records.Sink that writes formatted records.
type printer struct {
	w         io.Writer
	format    records.Formatter
	finder    *finder // nil prints every record
	remaining int64   // records left to print; 0 means no limit
	text      []byte
}

// Write buffers one formatted record. It returns records.ErrStop when --count is reached, and fails if the record is
// malformed, if the finder fails, or if the output cannot be written.
func (p *printer) Write(r *records.Record) (err error) {
	if p.finder != nil {
		if isMatch, err := p.finder.match(r); !isMatch {
			return err
		}
	}
	if p.text, err = p.format(p.text, r); err != nil {
		return err
	}
	if len(p.text) >= printBytes {
		if err := p.Flush(); err != nil {
			return err
		}
	}
	if p.remaining == 1 {
		return records.ErrStop
	}
	p.remaining = max(p.remaining-1, 0)
	return nil
}

// Flush writes the buffered records, and returns the output's error.
func (p *printer) Flush() error {
	if len(p.text) == 0 {
		return nil // Even an empty write to a pipe may block.
	}
	_, err := p.w.Write(p.text)
	p.text = p.text[:0]
	return err
}
