package balance

import "github.com/travisjeffery/jocko/internal/config"

// Kind identifies an operation.
type Kind string

// The kinds of operation.
const (
	// All selects everything that the controller is doing. It can only be described.
	All               Kind = "all"
	Decommission      Kind = "decommission"
	Maintenance       Kind = "maintenance"
	Rebalance         Kind = "rebalance"
	ReplicationFactor Kind = "replication-factor"
	Assignment        Kind = "assignment"
)

// Action is what a request does with an operation.
type Action string

// The actions. Start and Cancel are idempotent.
const (
	Start    Action = "start"
	Cancel   Action = "cancel"
	Describe Action = "describe"
)

// Operation is a request to the controller. It travels as one of four admin operations; see Request.
type Operation struct {
	Kind   Kind   `json:"kind"`
	Action Action `json:"action"`
	// DryRun returns the plan of a Start, or the moves that a Cancel would stop, and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`

	Broker            int32   `json:"broker"`                       // for Decommission and Maintenance
	Topic             string  `json:"topic,omitempty"`              // for ReplicationFactor and Assignment
	ReplicationFactor int16   `json:"replication_factor,omitempty"` // for ReplicationFactor; -1 is the cluster's default
	Partition         int32   `json:"partition"`                    // for Assignment
	Replicas          []int32 `json:"replicas,omitempty"`           // for Assignment

	// ShortenRetention and AllowFewerRacks consent to a plan that has these effects.
	ShortenRetention bool `json:"shorten_retention,omitempty"`
	AllowFewerRacks  bool `json:"allow_fewer_racks,omitempty"`
	// Unpin lets this Rebalance, and later ones, move the partitions that were assigned explicitly.
	Unpin bool `json:"unpin,omitempty"`
}

// IsChange reports whether the operation may change the metadata.
func (o *Operation) IsChange() bool { return o.Action != Describe && !o.DryRun }

// State is the progress of an operation.
type State string

// The states.
const (
	StatePlanned  State = "planned" // the result of a dry run
	StateRunning  State = "running"
	StatePaused   State = "paused"  // no move starts for now; see Status.Paused
	StateBlocked  State = "blocked" // the operation stays active, but only blocked moves remain
	StateDone     State = "done"
	StateCanceled State = "canceled"
)

// MaxListed limits each list in a Status.
const MaxListed = 10_000

// Status is the controller's response to an Operation. The moves are those of that operation.
type Status struct {
	State State `json:"state"`
	// Paused says why no move starts, or is empty.
	Paused string `json:"paused,omitempty"`
	// RunningMoves, PendingMoves and BlockedMoves are totals, which may exceed the lengths of the lists.
	RunningMoves int   `json:"running_moves"`
	PendingMoves int   `json:"pending_moves"`
	BlockedMoves int   `json:"blocked_moves"`
	Bytes        int64 `json:"remaining_bytes"`
	// EstimateMs is the time that the busiest broker needs for its copies at the rate limit.
	EstimateMs int64     `json:"estimate_ms"`
	Moves      []Move    `json:"moves"` // running moves first
	Blocked    []Blocked `json:"blocked"`
	Losses     []Loss    `json:"retention_losses"`
	// DeletedBytes is Plan.DeletedBytes.
	DeletedBytes int64 `json:"deleted_bytes"`

	// The remaining fields describe the cluster.
	Automatic       bool    `json:"automatic"` // the effective auto.balance.enable
	Rate            int64   `json:"rate"`      // reassignment.throttled.rate, in bytes per second
	Decommissioning []int32 `json:"decommissioning"`
	Maintenance     []int32 `json:"maintenance"`
	Pinned          int     `json:"pinned_partitions"`
}

// DescribeLosses summarizes the effect on retention in one line.
func (s *Status) DescribeLosses() string {
	text := describeLosses(s.Losses)
	if s.DeletedBytes > 0 {
		text += "; about " + config.HumanBytes(s.DeletedBytes) + " of existing records would be deleted at once"
	}
	return text
}
