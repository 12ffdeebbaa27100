package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

const (
	mirrorRecordBytes = 1 << 10
	// The JVMs of MirrorMaker 2 and of both Kafka brokers copy mirrorWarmRounds backlogs before the measured ones.
	mirrorWarmRounds     = 10
	mirrorMeasuredRounds = 3
)

// A mirrorRun copies one topic with a Jocko mirror or, to a Kafka broker, with MirrorMaker 2.
type mirrorRun struct {
	*env
	partitions     int32
	source, target *brokers.Broker
	mirrorMaker    *brokers.Child // nil for Jocko
	producer       *kgo.Client
	produced       atomic.Int64 // acknowledged records
}

// copyBacklog measures how fast a backlog in a Kafka broker is copied, and then the lag while it receives half of that rate.
// "CPU s/GB" is that of the target broker and MirrorMaker 2. "copier CPU s/GB" leaves out the broker if MirrorMaker 2 copies.
func copyBacklog(ctx context.Context, e *env) (values, error) {
	m := &mirrorRun{env: e, partitions: 12}
	defer m.close()
	config := map[string]string{"log.retention.check.interval.ms": "1000", "log.segment.delete.delay.ms": "0", "log.initial.task.delay.ms": "0"}
	var err error
	if m.source, err = brokers.Start(ctx, brokers.Kafka, brokers.Options{Dir: filepath.Join(e.dir, "source"), Config: maps.Clone(config)}); err != nil {
		return nil, err
	}
	if m.target, err = brokers.Start(ctx, e.kind, brokers.Options{Dir: filepath.Join(e.dir, "target"), Config: config}); err != nil {
		return nil, err
	}
	if err := m.prepare(ctx); err != nil {
		return nil, err
	}
	if e.kind == brokers.Jocko {
		err = m.runCommand(ctx, "create", "--from", m.source.Addr)
	} else {
		err = m.startMirrorMaker(ctx)
	}
	if err != nil {
		return nil, err
	}
	var rounds []values
	for range e.scaled(mirrorWarmRounds) + mirrorMeasuredRounds {
		v, err := m.copyRound(ctx)
		if err != nil {
			return nil, err
		}
		fmt.Println("   round   ", v)
		rounds = append(rounds, v)
	}
	rounds = rounds[len(rounds)-mirrorMeasuredRounds:]
	slices.SortFunc(rounds, func(a, b values) int { return int(a["MB/s"] - b["MB/s"]) })
	v := rounds[len(rounds)/2]
	return v, m.measureLag(ctx, v)
}

// mirrorPartitions measures the memory of a broker that copies a backlog in 1,000 partitions from three others, beyond what it
// needs while it has the same partitions and is idle. It has no values for Kafka.
func mirrorPartitions(ctx context.Context, e *env) (values, error) {
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	sources, err := brokers.StartCluster(ctx, brokers.Jocko, 3, brokers.Options{Dir: filepath.Join(e.dir, "source")})
	if err != nil {
		return nil, err
	}
	for _, b := range sources[1:] {
		defer b.Kill()
	}
	m := &mirrorRun{env: e, partitions: 1000, source: sources[0]}
	defer m.close()
	if m.target, err = brokers.Start(ctx, e.kind, brokers.Options{Dir: filepath.Join(e.dir, "target")}); err != nil {
		return nil, err
	}
	if err := m.prepare(ctx); err != nil {
		return nil, err
	}
	const idleTime = 20 * time.Second // an idle broker returns memory within it
	time.Sleep(idleTime)
	before, err := m.target.Usage()
	if err != nil {
		return nil, err
	}
	if err := m.runCommand(ctx, "create", "--from", m.source.Addr); err != nil {
		return nil, err
	}
	v, err := m.copyRound(ctx)
	if err != nil {
		return nil, err
	}
	cpu, _ := m.readCPU()
	time.Sleep(idleTime)
	idleCPU, _ := m.readCPU()
	after, err := m.target.Usage()
	v["base RSS MiB"] = float64(before.RSS) / mib
	v["extra RSS MiB"] = float64(after.RSS-before.RSS) / mib
	v["extra peak RSS MiB"] = float64(after.Peak-before.RSS) / mib
	v["idle CPU %"] = 100 * (idleCPU - cpu).Seconds() / idleTime.Seconds()
	return v, err
}

// prepare creates the topic on both sides, and the producer.
func (m *mirrorRun) prepare(ctx context.Context) (err error) {
	config := map[string]string{"retention.bytes": fmt.Sprint(m.bytes / 8), "segment.bytes": itoa(64 * mib), "max.message.bytes": itoa(8 * mib)}
	for _, b := range []*brokers.Broker{m.source, m.target} {
		if err := wire.CreateReplicated(ctx, b.Addr, m.topic, m.partitions, 1, config); err != nil {
			return err
		}
	}
	m.producer, err = m.newProducer()
	return err
}

func (m *mirrorRun) newProducer(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts, kgo.SeedBrokers(m.source.Addr), kgo.DefaultProduceTopic(m.topic), kgo.ProducerBatchMaxBytes(128<<10),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (m *mirrorRun) close() {
	if m.producer != nil {
		m.producer.Close()
	}
	if m.mirrorMaker != nil {
		m.mirrorMaker.Kill()
	}
	for _, b := range []*brokers.Broker{m.target, m.source} {
		if b != nil {
			b.Kill()
		}
	}
}

func (m *mirrorRun) runCommand(ctx context.Context, action string, args ...string) error {
	return runJocko(ctx, m.target.Addr, append([]string{"mirror", action, "bench"}, args...)...)
}

// startMirrorMaker starts MirrorMaker 2 with large batches and buffers, and without the connectors that copy no records.
func (m *mirrorRun) startMirrorMaker(ctx context.Context) error {
	lines := []string{
		"clusters=a,b", "a.bootstrap.servers=" + m.source.Addr, "b.bootstrap.servers=" + m.target.Addr, "a->b.enabled=true", "a->b.topics=" + m.topic,
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy", "replication.factor=1", "tasks.max=2",
		"plugin.discovery=service_load", "emit.heartbeats.enabled=false", "emit.checkpoints.enabled=false", "offset.lag.max=100000",
		"a.consumer.isolation.level=read_committed", "a.consumer.max.poll.records=5000", "a.consumer.receive.buffer.bytes=-1",
		"b.producer.batch.size=524288", "b.producer.linger.ms=10", "b.producer.max.request.size=4194304", "b.producer.send.buffer.bytes=-1",
		"b.producer.enable.idempotence=true", "b.producer.max.in.flight.requests.per.connection=5",
	}
	for _, topic := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"} {
		lines = append(lines, topic+".replication.factor=1")
	}
	path := filepath.Join(m.dir, "mm2.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		return err
	}
	classPath, err := brokers.ToolsJars.ClassPath(ctx)
	if err != nil {
		return err
	}
	m.mirrorMaker, err = brokers.StartChild(exec.CommandContext(ctx, "java", "-Xms2g", "-Xmx2g", "-XX:+UseParallelGC",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", classPath, "org.apache.kafka.connect.mirror.MirrorMaker", path))
	return err
}

// hold stops the copy until release is called. MirrorMaker 2 waits behind an open transaction, which keeps its JVM warm.
func (m *mirrorRun) hold(ctx context.Context) (release func() error, err error) {
	if m.mirrorMaker == nil {
		return func() error { return m.runCommand(ctx, "resume") }, m.runCommand(ctx, "pause")
	}
	gate, err := m.newProducer(kgo.TransactionalID("gate"), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		return nil, err
	}
	err = gate.BeginTransaction()
	for p := range m.partitions {
		err = errors.Join(err, gate.ProduceSync(ctx, &kgo.Record{Partition: p}).FirstErr())
	}
	return func() error {
		defer gate.Close()
		return gate.EndTransaction(ctx, kgo.TryAbort)
	}, err
}

// produce writes records evenly over a duration, which may be 0.
func (m *mirrorRun) produce(ctx context.Context, records int64, over time.Duration) error {
	const perBatch = 120
	value := randomBody(mirrorRecordBytes, 1)
	want := m.produced.Load() + records
	count := func(_ *kgo.Record, err error) {
		if err == nil {
			m.produced.Add(1)
		}
	}
	began := time.Now()
	for i := range records {
		if i%(10*perBatch) == 0 {
			time.Sleep(time.Duration(float64(over)*float64(i)/float64(records)) - time.Since(began))
		}
		m.producer.Produce(ctx, &kgo.Record{Partition: int32(i / perBatch % int64(m.partitions)), Value: value}, count)
	}
	if err := m.producer.Flush(ctx); err != nil || m.produced.Load() == want {
		return err
	}
	return fmt.Errorf("%d records were not acknowledged", want-m.produced.Load())
}

// awaitCopied waits until the target has the records that are acknowledged now.
func (m *mirrorRun) awaitCopied(ctx context.Context) error {
	want := m.produced.Load()
	for {
		ends, err := wire.EndOffsets(ctx, m.target.Addr, m.topic, m.partitions)
		var copied int64
		for _, end := range ends {
			copied += end
		}
		if err != nil || copied >= want {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// readCPU returns zero for a process that has exited, which fails the run elsewhere.
func (m *mirrorRun) readCPU() (total, copier time.Duration) {
	total, _ = processCPU(m.target.PID())
	if m.mirrorMaker == nil {
		return total, total
	}
	copier, _ = processCPU(m.mirrorMaker.PID())
	return total + copier, copier
}

func (m *mirrorRun) copyRound(ctx context.Context) (values, error) {
	release, err := m.hold(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.produce(ctx, m.bytes/mirrorRecordBytes, 0); err != nil {
		return nil, err
	}
	syscall.Sync()
	totalBefore, copierBefore := m.readCPU()
	began := time.Now()
	if err := release(); err != nil {
		return nil, err
	}
	err = m.awaitCopied(ctx)
	total, copier := m.readCPU()
	size := float64(m.bytes)
	return values{
		"MB/s": size / mb / time.Since(began).Seconds(), "CPU s/GB": (total - totalBefore).Seconds() / (size / gb),
		"copier CPU s/GB": (copier - copierBefore).Seconds() / (size / gb),
	}, err
}

// measureLag adds the time from a record's acknowledgement until the target has it, at half of the rate in v.
func (m *mirrorRun) measureLag(ctx context.Context, v values) error {
	syscall.Sync()
	size := v["MB/s"] / 2 * mb * m.seconds.Seconds()
	var isDone atomic.Bool
	var lags histogram
	var sampler errgroup.Group
	sampler.Go(func() (err error) {
		for err == nil && !isDone.Load() {
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			err = m.awaitCopied(ctx)
			lags.add(int64(time.Since(began)))
		}
		return err
	})
	began := time.Now()
	err := m.produce(ctx, int64(size)/mirrorRecordBytes, m.seconds)
	v["paced MB/s"] = size / mb / time.Since(began).Seconds()
	isDone.Store(true)
	err = errors.Join(err, sampler.Wait())
	v["lag p50 ms"] = float64(lags.quantile(0.5)) / 1e6
	v["lag max ms"] = float64(lags.max) / 1e6
	return err
}
