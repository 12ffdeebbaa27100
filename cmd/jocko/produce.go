package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const produceLong = `Produce records from files or standard input.

By default, each line is a record. Windows line ends, a byte order mark and blank lines are ignored.
With --delimiter, the input is split at that text instead, and every other byte is sent unchanged,
unless the topic has a schema. Data after the last delimiter is also a record. With --raw, the input
is split every --raw-bytes bytes, so that jocko consume --raw reproduces the stream exactly. With
--whole, each file is one record.

--format selects another form of input. JSON may have one object on each line, or be an array.

  csv     A table with a header. Each row becomes a JSON object. A column has the type of its field
          in the topic's schema. Without a schema, it has numbers, booleans or else text.
  jsonl   Each object is the value of a record.
  json    Each object is a record as jocko consume --json or kcat -J prints it, with at least a key
          or a value. It goes to the partition in its partition field, if it has one. --partition
          overrides that field, and --partition -1 ignores it.

--key-field takes each key from a column or a field, such as customer.id. Without --format, it
detects whether the input is CSV or JSON. --json prints the result as JSON, and selects
--format json unless you give --format or --key-field.

An invalid line ends the input: the preceding records are sent, and the error names the line and
the --skip with which to continue. So does a consumed record that the topic's retention would
delete at once. To copy a whole topic, or to save one in a file, use jocko topic copy.

If the schema registry has the subject TOPIC-value, each value is JSON as jocko consume prints it,
and the command encodes it in Confluent's wire format with the subject's latest schema. A record
that does not match its schema ends the input like an invalid line. A null value stays null, and a
value that is already in the wire format is sent unchanged. The command fails if the registry does
not respond. --value-format none and --raw send values unchanged.

--value-format schema also fails if the subject does not exist. To select another schema or
Protobuf message, use --value-schema, --value-schema-id or --value-message, each of which implies
--value-format schema. Keys have the subject TOPIC-key and the same flags, beginning with --key-.

A record from jocko consume --format json gets its original bytes, even if it was decoded. If you
have edited a decoded key or value, it is encoded with its original schema and message. The command
fails if the registry gives that schema's ID another meaning. --value-format schema then encodes the
value with this topic's schema instead.

A topic that does not exist is created if the cluster allows that, and the command says so.

Records with a key are partitioned as in Kafka's Java client. If another client's partitioner has
placed the keys of a compacted topic, the command uses that one. Records without a key are assigned
round-robin in growing runs: one per partition, then two, then four, up to a full batch. Small
inputs therefore spread over all partitions, unlike with Kafka's sticky partitioner, and large
inputs fill whole batches. Order is preserved within a partition.

On interrupt, the command stops reading, sends the records it has read, and prints a summary.`

type produce struct {
	conn         connection
	input        inputFlags
	partitioner  string
	allowExpired bool
	delimiter    string
	keyDelimiter string
	key          string
	null         string
	headers      []string
	partition    int32
	raw, whole   bool
	rawBytes     int
	codec        string
	level        int
	acks         string
	idempotent   bool
	inFlight     int
	batchBytes   int
	linger       time.Duration
	deadline     time.Duration
	quiet        bool
	dryRun       bool
	force        force

	registry                   schemaRegistryFlags
	keyEncoding, valueEncoding encodingFlags
}

func newProduce() *cobra.Command {
	var c produce
	cmd := &cobra.Command{
		Use:   "produce TOPIC [FILE...]",
		Short: "Produce records from files or standard input",
		Long:  produceLong,
		Example: `  echo hello | jocko produce greetings
  jocko produce orders --key-delimiter : --codec zstd < orders.txt
  echo '{"id": 7}' | jocko produce orders
  jocko produce images --whole *.png
  jocko produce orders orders.csv --key-field id
  jocko produce orders orders.jsonl --key-field customer.id --json`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: c.complete,
		RunE:              c.run,
	}
	c.addFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("raw", "whole", "delimiter")
	cmd.MarkFlagsMutuallyExclusive("raw", "key-delimiter")
	cmd.MarkFlagsMutuallyExclusive("whole", "key-delimiter")
	completeValues(cmd, "partitioner", "murmur2", "crc32", "fnv1a")
	completeValues(cmd, "codec", "none", "gzip", "snappy", "lz4", "zstd")
	completeValues(cmd, "acks", "all", "1", "0")
	addDryRunFlag(cmd, &c.dryRun)
	c.force.addFlag(cmd)
	c.conn.addFlags(cmd)
	c.keyEncoding.addFlags(cmd, "key")
	c.valueEncoding.addFlags(cmd, "value")
	c.registry.register(cmd)
	return cmd
}

func (c *produce) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	c.input.addFlags(cmd)
	f.StringVarP(&c.delimiter, "delimiter", "D", `\n`,
		`record delimiter, which keeps all other bytes; escapes: \n \r \t \0 \xHH`)
	f.StringVarP(&c.keyDelimiter, "key-delimiter", "K", "",
		"delimiter between key and value; a record without it has no key")
	f.StringVarP(&c.key, "key", "k", "", "default key for records without one")
	f.StringVar(&c.null, "null", "",
		"treat a key, value or CSV cell equal to this text as null (default none)")
	allowEmptyFlags(cmd, "makes empty ones null", "null")
	f.StringArrayVarP(&c.headers, "header", "H", nil,
		"add a `key=value` header to every record; may be repeated")
	f.Int32VarP(&c.partition, "partition", "p", -1,
		"partition to produce to (-1: by key, or round-robin)")
	f.StringVar(&c.partitioner, "partitioner", "", "place keys with this `hash`: "+records.PartitionerHelp)
	f.BoolVar(&c.allowExpired, "allow-expired", false, "also send records that the topic's retention would delete at once")
	f.BoolVar(&c.raw, "raw", false, "split the input by size instead of by delimiter")
	f.IntVar(&c.rawBytes, "raw-bytes", 1<<19, "record size for --raw")
	f.BoolVar(&c.whole, "whole", false, "send each file, or standard input, as one record")
	f.StringVarP(&c.codec, "codec", "z", "none", "compression: `none`, gzip, snappy, lz4 or zstd")
	addFlagAliases(cmd, "codec", "compression", "compression-codec")
	f.IntVar(&c.level, "level", 0, "compression level (0: the codec's default)")
	f.StringVarP(
		&c.acks,
		"acks",
		"a",
		"all",
		"required acks: `all` in-sync replicas, 1 (leader only) or 0 (none)",
	)
	f.BoolVar(&c.idempotent, "idempotent", true,
		"preserve order and avoid duplicates on retries; requires --acks all")
	f.IntVar(&c.inFlight, "in-flight", 0,
		"maximum in-flight requests per broker (0: 1, to preserve order); an idempotent producer always allows 5")
	f.IntVar(&c.batchBytes, "batch-bytes", 0,
		"maximum batch and record size (0: the topic's max.message.bytes)")
	f.DurationVar(&c.linger, "linger", 5*time.Millisecond,
		"how long to wait for more input before sending a partial batch")
	f.DurationVar(&c.deadline, "delivery-timeout", 30*time.Second,
		"how long to retry unacknowledged records")
	f.BoolVarP(&c.quiet, "quiet", "q", false, "print nothing on success")
}

// complete completes a topic for the first argument and files for the rest.
func (c *produce) complete(cmd *cobra.Command, args []string,
	prefix string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return completeTopics(&c.conn, 1)(cmd, args, prefix)
}

func (c *produce) plan(cmd *cobra.Command, topic string) (*records.Plan, error) {
	p := &records.Plan{
		Topic: topic, Parser: records.LineParser{Partition: c.partition}, Whole: c.whole, AllowsExpired: c.allowExpired,
		BatchBytes: c.batchBytes, Linger: c.linger, Deadline: c.deadline, Timeout: c.conn.timeout,
	}
	p.Parser.UseJSONPartition = !cmd.Flags().Changed("partition")
	if err := c.input.apply(cmd, p); err != nil {
		return nil, err
	}
	delimiter, err := records.Unescape(c.delimiter)
	if err != nil {
		return nil, fmt.Errorf("--delimiter: %w", err)
	}
	if delimiter == "" {
		return nil, errors.New(
			"--delimiter is empty: use --raw to split by size, or --whole not to split")
	}
	p.Delimiter = []byte(delimiter)
	keyDelimiter, err := records.Unescape(c.keyDelimiter)
	if err != nil {
		return nil, fmt.Errorf("--key-delimiter: %w", err)
	}
	p.Parser.KeyDelimiter = []byte(keyDelimiter)
	if cmd.Flags().Changed("key") {
		p.Parser.Key = []byte(c.key)
	}
	if isNullGiven := cmd.Flags().Changed("null"); isNullGiven && p.Parser.Syntax.IsStructured() {
		p.CSV.Null = []byte(c.null)
	} else if isNullGiven {
		p.Parser.Null = []byte(c.null)
	}
	if c.partitioner != "" {
		if p.Partitioner, err = records.ParsePartitioner(c.partitioner); err != nil {
			return nil, fmt.Errorf("--partitioner: %w", err)
		}
	}
	if p.Parser.Headers, err = records.ParseHeaders(c.headers); err != nil {
		return nil, fmt.Errorf("--header: %w", err)
	}
	if p.Codec, err = records.ParseCodec(c.codec, c.level); err != nil {
		return nil, fmt.Errorf("--codec: %w", err)
	}
	if p.Acks, err = parseAcks(c.acks); err != nil {
		return nil, fmt.Errorf("--acks: %w", err)
	}
	if err := c.resolveFlags(cmd, p.Acks); err != nil {
		return nil, err
	}
	p.Idempotent = c.idempotent
	p.InFlight = max(c.inFlight, 1)
	if c.raw {
		p.Raw = c.rawBytes
	}
	return p, nil
}

// resolveFlags applies the defaults that depend on other flags and rejects invalid combinations.
func (c *produce) resolveFlags(cmd *cobra.Command, acks int16) error {
	if acks != -1 {
		if cmd.Flags().Changed("idempotent") && c.idempotent {
			return errors.New("--idempotent requires --acks all")
		}
		c.idempotent = false
	}
	if c.inFlight < 0 || c.inFlight > idempotentInFlight && c.idempotent {
		return errors.New("--in-flight: want 1 to 5 for an idempotent producer")
	}
	if c.idempotent && c.inFlight > 0 && c.inFlight < idempotentInFlight {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: --in-flight %d has no effect without --idempotent=false: "+
			"an idempotent producer allows %d requests and preserves order\n", c.inFlight, idempotentInFlight)
	}
	if c.rawBytes < 1 {
		return errors.New("--raw-bytes: want a number above 0")
	}
	if c.batchBytes < 0 {
		return errors.New("--batch-bytes: want 0 or more")
	}
	return nil
}

func parseAcks(s string) (int16, error) {
	switch s {
	case "all", "-1":
		return -1, nil
	case "1":
		return 1, nil
	case "0":
		return 0, nil
	}
	return 0, fmt.Errorf("%q: want all, 1 or 0", s)
}

func (c *produce) run(cmd *cobra.Command, args []string) error {
	if err := c.force.check("produce to", args[0]); err != nil {
		return err
	}
	plan, err := c.plan(cmd, args[0])
	if err != nil {
		return &usageError{err}
	}
	inputs, closeInputs, err := openInputs(cmd.InOrStdin(), args[1:])
	if err != nil {
		return err
	}
	defer closeInputs()
	cluster := lazyConnection{conn: &c.conn}
	defer cluster.close()
	if err := c.loadEncoders(cmd, plan, &cluster); err != nil {
		return err
	}
	plan.OnWarning = func(text string) { printAboveProgress(cmd.ErrOrStderr(), "warning: "+escapeLine(text)) }
	if !c.quiet {
		plan.OnNote = func(text string) { printAboveProgress(cmd.ErrOrStderr(), escapeLine(text)) }
	}
	c.input.warnOfTables(cmd, plan, args[1:])
	if c.dryRun {
		return previewProduce(cmd, &c.conn, plan, inputs, inputNames(args[1:]))
	}
	if !c.quiet {
		plan.OnTopicCreated = announceTopic(cmd, plan.Topic)
	}
	pipeline, err := records.OpenPipeline(cmd.Context(), c.conn.open, plan)
	if err != nil {
		return err
	}
	defer pipeline.Close()
	isTyped := len(args) == 1 && isTerminal(cmd.InOrStdin())
	if !c.quiet && isTyped {
		fmt.Fprintln(cmd.ErrOrStderr(), "enter one record per line; Ctrl-D to finish")
	}
	started := time.Now()
	stop := func() {}
	if !c.quiet && !isTyped {
		stop = showProgress(cmd.ErrOrStderr(), func() string { return progress(pipeline, started) })
	}
	err = pipeline.Run(cmd.Context(), inputs, inputNames(args[1:]))
	stop()
	if !c.quiet || err != nil {
		fmt.Fprintln(cmd.ErrOrStderr(), summary(pipeline, started))
	}
	if err != nil && !isTyped {
		printResumeAdvice(cmd.ErrOrStderr(), pipeline)
	}
	if selectsJSON(cmd) && (!c.quiet || err != nil) {
		return cmp.Or(err, writeJSON(cmd.OutOrStdout(), newProduceResult(pipeline, err)))
	}
	return err
}

// previewProduce prints what producing the inputs would do.
func previewProduce(cmd *cobra.Command, conn *connection, plan *records.Plan, inputs []io.Reader, names []string) error {
	preview, err := records.PreviewProduce(cmd.Context(), conn.open, plan, inputs, names)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if selectsJSON(cmd) {
		return writeJSON(out, producePreview{plan.Topic, preview.NewTopic != nil, preview.Records, preview.Bytes, client.ResultPlanned})
	}
	printNewTopic(out, plan.Topic, preview.NewTopic)
	_, err = fmt.Fprintf(out, "%s, %s, would be sent to %s\n", client.Plural(preview.Records, "record"),
		config.HumanBytes(preview.Bytes), plan.Topic)
	return err
}

// producePreview is what the dry runs of `produce` and `perf` print with --format json.
type producePreview struct {
	Topic        string `json:"topic"`
	CreatesTopic bool   `json:"creates_topic"`
	Records      int64  `json:"records"` // 0 for a test that is limited by time
	Bytes        int64  `json:"bytes"`   // of keys and values
	Result       string `json:"result"`  // planned
}

// announceTopic returns a function that tells the user that the cluster has auto-created a topic.
func announceTopic(cmd *cobra.Command, topic string) func(records.TopicShape) {
	return func(shape records.TopicShape) {
		fmt.Fprintf(cmd.ErrOrStderr(), "created topic %s %s because it did not exist\n", topic,
			describeShape(shape.Partitions, shape.Replicas))
	}
}

// printNewTopic prints that a topic would be created, unless shape is nil.
func printNewTopic(out io.Writer, topic string, shape *records.TopicShape) {
	if shape != nil {
		fmt.Fprintf(out, "topic %s would be created %s\n", topic, describeShape(shape.Partitions, shape.Replicas))
	}
}
