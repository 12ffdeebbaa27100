// Package restore brings topics back from the online backup, with their offsets, their groups' offsets and their settings. It serves
// `jocko backup restore`. Read the section "Restore" of docs/internals/backup-and-tiering.md first, which has the state diagram.
//
// The Restorer is the entry point. A restore has three steps:
//
//  1. On the active controller's node, a plan chooses the checkpoint, checks the whole request, and commits a RestoreRecord for each topic.
//  2. On each leader, the downloader runs a loader for each partition, which appends the backup's records to the log.
//  3. On the active controller's node, the releaser stores the group offsets, and shows the topic to clients. With --replace, it deletes
//     the existing topic in the same step.
//
// Invariants:
//
//   - A plan with a blocker changes nothing.
//   - A restore that fails or is canceled leaves the topic that it was to replace as it is.
//   - A restore never changes the objects that it reads, and only appends to a log that never had a record.
//   - The metadata and the logs have all progress, so a restore continues after a restart or an election.
//   - Clients see a topic only after its records and its group offsets are stored.
package restore
