package controller

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// producerIDBlock is the number of producer IDs allocated to a broker at once, as in Kafka.
const producerIDBlock = 1000

// allocateProducerIDs processes an AllocateProducerIds request (KIP-730). The broker must be registered in the
// request's epoch.
func allocateProducerIDs(img *metadata.Image,
	m *protocol.AllocateProducerIdsRequest,
) ([]metadata.Record, *protocol.AllocateProducerIdsResponse) {
	if _, err := registeredBroker(img, m.BrokerId, m.BrokerEpoch); err != nil {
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

// ProducerIDs allocates producer IDs from this broker's block and requests a new block when it is exhausted. The
// rest of a block is abandoned on restart, so IDs are never reused.
type ProducerIDs struct {
	client *Client

	lock       chan struct{} // holds one token; guards first and end
	first, end int64
}

// NewProducerIDs returns a ProducerIDs without a block.
func NewProducerIDs(c *Client) *ProducerIDs {
	p := &ProducerIDs{client: c, lock: make(chan struct{}, 1)}
	p.lock <- struct{}{}
	return p
}

// Next returns a producer id that was never used. If it needs a new block while there is no active
// controller, it returns COORDINATOR_LOAD_IN_PROGRESS, as Kafka does. Other errors: REQUEST_TIMED_OUT,
// and the controller's.
func (p *ProducerIDs) Next(ctx context.Context) (int64, error) {
	select {
	case <-p.lock:
		defer func() { p.lock <- struct{}{} }()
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
	// All producers wait for the block, so the limits of the tenant that happens to need it first must not apply.
	active, stop := p.client.WhileActive(tenant.WithoutAccount(ctx))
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
		return fmt.Errorf("controller rejected producer ID allocation (%v): %w",
			protocol.Error(resp.ErrorCode), protocol.ErrCoordinatorLoadInProgress)
	}
	p.first = resp.ProducerIdStart
	p.end = p.first + int64(resp.ProducerIdLen)
	return nil
}
