// Package group implements the group coordinator: classic groups, consumer groups (KIP-848) and committed offsets.
// It runs as a state machine on the runtime in package coordinator, backed by __consumer_offsets.
//
// The main type is Coordinator, which routes each request to the StateMachine of the group's shard. Invariants: no
// two members of a group own the same partition in one epoch, and an acknowledged offset commit is never lost.
package group
