package checkpoint

import (
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Options configures New. All fields are required.
type Options struct {
	Buckets *access.Buckets
	Store   *metadata.Store
	Config  func(*metadata.Image) *config.Broker

	Nodes      rpc.Caller
	Controller remotemeta.Committer
	// ActiveController returns the ID of the active controller's node, or a negative ID if there is none.
	ActiveController func() metadata.BrokerID

	// Planning is restore.Options.Planning. The collector holds this lock while it deletes checkpoints, so that it cannot expire one that
	// a restore has just chosen.
	Planning *semaphore.Weighted
	// IsBrokerMisconfigured reports whether a wrong setting keeps this node from uploading.
	IsBrokerMisconfigured func() bool

	// NewNonce returns a random positive number.
	NewNonce func() int64
	// Now reads the wall clock.
	Now func() time.Time
	// Uptime returns for how long this node has been running, or 0 while it is starting.
	Uptime func() time.Duration
	Logger *slog.Logger
}

func (o *Options) isController() bool { return o.ActiveController() == o.Store.Self() }

func (o *Options) interval() time.Duration {
	return config.BackupIntervalMs.In(o.Config(o.Store.Image()))
}

func (o *Options) retention() time.Duration {
	return config.BackupRetentionMs.In(o.Config(o.Store.Image()))
}

// hasOwnConfigs reports whether a record, which may be nil, has this node's backup.interval.ms and backup.retention.ms.
func (o *Options) hasOwnConfigs(b *protocol.BackupRecord) bool {
	return b != nil && b.IntervalMs == o.interval().Milliseconds() && b.RetentionMs == o.retention().Milliseconds()
}

// keptRetention returns for how long the collector keeps checkpoints. A higher config applies even before a round has committed it.
func (o *Options) keptRetention() time.Duration {
	return max(o.retention(), time.Duration(findKeptMs(o.Store.Image().Backup(), o.Now()))*time.Millisecond)
}

// maxHiddenAge returns for how long deleted records wait for the backup. A very short backup.retention.ms still leaves time for an outage.
func (o *Options) maxHiddenAge() time.Duration { return max(o.keptRetention(), 24*time.Hour) }

// isIncluded reports whether checkpoints have a topic.
func (o *Options) isIncluded(img *metadata.Image, t *metadata.Topic) bool {
	overrides := config.Map(img.Config(remotemeta.TopicResource(t.Name)))
	switch {
	case metadata.IsInternal(t.Name): // A checkpoint has the group offsets itself, and no other state of the coordinators.
		return false
	case img.IsRestoring(t.ID): // A later restore would find this partial topic, instead of the complete one in earlier checkpoints.
		return false
	case t.IsHidden(): // A deleted topic gets a final checkpoint instead.
		return false
	case img.HasTier(t.ID): // The collector keeps only the objects of the topics that checkpoints have.
		return true
	case t.Name == registry.Topic: // Any other topic may need the schemas, so the brokers' default does not exclude them.
		return config.BackupEnable.In(overrides)
	}
	return config.BackupEnable.In(config.Inherited{Overrides: overrides, Broker: o.Config(img)})
}
