package controller

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A heartbeatAction is the metadata change that a heartbeat triggers.
type heartbeatAction int

const (
	actionNone heartbeatAction = iota
	actionRemoveDirs
	actionCordon
	actionUnfence
	actionFence
	actionBeginShutdown
	actionContinueShutdown
)

// nextAction returns the change that a registered broker's heartbeat triggers. Each heartbeat triggers at most one.
// caughtUp means that the broker has applied the metadata it needs before it may lead.
func nextAction(img *metadata.Image, b *metadata.Broker, m *protocol.BrokerHeartbeatRequest, caughtUp bool) heartbeatAction {
	switch {
	case sharesDir(b.Dirs, m.OfflineLogDirs):
		return actionRemoveDirs
	case m.CordonedLogDirs != nil && !slices.Equal(m.CordonedLogDirs, b.Cordoned):
		return actionCordon
	case b.Fenced && caughtUp && !m.WantFence && !m.WantShutDown && !b.InControlledShutdown &&
		len(b.Dirs) > 0 && !mustRejoin(img, b.ID):
		return actionUnfence
	case !b.Fenced && m.WantFence:
		return actionFence
	case !b.Fenced && m.WantShutDown && !b.InControlledShutdown:
		return actionBeginShutdown
	case !b.Fenced && m.WantShutDown && hasLeadershipsToTransfer(img, b.ID):
		return actionContinueShutdown
	}
	return actionNone
}

// mustRejoin reports whether a cluster lists other members, but not the node of a registered broker. That happens when
// the cluster removes a node that is still running. The broker stays fenced until its node has joined again, because
// the other nodes know no address for it, and because admitNode rejects a new member whose ID has an unfenced broker.
func mustRejoin(img *metadata.Image, id metadata.BrokerID) bool {
	return img.HasNodes() && img.Node(id) == nil
}

// registeredBroker returns the broker with the given ID, or an error if it is not registered in that epoch.
func registeredBroker(img *metadata.Image, id int32, epoch int64) (*metadata.Broker, error) {
	b := img.Broker(metadata.BrokerID(id))
	switch {
	case b == nil:
		return nil, protocol.ErrBrokerIdNotRegistered
	case b.Epoch != epoch:
		return nil, protocol.ErrStaleBrokerEpoch
	}
	return b, nil
}

// handleHeartbeat handles a BrokerHeartbeat request. Most heartbeats change nothing and are served from the image
// without queueing. The rest go to the priority queue.
func (c *Controller) handleHeartbeat(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	arrived := time.Now()
	m := request.(*protocol.BrokerHeartbeatRequest)
	t, err := c.requireActive(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.await(ctx, t.ready); err != nil {
		return nil, err
	}
	img := c.Log.Image()
	b, regErr := registeredBroker(img, m.BrokerId, m.BrokerEpoch)
	caughtUp := false
	if regErr == nil {
		caughtUp = t.sessions.recordHeartbeat(img, b, uint64(max(m.CurrentMetadataOffset, 0)), arrived)
		t.recordSpace(b.ID, Space{LogBytes: m.LogBytes, Full: m.FullLogDirs, DiskID: m.DiskId, Stalled: m.StalledLogDirs})
	}
	if err := t.confirmLeadership(ctx); err != nil {
		return nil, err
	}
	timeoutMs := int32(c.Session.Milliseconds())
	switch {
	case regErr != nil:
		return rejectHeartbeat(regErr), nil
	case !b.Fenced && !m.WantFence && t.sessions.isStalling(b.ID):
		return nil, protocol.ErrRequestTimedOut
	case t.sessions.isExpiring(img, b): // no lease before the outcome is known
		caughtUp = false
	case nextAction(img, b, m, caughtUp) == actionNone:
		return &protocol.BrokerHeartbeatResponse{
			SessionTimeoutMs: timeoutMs, IsCaughtUp: caughtUp, IsFenced: b.Fenced, ShouldShutDown: m.WantShutDown &&
				(b.Fenced || t.sessions.canShutDown(img, b, arrived)),
		}, nil
	}
	return submitTo(ctx, t, t.priority, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
		records, resp := brokerHeartbeat(img, m, caughtUp)
		resp.SessionTimeoutMs = timeoutMs
		return records, resp
	})
}

// standaloneHeartbeat processes a heartbeat from a standalone broker (see Client.Cordon).
func standaloneHeartbeat(img *metadata.Image, m *protocol.BrokerHeartbeatRequest) ([]metadata.Record,
	*protocol.BrokerHeartbeatResponse,
) {
	return brokerHeartbeat(img, m, true)
}

func rejectHeartbeat(err error) *protocol.BrokerHeartbeatResponse {
	return &protocol.BrokerHeartbeatResponse{ErrorCode: protocol.CodeOf(err), IsFenced: true}
}

// brokerHeartbeat processes a BrokerHeartbeat request.
func brokerHeartbeat(img *metadata.Image, m *protocol.BrokerHeartbeatRequest,
	caughtUp bool,
) ([]metadata.Record, *protocol.BrokerHeartbeatResponse) {
	b, err := registeredBroker(img, m.BrokerId, m.BrokerEpoch)
	if err != nil {
		return nil, rejectHeartbeat(err)
	}
	resp := &protocol.BrokerHeartbeatResponse{
		IsCaughtUp: caughtUp, IsFenced: b.Fenced, ShouldShutDown: b.Fenced && m.WantShutDown,
	}
	change := &protocol.BrokerRegistrationChangeRecord{BrokerId: m.BrokerId, BrokerEpoch: b.Epoch}
	var partitions []metadata.Record
	switch nextAction(img, b, m, caughtUp) {
	case actionNone:
		return nil, resp
	case actionRemoveDirs:
		change.LogDirs = slices.DeleteFunc(slices.Clone(b.Dirs), func(dir protocol.UUID) bool {
			return slices.Contains(m.OfflineLogDirs, dir)
		})
		partitions = removeFromISRsInDirs(img, b, m.OfflineLogDirs)
		if len(change.LogDirs) == 0 { // no usable log directory is left
			change.Fenced = 1
			resp.IsFenced = true
			partitions = removeFromAllISRs(img, b.ID, diskFailure)
		}
	case actionCordon:
		change.CordonedLogDirs = m.CordonedLogDirs
	case actionUnfence:
		change.Fenced = -1
		resp.IsFenced = false
		partitions = electReturningBroker(img, b.ID, inOnlineDirOf(b))
	case actionFence:
		return fenceBroker(img, b), &protocol.BrokerHeartbeatResponse{
			IsCaughtUp: caughtUp, IsFenced: true, ShouldShutDown: m.WantShutDown,
		}
	case actionBeginShutdown:
		change.InControlledShutdown = 1
		partitions = transferLeaderships(img, b.ID)
		resp.ShouldShutDown = len(partitions) == 0 // no leadership change has to reach other brokers
	case actionContinueShutdown:
		return transferLeaderships(img, b.ID), resp
	}
	return append([]metadata.Record{change}, partitions...), resp
}

// fenceBroker returns the records that fence a broker and remove it from all leaderships and ISRs.
func fenceBroker(img *metadata.Image, b *metadata.Broker) []metadata.Record {
	return append([]metadata.Record{&protocol.BrokerRegistrationChangeRecord{
		BrokerId: int32(b.ID), BrokerEpoch: b.Epoch, Fenced: 1,
	}}, removeFromAllISRs(img, b.ID, cleanShutdown)...)
}
