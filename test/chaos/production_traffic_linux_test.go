package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"
)

// consumerLifetime is how often each consumer is replaced, so that logins and committed offsets matter during every event.
const consumerLifetime = 15 * time.Second

// traffic is the deployment's applications. Each topic has a producer of the user shop, and a group of the user office.
type traffic struct {
	t                    *testing.T
	flows                []*flow
	site                 *site // which the clients use
	producers, consumers clientSet
	schemaVersions       int
	schema               atomic.Pointer[registeredSchema] // the latest one
}

func newTraffic(t *testing.T) *traffic {
	tr := &traffic{t: t, producers: make(clientSet), consumers: make(clientSet), flows: []*flow{
		// This producer never pauses for a round trip, which would let a distant follower catch up.
		{topic: "clicks", interval: 10 * time.Millisecond, group: "analytics", protocol: "classic"},
		{topic: "jobs", interval: 200 * time.Millisecond, group: "workers", protocol: "share"},
		{topic: "orders", interval: 200 * time.Millisecond, group: "shipping", protocol: "consumer", isAvro: true},
		{topic: "payments", interval: 200 * time.Millisecond, group: "billing", protocol: "consumer", isTransactional: true},
		{topic: "profiles", interval: 100 * time.Millisecond, group: "mailing", protocol: "classic", isCompacted: true},
	}}
	t.Cleanup(tr.stop)
	return tr
}

// clientSet runs a client for each flow, and replaces each one that ends.
type clientSet map[*flow]*runningClient

type runningClient struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (c clientSet) start(t *testing.T, f *flow, name string, run func(context.Context) error) {
	ctx, cancel := context.WithCancel(t.Context())
	c[f] = &runningClient{cancel: cancel}
	c[f].running.Go(func() {
		for ctx.Err() == nil {
			err := run(ctx)
			if err != nil && ctx.Err() == nil {
				note(t, "%s restarts: %v", name, err)
				time.Sleep(time.Second)
			}
		}
	})
}

func (c clientSet) stop(flows []*flow) {
	var stopped sync.WaitGroup
	for _, f := range flows {
		if client := c[f]; client != nil {
			client.cancel()
			stopped.Go(client.running.Wait)
		}
	}
	stopped.Wait()
}

func (tr *traffic) start(s *site) {
	note(tr.t, "the clients start on the %s", s.name)
	tr.site = s
	tr.evolveSchema()
	tr.startFlows(tr.flows)
}

func (tr *traffic) startFlows(flows []*flow) {
	for _, f := range flows {
		tr.producers.start(tr.t, f, "the producer of "+f.topic, func(ctx context.Context) error { return tr.produce(ctx, f) })
		tr.consumers.start(tr.t, f, "the consumer of "+f.topic, func(ctx context.Context) error { return tr.consume(ctx, f) })
	}
}

func (tr *traffic) stop() { tr.stopFlows(tr.flows) }

func (tr *traffic) stopFlows(flows []*flow) {
	tr.producers.stop(flows)
	tr.consumers.stop(flows)
}

// rewind stops the clients of flows that will be restored from a checkpoint, or from a later one.
func (tr *traffic) rewind(flows []*flow, checkpoint time.Time) {
	tr.stopFlows(flows)
	for _, f := range flows {
		f.rewind(checkpoint)
	}
}

// drain stops the producers, and then the consumers once they have committed everything.
func (tr *traffic) drain() {
	tr.producers.stop(tr.flows)
	for _, f := range tr.flows {
		within(tr.t, settleTime, func() error { return f.checkDelivered(f.count()) })
	}
	tr.consumers.stop(tr.flows)
}

// abandon stops the clients of a site that was lost at the given time.
func (tr *traffic) abandon(lostAt time.Time) {
	tr.stop()
	for _, f := range tr.flows {
		f.acceptLoss(lostAt)
	}
}

// awaitProgress waits until a new record of every partition has been produced and consumed.
func (tr *traffic) awaitProgress() {
	tr.t.Helper()
	now := time.Now()
	for _, f := range tr.flows {
		within(tr.t, settleTime, func() error { return f.checkProgress(now) })
	}
}

// audit compares the topics of a site with the ledgers, and verifies that the groups have skipped nothing.
func (tr *traffic) audit(s *site) {
	var audits sync.WaitGroup
	for _, f := range tr.flows {
		audits.Go(func() { s.report(f.audit(s)) })
	}
	audits.Wait()
}

// takeSlowestWrite returns the longest wait for an acknowledgement since the previous call.
func (tr *traffic) takeSlowestWrite() (slowest time.Duration) {
	for _, f := range tr.flows {
		f.mu.Lock()
		slowest = max(slowest, f.slowestWrite)
		f.slowestWrite = 0
		f.mu.Unlock()
	}
	return slowest.Round(100 * time.Millisecond)
}

// produce writes a round of records per interval. Once ctx ends, it leaves them a few seconds to be acknowledged.
func (tr *traffic) produce(ctx context.Context, f *flow) error {
	alive, kill := withGracePeriod(ctx)
	defer kill()
	opts := []kgo.Opt{kgo.WithContext(alive), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}
	if f.isTransactional {
		opts = append(opts, kgo.TransactionalID(f.topic))
	}
	cl := tr.site.connect("shop", tr.site.password("shop"), opts...)
	// Only Close fails the records of an idempotent producer that are in flight.
	closeClient := sync.OnceFunc(cl.Close)
	context.AfterFunc(alive, closeClient)
	defer closeClient()
	for ticks := time.Tick(f.interval); ctx.Err() == nil; <-ticks {
		first, records := f.newRound(tr.schema.Load())
		if f.isTransactional {
			if err := transact(alive, cl, f, first, records); err != nil {
				return err
			}
			continue
		}
		for i, r := range records {
			cl.Produce(alive, r, func(r *kgo.Record, err error) {
				if err == nil {
					f.settle(first+i, committed, r.Offset)
				} else if ctx.Err() == nil {
					f.fail(fmt.Errorf("the write of record %d failed: %w", first+i, err))
				}
			})
		}
	}
	return cl.Flush(alive)
}

// transact writes a round in a transaction. It aborts every fifth.
func transact(ctx context.Context, cl *kgo.Client, f *flow, first int, records []*kgo.Record) error {
	outcome := committed
	if first%5 == 0 {
		outcome = aborted
	}
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := cl.EndTransaction(ctx, outcome == committed); err != nil {
		return err
	}
	for i, r := range records {
		f.settle(first+i, outcome, r.Offset)
	}
	return nil
}

// withGracePeriod returns a context that ends five seconds after ctx, like a process that is asked to stop and then killed.
func withGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	alive, kill := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() { time.AfterFunc(5*time.Second, kill) })
	return alive, kill
}

// consume runs a member of the flow's group for consumerLifetime.
func (tr *traffic) consume(ctx context.Context, f *flow) error {
	alive, kill := withGracePeriod(ctx)
	defer kill()
	cl, commit := tr.joinGroup(alive, f)
	defer cl.CloseAllowingRebalance()
	reader := newRecordReader(tr.site, f)
	ctx, cancel := context.WithTimeout(ctx, consumerLifetime)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		fetches := cl.PollFetches(ctx)
		numbers, err := reader.identify(alive, fetches.Records())
		if err != nil {
			return err
		}
		f.deliver(numbers)
		if err := commit(fetches.Records()); err != nil {
			return err
		}
		f.confirm(numbers)
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// joinGroup returns a consumer, and the function that commits or accepts the records of a poll.
func (tr *traffic) joinGroup(ctx context.Context, f *flow) (*kgo.Client, func([]*kgo.Record) error) {
	connect := func(opts ...kgo.Opt) *kgo.Client {
		opts = append(opts, kgo.WithContext(ctx), kgo.ConsumeTopics(f.topic), kgo.FetchMaxWait(500*time.Millisecond))
		return tr.site.connect("office", tr.site.password("office"), opts...)
	}
	if f.protocol == "share" {
		acks, failAcks := context.WithCancelCause(ctx)
		cl := connect(kgo.ShareGroup(f.group), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				failAcks(err)
			}
		}))
		return cl, func(records []*kgo.Record) error {
			for _, r := range records {
				r.Ack(kgo.AckAccept)
			}
			err := cl.FlushAcks(ctx)
			return errors.Join(err, context.Cause(acks))
		}
	}
	opts := []kgo.Opt{kgo.ConsumerGroup(f.group), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	if f.protocol == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	cl := connect(opts...)
	return cl, func(records []*kgo.Record) error {
		defer cl.AllowRebalance()
		return cl.CommitRecords(ctx, records...)
	}
}

// connect returns a client with franz-go's default timeouts and retries.
func (s *site) connect(user, password string, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(formatAddresses("%s:9092", s.seeds)...), kgo.DialTLSConfig(s.tls), fastMetadataRefresh,
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()),
	}, opts...)...)
	if err != nil {
		panic(err) // the options are invalid
	}
	return cl
}

// connectRegistry returns a client of the registry on the given brokers.
func (s *site) connectRegistry(user, password, userAgent string, brokers ...int) *sr.Client {
	https := &http.Client{Timeout: CallTimeout, Transport: &http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true}}
	cl, err := sr.NewClient(sr.HTTPClient(https), sr.URLs(formatAddresses("https://%s:8081", brokers)...), sr.BasicAuth(user, password),
		sr.UserAgent(userAgent))
	if err != nil {
		panic(err) // the options are invalid
	}
	return cl
}

type registeredSchema struct {
	id     int
	parsed *avro.Schema
}

// evolveSchema registers a new version, and makes the producer use it. Each version has one more field in front, so a record
// cannot be decoded with another version.
func (tr *traffic) evolveSchema() {
	tr.schemaVersions++
	text := `{"type": "record", "name": "Order", "fields": [`
	for i := range tr.schemaVersions {
		text += fmt.Sprintf(`{"name": "added%d", "type": "int", "default": 0}, `, i)
	}
	text += `{"name": "text", "type": "string"}]}`
	tr.site.await(func(s *site) error {
		registry := s.connectRegistry("shop", s.password("shop"), "writer", s.seeds...)
		id, err := registry.RegisterSchema(tr.t.Context(), "orders-value", sr.Schema{Schema: text}, -1, -1)
		if err == nil {
			tr.schema.Store(&registeredSchema{id, avro.MustParse(text)})
		}
		return err
	})
}
