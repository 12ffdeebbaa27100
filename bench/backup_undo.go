package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/interop/wire"
)

// undoPartitions is the size of the topics of backupUndo, unless a measurement says otherwise.
const undoPartitions = 12

// backupUndo measures what clients notice when three brokers delete or replace a backed-up topic. It has no values for Kafka.
func backupUndo(ctx context.Context, e *env) (values, error) {
	return withBackedUpCluster(ctx, e, func(addr, _ string) (values, error) {
		v := values{}
		if _, err := requestCheckpoint(ctx, addr); err != nil {
			return nil, err
		}
		if err := compareDeletions(ctx, addr, e.bytes/50, v); err != nil {
			return nil, err
		}
		for _, topic := range []struct {
			name       string
			partitions int32
			bytes      int64
		}{{"small", undoPartitions, mib}, {"large", undoPartitions, e.bytes}, {"wide", int32(e.scaled(300)), e.bytes / 10}} {
			if err := fillTopic(ctx, addr, topic.name, topic.partitions, topic.bytes, nil); err != nil {
				return nil, err
			}
			pause, err := measureReplacement(ctx, addr, topic.name, topic.partitions)
			if err != nil {
				return nil, err
			}
			v[topic.name+" pause ms"] = pause.Seconds() * 1000
		}
		return v, nil
	})
}

func fillTopic(ctx context.Context, addr, topic string, partitions int32, bytes int64, configs map[string]string) error {
	if err := wire.CreateReplicated(ctx, addr, topic, partitions, 3, configs); err != nil {
		return err
	}
	load := bulk{addr: addr, topic: topic, parts: int(partitions), valueSize: 1 << 10, batchBytes: 128 << 10, ackMode: acksAll}
	_, err := load.produce(ctx, bytes)
	return err
}

// compareDeletions adds the median time of a DeleteTopics request for topics whose records no checkpoint has, and for excluded topics.
func compareDeletions(ctx context.Context, addr string, bytes int64, v values) error {
	const repetitions = 7
	times := make(map[string][]float64)
	for i := range repetitions {
		for _, kind := range []string{"backed-up", "excluded"} {
			topic := fmt.Sprint(kind, "-", i)
			configs := map[string]string{"backup.enable": fmt.Sprint(kind == "backed-up")}
			if err := fillTopic(ctx, addr, topic, undoPartitions, bytes, configs); err != nil {
				return err
			}
			sleepUntil(ctx, time.Now().Add(time.Second)) // The upload of the previous topic ends meanwhile.
			began := time.Now()
			if err := wire.DeleteTopic(ctx, addr, topic); err != nil {
				return err
			}
			times[kind] = append(times[kind], time.Since(began).Seconds()*1000)
		}
	}
	for kind, ms := range times {
		slices.Sort(ms)
		v["delete "+kind+" ms"] = ms[repetitions/2]
	}
	return nil
}

// measureReplacement returns a topic to a checkpoint, while a producer keeps writing one record to each partition. It returns the longest
// time in which those records were not all acknowledged.
func measureReplacement(ctx context.Context, addr, topic string, partitions int32) (longest time.Duration, _ error) {
	// The client stops if it sees another topic ID, so it uses versions without IDs. It has the retry intervals of the Java client.
	const retryBackoff = 100 * time.Millisecond
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Metadata.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.MaxVersions(versions), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(retryBackoff),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	write := func() error {
		records := make([]*kgo.Record, partitions)
		for p := range partitions {
			records[p] = &kgo.Record{Topic: topic, Partition: p}
		}
		return cl.ProduceSync(ctx, records...).FirstErr()
	}
	checkpoint := func() error { return runJocko(ctx, addr, "backup", "checkpoint", "--timeout", "10m") }
	if err := cmp.Or(write(), checkpoint()); err != nil {
		return 0, err
	}

	writing, stop := context.WithCancel(ctx)
	var producer errgroup.Group
	producer.Go(func() error {
		for writing.Err() == nil {
			began := time.Now()
			if err := write(); err != nil {
				return err
			}
			longest = max(longest, time.Since(began))
			sleepUntil(writing, began.Add(20*time.Millisecond))
		}
		return nil
	})
	err = runJocko(ctx, addr, "backup", "restore", "--topic", topic, "--replace", "--at", "0s", "--yes")
	sleepUntil(ctx, time.Now().Add(settleTime)) // The replaced topic is saved and removed meanwhile.
	stop()
	err = errors.Join(err, producer.Wait())
	return longest, err
}
