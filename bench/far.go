package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// These workloads copy a backlog of farBacklogBytes in farPartitions over a link whose round trip is the limit.
const (
	farPartitions   = 24
	farBacklogBytes = 1200 * mb
	// A copy is measured for farMeasureTime, or until it has three quarters of the backlog. That begins after farRampUpTime,
	// in which TCP opens its windows.
	farRampUpTime, farMeasureTime = 5 * time.Second, 15 * time.Second
)

// farPairRow returns a workload in which one follower copies from one leader with that many fetchers.
func farPairRow(fetchers int) *workload {
	return &workload{
		name:      "far-pair-" + itoa(fetchers),
		title:     fmt.Sprintf("replication of %d partitions between two brokers that are 200 ms apart, num.replica.fetchers=%d", farPartitions, fetchers),
		placement: free, brokers: 3, roundTrip: continentRoundTrip, noWarmUp: true, run: replicateFarBacklog,
		config: map[string]string{
			"num.replica.fetchers": itoa(fetchers), "broker.session.timeout.ms": "30000", "replica.lag.time.max.ms": "120000",
		},
		goals: []goal{higher("MB/s", 0, 1)},
	}
}

// replicateFarBacklog measures how fast the second broker copies what the first has accepted with acks=1.
func replicateFarBacklog(ctx context.Context, e *env) (values, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(e.broker.Addr))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ids, err := awaitBrokerIDs(ctx, cl, len(e.brokers))
	if err != nil {
		return nil, err
	}
	replicas := []int32{ids[e.brokers[0].Addr], ids[e.brokers[1].Addr]}
	topic := kmsg.CreateTopicsRequestTopic{Topic: e.topic, NumPartitions: -1, ReplicationFactor: -1}
	for i := range int32(farPartitions) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: replicas})
	}
	resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	if _, err := wire.EndOffsets(ctx, e.broker.Addr, e.topic, farPartitions); err != nil {
		return nil, err
	}
	if err := produceFarBacklog(ctx, e.broker, e.topic); err != nil {
		return nil, err
	}
	return measureFarCopy(ctx, e.brokers[1], e.topic)
}

// awaitBrokerIDs waits until that many brokers can lead partitions, and returns their IDs by address.
func awaitBrokerIDs(ctx context.Context, cl *kgo.Client, count int) (map[string]int32, error) {
	ids := make(map[string]int32)
	return ids, poll(ctx, 100*time.Millisecond, func() error {
		cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		for _, b := range cluster.Brokers {
			ids[fmt.Sprintf("%s:%d", b.Host, b.Port)] = b.NodeID
		}
		if len(ids) < count {
			return fmt.Errorf("only %d of %d brokers are ready", len(ids), count)
		}
		return nil
	})
}

// copyFarBacklog measures how fast a mirror copies from another Jocko broker. It has no values for Kafka.
func copyFarBacklog(ctx context.Context, e *env) (values, error) {
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	const farPort = ":9300"
	source, err := brokers.Start(ctx, e.kind, brokers.Options{Dir: filepath.Join(e.dir, "source"), Config: map[string]string{}})
	if err != nil {
		return nil, err
	}
	defer source.Kill()
	target, err := brokers.Start(ctx, e.kind, brokers.Options{Dir: filepath.Join(e.dir, "target")})
	if err != nil {
		return nil, err
	}
	defer target.Kill()
	if err := wire.CreateTopic(ctx, source.Addr, e.topic, farPartitions, nil); err != nil {
		return nil, err
	}
	if err := produceFarBacklog(ctx, source, e.topic); err != nil {
		return nil, err
	}

	source.SetConfig("listeners", "PLAINTEXT://"+source.Addr+",FAR://"+nearAddress+farPort)
	source.SetConfig("advertised.listeners", "PLAINTEXT://"+source.Addr+",FAR://"+farAddress+farPort)
	source.SetConfig("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,FAR:PLAINTEXT")
	if err := source.Stop(); err != nil {
		return nil, err
	}
	if err := source.Restart(ctx); err != nil {
		return nil, err
	}
	if err := runJocko(ctx, target.Addr, "mirror", "create", "bench", "--from", farAddress+farPort); err != nil {
		return nil, err
	}
	v, err := measureFarCopy(ctx, target, e.topic)
	if err != nil {
		return nil, err
	}
	usage, err := target.Usage()
	v["peak RSS MiB"] = float64(usage.Peak) / mib
	return v, err
}

func produceFarBacklog(ctx context.Context, b *brokers.Broker, topic string) error {
	load := bulk{addr: b.Addr, topic: topic, parts: farPartitions, valueSize: 1024, batchBytes: 128 << 10, ackMode: acksLeader}
	_, err := load.produce(ctx, farBacklogBytes)
	return err
}

// measureFarCopy returns the rate at which a broker's segments of a topic grow.
func measureFarCopy(ctx context.Context, b *brokers.Broker, topic string) (values, error) {
	err := poll(ctx, 100*time.Millisecond, func() error {
		if logBytes(b, topic) == 0 {
			return fmt.Errorf("the broker at %s has copied nothing", b.Addr)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	sleepUntil(ctx, time.Now().Add(farRampUpTime))
	began, first := time.Now(), logBytes(b, topic)
	copied := first
	for time.Since(began) < farMeasureTime && copied < farBacklogBytes*3/4 {
		sleepUntil(ctx, time.Now().Add(100*time.Millisecond))
		copied = logBytes(b, topic)
	}
	if time.Since(began) < farMeasureTime/5 {
		return nil, fmt.Errorf("VOID: the backlog was too small: %d bytes were copied before the measurement", first)
	}
	return values{"MB/s": float64(copied-first) / mb / time.Since(began).Seconds()}, nil
}
