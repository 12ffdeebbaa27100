package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	churnInterval    = 2 * time.Second // between the starts of two rounds
	churnConcurrency = 12              // rounds in progress; a slow machine runs fewer rounds instead of more at once

	// The topics that exist throughout the churn.
	retainedTopic  = "retained"
	compactedTopic = "compacted"
)

// groupKinds are the kinds of group in the churn.
var groupKinds = []string{"classic", "consumer", "share"}

// churn is the workload of TestSoak. Each round creates a topic, uses it with new producers, groups, client IDs and
// connections, and deletes it. Long-lived clients use every round's topic too, so that their sessions and groups see
// topics come and go.
type churn struct {
	t         *testing.T
	seeds     []string
	client    *kgo.Client // long-lived producer
	admin     *kadm.Client
	consumers []*kgo.Client // long-lived, one for each of groupKinds
	stop      func()        // finishes the rounds in progress, and deletes the topics and share groups

	completed, failed atomic.Int64
}

func startChurn(t *testing.T, c *Cluster) *churn {
	ch := &churn{t: t}
	for _, p := range c.Brokers {
		ch.seeds = append(ch.seeds, p.Addr)
	}
	ch.client = ch.newClient(context.Background(), "permanent")
	ch.admin = kadm.NewClient(ch.client)
	Must(t, ch.createTopic(retainedTopic, "retention.ms", "20000"))
	Must(t, ch.createTopic(compactedTopic, "cleanup.policy", "compact"))
	// A default quota gives each client ID its own bucket.
	_, err := ch.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e8}, {Key: "consumer_byte_rate", Value: 1e8}},
	}})
	Must(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, kind := range groupKinds {
		cl := ch.newConsumer(context.Background(), kind, "permanent-"+kind, retainedTopic)
		ch.consumers = append(ch.consumers, cl)
		running.Go(func() {
			for ctx.Err() == nil {
				cl.PollFetches(ctx)
			}
		})
	}
	running.Go(func() { ch.runRounds(ctx) })
	ch.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		for _, cl := range ch.consumers {
			cl.Close()
		}
		ch.deleteGroup("permanent-share")
		ch.deleteTopic(retainedTopic)
		ch.deleteTopic(compactedTopic)
		ch.client.Close()
	})
	return ch
}

func (ch *churn) runRounds(ctx context.Context) {
	var rounds errgroup.Group
	rounds.SetLimit(churnConcurrency)
	for n := 0; ctx.Err() == nil; n++ {
		rounds.Go(func() error {
			if err := ch.runRound(n); err != nil {
				ch.failed.Add(1)
				ch.t.Logf("round %d: %v", n, err)
			} else {
				ch.completed.Add(1)
			}
			return nil
		})
		time.Sleep(churnInterval)
	}
	_ = rounds.Wait() // rounds return no error
}

func (ch *churn) runRound(n int) error {
	topic := fmt.Sprint("topic-", n)
	defer ch.deleteTopic(topic)
	if err := ch.createTopic(topic, "retention.ms", "600000"); err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	for _, cl := range ch.consumers {
		cl.AddConsumeTopics(topic)
		defer cl.PurgeTopicsFromClient(topic)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var clients errgroup.Group
	clients.Go(func() error { return ch.runTransactions(ctx, n, topic) })
	clients.Go(func() error { return ch.openConnections(n) })
	for i, kind := range groupKinds {
		clients.Go(func() error { return ch.runGroup(ctx, kind, fmt.Sprint(kind, "-", n), topic, (n+i)%4 == 0) })
	}
	done := make(chan error, 1)
	go func() { done <- clients.Wait() }()

	producer := ch.newClient(ctx, fmt.Sprint("idempotent-", n))
	defer producer.Close()
	defer ch.client.PurgeTopicsFromClient(topic)
	err := errors.Join(produceRecords(ctx, producer, n, topic, retainedTopic, compactedTopic), produceRecords(ctx, ch.client, n, topic))
	for { // a share group starts at the end of the log, so it needs further records
		select {
		case clientErr := <-done:
			return errors.Join(err, clientErr)
		case <-time.After(time.Second):
			if err == nil {
				err = produceRecords(ctx, producer, n, topic)
			}
		}
	}
}

func produceRecords(ctx context.Context, cl *kgo.Client, n int, topics ...string) error {
	var records []*kgo.Record
	for _, topic := range topics {
		for i := range 4 {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, (n+i)%16), Value: make([]byte, 200)})
		}
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	return nil
}

// runTransactions uses a new transactional ID for one transaction, which it commits, aborts or leaves to time out.
func (ch *churn) runTransactions(ctx context.Context, n int, topic string) error {
	id := fmt.Sprint("transactional-", n)
	cl := ch.newClient(ctx, id, kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Second))
	defer cl.Close()
	err := cl.BeginTransaction()
	if err == nil {
		err = produceRecords(ctx, cl, n, topic, retainedTopic, compactedTopic)
	}
	if err == nil && n%5 != 0 {
		err = cl.EndTransaction(ctx, n%2 == 0)
	}
	if err != nil {
		return fmt.Errorf("transaction: %w", err)
	}
	return nil
}

// runGroup consumes a record from topic in a new group. With crash, the member closes its connections without leaving
// the group or closing its session.
func (ch *churn) runGroup(ctx context.Context, kind, group, topic string, crash bool) (err error) {
	if kind == "share" {
		defer ch.deleteGroup(group) // share groups do not expire
	}
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	cl := ch.newConsumer(ctx, kind, group, topic, retainedTopic)
	defer cl.Close()
	for consumed := false; !consumed; {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { consumed = consumed || r.Topic == topic })
		if ctx.Err() != nil {
			return fmt.Errorf("group %s: no record: %w", group, ctx.Err())
		}
	}
	if kind != "share" {
		if err = cl.CommitUncommittedOffsets(ctx); err != nil {
			err = fmt.Errorf("group %s: commit: %w", group, err)
		}
	}
	if crash {
		kill()
	}
	return err
}

// openConnections opens connections that end before, during and after a request.
func (ch *churn) openConnections(n int) error {
	request := frame(&protocol.ApiVersionsRequest{}, 0, 1)
	for i, sent := range []int{0, 2, len(request) - 1, len(request), len(request)} {
		conn, err := net.Dial("tcp", ch.seeds[(n+i)%len(ch.seeds)])
		if err != nil {
			return err
		}
		_, err = conn.Write(request[:sent])
		if i%2 == 0 {
			_ = conn.(*net.TCPConn).SetLinger(0) // Close then sends a reset
		}
		if err := errors.Join(err, conn.Close()); err != nil {
			return err
		}
	}
	return nil
}

// newClient returns a client whose connections are closed when ctx ends.
func (ch *churn) newClient(ctx context.Context, id string, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(ch.seeds...), kgo.ClientID(id), kgo.WithContext(ctx),
		kgo.MetadataMinAge(500*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1),
		kgo.Dialer(func(_ context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err == nil {
				context.AfterFunc(ctx, func() { conn.Close() })
			}
			return conn, err
		}))...)
	if err != nil {
		panic(err) // the options are constant
	}
	return cl
}

func (ch *churn) newConsumer(ctx context.Context, kind, group string, topics ...string) *kgo.Client {
	opts := []kgo.Opt{kgo.ConsumeTopics(topics...), kgo.FetchMaxWait(time.Second)}
	switch kind {
	case "share":
		opts = append(opts, kgo.ShareGroup(group))
	case "consumer":
		opts = append(opts, kgo.ConsumerGroup(group), kgo.ServerSideBalancer())
	default:
		opts = append(opts, kgo.ConsumerGroup(group), kgo.SessionTimeout(10*time.Second))
	}
	return ch.newClient(ctx, group, opts...)
}

func (ch *churn) createTopic(name, key, value string) error {
	return retryEverySecond(time.Minute, func(ctx context.Context) error {
		_, err := ch.admin.CreateTopic(ctx, 2, 3, map[string]*string{key: &value}, name)
		return ignoreError(err, kerr.TopicAlreadyExists)
	})
}

func (ch *churn) deleteTopic(name string) {
	if err := retryEverySecond(3*time.Minute, func(ctx context.Context) error {
		_, err := ch.admin.DeleteTopic(ctx, name)
		return ignoreError(err, kerr.UnknownTopicOrPartition)
	}); err != nil {
		ch.t.Errorf("delete topic %s: %v", name, err)
	}
}

// deleteGroup deletes a group once its members have left or expired.
func (ch *churn) deleteGroup(name string) {
	if err := retryEverySecond(3*time.Minute, func(ctx context.Context) error {
		resp, err := ch.admin.DeleteGroup(ctx, name)
		return ignoreError(errors.Join(err, resp.Err), kerr.GroupIDNotFound)
	}); err != nil {
		ch.t.Errorf("delete group %s: %v", name, err)
	}
}

func ignoreError(err, ignored error) error {
	if errors.Is(err, ignored) {
		return nil
	}
	return err
}

// retryEverySecond calls do every second until it succeeds, and returns its last error after the timeout.
func retryEverySecond(timeout time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		err := do(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Second):
		}
	}
}
