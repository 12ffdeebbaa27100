// Package balance plans partition reassignments. It performs no I/O: [Decide] turns a [Cluster] into a [Plan], and a
// [Scheduler] selects the moves of that plan that run at a time.
//
// A plan pursues these goals, in order of priority:
//
//	requested  explicit assignments, decommissioning, and requested or internal replication factors
//	automatic  dead brokers, the default replication factor, racks, disks, replica counts, leader counts
//
// Invariants: a reassignment in progress counts as finished; an automatic goal moves a pinned partition only off a dead
// broker, and shortens retention only with consent; the plan that follows an applied plan is empty.
//
// The package also defines [Operation] and [Status], which the CLI and the controller exchange.
package balance

import (
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// Cluster is the planner's input. Decide does not modify it.
type Cluster struct {
	// Brokers lists the brokers. One that appears only in a replica list is Unavailable.
	Brokers []Broker
	Topics  []Topic

	// Rebalance enables the goals for the default replication factor, racks, disks and replica counts.
	Rebalance bool
	// BalanceLeaders enables the goal for leader counts.
	BalanceLeaders bool
	// ShortenRetention lets the automatic goals shorten retention.
	ShortenRetention bool
	// RecentlyChanged reports whether a rollout may be under way. The goals for racks and disks then wait if the racks,
	// or the brokers' numbers of disks, differ.
	RecentlyChanged bool
	// Scheduler, if not nil, excludes the destinations on which a partition would stall.
	Scheduler *Scheduler
}

// BrokerState determines whether a broker gains, keeps or loses replicas.
type BrokerState int8

// The broker states.
const (
	Available       BrokerState = iota
	Unavailable                 // keeps its replicas and gains none: down, cordoned or in maintenance
	Decommissioning             // loses its replicas on request
	Dead                        // loses its replicas because it has been down for too long
)

// Broker is a broker and its disks. Sizes are in bytes, summed over the disks, and 0 if they are unknown.
type Broker struct {
	ID    int32
	Rack  string
	State BrokerState
	// Capacity is the size of the logs at the disk ceiling, and CopyLimit the size up to which new replicas are copied.
	Capacity, CopyLimit int64
	// Disks lists the disks that accept new replicas if the broker has several. A replica must fit on one of them.
	Disks []Disk
	// Budget is the size that retention.percent refers to.
	Budget int64
	// Full reports whether the broker rejects writes. Nothing fits on it, but it can lose replicas.
	Full bool
	// DeletesEarly reports whether the broker deletes records to stay below Capacity.
	DeletesEarly bool
	// ShortenRetention lets a Decommissioning broker's replicas displace records on their new brokers.
	ShortenRetention bool
}

// Disk is one file system of a broker. Sizes are in bytes.
type Disk struct {
	CopyLimit int64
	Available int64 // below CopyLimit, once the running copies have finished
}

// Topic is a topic with its goals and retention configs.
type Topic struct {
	Name string
	// ReplicationFactor is the requested number of replicas, or 0.
	ReplicationFactor int
	// DefaultReplicationFactor is the replication factor to grow to as brokers become available, or 0. It is a requested goal if
	// Internal is set, and otherwise an automatic one.
	DefaultReplicationFactor int
	// AlwaysGrows enables that automatic goal even without Cluster.Rebalance.
	AlwaysGrows bool
	Internal    bool
	// ShortenRetention lets the topic's requested moves displace records on their new brokers.
	ShortenRetention bool
	// HasOwnThrottle reports whether the topic lists throttled replicas (KIP-73), for which other rate limits apply.
	HasOwnThrottle bool

	Policy     retention.Topic
	Rules      retention.Rules
	MaxAge     time.Duration // retention.ms; negative if unlimited
	MaxBytes   int64         // retention.bytes; negative if unlimited
	Partitions []Partition   // indexed by partition ID
}

// Partition is a partition's placement and size.
type Partition struct {
	// Replicas is in preference order. While Moving is set, it is the target of the reassignment.
	Replicas []int32
	ISR      []int32
	Leader   int32 // -1 if there is none
	Moving   bool
	Pinned   bool // assigned explicitly
	// Requested is the replica list that an operator requests now, or nil.
	Requested []int32
	Bytes     int64   // size of one replica
	Rate      float64 // bytes written per second, on average since the oldest record
	WriteRate float64 // bytes written per second now
}

// Reason is the goal that a move serves.
type Reason string

// The reasons.
const (
	ReasonAssignment        Reason = "assignment"
	ReasonDecommission      Reason = "decommission"
	ReasonMaintenance       Reason = "maintenance"
	ReasonReplicationFactor Reason = "replication factor"
	ReasonDeadBroker        Reason = "dead broker"
	ReasonRacks             Reason = "racks"
	ReasonDiskUsage         Reason = "disk usage"
	ReasonReplicaCount      Reason = "replica count"
	ReasonLeaderCount       Reason = "leader count"
	// ReasonRebalance stands for any automatic goal once a move has started.
	ReasonRebalance Reason = "rebalance"
)

// Plan is the planner's result.
type Plan struct {
	Moves   []Move // at most one per partition, in order of priority
	Blocked []Blocked
	// Losses lists the topics whose retention the moves shorten.
	Losses []Loss
	// DeletedBytes estimates the records that brokers must delete to make space for their new replicas.
	DeletedBytes int64
}

// Move changes a partition's replica list. If it only reorders the list, it changes the preferred leader.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Reason    Reason  `json:"reason"` // the highest-priority goal that it serves
	// Bytes is the amount still to copy, summed over the new replicas.
	Bytes int64 `json:"bytes"`
	// Urgent reports whether the move replaces or drops a failed replica, or replicates an internal topic, and so also
	// starts in a degraded cluster.
	Urgent bool `json:"-"`
	// FewerRacks reports whether To spans fewer racks than From although it is no shorter.
	FewerRacks bool `json:"-"`
	// Sequential reports whether a new replica goes to a broker that must receive one at a time, in the plan's order, for
	// all of them to fit on its disks.
	Sequential bool `json:"-"`
	// Source is the leader, which sends the copies, or -1. The next two fields are those of Partition and Topic.
	Source         int32   `json:"-"`
	WriteRate      float64 `json:"-"`
	HasOwnThrottle bool    `json:"-"`

	// The controller sets the remaining fields. Problem says why a running move makes no progress, and Waiting reports
	// whether it waits for a broker or for space, and so uses no bandwidth.
	Running bool   `json:"running"`
	Problem string `json:"problem,omitempty"`
	Waiting bool   `json:"-"`
	// Copies lists the new replicas of a running move that are not in sync. If Unmeasured is set, their rates and
	// WriteRate are unknown.
	Copies     []Copy `json:"-"`
	Unmeasured bool   `json:"-"`
	// Explicit reports whether an operator chose the replicas of a running move, which is then never reverted.
	Explicit bool `json:"-"`
}

// Blocked is a goal that cannot be met.
type Blocked struct {
	Topic     string `json:"topic"`     // empty if the goal concerns a whole broker or the cluster
	Partition int32  `json:"partition"` // -1 if Topic is empty
	Broker    int32  `json:"broker"`    // the broker that should lose or gain replicas, or -1
	Reason    Reason `json:"reason"`
	Cause     string `json:"cause"`
	// Pinned reports whether pinned partitions are among the causes.
	Pinned bool `json:"pinned,omitempty"`
}

// Loss is a reduction of the time for which a topic's records are retained, at the current write rates.
type Loss struct {
	Topic    string `json:"topic"`
	Broker   int32  `json:"broker"` // whose disks limit the topic
	BeforeMs int64  `json:"before_ms"`
	AfterMs  int64  `json:"after_ms"`
}
