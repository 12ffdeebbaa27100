package chaos

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
)

// kafkaJarsEnv is the environment variable with the directory that has the jars of Apache Kafka's tools.
const kafkaJarsEnv = "TEST_KAFKA_JARS"

// The tiered topic history has records whose keys are their offsets.
const (
	historyPartitions = 3
	historyValueSize  = 100_000
	// historyTimeout is for one transfer of all of it.
	historyTimeout = 10 * time.Minute
)

// historyLength returns the number of records in each partition.
func (d *deployment) historyLength() int64 {
	return 10*d.primary.diskSize/historyValueSize/historyPartitions + 1
}

// writeHistory writes ten times as much as a broker's disk holds, with a replica on each. See docs/manual/backup.md.
func writeHistory(d *deployment) {
	if d.hasHistory {
		return
	}
	d.hasHistory = true
	ctx, cancel := context.WithTimeout(d.t.Context(), historyTimeout)
	defer cancel()
	s := d.traffic.site
	cl := s.connect("archive", s.password("archive"), kgo.WithContext(ctx), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedBytes(32<<20))
	defer cl.Close()
	var failure atomic.Pointer[error]
	value := make([]byte, historyValueSize)
	for i := range d.historyLength() * historyPartitions {
		r := &kgo.Record{Topic: "history", Partition: int32(i % historyPartitions), Key: fmt.Append(nil, i/historyPartitions), Value: value}
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(&err)
			}
		})
	}
	Must(d.t, cl.Flush(ctx))
	if err := failure.Load(); err != nil {
		d.t.Fatal(*err)
	}
	note(d.t, "the history is written")

	for _, s := range d.runningSites() {
		Must(d.t, retryEverySecond(historyTimeout, func(context.Context) error { return d.hasWholeHistory(s) }))
	}
	d.conditions = append(d.conditions, func(s *site) error { return s.retry(d.hasWholeHistory) })
}

// hasWholeHistory checks only the bounds. A start that had moved would make the standby delete its copy.
func (d *deployment) hasWholeHistory(s *site) error {
	cl := s.connect("office", s.password("office"))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), CallTimeout)
	defer cancel()
	starts, _ := kadm.NewClient(cl).ListStartOffsets(ctx, "history") // the result then lacks partitions
	ends, _ := kadm.NewClient(cl).ListEndOffsets(ctx, "history")
	for p := range int32(historyPartitions) {
		start, hasStart := starts.Lookup("history", p)
		end, _ := ends.Lookup("history", p)
		if !hasStart || start.Offset != 0 || end.Offset != d.historyLength() {
			return fmt.Errorf("history-%d is from %+v to %+v, want 0 to %d", p, start, end, d.historyLength())
		}
	}
	return nil
}

// readHistory reads all of it from the primary with the Java client, and from the standby with librdkafka.
func readHistory(d *deployment) {
	writeHistory(d)
	d.checkHistory(d.primary, d.newJavaConsumer)
	d.checkHistory(d.standby, d.newKcat)
}

// verifyMirror compares all topics, which includes a transfer of the history from each site.
func (s *site) verifyMirror(name string) {
	note(s.t, "%s$ jocko mirror verify %s", s.name, name)
	patient := *s.operator
	patient.timeout = historyTimeout
	note(s.t, "%s", patient.run("mirror", "verify", name))
}

const historyLine = "Partition:%d\tOffset:%d\t%d"

// checkHistory runs a consumer that prints a historyLine for each record, and verifies the checksums of the batches.
func (d *deployment) checkHistory(s *site, newConsumer func(context.Context, *site) *exec.Cmd) {
	ctx, cancel := context.WithTimeout(d.t.Context(), historyTimeout)
	defer cancel()
	cmd := newConsumer(ctx, s)
	note(d.t, "%s reads the history from the %s", filepath.Base(cmd.Path), s.name)
	var stderr LogBuffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	Must(d.t, err)
	Must(d.t, cmd.Start())

	var next [historyPartitions]int64
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var partition, offset, key int64
		if _, err := fmt.Sscanf(lines.Text(), historyLine, &partition, &offset, &key); err != nil || offset != next[partition] || key != offset {
			d.t.Errorf("%s: got %q at the offsets %v", s.name, lines.Text(), next)
			cancel()
			break
		}
		next[partition]++
	}
	err = cmd.Wait()
	if n := d.historyLength(); err != nil || next != [...]int64{n, n, n} {
		d.t.Fatalf("%s: the consumer ended at %v, want %d: %v\n%s", s.name, next, n, err, Tail(stderr.String()))
	}
}

func (d *deployment) newJavaConsumer(ctx context.Context, s *site) *exec.Cmd {
	properties := s.path("consumer.properties")
	writeProperties(d.t, properties, config.Map{
		"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": s.path("ca.pem"), "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config":  fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username="office" password=%q;`, s.password("office")),
		"auto.offset.reset": "earliest", "max.partition.fetch.bytes": "8388608", "receive.buffer.bytes": "-1", // the racks are far apart
	})
	return exec.CommandContext(ctx, "java", "-Xmx512m", "-cp", filepath.Join(os.Getenv(kafkaJarsEnv), "*"), "org.apache.kafka.tools.consumer.ConsoleConsumer",
		"--bootstrap-server", strings.Join(formatAddresses("%s:9092", s.seeds), ","), "--command-config", properties, "--group", "auditing",
		"--topic", "history", "--max-messages", fmt.Sprint(d.historyLength()*historyPartitions), "--formatter-property", "print.partition=true",
		"--formatter-property", "print.offset=true", "--formatter-property", "print.key=true", "--formatter-property", "print.value=false")
}

func (d *deployment) newKcat(ctx context.Context, s *site) *exec.Cmd {
	args := []string{"-C", "-b", strings.Join(formatAddresses("%s:9092", s.seeds), ","), "-t", "history", "-o", "beginning", "-e", "-f", `Partition:%p\tOffset:%o\t%k\n`}
	for _, property := range []string{
		"security.protocol=SASL_SSL", "ssl.ca.location=" + s.path("ca.pem"), "sasl.mechanism=PLAIN", "sasl.username=office",
		"sasl.password=" + s.password("office"), "check.crcs=true", "auto.offset.reset=error", "fetch.message.max.bytes=8388608",
	} {
		args = append(args, "-X", property)
	}
	return exec.CommandContext(ctx, "kcat", args...)
}
