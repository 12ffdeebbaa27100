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
)

// TestExactlyOnceOverBrokers copies records in transactions while brokers are killed one after the other.
// The group, the transactions and their partitions are on all three.
func TestExactlyOnceOverBrokers(t *testing.T) {
	o := overBrokers{records: 3000, kills: 3, every: time.Second, replicas: 1, limit: 2 * time.Minute, rough: "1"}
	if testing.Short() {
		o.records, o.kills = 500, 1
	}
	o.run(t)
}

// TestExactlyOnceOverBrokersCampaign does so for long, with three replicas and a killed broker every few seconds.
// What the brokers say to each other is held up, comes twice or out of order, and is asked for again because answers get lost.
func TestExactlyOnceOverBrokersCampaign(t *testing.T) {
	if *transfersFlag == 0 {
		t.Skip("campaign: -faults.transfers=500000")
	}
	overBrokers{
		records: int(*transfersFlag), kills: math.MaxInt, every: 8 * time.Second, replicas: 3,
		limit: 3 * time.Hour, rough: fmt.Sprint(*SeedFlag),
	}.run(t)
}

// overBrokers is a run of transactions over three brokers.
type overBrokers struct {
	records  int
	kills    int // at most: they end when all is copied
	every    time.Duration
	replicas int
	limit    time.Duration
	rough    string // Process.Rough
}

func (o overBrokers) run(t *testing.T) {
	c := newCluster(t, t.TempDir(), 3, config.Map{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "6",
		"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "1000",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
		"default.replication.factor":                                  fmt.Sprint(o.replicas),
	})
	var seeds []string
	for _, p := range c.Brokers {
		p.Rough = o.rough
		seeds = append(seeds, p.Addr)
	}
	c.StartAll()
	c.place("warm-up")
	client, err := c.Brokers[0].dial()
	Must(t, err)
	for _, name := range append([]string{"in"}, copies[:]...) {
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
	var times [len(copies)]map[string]int
	var readers sync.WaitGroup
	for i, name := range copies {
		readers.Go(func() { times[i] = countCommitted(ctx, t, seeds, name, o.records) })
	}
	readers.Wait()
	end()
	t.Logf("%d records in %v, %d kills", o.records, time.Since(began), <-killed)
	for i, name := range copies {
		for value, n := range times[i] {
			if n != 1 {
				t.Errorf("record %s was copied to %s %d times", value, name, n)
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
func (o overBrokers) fill(ctx context.Context, t *testing.T, seeds []string) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(seeds...), looksSoon)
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

// kill kills the brokers in turn until ctx ends, and returns how often. Every second one is started again at once,
// the others after a while.
func (o overBrokers) kill(ctx context.Context, c *Cluster) (kills int) {
	for ; kills < o.kills; kills++ {
		select {
		case <-ctx.Done():
			return kills
		case <-time.After(o.every):
		}
		p := c.Brokers[kills%3]
		p.Kill()
		if kills%2 == 1 {
			time.Sleep(o.every / 4)
		}
		p.Start()
	}
	return kills
}

// looksSoon has a client ask who leads as soon as it needs to know. By itself it waits for five seconds, and the next
// broker is killed soon after that.
var looksSoon = kgo.MetadataMinAge(100 * time.Millisecond)

// copies are the topics to which each record is copied, in one transaction.
var copies = [...]string{"out", "also-out"}

// copyInTransactions copies from in to both topics, a poll in each transaction, until ctx ends.
func copyInTransactions(ctx context.Context, t *testing.T, seeds []string, id string) {
	for ctx.Err() == nil {
		s, err := kgo.NewGroupTransactSession(
			kgo.SeedBrokers(seeds...), kgo.ConsumeTopics("in"), kgo.ConsumerGroup("copiers"),
			kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Second),
			kgo.SessionTimeout(3*time.Second), kgo.HeartbeatInterval(300*time.Millisecond),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), looksSoon,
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

// copyOnce copies what one poll brings. A batch may fail for a broker's death, and the transaction is
// aborted then; none may be told that its transaction isn't there.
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
		for _, name := range copies {
			s.Produce(ctx, &kgo.Record{Topic: name, Value: r.Value}, failed.Promise())
		}
	})
	err := failed.Err()
	if errors.Is(err, kerr.InvalidTxnState) {
		t.Errorf("a batch of an open transaction: %v", err)
	}
	_, err = s.End(ctx, err == nil)
	return err
}

// countCommitted reads a topic until it has seen so many different records, and for a while more. It returns
// how often it saw each.
func countCommitted(ctx context.Context, t *testing.T, seeds []string, topic string,
	records int,
) map[string]int {
	reader, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), looksSoon)
	Must(t, err)
	defer reader.Close()
	times, last := make(map[string]int), make(map[int32]int64)
	for heard, said := time.Now(), time.Now(); ; {
		poll, cancel := context.WithTimeout(ctx, time.Second)
		fetches := reader.PollFetches(poll)
		cancel()
		fetches.EachRecord(func(r *kgo.Record) {
			times[string(r.Value)]++
			last[r.Partition] = r.Offset
			heard = time.Now()
		})
		switch silence := time.Since(heard); {
		case silence > hangs, len(times) >= records && silence > 3*time.Second:
			return times
		case silence > stalls && time.Since(said) > stalls:
			said = time.Now()
			t.Logf("%s: nothing more of %s for %v: %s", said.Format(time.TimeOnly), topic, silence,
				positions(ctx, reader, topic, last))
		}
	}
}

// A consumer that gets nothing for so long says so, and gives up in the end.
const (
	stalls = 10 * time.Second
	hangs  = 2 * time.Minute
)

// positions tells which record a consumer saw last in each partition, and how far it could have come.
func positions(ctx context.Context, reader *kgo.Client, topic string, last map[int32]int64) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	asks := kadm.NewClient(reader)
	stable, err := asks.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return err.Error()
	}
	ends, err := asks.ListEndOffsets(ctx, topic)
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
