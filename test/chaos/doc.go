// Package chaos breaks whole brokers and looks at what is left. Only tests import it.
//
// It has brokers to break: Broker runs in this process on any vfs.FS, Process in one of its own,
// Target is either that or a broker that runs already. It has clients that remember what they did:
// Client, Load, DiskWorkload, Transformers, GroupMember. It has what goes wrong: Proxy with
// RequestFaults, FailingCall, kills, power cuts by vfs.Mem. And it has histories, which judge what
// a broker serves: RecordHistory, TransactionHistory, GroupHistory.
//
// The campaigns are the tests of this package and of package restart: docs/faults.md lists them.
//
// The main type is RecordHistory. Its invariant: Check finds nothing only if every acknowledged
// record is served at its offset, to the byte.
package chaos
