// Package commitlog stores partitions on disk in Apache Kafka's file formats.
//
// Log is one partition replica. It holds a list of segments with their indexes and appends to the last one. It also
// tracks leader epochs, producer and transaction state, and the offsets that bound the log. Dirs is the set of log
// directories. It loads, recovers, creates, flushes, moves and deletes logs, and enforces retention.
//
// Invariants. Offsets increase strictly from batch to batch. Bytes below the log end offset are never overwritten:
// truncation seals the affected segment and starts a new one. Everything below the recovery point is durable,
// including indexes, so recovery after an unclean shutdown scans only the rest. Every file is validated before use.
// An invalid file is rebuilt from the batches if possible.
//
// Corruption. Recovery, reads (checked.go) and the background scan (scrub.go) find it, and corruption.go records it. A hole is a
// range of offsets without valid batches. A repair (repair.go) fills it with batches that package partition/repair fetches from
// other brokers, and a salvage (salvage.go) gives it up.
//
// Errors. A storage error wraps KAFKA_STORAGE_ERROR. It means that the log was deleted, that its log directory is
// offline, or that a file operation failed. A failed file operation takes the whole log directory offline, because its
// state on disk is then unknown. The exceptions are a full disk, a lack of file descriptors, and a file that a read
// finds missing. An offline log returns the error that took it offline; see Log.Err.
//
// Log holds the state and the public methods. Operations with state or locks of their own are separate types:
//   - flushOp, truncation, replacement, cleanJob and move modify its files
//   - logLoader and recovery load it
//   - appender writes to its end
//   - readOp and view read it
//
// Locks. Log.flushMu is acquired before Log.mu. Log.flushMu is held during truncation and background file changes.
// Log.mu guards the in-memory state; it is held during an append's write, a truncation of the last segment and the
// last copy of a move, but never during an fsync. Functions named ...Locked require Log.mu, or the mutex of their own
// type. Functions named ...FlushLocked require Log.flushMu.
// Callers may hold their own lock, such as the partition's. Callbacks are invoked with no lock held.
package commitlog
