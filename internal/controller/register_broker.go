package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// Before is what a broker's disks say of its last run.
type Before struct {
	// Epoch is the broker epoch in which the run ended in order; -1: it didn't, or it isn't known
	// (KIP-966).
	Epoch int64
	// LastProducerID is the largest producer id that the logs know, -1 if they know none.
	LastProducerID int64
	// Later are the partitions whose logs know later leader epochs than the metadata.
	Later []LaterEpoch
}

// RegisterBroker registers this node's broker in a new epoch, and returns it. A node that is alone
// leads at once; in a cluster the broker is fenced until its Session says that it is up to date. A
// cluster that has no id yet gets clusterID and its first records.
//
// While another process holds the broker's id, or the controller goes away before it answers, it is asked again
// for as long as a request may take: a process that is registered gets its epoch once more. The error is
// DUPLICATE_BROKER_REGISTRATION if somebody still holds the id then. Others: INCONSISTENT_CLUSTER_ID, UNSUPPORTED_VERSION,
// INVALID_REGISTRATION, REQUEST_TIMED_OUT.
func (c *Client) RegisterBroker(ctx context.Context, clusterID string,
	broker metadata.Broker, before Before,
) (epoch int64, err error) {
	m := registration(clusterID, broker)
	m.PreviousBrokerEpoch = before.Epoch
	m.LastProducerId, m.LaterEpochs = before.LastProducerID, before.Later
	ctx, cancel := within(ctx, defaultTimeoutMs)
	defer cancel()
	var refused time.Time // when another process was last said to hold the id
	err = rpc.Retry(ctx, func() (again bool, err error) {
		resp, err := send[*protocol.BrokerRegistrationResponse](ctx, c, m, defaultTimeoutMs)
		if err != nil {
			return errors.Is(err, protocol.ErrRequestTimedOut), err
		}
		if resp.ErrorCode != 0 {
			code := protocol.Error(resp.ErrorCode)
			if again = code == protocol.ErrDuplicateBrokerRegistration; again {
				refused = time.Now()
			}
			return again, code
		}
		epoch = resp.BrokerEpoch
		return false, nil
	})
	// An older refusal was followed by a time without a controller, and may have been for this broker's last run.
	if time.Since(refused) < time.Second && errors.Is(err, protocol.ErrRequestTimedOut) {
		err = protocol.ErrDuplicateBrokerRegistration
	}
	if err != nil {
		return -1, err
	}
	c.epoch.Store(epoch)
	return epoch, nil
}

// registration is the request that registers a broker of this version.
func registration(clusterID string, b metadata.Broker) *protocol.BrokerRegistrationRequest {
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
	return m
}

// handleRegistration answers a BrokerRegistration request, and sees to a new session. A process that
// holds the id is looked at, so that one that is gone holds it no longer.
func (c *Controller) handleRegistration(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	t, err := c.leads(ctx)
	if err != nil {
		return nil, err
	}
	m := request.(*protocol.BrokerRegistrationRequest)
	id := metadata.BrokerID(m.BrokerId)
	resp, err := askIn(ctx, t, t.queue, func(img *metadata.Image) ([]metadata.Record,
		*protocol.BrokerRegistrationResponse,
	) {
		if c.Alone {
			return registerAlone(img, m)
		}
		return registerBroker(img, m, t.sessions.holds(img, img.Broker(id), m.LogDirs, time.Now()))
	})
	if err != nil {
		return nil, err
	}
	switch protocol.Error(resp.ErrorCode) {
	case 0: // what it has to apply counts from here, not from its first heartbeat
		img := c.Log.Image()
		if b := img.Broker(id); b != nil {
			t.sessions.begin(img, b, time.Now())
		}
	case protocol.ErrDuplicateBrokerRegistration:
		t.suspect(id)
	}
	return resp, nil
}

// registerAlone decides on the registration of a node that is alone: that it decides this is itself
// the proof of life, so the broker is never fenced.
func registerAlone(img *metadata.Image,
	m *protocol.BrokerRegistrationRequest,
) ([]metadata.Record, *protocol.BrokerRegistrationResponse) {
	if err := checkRegistration(img, m); err != nil {
		return nil, refusedRegistration(err)
	}
	r := registrationRecord(img, m)
	records := append(founding(img, m), r)
	records = append(records, afterRestore(img, m)...)
	records = append(records, leadAgain(img, metadata.BrokerID(m.BrokerId), anywhere)...)
	return records, &protocol.BrokerRegistrationResponse{BrokerEpoch: r.BrokerEpoch}
}

// registerBroker decides on a registration in a cluster. held says that another process of the
// broker's id is alive. The broker is fenced, so it leaves what its last incarnation led and was in
// sync for.
func registerBroker(img *metadata.Image, m *protocol.BrokerRegistrationRequest,
	held bool,
) ([]metadata.Record, *protocol.BrokerRegistrationResponse) {
	if err := checkRegistration(img, m); err != nil {
		return nil, refusedRegistration(err)
	}
	if len(m.LogDirs) == 0 {
		return nil, refusedRegistration(protocol.ErrInvalidRegistration)
	}
	id := metadata.BrokerID(m.BrokerId)
	last := img.Broker(id)
	if last != nil && last.Incarnation == m.IncarnationId && m.IncarnationId != (protocol.UUID{}) {
		return sameRegistration(img, last, m)
	}
	if last != nil && !last.Fenced && !last.InControlledShutdown && held {
		return nil, refusedRegistration(protocol.ErrDuplicateBrokerRegistration)
	}
	r := registrationRecord(img, m)
	r.Fenced = true
	state := stopped
	if last == nil || last.Epoch != m.PreviousBrokerEpoch {
		state = crashed
	}
	records := append(founding(img, m), r)
	records = append(records, afterRestore(img, m)...)
	return append(records, withoutBroker(img, id, state)...),
		&protocol.BrokerRegistrationResponse{BrokerEpoch: r.BrokerEpoch}
}

// sameRegistration answers an incarnation that is registered and didn't hear so, or has another
// address since.
func sameRegistration(img *metadata.Image, last *metadata.Broker,
	m *protocol.BrokerRegistrationRequest,
) ([]metadata.Record, *protocol.BrokerRegistrationResponse) {
	r := registrationRecord(img, m)
	r.BrokerEpoch, r.Fenced, r.InControlledShutdown = last.Epoch, last.Fenced, last.InControlledShutdown
	r.CordonedLogDirs = last.Cordoned
	return []metadata.Record{r}, &protocol.BrokerRegistrationResponse{BrokerEpoch: r.BrokerEpoch}
}

func refusedRegistration(err error) *protocol.BrokerRegistrationResponse {
	return &protocol.BrokerRegistrationResponse{ErrorCode: protocol.CodeOf(err), BrokerEpoch: -1}
}

// checkRegistration tells why a broker can't be part of the cluster.
func checkRegistration(img *metadata.Image, m *protocol.BrokerRegistrationRequest) error {
	if id := img.ClusterID(); id != "" && id != m.ClusterId {
		return protocol.ErrInconsistentClusterId
	}
	for name, level := range img.Features() {
		at := slices.IndexFunc(m.Features,
			func(f protocol.BrokerRegistrationRequestFeature) bool { return f.Name == name })
		if at < 0 || level < m.Features[at].MinSupportedVersion ||
			level > m.Features[at].MaxSupportedVersion {
			return fmt.Errorf("%s is at %d: %w", name, level, protocol.ErrUnsupportedVersion)
		}
	}
	return checkDirs(img, m)
}

// checkDirs refuses log dirs that another broker has, as a copied disk does.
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

// founding are the first records of a cluster that has none yet.
func founding(img *metadata.Image, m *protocol.BrokerRegistrationRequest) []metadata.Record {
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
