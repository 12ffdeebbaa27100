package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// awaitReady waits until every broker lists all the others and can replicate a record to them.
func awaitReady(ctx context.Context, all []*brokers.Broker) error {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(9)
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, b := range all {
		if err := wire.Retry(ctx, b.Addr, func(c *wire.Conn) (bool, error) {
			resp, err := c.Do(req)
			if err == nil && len(resp.(*kmsg.MetadataResponse).Brokers) < len(all) {
				err = errors.New("metadata does not list all brokers yet")
			}
			return true, err
		}); err != nil {
			return err
		}
	}
	addr, topic := all[0].Addr, fmt.Sprintf("settled-%d", time.Now().UnixNano())
	err := wire.CreateReplicated(ctx, addr, topic, int32(len(all)), int16(len(all)), nil)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // Kafka may retry the request to its controller
		return err
	}
	leaders, err := wire.Leaders(ctx, addr, topic, int32(len(all)))
	if err != nil {
		return err
	}
	for p, leader := range leaders {
		s, err := newSingleProducer(leader, topic, int32(p), -1, 1024, 0)
		if err != nil {
			return err
		}
		defer s.close()
		if err := errors.Join(s.send(), s.ack()); err != nil {
			return err
		}
	}
	return wire.DeleteTopic(ctx, addr, topic)
}
