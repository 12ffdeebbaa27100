package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// PreviousRun describes a broker's previous run, as found on its disks.
type PreviousRun struct {
	// Epoch is the broker epoch of a clean shutdown, or -1 if the shutdown was unclean or is unknown (KIP-966).
	Epoch int64
	// LastProducerID is the highest producer ID in the logs, or -1.
	LastProducerID int64
	// LaterEpochs lists the partitions whose logs have a higher leader epoch than the metadata.
	LaterEpochs []LaterEpoch
}

// rejectionRun is a series of rejections that no election has interrupted.
type rejectionRun struct{ first, last time.Time }

// maxRejectionGap exceeds the backoff between attempts. A longer gap means that there was no controller.
const maxRejectionGap = time.Second

func (r *rejectionRun) extend(now time.Time) {
	if now.Sub(r.last) >= maxRejectionGap {
		r.first = now
	}
	r.last = now
}

// length returns how long the run has lasted, or 0 if it has ended.
func (r *rejectionRun) length(now time.Time) time.Duration {
	if now.Sub(r.last) >= maxRejectionGap {
		return 0
	}
	return r.last.Sub(r.first)
}

// RegisterBroker registers this node's broker and returns its new epoch. A standalone broker leads immediately; in a
// cluster the broker stays fenced until its Session reports that it has caught up. A cluster without an ID is
// initialized with clusterID.
//
// It retries, up to the default request timeout, while another process holds the broker ID or the controller fails
// before responding. A retry by an already registered process returns the same epoch. The error is
// DUPLICATE_BROKER_REGISTRATION if the ID was in use for the whole second half of that time. Other errors are
// INCONSISTENT_CLUSTER_ID, UNSUPPORTED_VERSION, INVALID_REGISTRATION and REQUEST_TIMED_OUT.
func (c *Client) RegisterBroker(ctx context.Context, clusterID string,
	broker metadata.Broker, prev PreviousRun,
) (epoch int64, err error) {
	m := registrationRequest(clusterID, broker)
	m.PreviousBrokerEpoch = prev.Epoch
	m.LastProducerId, m.LaterEpochs = prev.LastProducerID, prev.LaterEpochs
	ctx, cancel := withTimeoutMs(ctx, defaultTimeoutMs)
	defer cancel()
	var duplicates rejectionRun
	err = rpc.Retry(ctx, func() (retry bool, err error) {
		resp, err := send[*protocol.BrokerRegistrationResponse](ctx, c, m, defaultTimeoutMs)
		if err != nil {
			return false, err
		}
		if resp.ErrorCode != 0 {
			code := protocol.Error(resp.ErrorCode)
			if retry = code == protocol.ErrDuplicateBrokerRegistration; retry {
				duplicates.extend(time.Now())
			}
			return retry, code
		}
		epoch = resp.BrokerEpoch
		return false, nil
	})
	// Every new controller gives this broker's previous run a new session, so a short run of rejections proves nothing.
	if duplicates.length(time.Now()) > defaultTimeoutMs*time.Millisecond/2 && errors.Is(err, protocol.ErrRequestTimedOut) {
		err = protocol.ErrDuplicateBrokerRegistration
	}
	if err != nil {
		return -1, err
	}
	c.epoch.Store(epoch)
	return epoch, nil
}

// registrationRequest builds a broker's registration with the features of this version and those in b.Features.
func registrationRequest(clusterID string, b metadata.Broker) *protocol.BrokerRegistrationRequest {
	m := &protocol.BrokerRegistrationRequest{
		BrokerId: int32(b.ID), ClusterId: clusterID, IncarnationId: b.Incarnation, Rack: b.Rack,
		LogDirs: b.Dirs, PreviousBrokerEpoch: -1, LastProducerId: -1,
	}
	for _, l := range b.Listeners {
		m.Listeners = append(m.Listeners, protocol.BrokerRegistrationRequestListener{
			Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: l.Protocol,
		})
	}
	for _, f := range Features {
		m.Features = append(m.Features, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	for _, f := range b.Features {
		m.Features = append(m.Features, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	return m
}

// handleRegistration handles a BrokerRegistration request and starts the broker's session. If another process holds
// the ID, it is probed, so that a dead one releases the ID.
func (c *Controller) handleRegistration(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	t, err := c.requireActive(ctx)
	if err != nil {
		return nil, err
	}
	m := request.(*protocol.BrokerRegistrationRequest)
	id := metadata.BrokerID(m.BrokerId)
	resp, err := submitTo(ctx, t, t.queue, func(img *metadata.Image) ([]metadata.Record,
		*protocol.BrokerRegistrationResponse,
	) {
		if c.Standalone {
			return registerStandalone(img, m)
		}
		return registerBroker(img, m, t.sessions.isIDInUse(img, img.Broker(id), m.LogDirs, time.Now()))
	})
	if err != nil {
		return nil, err
	}
	switch protocol.Error(resp.ErrorCode) {
	case 0: // set the catch-up index now, not at the first heartbeat
		img := c.Log.Image()
		if b := img.Broker(id); b != nil {
			t.sessions.start(img, b, time.Now())
		}
	case protocol.ErrDuplicateBrokerRegistration:
		t.suspect(id)
	}
	return resp, nil
}

// registerStandalone processes the registration of a standalone broker. The broker runs in the controller's process,
// so it is never fenced.
func registerStandalone(img *metadata.Image,
	m *protocol.BrokerRegistrationRequest,
) ([]metadata.Record, *protocol.BrokerRegistrationResponse) {
	if err := checkRegistration(img, m); err != nil {
		return nil, rejectRegistration(err)
	}
	id := metadata.BrokerID(m.BrokerId)
	r := registrationRecord(img, m)
	records := append(bootstrapRecords(img, m), r)
	records = append(records, restoreRecords(img, m)...)
	records = append(records, pinUnassignedReplicas(img, img.Broker(id), m.LogDirs)...)
	records = append(records, electStandaloneBroker(img, id)...)
	return records, &protocol.BrokerRegistrationResponse{BrokerEpoch: r.BrokerEpoch}
}

// registerBroker processes a registration in a cluster. idInUse means that another live process has the broker's ID.
// The broker starts fenced, so it is removed from the leaderships and ISRs of its previous incarnation.
func registerBroker(img *metadata.Image, m *protocol.BrokerRegistrationRequest,
	idInUse bool,
) ([]metadata.Record, *protocol.BrokerRegistrationResponse) {
	if err := checkRegistration(img, m); err != nil {
		return nil, rejectRegistration(err)
	}
	if len(m.LogDirs) == 0 {
		return nil, rejectRegistration(protocol.ErrInvalidRegistration)
	}
	id := metadata.BrokerID(m.BrokerId)
	last := img.Broker(id)
	if last != nil && last.Incarnation == m.IncarnationId && m.IncarnationId != (protocol.UUID{}) {
		return repeatRegistration(img, last, m)
	}
	if last != nil && !last.Fenced && !last.InControlledShutdown && idInUse {
		return nil, rejectRegistration(protocol.ErrDuplicateBrokerRegistration)
	}
	r := registrationRecord(img, m)
	r.Fenced = true
	state := cleanShutdown
	if last == nil || last.Epoch != m.PreviousBrokerEpoch {
		state = uncleanShutdown
	}
	records := append(bootstrapRecords(img, m), r)
	records = append(records, restoreRecords(img, m)...)
	records = append(records, pinUnassignedReplicas(img, last, m.LogDirs)...)
	return append(records, removeFromAllISRs(img, id, state)...),
		&protocol.BrokerRegistrationResponse{BrokerEpoch: r.BrokerEpoch}
}

// repeatRegistration handles an incarnation that is already registered, but missed the response or has changed its
// address.
func repeatRegistration(img *metadata.Image, last *metadata.Broker,
	m *protocol.BrokerRegistrationRequest,
) ([]metadata.Record, *protocol.BrokerRegistrationResponse) {
	r := registrationRecord(img, m)
	r.BrokerEpoch = last.Epoch
	r.Fenced = last.Fenced
	r.InControlledShutdown = last.InControlledShutdown
	r.CordonedLogDirs = last.Cordoned
	return []metadata.Record{r}, &protocol.BrokerRegistrationResponse{BrokerEpoch: r.BrokerEpoch}
}

func rejectRegistration(err error) *protocol.BrokerRegistrationResponse {
	return &protocol.BrokerRegistrationResponse{ErrorCode: protocol.CodeOf(err), BrokerEpoch: -1}
}

// checkRegistration returns an error if the broker cannot join this cluster.
func checkRegistration(img *metadata.Image, m *protocol.BrokerRegistrationRequest) error {
	if id := img.ClusterID(); id != "" && id != m.ClusterId {
		return protocol.ErrInconsistentClusterId
	}
	levels := maps.Collect(img.Features())
	if img.ClusterID() != "" {
		levels[JockoVersion] = max(levels[JockoVersion], oldestPeerLevel) // any record may raise it that far
	}
	for name, level := range levels {
		at := slices.IndexFunc(m.Features,
			func(f protocol.BrokerRegistrationRequestFeature) bool { return f.Name == name })
		if at < 0 || level < m.Features[at].MinSupportedVersion ||
			level > m.Features[at].MaxSupportedVersion {
			return fmt.Errorf("feature %s is at level %d: %w", name, level, protocol.ErrUnsupportedVersion)
		}
	}
	return checkDirs(img, m)
}

// checkDirs rejects reserved and duplicate log directory IDs, and those of another broker, as on a cloned disk.
func checkDirs(img *metadata.Image, m *protocol.BrokerRegistrationRequest) error {
	for i, dir := range m.LogDirs {
		if metadata.ReservedDir(dir) || slices.Contains(m.LogDirs[:i], dir) {
			return protocol.ErrInvalidRegistration
		}
	}
	for b := range img.Brokers() {
		if b.ID != metadata.BrokerID(m.BrokerId) && sharesDir(b.Dirs, m.LogDirs) {
			return protocol.ErrInvalidRegistration
		}
	}
	return nil
}

func sharesDir(a, b []protocol.UUID) bool {
	return slices.ContainsFunc(a, func(dir protocol.UUID) bool { return slices.Contains(b, dir) })
}

// bootstrapRecords returns the initial records of a new cluster, or nil if it is already initialized.
func bootstrapRecords(img *metadata.Image, m *protocol.BrokerRegistrationRequest) []metadata.Record {
	if img.ClusterID() != "" {
		return nil
	}
	return newCluster(m.ClusterId)
}

// registrationRecord registers a broker in a new epoch.
func registrationRecord(img *metadata.Image,
	m *protocol.BrokerRegistrationRequest,
) *protocol.RegisterBrokerRecord {
	r := &protocol.RegisterBrokerRecord{
		BrokerId: m.BrokerId, IncarnationId: m.IncarnationId, Rack: m.Rack, LogDirs: m.LogDirs,
		BrokerEpoch: img.LastBrokerEpoch() + 1,
	}
	for _, l := range m.Listeners {
		r.EndPoints = append(r.EndPoints, protocol.RegisterBrokerRecordBrokerEndpoint(l))
	}
	for _, f := range m.Features {
		r.Features = append(r.Features, protocol.RegisterBrokerRecordBrokerFeature(f))
	}
	return r
}
