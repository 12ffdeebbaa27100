// Package coordinator is the coordinator runtime. It runs a replicated state machine on each partition of an
// internal topic.
//
// The main type is Shard, a goroutine that owns the StateMachine built from one partition's records. An operation
// returns records, which are replayed into the state machine and appended to the log. Its response is delivered once
// the high watermark has passed them.
//
// Invariant: the state equals the replayed log plus soft state that may be lost. A failed append is therefore not
// rolled back; the state machine is discarded and reloaded from the log.
package coordinator
