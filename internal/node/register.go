package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// registerTimeout bounds the first write to the metadata log.
const registerTimeout = 30 * time.Second

// errUpdatingDirs marks a storage error as this node's own. One of the controller's ends with its leadership.
var errUpdatingDirs = errors.New("updating the log directories")

// register registers this process as the broker and waits until the local image has it. The first registration
// also sets the cluster ID, which is written to the log dirs only once the metadata log has it.
func (n *Node) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	if err := n.stampDirs(); err != nil {
		return fmt.Errorf("%w: %w", errUpdatingDirs, err)
	}
	b, err := n.registration()
	if err != nil {
		return err
	}
	clusterID := n.store.Image().ClusterID()
	if clusterID == "" {
		if clusterID, _ = n.dirs.Identity(); clusterID == "" {
			clusterID = n.newClusterID()
		}
	}
	n.previousEpoch = n.epoch
	if n.epoch == 0 { // first registration of this run
		n.previousEpoch, _ = n.dirs.CleanShutdown()
	}
	last := previousState(n.dirs, n.store)
	last.Epoch = n.previousEpoch
	if len(last.LaterEpochs) > 0 {
		n.env.Logger.Error("metadata is older than the partition logs (restored from a backup); bumping all leader epochs", "partitions", len(last.LaterEpochs))
	}
	epoch, err := n.controllerClient.RegisterBroker(ctx, clusterID, b, last)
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
	if err := n.dirs.SetIdentity(n.store.Image().ClusterID(), int32(b.ID)); err != nil {
		return fmt.Errorf("%w: %w", errUpdatingDirs, err)
	}
	return nil
}

// retryStartupStep retries step while it fails because there is no working controller or the metadata is stale.
// On a standalone node (p is nil) it tries once.
func (p *peers) retryStartupStep(ctx context.Context, step func(context.Context) error) error {
	if p == nil {
		return step(ctx)
	}
	logged := false
	err := rpc.Retry(ctx, func() (retry bool, err error) {
		err = step(ctx)
		code, _ := errors.AsType[protocol.Error](err)
		retry = code.Retriable() && !errors.Is(err, errUpdatingDirs) || code == protocol.ErrStaleBrokerEpoch ||
			errors.Is(err, context.DeadlineExceeded)
		if retry && !logged && ctx.Err() == nil {
			logged = true
			p.n.env.Logger.Warn("startup waiting for controller", "error", err)
		}
		return retry, err
	})
	return cmp.Or(context.Cause(ctx), err)
}

// awaitBootstrapBrokers keeps clients out of a new cluster until it has enough brokers for the default replication
// factor. Otherwise the first topic would permanently have fewer replicas. A bootstrap node may have died, so the
// wait ends after two session timeouts.
func (p *peers) awaitBootstrapBrokers(ctx context.Context) {
	if p.n.epoch > int64(p.conf.Expect) { // bootstrap nodes get the first broker epochs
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
		p.n.env.Logger.Warn("bootstrap node missing; new topics may get fewer replicas", "wanted", wanted)
	}
}

// registration returns this broker's registration record.
func (n *Node) registration() (b metadata.Broker, err error) {
	b = metadata.Broker{ID: n.store.Self(), Incarnation: n.incarnation, Dirs: n.registeredDirs()}
	if rack := config.BrokerRack.In(n.static); rack != "" {
		b.Rack = &rack
	}
	if config.DeletesEarly(n.static) {
		b.Features = []metadata.SupportedFeature{{Name: metadata.EarlyDeletionFeature}}
	}
	b.Features = append(b.Features, n.describeProtections()...)
	b.Listeners, err = n.advertised()
	return b, err
}

// diskSpace returns the broker's last known disk space. It performs no I/O.
func diskSpace(n *Node) controller.Space {
	report := n.disks.Report()
	s := controller.Space{LogBytes: report.Budget, DiskID: report.DiskID}
	for _, d := range n.dirs.Statuses() {
		if d.Err != nil || d.ID == (protocol.UUID{}) {
			continue
		}
		stalled := d.Health.IsImpaired()
		if stalled {
			s.Stalled = append(s.Stalled, d.ID)
		}
		if stalled || d.Full || report.ShouldMoveLeaders(d.Path) {
			s.Full = append(s.Full, d.ID)
		}
	}
	return s
}

// stampDirs compares the log dirs with the broker's previous registration, and then records this process in them. It
// does nothing after its first success.
func (n *Node) stampDirs() error {
	if n.incarnation != (protocol.UUID{}) {
		return nil
	}
	stamp := commitlog.Stamp{PreviousEpoch: -1, Incarnation: n.newID()}
	if last := n.store.Image().Broker(n.store.Self()); last != nil {
		stamp.PreviousEpoch = last.Epoch
		if err := n.compareDirs(last); err != nil {
			return err
		}
	}
	n.dirs.Stamp(stamp)
	n.incarnation = stamp.Incarnation
	return nil
}

// compareDirs logs one error if replicas are in log dirs that are missing, and gives new IDs to those that were rolled back.
func (n *Node) compareDirs(last *metadata.Broker) error {
	dirs := n.dirs.Statuses()
	isExplained := n.dirs.Online() < len(dirs) // an offline directory has its own error
	if replicas := countReplicasOutside(n.store.Image(), last.ID, n.registeredDirs()); replicas > 0 && !isExplained {
		var empty []string
		for _, d := range dirs {
			if d.Logs == 0 {
				empty = append(empty, d.Path)
			}
		}
		n.env.Logger.Error("previously registered log directory is missing", "replicas", replicas, "empty_dirs", strings.Join(empty, ","),
			"remedy", "if its disk is not mounted, mount it and restart; under systemd, list it in RequiresMountsFor=. Otherwise run: jocko doctor")
	}
	return n.dirs.ReplaceRolledBack(commitlog.Registration{
		Epoch: last.Epoch, Incarnation: last.Incarnation, Dirs: last.Dirs,
	})
}

// countReplicasOutside returns the number of a broker's replicas that are assigned to other log dirs than the given ones.
func countReplicasOutside(img *metadata.Image, broker metadata.BrokerID, dirs []protocol.UUID) (count int) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if dir, ok := p.DirOf(broker); ok && !metadata.ReservedDir(dir) && !slices.Contains(dirs, dir) {
				count++
			}
		}
	}
	return count
}

// registeredDirs returns the IDs of the online log dirs. The controller elects no replica that is assigned to another.
func (n *Node) registeredDirs() (ids []protocol.UUID) {
	for _, d := range n.dirs.Statuses() {
		if d.Err == nil {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// previousState collects the last producer ID in the logs, and the leader epochs that are ahead of the metadata.
// Leaders write only in epochs from the metadata, so a log is ahead only if the metadata was restored from an older
// backup.
func previousState(dirs *commitlog.Dirs, store *metadata.Store) controller.PreviousRun {
	b := controller.PreviousRun{LastProducerID: -1}
	for _, log := range dirs.Logs() {
		for _, p := range log.Producers() {
			if p.ID < record.MinMirroredProducerID {
				b.LastProducerID = max(b.LastProducerID, int64(p.ID))
			}
		}
		tp, epoch := log.TP(), log.LatestEpoch()
		t := store.Image().TopicByID(log.TopicID()) // loaded after the epoch, so at least as recent
		if t == nil || int(tp.Partition) >= len(t.Partitions) ||
			epoch <= t.Partitions[tp.Partition].LeaderEpoch {
			continue
		}
		b.LaterEpochs = append(b.LaterEpochs, controller.LaterEpoch{
			TopicId: t.ID, PartitionIndex: tp.Partition, LeaderEpoch: int32(epoch),
		})
	}
	return b
}

// newClusterID returns the ID for a cluster that this node initializes.
func (n *Node) newClusterID() string {
	if id := config.ClusterID.In(n.static); id != "" {
		return id
	}
	return n.newID().String()
}
