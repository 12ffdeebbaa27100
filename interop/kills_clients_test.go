package interop

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

type franzContinuous struct{}

func (franzContinuous) write(ctx context.Context, l *ledger) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(l.addrs, ",")...), retryEOF, kgo.DefaultProduceTopic(l.topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	l.send(ctx, func(value string) {
		cl.Produce(context.Background(), kgo.StringRecord(value), func(r *kgo.Record, err error) {
			if err != nil {
				l.recordError("value "+value, err)
				return
			}
			l.ack(r.Partition, r.Offset, value)
		})
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return cl.Flush(ctx)
}

func (franzContinuous) read(ctx context.Context, l *ledger) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(l.addrs, ",")...), retryEOF, kgo.ConsumerGroup(l.group),
		kgo.ConsumeTopics(l.topic), kgo.FetchIsolationLevel(l.level))
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		f := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		l.recordError("a consumer", f.Err())
		f.EachRecord(func(r *kgo.Record) { l.recordRead(r.Partition, r.Offset, string(r.Value)) })
	}
}

// retryEOF is for clients of a broker that may be killed. By default, franz-go takes a connection that closes before
// its first response for a missing SASL configuration, and does not retry.
var retryEOF = kgo.AlwaysRetryEOF()

// saramaContinuous is Sarama, whose producer by default is not idempotent and uses acks=1.
type saramaContinuous struct{ idempotent bool }

func (c saramaContinuous) write(ctx context.Context, l *ledger) error {
	conf := sarama.NewConfig()
	conf.Producer.RequiredAcks, conf.Producer.Return.Successes = sarama.WaitForAll, true
	if c.idempotent {
		conf.Producer.Idempotent, conf.Net.MaxOpenRequests = true, 1
	}
	p, err := sarama.NewAsyncProducer(strings.Split(l.addrs, ","), conf)
	if err != nil {
		return err
	}
	var results sync.WaitGroup
	results.Go(func() {
		for m := range p.Successes() {
			l.ack(m.Partition, m.Offset, m.Metadata.(string))
		}
	})
	results.Go(func() {
		for range p.Errors() { // Sarama gives up after three retries in 0.3 s, which an election may outlast
			continue
		}
	})
	l.send(ctx, func(value string) {
		p.Input() <- &sarama.ProducerMessage{
			Topic: l.topic, Value: sarama.StringEncoder(value), Metadata: value,
		}
	})
	p.AsyncClose()
	results.Wait()
	return nil
}

func (saramaContinuous) read(ctx context.Context, l *ledger) error {
	conf := sarama.NewConfig()
	conf.Consumer.Offsets.Initial = sarama.OffsetOldest
	if l.level == kgo.ReadCommitted() {
		conf.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	g, err := sarama.NewConsumerGroup(strings.Split(l.addrs, ","), l.group, conf)
	if err != nil {
		return err
	}
	for ctx.Err() == nil { // Consume returns on every rebalance and when its coordinator fails
		err := g.Consume(ctx, []string{l.topic}, saramaReader{l})
		if ctx.Err() == nil {
			l.recordError("a consumer's session", err)
		}
	}
	return g.Close()
}

type saramaReader struct{ l *ledger }

func (saramaReader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaReader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r saramaReader) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for m := range c.Messages() {
		r.l.recordRead(m.Partition, m.Offset, string(m.Value))
		s.MarkMessage(m, "")
	}
	return nil
}

// javaContinuous is Kafka's verifiable producer and consumer.
type javaContinuous struct{}

func (c javaContinuous) write(ctx context.Context, l *ledger) error {
	// The tool sets retries to 0, which isn't the producer's own default.
	return c.run(ctx, l, "verifiable-producer", map[string]string{"retries": "2147483647"},
		"--throughput", strconv.Itoa(int(time.Second/sendInterval)))
}

func (c javaContinuous) read(ctx context.Context, l *ledger) error {
	config := map[string]string{}
	if l.level == kgo.ReadCommitted() {
		config["isolation.level"] = "read_committed"
	}
	return c.run(ctx, l, "verifiable-consumer", config, "--group-id", l.group, "--verbose", "--enable-autocommit")
}

// run runs a tool until ctx ends and records its events in the ledger.
func (javaContinuous) run(ctx context.Context, l *ledger, name string, config map[string]string, args ...string) error {
	cmd, err := brokers.Tool(context.Background(), name, append(args, "--topic", l.topic, "--command-config",
		writeProperties(l.t, config), "--bootstrap-server")...)
	if err != nil {
		return err
	}
	p, stopped := startProcess(l.t, l.addrs, cmd), make(chan error, 1)
	context.AfterFunc(ctx, func() { stopped <- p.child.Stop() })
	for line := range p.lines {
		var e struct {
			Name, Value, Message string
			Offset               int64
			Partition            int32
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			return err
		}
		switch e.Name {
		case "producer_send_success":
			l.ack(e.Partition, e.Offset, e.Value)
			l.sent++
		case "producer_send_error":
			l.recordError("value "+e.Value, errors.New(e.Message))
			l.sent++
		case "record_data":
			l.recordRead(e.Partition, e.Offset, e.Value)
		}
	}
	if ctx.Err() == nil {
		return errors.New(string(p.stderr.data))
	}
	return <-stopped
}
