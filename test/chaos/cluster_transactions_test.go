package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestExactlyOnceAcrossBrokers copies records in transactions while brokers are killed in turn. The group,
// transactions and partitions span all three brokers.
func TestExactlyOnceAcrossBrokers(t *testing.T) {
	tier.Integration(t)
	o := clusterTxnRun{records: 3000, kills: 3, killInterval: time.Second, replicas: 1, limit: 2 * time.Minute, rpcFaultSeed: "1"}
	if testing.Short() {
		o.records, o.kills = 500, 1
	}
	o.run(t)
}

// TestExactlyOnceAcrossBrokersCampaign is the long form, with three replicas and a kill every few seconds. Inter-node
// RPCs are delayed, duplicated, reordered, and retried after lost responses.
func TestExactlyOnceAcrossBrokersCampaign(t *testing.T) {
	if *transfersFlag == 0 {
		t.Skip("campaign: -faults.transfers=500000")
	}
	clusterTxnRun{
		records: int(*transfersFlag), kills: math.MaxInt, killInterval: 8 * time.Second, replicas: 3,
		limit: 3 * time.Hour, rpcFaultSeed: fmt.Sprint(*SeedFlag),
	}.run(t)
}

// clusterTxnRun is a transactional workload on three brokers.
type clusterTxnRun struct {
	records      int
	kills        int // upper bound; kills stop once everything is copied
	killInterval time.Duration
	replicas     int
	limit        time.Duration
	rpcFaultSeed string // Process.RPCFaultSeed
}

func (o clusterTxnRun) run(t *testing.T) {
	c := newCluster(t, t.TempDir(), 3, config.Map{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "6",
		"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "1000",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
		"default.replication.factor":                                  fmt.Sprint(o.replicas),
	})
	var seeds []string
	for _, p := range c.Brokers {
		p.RPCFaultSeed = o.rpcFaultSeed
		seeds = append(seeds, p.Addr)
	}
	c.StartAll()
	c.createSpreadTopic("warm-up")
	client, err := c.Brokers[0].dial()
	Must(t, err)
	for _, name := range append([]string{"in"}, outputTopics[:]...) {
		Must(t, client.CreateTopic(name, 6, nil))
	}
	client.Close()
	ctx, stop := context.WithTimeout(context.Background(), o.limit)
	defer stop()
	o.fill(ctx, t, seeds)
	copying, end := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer end()
	for n := range 3 {
		all.Go(func() { copyInTransactions(copying, t, seeds, fmt.Sprint("copier-", n)) })
	}
	killed := make(chan int)
	go func() { killed <- o.kill(copying, c) }()
	began := time.Now()
	var times [len(outputTopics)]map[string]int
	var readers sync.WaitGroup
	for i, name := range outputTopics {
		readers.Go(func() { times[i] = countCommitted(ctx, t, seeds, name, o.records) })
	}
	readers.Wait()
	end()
	t.Logf("%d records in %v, %d kills", o.records, time.Since(began), <-killed)
	for i, name := range outputTopics {
		for value, n := range times[i] {
			if n != 1 {
				t.Errorf("record %s was copied to %s %d times, want 1", value, name, n)
			}
		}
		if len(times[i]) != o.records {
			t.Errorf("%d of %d records were copied to %s", len(times[i]), o.records, name)
		}
	}
	if t.Failed() {
		for _, p := range c.Brokers {
			t.Log(Tail(p.Log.String()))
		}
	}
}

// fill writes the records that are to be copied.
func (o clusterTxnRun) fill(ctx context.Context, t *testing.T, seeds []string) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(seeds...), fastMetadataRefresh)
	Must(t, err)
	defer producer.Close()
	for n := range o.records {
		producer.Produce(ctx, &kgo.Record{Topic: "in", Value: fmt.Append(nil, n)}, func(_ *kgo.Record,
			err error,
		) {
			if err != nil {
				t.Errorf("producing the input: %v", err)
			}
		})
	}
	Must(t, producer.Flush(ctx))
}

// kill kills the brokers in turn until ctx is done and returns the number of kills. Every other broker restarts
// immediately, the rest after a delay.
func (o clusterTxnRun) kill(ctx context.Context, c *Cluster) (kills int) {
	for ; kills < o.kills; kills++ {
		select {
		case <-ctx.Done():
			return kills
		case <-time.After(o.killInterval):
		}
		p := c.Brokers[kills%3]
		p.Kill()
		if kills%2 == 1 {
			time.Sleep(o.killInterval / 4)
		}
		p.Start()
	}
	return kills
}

// fastMetadataRefresh lets a client refresh metadata promptly. The default of five seconds is close to the interval
// between kills.
var fastMetadataRefresh = kgo.MetadataMinAge(100 * time.Millisecond)

// outputTopics receive a copy of each record in one transaction.
var outputTopics = [...]string{"out", "also-out"}

// copyInTransactions copies from in to both topics, a poll in each transaction, until ctx ends.
func copyInTransactions(ctx context.Context, t *testing.T, seeds []string, id string) {
	for ctx.Err() == nil {
		s, err := kgo.NewGroupTransactSession(
			kgo.SeedBrokers(seeds...), kgo.ConsumeTopics("in"), kgo.ConsumerGroup("copiers"),
			kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Second),
			kgo.SessionTimeout(3*time.Second), kgo.HeartbeatInterval(300*time.Millisecond),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), fastMetadataRefresh,
		)
		if err != nil {
			t.Error(err)
			return
		}
		for err == nil && ctx.Err() == nil {
			err = copyOnce(ctx, t, s)
		}
		s.Close() // after an error the client can't go on
	}
}

// copyOnce copies the records of one poll. A batch may fail because a broker died, which aborts the transaction, but
// never with INVALID_TXN_STATE.
func copyOnce(ctx context.Context, t *testing.T, s *kgo.GroupTransactSession) error {
	fetches := s.PollRecords(ctx, 50)
	if fetches.NumRecords() == 0 {
		return nil
	}
	if err := s.Begin(); err != nil {
		return err
	}
	failed := kgo.AbortingFirstErrPromise(s.Client())
	fetches.EachRecord(func(r *kgo.Record) {
		for _, name := range outputTopics {
			s.Produce(ctx, &kgo.Record{Topic: name, Value: r.Value}, failed.Promise())
		}
	})
	err := failed.Err()
	if errors.Is(err, kerr.InvalidTxnState) {
		t.Errorf("batch in an open transaction was rejected: %v", err)
	}
	_, err = s.End(ctx, err == nil)
	return err
}

// countCommitted reads a topic until it has seen the given number of distinct records and no more arrive. It returns
// how often it saw each.
func countCommitted(ctx context.Context, t *testing.T, seeds []string, topic string,
	records int,
) map[string]int {
	reader, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), fastMetadataRefresh)
	Must(t, err)
	defer reader.Close()
	times, last := make(map[string]int), make(map[int32]int64)
	for lastRecord, lastLog := time.Now(), time.Now(); ; {
		poll, cancel := context.WithTimeout(ctx, time.Second)
		fetches := reader.PollFetches(poll)
		cancel()
		fetches.EachRecord(func(r *kgo.Record) {
			times[string(r.Value)]++
			last[r.Partition] = r.Offset
			lastRecord = time.Now()
		})
		switch silence := time.Since(lastRecord); {
		case silence > consumerTimeout, len(times) >= records && silence > 3*time.Second:
			return times
		case silence > stallWarning && time.Since(lastLog) > stallWarning:
			lastLog = time.Now()
			t.Logf("%s: no new records from %s for %v: %s", lastLog.Format(time.TimeOnly), topic, silence,
				positions(ctx, reader, topic, last))
		}
	}
}

// A consumer that receives nothing logs after stallWarning and gives up after consumerTimeout.
const (
	stallWarning    = 10 * time.Second
	consumerTimeout = 2 * time.Minute
)

// positions describes the last offset consumed and the end offsets of each partition.
func positions(ctx context.Context, reader *kgo.Client, topic string, last map[int32]int64) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	admin := kadm.NewClient(reader)
	stable, err := admin.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return err.Error()
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err != nil {
		return err.Error()
	}
	var out []string
	stable.Each(func(o kadm.ListedOffset) {
		end, _ := ends.Lookup(topic, o.Partition)
		out = append(out, fmt.Sprintf("%d: saw %d, stable to %d (%v), end %d", o.Partition,
			last[o.Partition], o.Offset, o.Err, end.Offset))
	})
	return strings.Join(out, "; ")
}
