// Package remote runs a node's part of the online backup, of tiered storage and of restores, all of which use one bucket. Its Storage only
// assembles the packages below, and combines their status. docs/internals/backup-and-tiering.md defines the terms and explains the design.
//
// These packages do the work:
//
//   - upload copies the logs of a broker's partitions into the bucket.
//   - checkpoint records one moment of the cluster in the bucket, and deletes what has expired.
//   - restore brings topics back from a checkpoint.
//   - remotelog reads the evicted records of tiered partitions for consumers.
//
// These packages define the bucket, and need no cluster:
//
//   - bucket stores objects in S3 or in a directory.
//   - archive defines the objects and the checkpoints, and the rules for chains and for garbage.
//
// Packages upload, checkpoint and restore share these packages:
//
//   - access decides which buckets a node may open, and whether the cluster may write to its backup.
//   - remotemeta reads and commits what the metadata log records about the bucket.
//   - transfer limits the concurrency and the rate of uploads and downloads.
//   - failure decides when to retry, and when an error needs an operator.
//
// The tests of this package run whole clusters, and cover all of the packages together.
package remote
