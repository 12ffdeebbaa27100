// Package upload copies the logs of a broker's partitions into the bucket, for the online backup and for tiered storage. It runs on
// every broker. Read docs/internals/backup-and-tiering.md first: it defines the terms chain, position, round, turn and pin.
//
//   - The Uploader schedules a chainWriter for each partition that the broker leads, and responds to the controller's rounds.
//   - A chainWriter copies one log into a chain of objects. For a tiered partition, it also enforces retention.
//   - The committer has the controller commit the changes of tiered partitions.
//   - The repairer uploads records again that the bucket has lost, also on a follower, and serves `jocko backup accept-loss`.
//
// Package checkpoint has the controller's side of a round, and package remotelog reads evicted records.
//
// Invariants:
//
//   - No produce request, election or startup waits for the bucket.
//   - The chain of a tiered partition is never replaced.
//   - Every committed position is one history of its partition, and all of its objects were written before the commit.
package upload
