package restore

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Options configures New. All fields are required.
type Options struct {
	Buckets  *access.Buckets
	Store    *metadata.Store
	Config   func(*metadata.Image) *config.Broker
	Replicas *replica.Replicas
	// HasProducers reports whether producers are writing to this broker, in which case downloads are paced.
	HasProducers func() bool

	Nodes      rpc.Caller
	Controller Controller
	// ActiveController returns the ID of the active controller's node, or a negative ID if there is none.
	ActiveController func() metadata.BrokerID
	// CreateOffsetsTopic creates __consumer_offsets and waits until it is in the local image.
	CreateOffsetsTopic func(context.Context) error

	Backup Backup
	// Planning is a lock that keeps the collector from expiring a checkpoint that a restore has just chosen. A request holds the lock
	// until its restore is in the metadata.
	Planning *semaphore.Weighted

	NewID func() protocol.UUID
	// Now reads the wall clock.
	Now    func() time.Time
	Logger *slog.Logger
	// Changes is the log of administrative changes. It receives each ACL and each topic that a restore brings back.
	Changes *slog.Logger
}

// Controller is what a restore needs of this node's controller.Controller.
type Controller interface {
	remotemeta.Committer
	DecideTopicCopy(img *metadata.Image, name string, partitions, replicas int, configs config.Map) (metadata.TopicID, []metadata.Record, error)
}

// Backup is what a restore needs of this cluster's own backup. checkpoint.Checkpointer implements and documents the methods.
type Backup interface {
	DecideDeletion(*metadata.Image, *metadata.Topic) *protocol.HiddenTopicRecord
	NoteRestore()
	CheckOffset(context.Context, remotemeta.PartitionID, int64) error
}
