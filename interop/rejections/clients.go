package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// client is a client library under test. send produces the numbers 0 to n-1, one per sendInterval, and returns the
// number of failures and the first error's text.
type client struct {
	name string
	send func(addr string, n int) (failed int, firstErr string, err error)
}

var clients = []client{
	{"franz-go", sendWithFranzGo},
	{"Java", sendWithJava},
	{"librdkafka", librdkafkaSender(false)},
	{"librdkafka, idempotent", librdkafkaSender(true)},
	{"sarama", saramaSender(false)},
	{"sarama, idempotent", saramaSender(true)},
}

// failureCounter counts failed records and keeps the first error.
type failureCounter struct {
	sync.Mutex
	failed   int
	firstErr string
}

func (t *failureCounter) add(err error) {
	if err == nil {
		return
	}
	t.Lock()
	defer t.Unlock()
	t.failed++
	if t.firstErr == "" {
		t.firstErr = err.Error()
		if ke := (*kerr.Error)(nil); errors.As(err, &ke) {
			t.firstErr = ke.Message
		}
	}
}

// sendNumbers calls send for the numbers 0 to n-1, one per sendInterval.
func sendNumbers(n int, send func(string) error) error {
	tick := time.NewTicker(sendInterval)
	defer tick.Stop()
	for i := range n {
		if err := send(strconv.Itoa(i)); err != nil {
			return err
		}
		<-tick.C
	}
	return nil
}

func sendWithFranzGo(addr string, n int) (int, string, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return 0, "", err
	}
	defer cl.Close()
	var t failureCounter
	err = sendNumbers(n, func(value string) error {
		cl.Produce(context.Background(), kgo.StringRecord(value), func(_ *kgo.Record, err error) { t.add(err) })
		return nil
	})
	return t.failed, t.firstErr, errors.Join(err, cl.Flush(context.Background()))
}

func librdkafkaSender(idempotent bool) func(string, int) (int, string, error) {
	return func(addr string, n int) (int, string, error) {
		p, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": addr, "enable.idempotence": idempotent})
		if err != nil {
			return 0, "", err
		}
		defer p.Close()
		reports, name := make(chan kafka.Event, n), topic
		err = sendNumbers(n, func(value string) error {
			return p.Produce(&kafka.Message{
				TopicPartition: kafka.TopicPartition{Topic: &name, Partition: kafka.PartitionAny}, Value: []byte(value),
			}, reports)
		})
		var t failureCounter
		for i := 0; i < n && err == nil; i++ {
			t.add((<-reports).(*kafka.Message).TopicPartition.Error)
		}
		return t.failed, t.firstErr, err
	}
}

func saramaSender(idempotent bool) func(string, int) (int, string, error) {
	return func(addr string, n int) (int, string, error) {
		c := sarama.NewConfig()
		c.Producer.RequiredAcks, c.Producer.Return.Successes = sarama.WaitForAll, true
		if idempotent {
			c.Producer.Idempotent, c.Net.MaxOpenRequests = true, 1
		}
		p, err := sarama.NewAsyncProducer([]string{addr}, c)
		if err != nil {
			return 0, "", err
		}
		var t failureCounter
		var done sync.WaitGroup
		done.Go(func() {
			for range n {
				select {
				case <-p.Successes():
				case e := <-p.Errors():
					t.add(e.Err)
				}
			}
		})
		err = sendNumbers(n, func(value string) error {
			p.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}
			return nil
		})
		done.Wait()
		return t.failed, t.firstErr, errors.Join(err, p.Close())
	}
}

// sendWithJava runs java/Numbers.java, which prints the failure count and the first error.
func sendWithJava(addr string, n int) (failed int, firstErr string, err error) {
	ctx := context.Background()
	jars, err := brokers.ServerJars.ClassPath(ctx)
	if err != nil {
		return 0, "", err
	}
	cmd := brokers.Java(ctx, jars, "rejections/java/Numbers.java", addr, topic, strconv.Itoa(n), strconv.Itoa(int(sendInterval.Milliseconds())))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return 0, "", err
	}
	count, firstErr, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	_, err = fmt.Sscan(count, &failed)
	return failed, firstErr, err
}
