//go:build cgo

package interop

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

func init() {
	workloads["librdkafka"] = writeAndRead(librdContinuous{idempotent: true}, true)
	longWorkloads["librdkafka-plain"] = writeAndRead(librdContinuous{}, false)
	workloads["librdkafka-transactions"] = transactions(librdContinuous{}, func(_ *testing.T, addrs string) transactor {
		return librd{addrs}
	})
}

// librdContinuous is librdkafka, whose producer is not idempotent by default.
type librdContinuous struct{ idempotent bool }

func (c librdContinuous) write(ctx context.Context, l *ledger) error {
	p, err := kafka.NewProducer(&kafka.ConfigMap{
		"bootstrap.servers": l.addrs, "enable.idempotence": c.idempotent, "log_level": 0,
	})
	if err != nil {
		return err
	}
	var events sync.WaitGroup
	events.Go(func() {
		for e := range p.Events() {
			switch e := e.(type) {
			case *kafka.Message:
				if at := e.TopicPartition; at.Error != nil {
					l.recordError("value "+string(e.Value), at.Error)
				} else {
					l.ack(at.Partition, int64(at.Offset), string(e.Value))
				}
			case kafka.Error:
				l.librdError("the producer", e)
			}
		}
	})
	l.send(ctx, func(value string) {
		l.recordError("value "+value, p.Produce(&kafka.Message{
			TopicPartition: kafka.TopicPartition{Topic: &l.topic, Partition: kafka.PartitionAny},
			Value:          []byte(value),
		}, nil))
	})
	left := p.Flush(2 * clientTimeoutMs)
	p.Close()
	events.Wait()
	if left > 0 {
		return fmt.Errorf("%d messages were not delivered", left)
	}
	return nil
}

// librdError records an error, except for the transport errors that are expected while a broker is down.
func (l *ledger) librdError(source string, err kafka.Error) {
	if err.IsFatal() || err.Code() != kafka.ErrTransport && err.Code() != kafka.ErrAllBrokersDown {
		l.recordError(source, err)
	}
}

// read uses librdkafka's default isolation level, read_committed.
func (librdContinuous) read(ctx context.Context, l *ledger) error {
	c, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": l.addrs, "group.id": l.group, "auto.offset.reset": "earliest", "log_level": 0,
	})
	if err != nil {
		return err
	}
	err = c.Subscribe(l.topic, nil)
	for err == nil && ctx.Err() == nil {
		switch e := c.Poll(100).(type) {
		case *kafka.Message:
			l.recordRead(e.TopicPartition.Partition, int64(e.TopicPartition.Offset), string(e.Value))
		case kafka.Error:
			l.librdError("a consumer", e)
		}
	}
	return errors.Join(err, c.Close())
}
