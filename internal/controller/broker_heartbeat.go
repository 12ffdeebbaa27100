package controller

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A step is what a heartbeat changes.
type step int

const (
	stay step = iota
	loseDirs
	cordon
	unfence
	fence
	beginShutdown
	goOnShutdown
)

// nextStep is what a heartbeat of a registered broker changes: one thing at a time, the next
// heartbeat the next. caughtUp says that the broker has applied what it must before it may lead.
func nextStep(img *metadata.Image, b *metadata.Broker, m *protocol.BrokerHeartbeatRequest, caughtUp bool) step {
	switch {
	case sharesDir(b.Dirs, m.OfflineLogDirs):
		return loseDirs
	case m.CordonedLogDirs != nil && !slices.Equal(m.CordonedLogDirs, b.Cordoned):
		return cordon
	case b.Fenced && caughtUp && !m.WantFence && !m.WantShutDown && !b.InControlledShutdown &&
		len(b.Dirs) > 0:
		return unfence
	case !b.Fenced && m.WantFence:
		return fence
	case !b.Fenced && m.WantShutDown && !b.InControlledShutdown:
		return beginShutdown
	case !b.Fenced && m.WantShutDown && hasToHandOver(img, b.ID):
		return goOnShutdown
	}
	return stay
}

// registered finds the broker that sends a request, in the epoch that it says.
func registered(img *metadata.Image, id int32, epoch int64) (*metadata.Broker, error) {
	b := img.Broker(metadata.BrokerID(id))
	switch {
	case b == nil:
		return nil, protocol.ErrBrokerIdNotRegistered
	case b.Epoch != epoch:
		return nil, protocol.ErrStaleBrokerEpoch
	}
	return b, nil
}

// handleHeartbeat answers a BrokerHeartbeat request. One that changes nothing, as almost all of them,
// is answered from the image, however many decisions wait. The others go before them.
func (c *Controller) handleHeartbeat(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	arrived := time.Now()
	m := request.(*protocol.BrokerHeartbeatRequest)
	t, err := c.leads(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.await(ctx, t.began); err != nil {
		return nil, err
	}
	img := c.Log.Image()
	b, refused := registered(img, m.BrokerId, m.BrokerEpoch)
	caughtUp := false
	if refused == nil {
		caughtUp = t.sessions.hear(img, b, uint64(max(m.CurrentMetadataOffset, 0)), arrived)
		t.hearSpace(b.ID, Space{LogBytes: m.LogBytes, Full: m.FullLogDirs, DiskID: m.DiskId, Stalled: m.StalledLogDirs})
	}
	if err := t.confirm(ctx); err != nil {
		return nil, err
	}
	switch {
	case refused != nil:
		return refusedHeartbeat(refused), nil
	case !b.Fenced && !m.WantFence && t.sessions.isStalling(b.ID):
		return nil, protocol.ErrRequestTimedOut
	case t.sessions.isExpiring(img, b): // no lease before the outcome is known
		caughtUp = false
	case nextStep(img, b, m, caughtUp) == stay:
		return &protocol.BrokerHeartbeatResponse{
			IsCaughtUp: caughtUp, IsFenced: b.Fenced, ShouldShutDown: m.WantShutDown &&
				(b.Fenced || t.sessions.mayGo(img, b, arrived)),
		}, nil
	}
	return askIn(ctx, t, t.urgent, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
		return brokerHeartbeat(img, m, caughtUp)
	})
}

// heartbeatAlone decides on what the only broker of a cluster says of itself (Client.Cordon).
func heartbeatAlone(img *metadata.Image, m *protocol.BrokerHeartbeatRequest) ([]metadata.Record,
	*protocol.BrokerHeartbeatResponse,
) {
	return brokerHeartbeat(img, m, true)
}

func refusedHeartbeat(err error) *protocol.BrokerHeartbeatResponse {
	return &protocol.BrokerHeartbeatResponse{ErrorCode: protocol.CodeOf(err), IsFenced: true}
}

// brokerHeartbeat decides on a BrokerHeartbeat request.
func brokerHeartbeat(img *metadata.Image, m *protocol.BrokerHeartbeatRequest,
	caughtUp bool,
) ([]metadata.Record, *protocol.BrokerHeartbeatResponse) {
	b, err := registered(img, m.BrokerId, m.BrokerEpoch)
	if err != nil {
		return nil, refusedHeartbeat(err)
	}
	resp := &protocol.BrokerHeartbeatResponse{
		IsCaughtUp: caughtUp, IsFenced: b.Fenced, ShouldShutDown: b.Fenced && m.WantShutDown,
	}
	change := &protocol.BrokerRegistrationChangeRecord{BrokerId: m.BrokerId, BrokerEpoch: b.Epoch}
	var partitions []metadata.Record
	switch nextStep(img, b, m, caughtUp) {
	case stay:
		return nil, resp
	case loseDirs:
		change.LogDirs = slices.DeleteFunc(slices.Clone(b.Dirs), func(dir protocol.UUID) bool {
			return slices.Contains(m.OfflineLogDirs, dir)
		})
		partitions = withoutDirs(img, b, m.OfflineLogDirs)
		if len(change.LogDirs) == 0 { // it can hold nothing
			change.Fenced, resp.IsFenced = 1, true
			partitions = withoutBroker(img, b.ID, broken)
		}
	case cordon:
		change.CordonedLogDirs = m.CordonedLogDirs
	case unfence:
		change.Fenced, resp.IsFenced = -1, false
		partitions = leadAgain(img, b.ID, inDirsOf(b))
	case fence:
		return fenceBroker(img, b), &protocol.BrokerHeartbeatResponse{
			IsCaughtUp: caughtUp, IsFenced: true, ShouldShutDown: m.WantShutDown,
		}
	case beginShutdown:
		change.InControlledShutdown = 1
		partitions = handOver(img, b.ID)
		resp.ShouldShutDown = len(partitions) == 0 // there is nothing for others to hear of
	case goOnShutdown:
		return handOver(img, b.ID), resp
	}
	return append([]metadata.Record{change}, partitions...), resp
}

// fenceBroker fences a broker, which takes it out of what it leads and is in sync for.
func fenceBroker(img *metadata.Image, b *metadata.Broker) []metadata.Record {
	return append([]metadata.Record{&protocol.BrokerRegistrationChangeRecord{
		BrokerId: int32(b.ID), BrokerEpoch: b.Epoch, Fenced: 1,
	}}, withoutBroker(img, b.ID, stopped)...)
}
