// Package group implements the group coordinator: classic, consumer (KIP-848), share (KIP-932) and streams (KIP-1071)
// groups, and committed offsets. It runs as a state machine on the runtime in package coordinator, backed by
// __consumer_offsets.
//
// The main type is Coordinator, which routes each request to the StateMachine of the group's shard. Invariants: no
// two members of a consumer group own the same partition, no two members of a streams group have the same active
// task, and an acknowledged offset commit is never lost.
package group
