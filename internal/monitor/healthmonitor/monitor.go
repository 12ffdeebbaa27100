// Package healthmonitor assesses the health of the cluster on request (decision 0063).
//
// Any broker accepts the request and forwards it to the controller, which asks all brokers for their faults and
// calls health.Assess. If no broker reaches a controller, the one that was asked does that itself with its last known
// metadata. Nothing runs in the background. The invariant is that a broker that does not answer in time becomes a
// fault, so that silence is never taken for health.
package healthmonitor

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/diskmonitor"
)

// Options configures New. All fields are required.
type Options struct {
	Store  *metadata.Store
	Nodes  rpc.Caller
	Broker func(*metadata.Image) *config.Broker // returns the effective broker config for an image
	// Probe returns rpc.ErrDead if a broker's host refuses connections.
	Probe  func(context.Context, metadata.BrokerID) error
	Quorum func() metadata.Quorum
	// MetadataAge returns the time since this broker's last contact with a controller.
	MetadataAge func() time.Duration
	// Outdated reports whether this broker knows that the cluster continues without it.
	Outdated func() bool
	// Serving reports whether this broker has opened its client listeners.
	Serving func() bool
	// ServiceFaults returns the faults of this broker's listeners and request handlers. It must not block.
	ServiceFaults func() []health.Fault

	Dirs         *commitlog.Dirs
	Replicas     *replica.Replicas
	Repairs      *repair.Repairer
	Disks        *diskmonitor.Monitor
	Coordinators map[string]*coordinator.Runtime // by internal topic
}

// A Monitor answers for one broker. It is safe for concurrent use.
type Monitor struct {
	Options
	polls       polls
	inspections chan struct{} // semaphore; see maxInspections
}

// New returns a Monitor. Other brokers can use it after Register.
func New(o Options) *Monitor {
	return &Monitor{Options: o, inspections: make(chan struct{}, maxInspections)}
}

// Register registers the handlers for other brokers' requests.
func (m *Monitor) Register(h rpc.Handlers) {
	h.Handle(protocol.DescribeFaults, m.handleDescribeFaults)
	h.Handle(protocol.DescribeHealth, m.handleForwardedCheck)
	h.Handle(protocol.DescribeCluster, m.handlePreviousCheck)
}

// forwardTimeout leaves the controller time to finish one poll and to run another.
const forwardTimeout = 2*pollTimeout + 500*time.Millisecond

// Check returns the health of the cluster. The metadata in it is current, and the brokers' faults are at most
// maxPollAge old when it is called. It takes milliseconds unless a broker does not respond, and at most about ten
// seconds. It fails only if ctx ends.
func (m *Monitor) Check(ctx context.Context) (*health.Report, error) {
	controller := m.Quorum().Leader
	if controller == m.Store.Self() {
		return m.assess(ctx)
	}
	var known []health.Fault
	if controller != metadata.NoLeader {
		report, err := m.askController(ctx, controller)
		if err == nil {
			return report, nil
		}
		if errors.Is(err, errControllerReplaced) {
			return m.Check(ctx)
		}
		subject := health.Subject{Broker: int32(controller), Detail: describeCallError(m.Store.Self(), err)}
		known = append(known, health.Fault{Kind: health.ControllerUnreachable, Subject: subject})
	}
	own, err := m.assess(ctx, known...)
	if err != nil {
		return nil, err
	}
	return cmp.Or(m.relay(ctx, own.Brokers), own), nil
}

// electionCheckInterval is how often a pending request to the controller checks whether another has been elected.
const electionCheckInterval = 100 * time.Millisecond

var errControllerReplaced = errors.New("another controller has been elected")

// askController is like forward, but fails with errControllerReplaced as soon as a controller that hangs has a successor.
func (m *Monitor) askController(ctx context.Context, controller metadata.BrokerID) (*health.Report, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(electionCheckInterval):
			}
			if leader := m.Quorum().Leader; leader != controller && leader != metadata.NoLeader {
				cancel(errControllerReplaced)
			}
		}
	}()
	report, err := m.forward(ctx, controller, false)
	if err != nil && errors.Is(context.Cause(ctx), errControllerReplaced) {
		return nil, errControllerReplaced
	}
	return report, err
}

// forward requests the controller's report from the controller or, with relay, through another broker.
func (m *Monitor) forward(ctx context.Context, to metadata.BrokerID, relay bool) (*health.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	resp, err := m.Nodes.Call(ctx, to, &protocol.DescribeHealthRequest{Relay: relay})
	if errors.Is(err, protocol.ErrUnsupportedVersion) {
		return m.forwardToPreviousRelease(ctx, to, relay)
	}
	if err != nil {
		return nil, err
	}
	return health.DecodeReport(&resp.Message.(*protocol.DescribeHealthResponse).Report), nil
}

// relay returns the controller's report if one of the brokers can obtain it, and otherwise nil. This broker may be the
// only one that is cut off from the controller, and must then not claim that the cluster has none.
func (m *Monitor) relay(ctx context.Context, brokers []int32) *health.Report {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	peers := slices.DeleteFunc(slices.Clone(brokers), func(id int32) bool { return metadata.BrokerID(id) == m.Store.Self() })
	reports := make(chan *health.Report, len(peers))
	for _, id := range peers {
		go func() {
			report, _ := m.forward(ctx, metadata.BrokerID(id), true) // the caller has a report of its own
			reports <- report
		}()
	}
	for range peers {
		if report := <-reports; report != nil {
			return report
		}
	}
	return nil
}

func (m *Monitor) handleForwardedCheck(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	report, err := m.checkForPeer(ctx, request.(*protocol.DescribeHealthRequest).Relay)
	if err != nil {
		return nil, err
	}
	return &protocol.DescribeHealthResponse{Report: report.Encode()}, nil
}

// checkForPeer returns the controller's report. Without relay, only the controller itself does.
func (m *Monitor) checkForPeer(ctx context.Context, relay bool) (*health.Report, error) {
	switch quorum := m.Quorum(); {
	case quorum.IsLeader:
		return m.assess(ctx)
	case quorum.Leader != metadata.NoLeader && relay:
		return m.forward(ctx, quorum.Leader, false)
	}
	return nil, protocol.ErrNotController
}

// assess assesses the cluster as this broker sees it, with the given additional faults.
func (m *Monitor) assess(ctx context.Context, known ...health.Fault) (*health.Report, error) {
	img := m.Store.Image().Visible() // The status of the backup reports what keeps a hidden topic waiting.
	faults, err := m.pollBrokers(ctx, img)
	if err != nil {
		return nil, err
	}
	quorum := m.Quorum()
	state := &health.State{
		Controller: int32(quorum.Leader), ReportedBy: int32(m.Store.Self()), Voters: listVoters(&quorum),
		Partitions: listPartitions(img, m.Broker(img)), Faults: slices.Concat(known, faults),
	}
	if quorum.Leader == metadata.NoLeader || len(known) > 0 {
		state.MetadataAge = m.MetadataAge()
	}
	for b := range img.Brokers() {
		state.Brokers = append(state.Brokers, health.Broker{
			ID: int32(b.ID), Fenced: b.Fenced, Decommissioned: img.BrokerIntent(b.ID).Decommission,
			IsController: img.IsDedicatedController(b.ID),
		})
	}
	state.AwaitsPromotion = slices.ContainsFunc(quorum.Observers, func(o metadata.QuorumMember) bool {
		return quorum.AwaitsPromotion(img, o.Directory)
	})
	return health.Assess(state), nil
}

// listVoters returns the voters. Only the leader knows which of them lag.
func listVoters(q *metadata.Quorum) (voters []health.Voter) {
	for _, v := range q.Voters {
		isLagging := q.IsLeader && v.ID != q.Leader && time.Since(v.CaughtUp) > health.Patience
		voters = append(voters, health.Voter{ID: int32(v.ID), Lagging: isLagging})
	}
	return voters
}

// listPartitions yields the partitions of img. It reuses their slices.
func listPartitions(img *metadata.Image, broker config.Lookup) iter.Seq[health.Partition] {
	return func(yield func(health.Partition) bool) {
		var out health.Partition
		for t := range img.Topics() {
			overrides := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
			minISR := config.ConfiguredMinISR(config.Inherited{Overrides: overrides, Broker: broker})
			for _, p := range t.Partitions {
				out = health.Partition{
					PartitionID: health.PartitionID{Topic: t.Name, Partition: p.ID}, Leader: int32(p.Leader),
					Replicas: appendIDs(out.Replicas[:0], p.Replicas), ISR: appendIDs(out.ISR[:0], p.ISR),
					Adding: appendIDs(out.Adding[:0], p.Adding), MinISR: config.MinISR(minISR, p.EstablishedReplicas()),
				}
				if !yield(out) {
					return
				}
			}
		}
	}
}

func appendIDs(to []int32, ids []metadata.BrokerID) []int32 {
	for _, id := range ids {
		to = append(to, int32(id))
	}
	return to
}
