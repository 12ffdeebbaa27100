package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// runTopicPrefix starts the names of the topics that are removed after each run.
const runTopicPrefix = "bench-"

// poll calls check at the given interval until it succeeds. After a minute it returns the last error.
func poll(ctx context.Context, interval time.Duration, check func() error) error {
	for deadline := time.Now().Add(time.Minute); ; sleepUntil(ctx, time.Now().Add(interval)) {
		if err := check(); err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// withAdmin calls f with a new admin client, which has no cached metadata.
func withAdmin(addr string, f func(*kadm.Client) error) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	return f(kadm.NewClient(cl))
}

// prepareRun waits until nothing remains of the previous run: no topics, dirty pages, background work or lagging replicas.
func prepareRun(ctx context.Context, all []*brokers.Broker) error {
	if err := removeRunTopics(ctx, all); err != nil {
		return err
	}
	syscall.Sync()
	if err := awaitIdle(ctx, all); err != nil {
		return err
	}
	return poll(ctx, 100*time.Millisecond, func() error {
		return withAdmin(all[0].Addr, func(adm *kadm.Client) error { return checkHealth(ctx, adm, len(all)) })
	})
}

// checkHealth fails unless n brokers are serving and every partition has a full ISR and its preferred leader. It
// requests the elections that are needed.
func checkHealth(ctx context.Context, adm *kadm.Client, n int) error {
	m, err := adm.Metadata(ctx)
	if err != nil {
		return err
	}
	if len(m.Brokers) < n {
		return fmt.Errorf("%d of %d brokers are serving", len(m.Brokers), n)
	}
	var elect kadm.TopicsSet
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if len(p.ISR) < max(1, len(p.Replicas)) {
			err = fmt.Errorf("%s/%d has ISR %v, want %v", p.Topic, p.Partition, p.ISR, p.Replicas)
		} else if p.Leader != p.Replicas[0] {
			elect.Add(p.Topic, p.Partition)
		}
	})
	if len(elect) > 0 {
		_, failure := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, elect)
		err = errors.Join(err, failure, fmt.Errorf("partitions of %v lack their preferred leader", elect.Topics()))
	}
	return err
}

// awaitIdle waits until the brokers use at most a fifth of a core, but no longer than two seconds.
func awaitIdle(ctx context.Context, all []*brokers.Broker) error {
	const period = 200 * time.Millisecond
	for range 10 {
		before, err := totalCPU(all)
		if err != nil {
			return err
		}
		sleepUntil(ctx, time.Now().Add(period))
		if after, err := totalCPU(all); err != nil || after-before <= period/5 {
			return err
		}
	}
	return nil
}

// removeRunTopics deletes the topics of past runs and waits until no broker has their directories.
func removeRunTopics(ctx context.Context, all []*brokers.Broker) error {
	return poll(ctx, 100*time.Millisecond, func() error {
		var dirs []string
		for _, b := range all {
			found, _ := filepath.Glob(filepath.Join(b.DataDir, runTopicPrefix+"*")) // the pattern is valid
			dirs = append(dirs, found...)
		}
		if len(dirs) == 0 {
			return nil
		}
		return errors.Join(fmt.Errorf("%s has not been removed", dirs[0]), withAdmin(all[0].Addr, func(adm *kadm.Client) error {
			topics, err := adm.ListTopics(ctx)
			maps.DeleteFunc(topics, func(name string, _ kadm.TopicDetail) bool { return !strings.HasPrefix(name, runTopicPrefix) })
			if err == nil {
				_, err = adm.DeleteTopics(ctx, topics.Names()...)
			}
			return err
		}))
	})
}

// checkConfig fails unless the broker reports the given configuration. Both brokers start in spite of unknown keys.
func checkConfig(ctx context.Context, addr string, want map[string]string) error {
	if len(want) == 0 {
		return nil
	}
	return withAdmin(addr, func(adm *kadm.Client) error {
		all, err := adm.ListBrokers(ctx)
		if err != nil {
			return err
		}
		described, err := adm.DescribeBrokerConfigs(ctx, all.NodeIDs()...)
		for _, broker := range described {
			for key, value := range want {
				if !slices.ContainsFunc(broker.Configs, func(c kadm.Config) bool { return c.Key == key && c.MaybeValue() == value }) {
					return fmt.Errorf("broker %s does not report %s=%s", broker.Name, key, value)
				}
			}
		}
		return err
	})
}
