package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// registerTimeout bounds the first write to the metadata log.
const registerTimeout = 30 * time.Second

// register tells the cluster of this broker's new incarnation, and returns when that is in the
// image here. A cluster that begins gets its id with it, and only an id that the metadata log has
// goes into the log dirs.
func (n *Node) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	b, err := n.registration()
	if err != nil {
		return err
	}
	clusterID := n.store.Image().ClusterID()
	if clusterID == "" {
		if clusterID, _ = n.dirs.Identity(); clusterID == "" {
			clusterID = n.newID().String()
		}
	}
	if n.previous = n.epoch; n.epoch == 0 { // the first time in this run
		n.previous, _ = n.dirs.CleanShutdown()
	}
	last := before(n.dirs, n.store)
	last.Epoch = n.previous
	if len(last.Later) > 0 {
		n.env.Logger.Error("the metadata is older than the partitions: it was restored from an older "+
			"copy. All partitions go on in new leader epochs", "partitions", len(last.Later))
	}
	epoch, err := n.decisions.RegisterBroker(ctx, clusterID, b, last)
	if err != nil {
		return fmt.Errorf("registering the broker: %w", err)
	}
	n.epoch = epoch
	n.dirs.SetBrokerEpoch(epoch)
	err = n.images.await(ctx, func(img *metadata.Image) bool {
		registered := img.Broker(b.ID)
		return registered != nil && registered.Epoch >= epoch
	})
	if err != nil {
		return fmt.Errorf("waiting for the broker's registration: %w", err)
	}
	return n.dirs.SetIdentity(n.store.Image().ClusterID(), int32(b.ID))
}

// insist repeats a step of the start for as long as it fails for want of a controller, or because the metadata has
// moved on. A node that is alone (p is nil) has no other to wait for, and tries once.
func (p *peers) insist(ctx context.Context, step func(context.Context) error) error {
	if p == nil {
		return step(ctx)
	}
	logged := false
	err := rpc.Retry(ctx, func() (again bool, err error) {
		err = step(ctx)
		code, _ := errors.AsType[protocol.Error](err)
		again = code.Retriable() && code != protocol.ErrKafkaStorageError || code == protocol.ErrStaleBrokerEpoch ||
			errors.Is(err, context.DeadlineExceeded)
		if again && !logged && ctx.Err() == nil {
			logged = true
			p.n.env.Logger.Warn("the start waits for the controller", "error", err)
		}
		return again, err
	})
	return cmp.Or(context.Cause(ctx), err)
}

// awaitFounders keeps clients out of a new cluster until it has the brokers for a topic's default replicas. Otherwise
// the first topic would keep fewer for good. A founder may have died, so the wait ends after two sessions.
func (p *peers) awaitFounders(ctx context.Context) {
	if p.n.epoch > int64(p.conf.Expect) { // the founders have the first broker epochs
		return
	}
	_, session := config.BrokerSession(p.n.static)
	ctx, cancel := context.WithTimeout(ctx, 2*session)
	defer cancel()
	wanted := min(p.conf.Expect, config.ReplicationFactor(p.n.static, p.conf.Expect))
	err := p.n.images.await(ctx, func(img *metadata.Image) bool {
		serving := 0
		for b := range img.Brokers() {
			if !b.Fenced {
				serving++
			}
		}
		return serving >= wanted || img.TopicCount() > 0
	})
	if errors.Is(err, context.DeadlineExceeded) {
		p.n.env.Logger.Warn("a founder of the cluster is missing: new topics may get fewer replicas", "wanted", wanted)
	}
}

// registration is what the cluster is told of this broker.
func (n *Node) registration() (b metadata.Broker, err error) {
	b = metadata.Broker{ID: n.store.Self(), Incarnation: n.newID(), Dirs: n.registeredDirs()}
	if rack := config.BrokerRack.In(n.static); rack != "" {
		b.Rack = &rack
	}
	b.Listeners, err = n.advertised()
	return b, err
}

// spaceOf is what a broker has for logs, as far as it is known without asking a disk.
func spaceOf(n *Node) controller.Space {
	report := n.disks.Report()
	s := controller.Space{LogBytes: report.Budget, DiskID: report.DiskID}
	for _, d := range n.dirs.Rooms() {
		if d.Err != nil || d.ID == (protocol.UUID{}) {
			continue
		}
		stalled := d.Health.Stall() != 0
		if stalled {
			s.Stalled = append(s.Stalled, d.ID)
		}
		if stalled || d.Full || report.ThrottledByOtherFiles(d.Path) {
			s.Full = append(s.Full, d.ID)
		}
	}
	return s
}

// registeredDirs are the ids of the log dirs. One of earlier runs that isn't there stays registered
// while a partition has no log: it may hold it, and the partition isn't begun anew.
func (n *Node) registeredDirs() []protocol.UUID {
	var ids []protocol.UUID
	for _, d := range n.dirs.List() {
		if d.ID != (protocol.UUID{}) { // else it can't be read
			ids = append(ids, d.ID)
		}
	}
	image := n.store.Image()
	b := image.Broker(n.store.Self())
	if b == nil || n.hasAllLogs(image) {
		return ids
	}
	for _, id := range b.Dirs {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
			n.env.Logger.Error("a log dir of earlier runs is missing", "id", id)
		}
	}
	return ids
}

// hasAllLogs tells whether each partition of this broker has its log in the log dirs.
func (n *Node) hasAllLogs(image *metadata.Image) bool {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.HasReplica(n.store.Self()) && !n.hasLogOf(t, p.ID) {
				return false
			}
		}
	}
	return true
}

// hasLogOf tells whether a partition has its log. One that doesn't say whose it is counts.
func (n *Node) hasLogOf(t *metadata.Topic, partition int32) bool {
	log := n.dirs.Get(commitlog.TP{Topic: t.Name, Partition: partition})
	return log != nil && (log.TopicID() == t.ID || log.TopicID() == metadata.TopicID{})
}

// before is what the log dirs say of the time before a registration. Logs know later leader epochs than
// the metadata only if that was restored from an older copy: leaders write in no others than they have
// from the metadata.
func before(dirs *commitlog.Dirs, store *metadata.Store) controller.Before {
	b := controller.Before{LastProducerID: -1}
	for _, log := range dirs.Logs() {
		if known := log.Producers(); len(known) > 0 {
			b.LastProducerID = max(b.LastProducerID, int64(known[len(known)-1].ID))
		}
		tp, epoch := log.TP(), log.LatestEpoch()
		t := store.Image().TopicByID(log.TopicID()) // an image that is at least as new as the epoch
		if t == nil || int(tp.Partition) >= len(t.Partitions) ||
			epoch <= t.Partitions[tp.Partition].LeaderEpoch {
			continue
		}
		b.Later = append(b.Later, controller.LaterEpoch{
			TopicId: t.ID, PartitionIndex: tp.Partition, LeaderEpoch: int32(epoch),
		})
	}
	return b
}
