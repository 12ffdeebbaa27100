package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// The workloads of this file ask a broker one small question about a large amount of state.

func timeLookupRow() *workload {
	return &workload{
		name: "time-lookup", title: "ListOffsets by time in a closed segment of 1 GiB", placement: free, long: true,
		run: lookUpTimes, goals: []goal{lower("CPU us/lookup", 0, 0.5)},
	}
}

func lookUpTimes(ctx context.Context, e *env) (values, error) {
	const batchBytes, recordsPerBatch = 16 << 10, 16
	batches := e.scaled(1 << 30 / batchBytes)
	if e.warming {
		batches = min(batches, 4000)
	}
	if err := e.create(ctx, 1, map[string]string{"segment.bytes": itoa(batches * batchBytes)}); err != nil {
		return nil, err
	}
	defer wire.DeleteTopic(context.WithoutCancel(ctx), e.broker.Addr, e.topic) //nolint:errcheck // the next run has its own topic
	conn, err := wire.Dial(e.broker.Addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	first := time.Now().Add(-time.Hour).UnixMilli()
	records := make([][]byte, recordsPerBatch)
	for i := range records {
		records[i] = make([]byte, batchBytes/recordsPerBatch)
	}
	for i := range batches { // Their headers make the last ones overflow into a second segment.
		if _, err := conn.Do(wire.ProduceRequest(9, 1, e.topic, 0, wire.Values(0, first+int64(i), records...).Encode())); err != nil {
			return nil, err
		}
	}
	syscall.Sync()                  // otherwise the measurement includes the writeback of these records
	for i := range int64(batches) { // The system may have evicted the first batches by now.
		if _, err := lookUpTime(conn, e.topic, first+i); err != nil {
			return nil, err
		}
	}
	m, err := e.meter()
	if err != nil {
		return nil, err
	}
	lookups := 0
	for ; time.Since(m.began) < e.length(); lookups++ {
		batch := rand.Int64N(int64(batches) * 9 / 10)
		if offset, err := lookUpTime(conn, e.topic, first+batch); err != nil || offset != batch*recordsPerBatch {
			return nil, errors.Join(fmt.Errorf("batch %d was found at offset %d", batch, offset), err)
		}
	}
	cpu, _, err := m.stop()
	return values{"CPU us/lookup": cpu * 1e6 / float64(lookups)}, err
}

func lookUpTime(conn *wire.Conn, topic string, timestamp int64) (offset int64, _ error) {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}}
	resp, err := conn.Do(req)
	if err != nil {
		return 0, err
	}
	p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

func aclDeletionRow() *workload {
	w := scaleClusterRow("acl-deletion", "delete one ACL among 10,000 and among 100,000", 1, measureACLDeletions)
	w.config = map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}
	w.goals = []goal{lower("large over small", 0, 0).atMost(2)}
	return w
}

func measureACLDeletions(ctx context.Context, c *scaleCluster) error {
	const step, deletions = 1000, 500
	return withAdmin(c.all[0].Addr, func(adm *kadm.Client) error {
		c.values = values{}
		created := 0
		describe := func(from, to int) *kadm.ACLBuilder {
			var names []string
			for i := from; i < to; i++ {
				names = append(names, "topic-"+itoa(i))
			}
			return kadm.NewACLs().Allow("User:app").AllowHosts("*").Topics(names...).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
		}
		for _, size := range []struct {
			name string
			acls int
		}{{"small", 10_000}, {"large", 100_000}} {
			for ; created < c.env.scaled(size.acls); created += step {
				if _, err := adm.CreateACLs(ctx, describe(created, created+step)); err != nil {
					return err
				}
			}
			m, err := (&env{brokers: c.all}).meter()
			for i := created - deletions; i < created && err == nil; i++ {
				var deleted kadm.DeleteACLsResults
				if deleted, err = adm.DeleteACLs(ctx, describe(i, i+1)); err == nil && len(deleted[0].Deleted) != 1 {
					err = fmt.Errorf("the deletion returned %+v", deleted)
				}
			}
			cpu, _, stopErr := m.stop()
			if err := errors.Join(err, stopErr); err != nil {
				return err
			}
			c.values[size.name+" CPU ms"] = cpu * 1000 / deletions
		}
		c.values["large over small"] = c.values["large CPU ms"] / c.values["small CPU ms"]
		return nil
	})
}

func offsetsScrapeRow() *workload {
	w := scaleClusterRow("offsets-scrape", "two metrics scrapes with 50,000 groups of ten offsets", 1, measureOffsetsScrape)
	w.config = map[string]string{"admin.listener": "127.0.0.1:0", "offsets.topic.num.partitions": "50"}
	w.goals = []goal{lower("more RSS MiB", 0, 0).atMost(50)}
	return w
}

func measureOffsetsScrape(ctx context.Context, c *scaleCluster) error {
	const partitionsOfGroup = 10
	b, groups := c.all[0], c.env.scaled(50_000)
	if err := errors.Join(wire.CreateTopic(ctx, b.Addr, "t", partitionsOfGroup, nil), commitGroups(ctx, b.Addr, groups, partitionsOfGroup)); err != nil {
		return err
	}
	before, err := b.Usage()
	if err != nil {
		return err
	}
	for range 2 {
		if offsets, err := scrapeSum(ctx, b, "jocko_group_offsets"); err != nil || int(offsets) != groups*partitionsOfGroup {
			return errors.Join(fmt.Errorf("the scrape reports %v offsets", offsets), err)
		}
	}
	after, err := b.Usage()
	c.values = values{
		"RSS MiB": float64(before.RSS) / mib, "more RSS MiB": float64(after.RSS-before.RSS) / mib, "CPU s/scrape": (after.CPU - before.CPU).Seconds() / 2,
	}
	return err
}

// commitGroups commits an offset in the first partitions of the topic "t" for each of the groups.
func commitGroups(ctx context.Context, addr string, groups int, partitions int32) error {
	const committers = 16
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.AddOffset("t", p, 0, -1)
	}
	var commits errgroup.Group
	for first := range committers {
		commits.Go(func() error {
			cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
			if err != nil {
				return err
			}
			defer cl.Close()
			for g := first; g < groups && err == nil; g += committers {
				err = kadm.NewClient(cl).CommitAllOffsets(ctx, "group-"+itoa(g), offsets)
			}
			return err
		})
	}
	return commits.Wait()
}

// scrapeSum returns the sum of a metric's series on a Jocko broker that has an admin listener.
func scrapeSum(ctx context.Context, b *brokers.Broker, metric string) (sum float64, _ error) {
	url, err := findConsoleURL(b)
	if err != nil {
		return 0, err
	}
	metrics, err := download(ctx, url+"metrics")
	if err != nil {
		return 0, err
	}
	for _, series := range regexp.MustCompile(`(?m)^`+metric+`(\{.*\})? (\S+)$`).FindAllStringSubmatch(string(metrics), -1) {
		value, err := strconv.ParseFloat(series[2], 64)
		if err != nil {
			return 0, err
		}
		sum += value
	}
	return sum, nil
}
