package controller

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// producerIDBlock is how many producer ids a broker gets at once, as in Kafka.
const producerIDBlock = 1000

// allocateProducerIDs decides on an AllocateProducerIds request (KIP-730): the next block, for a
// broker that is registered in the epoch it says.
func allocateProducerIDs(img *metadata.Image,
	m *protocol.AllocateProducerIdsRequest,
) ([]metadata.Record, *protocol.AllocateProducerIdsResponse) {
	if _, err := registered(img, m.BrokerId, m.BrokerEpoch); err != nil {
		return nil, &protocol.AllocateProducerIdsResponse{ErrorCode: protocol.CodeOf(err)}
	}
	first := img.NextProducerID()
	record := &protocol.ProducerIdsRecord{
		BrokerId: m.BrokerId, BrokerEpoch: m.BrokerEpoch, NextProducerId: first + producerIDBlock,
	}
	return []metadata.Record{record}, &protocol.AllocateProducerIdsResponse{
		ProducerIdStart: first, ProducerIdLen: producerIDBlock,
	}
}

// ProducerIDs hands out producer ids from this broker's block and asks the controller for the next
// block when it is used up. What is left of a block is lost with the process: ids are never given
// twice.
type ProducerIDs struct {
	client *Client

	turn       chan struct{} // holds one token; whoever has it may touch the block
	first, end int64
}

// NewProducerIDs returns a ProducerIDs without a block.
func NewProducerIDs(c *Client) *ProducerIDs {
	p := &ProducerIDs{client: c, turn: make(chan struct{}, 1)}
	p.turn <- struct{}{}
	return p
}

// Next returns a producer id that was never used. If it needs a new block while there is no active
// controller, it returns COORDINATOR_LOAD_IN_PROGRESS, as Kafka does. Other errors: REQUEST_TIMED_OUT,
// and the controller's.
func (p *ProducerIDs) Next(ctx context.Context) (int64, error) {
	select {
	case <-p.turn:
		defer func() { p.turn <- struct{}{} }()
	case <-ctx.Done():
		return -1, protocol.ErrRequestTimedOut
	}
	if p.first == p.end {
		if err := p.allocate(ctx); err != nil {
			return -1, err
		}
	}
	p.first++
	return p.first - 1, nil
}

func (p *ProducerIDs) allocate(ctx context.Context) error {
	active, stop := p.client.WhileActive(ctx)
	defer stop()
	resp, err := send[*protocol.AllocateProducerIdsResponse](active, p.client,
		&protocol.AllocateProducerIdsRequest{
			BrokerId: int32(p.client.store.Self()), BrokerEpoch: p.client.epoch.Load(),
		}, defaultTimeoutMs)
	if err != nil && ctx.Err() == nil && active.Err() != nil {
		return fmt.Errorf("no active controller to allocate producer ids: %w", protocol.ErrCoordinatorLoadInProgress)
	}
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 { // this broker is about to register again
		return fmt.Errorf("the controller gives no producer ids (%v): %w",
			protocol.Error(resp.ErrorCode), protocol.ErrCoordinatorLoadInProgress)
	}
	p.first = resp.ProducerIdStart
	p.end = p.first + int64(resp.ProducerIdLen)
	return nil
}
