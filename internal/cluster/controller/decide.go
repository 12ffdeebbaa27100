package controller

import (
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Decide returns the records and response that the active controller would produce for a request. It needs no term,
// log or clock: it assumes that no other process holds a registering broker's ID and that a heartbeating broker has
// caught up. For a nil request it returns the pending elections, except those that depend on replicas' log end
// offsets. broker is Options.Broker.
//
// It exists for the model checker in test/modelcheck and supports only the requests that change leaders and ISRs.
// Any other request fails with UNSUPPORTED_VERSION.
func Decide(img *metadata.Image, request protocol.Message,
	broker func(*metadata.Image) *config.Broker,
) (records []metadata.Record, resp protocol.Message, err error) {
	switch m := request.(type) {
	case nil:
		due := electForOfflinePartitions(img, broker(img), nil, false)
		records = append(due.clean, due.unclean...)
	case *protocol.AlterPartitionRequest:
		records, resp = alterPartitions(img, m)
	case *protocol.BrokerRegistrationRequest:
		records, resp = registerBroker(img, m, false)
	case *protocol.BrokerHeartbeatRequest:
		records, resp = brokerHeartbeat(img, m, true)
	case *protocol.ElectLeadersRequest:
		records, resp = electLeaders(img, m, nil, nil)
	case *protocol.AssignReplicasToDirsRequest:
		records, resp = assignReplicasToDirs(img, m, broker(img))
	default:
		return nil, nil, protocol.ErrUnsupportedVersion
	}
	records, _, err = withDerivedRecords(img, records, broker)
	return records, resp, err
}
