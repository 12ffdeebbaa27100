package raft

import (
	"time"

	hraft "github.com/hashicorp/raft"
)

// Timing is how fast a cluster finds another leader, and what that costs. A lone voter waits for
// none of it. Fields left zero have the default in their comment.
type Timing struct {
	// Beat is how often the leader sends a heartbeat to each follower: 300 ms.
	Beat time.Duration
	// Heartbeat is for how long a follower hears nothing before it asks for votes: 1 s. That is for a leader
	// whose machine hangs, or can't be reached. One whose process is gone is replaced at once (Node.Gone), so
	// one that is only slow can be given time.
	Heartbeat time.Duration
	// Turn is how much later than the voter before it a follower asks for votes: 120 ms. Beat is no
	// multiple of it, so two voters don't ask together if only one of them got the last heartbeat.
	Turn time.Duration
	// Election is for how long, at least, a candidate waits for votes before it asks again, at most
	// twice as long: 1 s. A second round is rare. It does not run while a ballot is in progress (election.go).
	Election time.Duration
	// Lease is how long a leader leads without hearing from a majority: 950 ms. It is less than
	// Heartbeat, so that the old leader has stepped down when the next one is elected.
	Lease time.Duration
	// Commit is how often, at least half as often, the leader looks whether a follower knows what is
	// committed: 1 s. It tells each follower at once (link.tell), and this is for what got lost.
	Commit time.Duration
	// Stuck is for how long a leader's write, or what it does with a committed entry, may take
	// before another has to lead: 4 s, because on slow disks an election costs far more than one slow write.
	// It backs off after slow operations (stopwatch.exceeds).
	Stuck time.Duration
}

func (t *Timing) setDefaults() {
	setDefault(&t.Beat, 300*time.Millisecond)
	setDefault(&t.Heartbeat, time.Second)
	setDefault(&t.Turn, 120*time.Millisecond)
	setDefault(&t.Election, time.Second)
	setDefault(&t.Lease, 950*time.Millisecond)
	setDefault(&t.Commit, time.Second)
	setDefault(&t.Stuck, 4*time.Second)
}

func (t *Timing) configure(c *hraft.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout = t.Heartbeat, t.Election
	c.LeaderLeaseTimeout, c.CommitTimeout = t.Lease, t.Commit
}

// leading is the time-out that Raft has on a leader. By itself that sends a heartbeat after a tenth to a
// fifth of it: only if none was sent for longer than Beat.
func (t *Timing) leading() time.Duration { return max(12*t.Beat, t.Heartbeat) }

// set gives Raft another time-out for heartbeats, if it is another one.
func (t *Timing) set(r *hraft.Raft, heartbeat time.Duration) {
	election := max(t.Election, heartbeat)
	if c := r.ReloadableConfig(); c.HeartbeatTimeout != heartbeat || c.ElectionTimeout != election {
		c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
		reload(r, c)
	}
}

// lookNow has a leader send heartbeats now, and a follower look now for how long its leader has been
// silent. Raft does so when it is told that its time-out got shorter.
func lookNow(r *hraft.Raft) {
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
