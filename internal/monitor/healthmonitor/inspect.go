package healthmonitor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

const (
	// catchUpTimeout is how long a broker may take to reach the metadata of the one that asks.
	catchUpTimeout = time.Second
	// maxInspections bounds the inspections in progress. One blocks if it needs the lock of a write whose disk has
	// stalled but has not been detected yet, so there must be enough for the polls until then.
	maxInspections = 64
	// lossNotice is how long a loss is reported that nothing can undo.
	lossNotice = 24 * time.Hour
)

func (m *Monitor) handleDescribeFaults(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	if !m.Serving() {
		return nil, protocol.ErrBrokerNotAvailable
	}
	stale := m.checkMetadata(ctx, uint64(request.(*protocol.DescribeFaultsRequest).MetadataOffset))
	faults, err := rpc.RunDetached(ctx, m.inspections, m.inspect)
	if err != nil {
		return nil, err
	}
	return health.EncodeFaults(append(faults, stale...)), nil
}

// checkMetadata waits until this broker has applied an index of the metadata log, and returns a fault if it does not,
// or knows that its metadata is outdated.
func (m *Monitor) checkMetadata(ctx context.Context, index uint64) []health.Fault {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	var detail string
	switch {
	case m.Store.WaitApplied(ctx, index) != nil:
		detail = fmt.Sprintf("it has applied entry %d of the metadata log, which has reached %d", m.Store.Applied(), index)
	case m.Outdated():
		detail = "the cluster continues without it"
	default:
		return nil
	}
	return []health.Fault{{Kind: health.MetadataStale, Subject: health.Subject{Broker: int32(m.Store.Self()), Detail: detail}}}
}

// An inspection collects the faults that only this broker knows.
type inspection struct {
	*Monitor
	self   int32
	faults []health.Fault
	// dirFaults holds the fault of each log directory that has one, and offlineDir that of any offline one. The replicas
	// are added to them.
	dirFaults  map[*commitlog.DirHealth]*health.Fault
	offlineDir *health.Fault
	isolated   []health.PartitionID
	slow       map[metadata.BrokerID][]health.PartitionID // by follower
}

// inspect returns this broker's faults. It does no I/O, and takes no lock of a disk that is known to have stalled.
func (m *Monitor) inspect() []health.Fault {
	in := &inspection{
		Monitor: m, self: int32(m.Store.Self()), dirFaults: make(map[*commitlog.DirHealth]*health.Fault),
		slow: make(map[metadata.BrokerID][]health.PartitionID),
	}
	dirs := m.Dirs.Statuses()
	for i := range dirs {
		in.inspectDir(&dirs[i])
	}
	if slices.ContainsFunc(dirs, func(d commitlog.DirStatus) bool { return d.Health.LackedDescriptors(health.Patience) }) {
		subject := health.Subject{Broker: in.self, Detail: "it has reached its limit on open files"}
		in.faults = append(in.faults, health.Fault{Kind: health.OutOfDescriptors, Subject: subject})
	}
	m.Replicas.All(func(p *replica.Partition) bool {
		if !p.IsHidden() {
			in.inspectReplica(p)
		}
		return true
	})
	in.inspectCoordinators()
	in.faults = append(in.faults, m.ServiceFaults()...)
	for i := range dirs {
		if f := in.dirFaults[dirs[i].Health]; f != nil {
			in.faults = append(in.faults, *f)
		}
	}
	if len(in.isolated) > 0 {
		subject := health.Subject{Broker: in.self, Detail: "it has lost contact with the controller and with followers"}
		in.faults = append(in.faults, health.Fault{Kind: health.LeaderIsolated, Subject: subject, Replicas: in.isolated})
	}
	for _, id := range slices.Sorted(maps.Keys(in.slow)) {
		detail := fmt.Sprintf("broker %d has been waiting for it for more than %s", in.self, config.HumanDuration(health.Patience))
		subject := health.Subject{Broker: int32(id), Detail: detail}
		in.faults = append(in.faults, health.Fault{Kind: health.ReplicaSlow, Subject: subject, Replicas: in.slow[id]})
	}
	return in.faults
}

func (in *inspection) inspectDir(d *commitlog.DirStatus) {
	f := &health.Fault{Subject: health.Subject{Broker: in.self, Dir: d.Path}}
	disk := in.findDiskStatus(d.Path)
	switch {
	case d.Err != nil:
		f.Kind = health.DirOffline
		f.Detail = d.Err.Error()
		in.offlineDir = f
	case d.Health.Stall() != 0:
		f.Kind = health.DirStalled
		f.Detail = "these operations do not return: " + d.Health.Stall().String()
	case d.Health.HasSlowFlushes():
		f.Kind = health.DirSlow
		f.Detail = "it takes over a second to sync one block, so its replicas leave the ISR where enough others remain"
	case d.Full || disk.RejectingExempt:
		f.Kind = health.DiskFull
		f.Detail = disk.DescribeCause()
	case disk.Throttle > 0 && disk.Cause != retention.NewestRecords: // early deletion catches up with those by itself
		f.Kind = health.DiskThrottled
		f.Detail = disk.DescribeCause()
	default:
		in.inspectCommitWaits(d)
		return
	}
	in.dirFaults[d.Health] = f
}

// Flushes dominate if they are at least half of the recent waits for commits, unless they are quick or few.
const (
	minDominantFlush      = 3 * time.Millisecond // on average
	minDominantFlushCount = 20
	minDominantFlushTotal = time.Second
)

// inspectCommitWaits adds a notice if producers mostly wait for the flushes of a log directory.
func (in *inspection) inspectCommitWaits(d *commitlog.DirStatus) {
	for _, role := range []commitlog.WaitingRole{commitlog.AsLeader, commitlog.AsFollower} {
		_, waits := d.Health.CommitWaits(role)
		if waits.Count < minDominantFlushCount || waits.Flush < minDominantFlushTotal {
			continue
		}
		if flush := waits.Flush / time.Duration(waits.Count); flush >= minDominantFlush && waits.Flush >= waits.Total/2 {
			detail := fmt.Sprintf("in the last minute, this disk took %v on average to flush a write of a %v", flush.Round(100*time.Microsecond), role)
			subject := health.Subject{Broker: in.self, Dir: d.Path, Detail: detail}
			in.faults = append(in.faults, health.Fault{Kind: health.FlushesDominate, Subject: subject})
			return
		}
	}
}

// findDiskStatus returns the disk monitor's last status of a log directory's disk, which is empty if there is none.
func (in *inspection) findDiskStatus(dir string) *retention.DiskStatus {
	disks := in.Disks.Report().Disks
	for i := range disks {
		if slices.Contains(disks[i].Dirs, dir) {
			return &disks[i].Status
		}
	}
	return new(retention.DiskStatus)
}

func (in *inspection) inspectReplica(p *replica.Partition) {
	id := health.PartitionID{Topic: p.Topic, Partition: p.Index}
	log := p.Log()
	dirFault := in.dirFaults[log.Health()]
	if dirFault != nil && (dirFault.Kind == health.DirOffline || dirFault.Kind == health.DirStalled || dirFault.Kind == health.DirSlow) {
		dirFault.Replicas = append(dirFault.Replicas, id)
		return
	}
	if log.Health().Stall() != 0 { // since inspectDir; the next inspection reports it
		return
	}
	d := p.Diagnose(health.Patience)
	if d.Isolated {
		in.isolated = append(in.isolated, id)
	}
	for _, follower := range d.SlowFollowers {
		in.slow[follower] = append(in.slow[follower], id)
	}
	switch {
	case d.Unavailable == "":
	case log == nil && in.offlineDir != nil:
		in.offlineDir.Replicas = append(in.offlineDir.Replicas, id)
	default:
		in.addReplicaFault(health.ReplicaUnavailable, id, log, d.Unavailable)
	}
	if log == nil || p.Removed() {
		return
	}
	in.inspectCorruption(id, log)
	// A leader accepts the writes of a topic that can be shortened, even if the disk rejects those of others.
	if dirFault != nil && (dirFault.Kind != health.DiskFull || log.Space().RejectsWrites()) {
		dirFault.Replicas = append(dirFault.Replicas, id)
	}
}

func (in *inspection) inspectCorruption(id health.PartitionID, log *commitlog.Log) {
	if lost := log.LostPrefix(); lost != nil && time.Since(lost.Time) < lossNotice {
		in.addReplicaFault(health.RecordsLost, id, log, fmt.Sprintf("no replica had offsets %d-%d", lost.From, lost.To-1))
	}
	err := log.Corruption()
	if err == nil {
		return
	}
	status := in.Repairs.Status(log)
	kind := health.ReplicaRepairing
	switch {
	case status.Lost:
		kind = health.ReplicaCorrupt
	case status.Stuck:
		kind = health.RepairStuck
	}
	detail := protocol.Detail(err)
	if status.Detail != "" {
		detail += "; " + status.Detail
	}
	in.addReplicaFault(kind, id, log, detail)
}

func (in *inspection) inspectCoordinators() {
	for _, topic := range slices.Sorted(maps.Keys(in.Coordinators)) {
		for _, o := range in.Coordinators[topic].Outages() {
			elapsed := time.Since(o.Since)
			if elapsed <= health.Patience && o.Err == nil {
				continue
			}
			if p, err := in.Replicas.ByName(topic, o.Index); err == nil && p.Offline() { // inspectReplica reports the cause
				continue
			}
			detail := "it has been loading for " + config.HumanDuration(elapsed)
			if o.Err != nil {
				detail = "loading fails: " + protocol.Detail(o.Err)
			}
			in.addReplicaFault(health.CoordinatorFailed, health.PartitionID{Topic: topic, Partition: o.Index}, nil, detail)
		}
	}
}

// addReplicaFault adds a fault of one replica. log may be nil.
func (in *inspection) addReplicaFault(kind health.Kind, id health.PartitionID, log *commitlog.Log, detail string) {
	subject := health.Subject{Broker: in.self, Partition: &id, Detail: detail}
	if log != nil {
		subject.Dir = log.Dir()
	}
	in.faults = append(in.faults, health.Fault{Kind: kind, Subject: subject})
}
