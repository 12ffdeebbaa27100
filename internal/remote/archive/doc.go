// Package archive defines what the online backup and tiered storage keep in a bucket, and the rules that need no cluster.
//
// An Object holds consecutive record batches of one partition. Each object names the previous one, so the objects form a
// Chain. A Checkpoint records a position in the chain of every partition, together with the cluster's settings. Progress is
// the state machine with which the controller commits those positions, and SelectGarbage decides which objects may be
// deleted.
//
// docs/internals/backup-and-tiering.md explains the design, and docs/internals/format/bucket.md specifies the bytes.
package archive
