// Package replica manages this broker's partition replicas: their roles, appends and reads, the high watermark, and
// the requests that wait for it.
//
// The main types are Partition and Replicas, the set of partitions (Kafka's ReplicaManager). The invariant is that a
// record is acknowledged as committed, or exposed to consumers, only below the high watermark of the epoch in which
// it was appended, and that the high watermark never decreases under one leader.
//
// A write with acks=all enters in append.go and waits in commit.go, until lead.go advances the high watermark past it. Unless the
// topic has write caching, a replica counts toward the high watermark only what it has flushed.
//
// A partition has one role at a time. The metadata determines the target role, a worker for the partition's log
// directory reconciles it (see queue), and only setRoleLocked changes it:
//
//	opening   -> leader, follower  the log is open
//	opening   -> uncreated         the log cannot be created, as on a full disk; retried on demand
//	opening   -> lost              the log is missing and may be in an unavailable directory
//	leader   <-> follower          new leader epoch
//	leader    -> leader            new leader epoch on the same broker
//	leader, follower -> failed     the log or its disk failed
//	any       -> deleted           the topic was deleted or renamed, or the replica reassigned (final)
//	any       -> stopped           the broker is shutting down (final)
//
// All states other than leader and follower are reasons of the offline role. A role holds the state of a single
// leader epoch, so a new epoch creates a new role even if the leader is unchanged:
//
//	leader    epoch start offset, follower progress, pending appends
//	follower  leader ID, truncation in progress
//	offline   reason
//
// The Partition holds the state that outlives roles: the log and its high watermark, the latest epoch (which never
// decreases), the final high watermark of recently led epochs, and the watches.
//
// When a leadership ends, appends below the high watermark succeed and all others fail with NOT_LEADER_OR_FOLLOWER,
// even if the result is read later. When a leadership begins, its epoch starts at the log end offset and no
// follower's position is known. A follower role ends only when no truncation is in progress.
package replica
