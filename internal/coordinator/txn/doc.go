// Package txn implements the transaction coordinator, which tracks each transactional ID's producer, the partitions
// in its transaction, and the transaction's outcome. It runs as a state machine on the runtime in package
// coordinator, backed by __transaction_state.
//
// The main type is Coordinator, which routes each request to the StateMachine of the ID's shard. Invariants: once an
// outcome is committed to the log, it is applied in all the transaction's partitions before the next transaction
// begins, and only the latest producer ID and epoch can decide the outcome.
package txn
