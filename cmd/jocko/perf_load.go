package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/perf"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// idempotentInFlight is the number of in-flight requests per broker of an idempotent kgo producer. It cannot be
// configured.
const idempotentInFlight = 5

// perfLoad holds the flags of the perf commands that produce.
type perfLoad struct {
	conn       connection
	format     outputFormat
	records    int64
	duration   time.Duration
	rate       int64
	size       int
	partition  int32
	codec      string
	acks       string
	idempotent bool
	batchBytes int32
	linger     time.Duration
	inFlight   int
	buffered   int
	force      force
	dryRun     bool
}

func (l *perfLoad) addFlags(cmd *cobra.Command, linger time.Duration) {
	f := cmd.Flags()
	f.Int64VarP(&l.records, "records", "n", 0, "stop after this many records (0: after --duration)")
	f.DurationVarP(&l.duration, "duration", "d", 10*time.Second,
		"stop after this long, unless --records is given")
	f.Int64VarP(&l.rate, "rate", "r", l.rate,
		"records per second, on a fixed schedule (0: as fast as possible)")
	f.IntVarP(&l.size, "size", "s", 1024, "size of each record's value in bytes")
	f.Int32VarP(&l.partition, "partition", "p", -1, "produce to this partition only (-1: all)")
	f.StringVarP(&l.codec, "codec", "z", "none", "compression: `none`, gzip, snappy, lz4 or zstd")
	addFlagAliases(cmd, "codec", "compression", "compression-codec")
	f.StringVarP(&l.acks, "acks", "a", "all", "required acks: `all`, 1 or 0")
	f.BoolVar(&l.idempotent, "idempotent", true, "use an idempotent producer; requires --acks all")
	f.Int32Var(&l.batchBytes, "batch-bytes", 1<<20, "maximum batch size in bytes")
	f.DurationVar(&l.linger, "linger", linger, "how long to wait for a batch to fill")
	f.IntVar(&l.inFlight, "in-flight", idempotentInFlight,
		"maximum in-flight requests per broker; other values require --idempotent=false, or --acks 1 or 0")
	f.IntVar(&l.buffered, "buffered", 100_000,
		"maximum records buffered in the client before producing blocks")
	completeValues(cmd, "codec", "none", "gzip", "snappy", "lz4", "zstd")
	completeValues(cmd, "acks", "all", "1", "0")
	addDryRunFlag(cmd, &l.dryRun)
	l.force.addFlag(cmd)
	l.conn.addFlags(cmd)
	l.format.addFlag(cmd)
}

// check validates the flags. minSize is the smallest allowed --size.
func (l *perfLoad) check(minSize int) error {
	switch {
	case l.size < minSize:
		return fmt.Errorf("--size: want at least %d", minSize)
	case l.records < 0 || l.rate < 0:
		return errors.New("--records and --rate can't be negative")
	case l.inFlight < 1:
		return errors.New("--in-flight: want at least 1")
	case l.records == 0 && l.duration <= 0:
		return errors.New("a positive --records or --duration is required")
	}
	return nil
}

// options returns the options of the producer client.
func (l *perfLoad) options(cmd *cobra.Command, topic string) ([]kgo.Opt, error) {
	if err := l.force.check("produce to", topic); err != nil {
		return nil, err
	}
	acks, err := parseAcks(l.acks)
	if err != nil {
		return nil, fmt.Errorf("--acks: %w", err)
	}
	codec, err := records.ParseCodec(l.codec, 0)
	if err != nil {
		return nil, fmt.Errorf("--codec %s: want none, gzip, snappy, lz4 or zstd", l.codec)
	}
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(l.batchBytes), kgo.ProducerLinger(l.linger),
		kgo.MaxBufferedRecords(l.buffered),
		kgo.RecordDeliveryTimeout(30 * time.Second), kgo.RecordRetries(1 << 20),
	}
	if l.partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	switch {
	case acks != -1 && cmd.Flags().Changed("idempotent") && l.idempotent:
		return nil, errors.New("--idempotent requires --acks all")
	case acks == 0:
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()))
	case acks == 1:
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	if acks != -1 || !l.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(),
			kgo.MaxProduceRequestsInflightPerBroker(l.inFlight))
	} else if l.inFlight != idempotentInFlight {
		return nil, fmt.Errorf("--in-flight %d requires --idempotent=false: the idempotent producer always allows %d",
			l.inFlight, idempotentInFlight)
	}
	return opts, nil
}

// openProducer returns a client once the topic exists and has its leaders.
func (l *perfLoad) openProducer(cmd *cobra.Command, topic string, opts []kgo.Opt) (*kgo.Client, error) {
	cl, err := l.conn.open(cmd.Context(), opts...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), l.conn.timeout)
	defer cancel()
	if _, err := records.EnsureTopic(ctx, cl, topic, -1, announceTopic(cmd, topic)); err != nil {
		cl.Close()
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	return cl, nil
}

// load returns the load that the flags describe.
func (l *perfLoad) load(topic string) perf.Load {
	return perf.Load{
		Topic: topic, Partition: l.partition, Records: l.records, Duration: l.duration, Rate: l.rate, Size: l.size,
		Timeout: l.conn.timeout,
	}
}

// preview is the dry run of a test. It checks one record of the test's size against the topic.
func (l *perfLoad) preview(cmd *cobra.Command, topic string) error {
	plan := &records.Plan{Topic: topic, Parser: records.LineParser{Partition: l.partition}, Whole: true, Timeout: l.conn.timeout}
	sample := bytes.NewReader(make([]byte, l.size))
	preview, err := records.PreviewProduce(cmd.Context(), l.conn.open, plan, []io.Reader{sample}, []string{"--size"})
	if err != nil {
		return err
	}
	result := producePreview{topic, preview.NewTopic != nil, l.records, l.records * int64(l.size), client.ResultPlanned}
	return printResult(cmd.OutOrStdout(), l.format, result, func(out io.Writer, _ producePreview) error {
		printNewTopic(out, topic, preview.NewTopic)
		amount := client.Plural(l.records, "record")
		if l.records == 0 {
			amount = fmt.Sprintf("for %v, records", l.duration)
		}
		_, err := fmt.Fprintf(out, "%s of %s would be sent to %s\n", amount, config.HumanBytes(int64(l.size)), topic)
		return err
	})
}
