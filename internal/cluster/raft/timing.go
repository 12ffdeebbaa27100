package raft

import (
	"time"

	hraft "github.com/hashicorp/raft"
)

// Timing trades failover speed against overhead. None of it delays a sole voter. Zero fields take the defaults in
// their comments.
type Timing struct {
	// HeartbeatInterval is how often the leader sends a heartbeat to each follower: 300 ms.
	HeartbeatInterval time.Duration
	// HeartbeatTimeout is how long a follower waits without contact before it campaigns: 1 s. It covers a hung or
	// unreachable leader. A dead process is replaced immediately (Node.ReportDead), so the timeout can be generous.
	HeartbeatTimeout time.Duration
	// Stagger is the delay between the campaigns of successive voters: 120 ms. HeartbeatInterval is not a multiple
	// of it, so two voters do not collide if only one received the last heartbeat.
	Stagger time.Duration
	// Election is how long a candidate waits for votes before retrying, randomized up to twice that: 1 s. A second
	// round is rare. The timer does not run while a ballot is in progress (election.go).
	Election time.Duration
	// Lease is how long a leader keeps its role without contact from a majority: 950 ms. It is less than
	// HeartbeatTimeout, so that the old leader steps down before a new one is elected.
	Lease time.Duration
	// Commit is the interval, randomized up to twice that, at which Raft resends the commit index: 1 s. It only
	// covers lost messages, because link.broadcastCommit sends it immediately.
	Commit time.Duration
	// StallTimeout is how long a leader's write or entry application may take before it steps down: 4 s, because on
	// slow disks an election costs far more than one slow write. It backs off after slow operations
	// (stopwatch.exceeds).
	StallTimeout time.Duration
}

func (t *Timing) setDefaults() {
	setDefault(&t.HeartbeatInterval, 300*time.Millisecond)
	setDefault(&t.HeartbeatTimeout, time.Second)
	setDefault(&t.Stagger, 120*time.Millisecond)
	setDefault(&t.Election, time.Second)
	setDefault(&t.Lease, 950*time.Millisecond)
	setDefault(&t.Commit, time.Second)
	setDefault(&t.StallTimeout, 4*time.Second)
}

func (t *Timing) configure(c *hraft.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout = t.HeartbeatTimeout, t.Election
	c.LeaderLeaseTimeout, c.CommitTimeout = t.Lease, t.Commit
}

// leaderTimeout is Raft's heartbeat timeout on the leader. Raft sends its own heartbeat after a tenth to a fifth of
// it, so only if none was sent within HeartbeatInterval.
func (t *Timing) leaderTimeout() time.Duration {
	return max(12*t.HeartbeatInterval, t.HeartbeatTimeout)
}

// setHeartbeatTimeout reloads Raft's timeouts if they differ.
func (t *Timing) setHeartbeatTimeout(r *hraft.Raft, heartbeat time.Duration) {
	election := max(t.Election, heartbeat)
	if c := r.ReloadableConfig(); c.HeartbeatTimeout != heartbeat || c.ElectionTimeout != election {
		c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
		reload(r, c)
	}
}

// forceHeartbeatTick makes a leader send heartbeats, and a follower check its heartbeat timeout, immediately. Raft
// does both when its timeout is shortened.
func forceHeartbeatTick(r *hraft.Raft) {
	c := r.ReloadableConfig()
	c.HeartbeatTimeout--
	reload(r, c)
	c.HeartbeatTimeout++
	reload(r, c)
}

func reload(r *hraft.Raft, c hraft.ReloadableConfig) {
	if err := r.ReloadConfig(c); err != nil {
		panic("BUG: " + err.Error())
	}
}
