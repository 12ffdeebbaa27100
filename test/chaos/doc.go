// Package chaos injects faults into complete brokers and validates the outcome. Only tests import it.
//
//   - Brokers: Broker runs in-process on any vfs.FS, Process runs in a subprocess, and Target is a Process or an
//     external broker.
//   - Workloads: Client, Load, DiskWorkload, Transformers and GroupMember.
//   - Faults: Proxy with RequestFaults, FailingCall, kills, and power loss through vfs.Mem.
//   - Checkers: RecordHistory, TransactionHistory and GroupHistory.
//
// The campaigns are the tests of this package and of package restart.
//
// The main type is RecordHistory. Its Check method passes only if every acknowledged record is served unchanged at
// its offset.
package chaos
