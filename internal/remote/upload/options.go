package upload

import (
	"log/slog"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Options configures New. All fields are required.
type Options struct {
	Buckets  *access.Buckets
	Store    *metadata.Store
	Config   func(*metadata.Image) *config.Broker
	Replicas *replica.Replicas
	// Remote reads tiered partitions.
	Remote *remotelog.Reader
	// HasProducers reports whether producers are writing to this broker, in which case uploads are paced.
	HasProducers func() bool

	Nodes      rpc.Caller
	Controller remotemeta.Committer
	// ActiveController returns the ID of the active controller's node, or a negative ID if there is none.
	ActiveController func() metadata.BrokerID

	// NewNonce returns a random positive number.
	NewNonce func() int64
	// Now reads the wall clock.
	Now func() time.Time
	// ExpiryTime is the time by which the records of tiered topics expire.
	ExpiryTime timing.ExpiryTime
	Logger     *slog.Logger
}

func (o *Options) interval() time.Duration {
	return config.BackupIntervalMs.In(o.Config(o.Store.Image()))
}
