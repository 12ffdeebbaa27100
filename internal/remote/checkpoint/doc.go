// Package checkpoint writes the checkpoints of the online backup, and deletes what has expired. It acts only on the active controller's
// node. Read docs/internals/backup-and-tiering.md first: it defines the terms checkpoint, round and cut, and has a worked example.
//
//   - The Checkpointer runs a round in each interval, and final rounds for the deleted topics, which it then removes. It also reports
//     the backup's status, and serves `jocko backup checkpoint`, `reset`, `expire` and `abandon`.
//   - A round takes a cut, has the leaders upload up to that cut, commits their positions, and writes a checkpoint.
//   - A cut has the positions of all partitions and groups at one moment.
//   - The collector deletes expired checkpoints, and the objects that no remaining checkpoint needs. It also finds the objects that are
//     missing, and reads a sample back to find those that are corrupt or archived.
//
// Package upload has the leaders' side of a round, and package archive defines what a checkpoint contains.
//
// Invariants:
//
//   - A checkpoint has nothing that happened after its time. Its topics are from one moment, except those that it marks as inexact.
//   - A deleted topic is removed, and a trim is released, only after a checkpoint has the records, unless a disk or an operator insists.
//   - A checkpoint is claimed in the metadata log before it is written.
//   - Only the collector deletes from the bucket, and it deletes nothing that a retained or future checkpoint needs, except a corrupt
//     object whose records a replica has.
package checkpoint
