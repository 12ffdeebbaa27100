package controller

import (
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Decide returns the records and the answer with which the active controller meets a request. It needs no
// term, log or clock: no other process holds the id of a broker that registers, and a broker that sends a
// heartbeat has caught up. Without a request it returns the elections that are due, but for those that depend
// on how much the replicas have. broker is Options.Broker.
//
// It knows the requests that change leaders and in-sync replicas, for the model checker in
// test/modelcheck. Any other request is refused with UNSUPPORTED_VERSION.
func Decide(img *metadata.Image, request protocol.Message,
	broker func(*metadata.Image) *config.Broker,
) (records []metadata.Record, answer protocol.Message, err error) {
	switch m := request.(type) {
	case nil:
		due := mend(img, broker(img), nil, false)
		records = append(due.clean, due.unclean...)
	case *protocol.AlterPartitionRequest:
		records, answer = alterPartitions(img, m)
	case *protocol.BrokerRegistrationRequest:
		records, answer = registerBroker(img, m, false)
	case *protocol.BrokerHeartbeatRequest:
		records, answer = brokerHeartbeat(img, m, true)
	case *protocol.ElectLeadersRequest:
		records, answer = electLeaders(img, m, nil, nil)
	default:
		return nil, nil, protocol.ErrUnsupportedVersion
	}
	records, _, err = complete(img, records, broker)
	return records, answer, err
}
