package health

import (
	"slices"
	"time"
)

// Kind classifies a fault. The values are stable across versions, and a later version may add others.
type Kind string

// The kinds. See docs/reference/health.md.
const (
	NoController          Kind = "no-controller"
	ControllerUnreachable Kind = "controller-unreachable" // the reporting broker knows one, which does not respond
	ControllerDown        Kind = "controller-down"        // a dedicated controller
	BrokerDown            Kind = "broker-down"
	BrokerUnresponsive    Kind = "broker-unresponsive" // it is not fenced, and did not report in time
	QuorumFragile         Kind = "quorum-fragile"
	MetadataStale         Kind = "metadata-stale" // a broker does not apply the metadata log
	DirOffline            Kind = "log-dir-offline"
	DirStalled            Kind = "log-dir-stalled"
	DirSlow               Kind = "log-dir-slow" // its flushes complete, but hold up replication
	OutOfDescriptors      Kind = "out-of-file-descriptors"
	TierUploadFailing     Kind = "tier-upload-failing" // so tiered topics fill the disks
	DiskFull              Kind = "disk-full"
	ReplicaUnavailable    Kind = "replica-unavailable"  // its log is missing or cannot be opened
	ReplicaCorrupt        Kind = "replica-corrupt"      // and no copy has some of the records
	RepairStuck           Kind = "replica-repair-stuck" // a corrupt replica waits for a broker or for space
	ReplicaRepairing      Kind = "replica-repairing"
	TierUnreadable        Kind = "tier-unreadable"         // an object is missing or corrupt, or the bucket fails a consumer
	CoordinatorFailed     Kind = "coordinator-unavailable" // it cannot load its state, or takes long
	InternalTopicMissing  Kind = "internal-topic-missing"  // a coordinator is needed, and its topic cannot be created
	SchemasTopicInvalid   Kind = "schemas-topic-invalid"   // the schema registry rejects changes, because _schemas could lose them
	CertificateExpired    Kind = "certificate-expired"
	ConnectionLimit       Kind = "connection-limit"
	OAuthKeysStale        Kind = "oauth-keys-stale"
	KeytabUnusable        Kind = "keytab-unusable"
	LeaderIsolated        Kind = "leader-isolated" // it reaches neither the controller nor its followers
	DiskThrottled         Kind = "disk-throttled"
	ReplicaSlow           Kind = "replica-slow"    // a follower in the ISR holds up commits
	ReplicaLagging        Kind = "replica-lagging" // a follower is outside the ISR, for no other known reason
	NoEligibleLeader      Kind = "no-eligible-leader"
	ClientLimit           Kind = "client-limit"         // a limit keeps rejecting or delaying a client
	LoginFailing          Kind = "login-failing"        // a client keeps failing to log in
	AccessDenied          Kind = "access-denied"        // the ACLs keep denying a client
	DeadLettersBlocked    Kind = "dead-letters-blocked" // so a share group's delivery will stop
	RetentionHeld         Kind = "retention-held"       // until an operator ends it, so the disks fill up
	ClockAhead            Kind = "clock-ahead"          // of the other nodes' clocks
	MirrorSourceDown      Kind = "mirror-source-unavailable"
	MirrorLoginExpiring   Kind = "mirror-login-expiring" // its token or ticket is still valid, but cannot be renewed
	MirrorIncomplete      Kind = "mirror-incomplete"     // a topic, a partition, offsets or ACLs are not copied
	MirrorLagging         Kind = "mirror-lagging"
	BackupFailing         Kind = "backup-failing" // it is outdated, or cannot continue without an operator
	RestoreFailing        Kind = "restore-failing"
	DeclaredNotApplied    Kind = "declared-resources-not-applied"
	DeclaredDiffers       Kind = "declared-resources-differ"
	MirrorPaused          Kind = "mirror-paused"
	MirrorSkipped         Kind = "mirror-skipped-records" // the source deleted them before they were copied
	ClockUnconfirmed      Kind = "clock-unconfirmed"      // it has jumped ahead, or the broker was stopped for long
	FlushesDominate       Kind = "flushes-dominate"       // producers spend most of their time waiting for a slow disk
	RecordsLost           Kind = "records-lost"           // the oldest files of a log were deleted, and no replica had their records
)

// Patience is how long a replica may take to open or to replicate a write, and a coordinator to load, before that is a
// fault. It is also how far a voter may be behind the leader of the metadata log. Elections and restarts cause shorter
// delays, which clients retry.
const Patience = 5 * time.Second

// A Fault is one thing that is wrong.
type Fault struct {
	Kind Kind
	Subject
	// Replicas lists the replicas on Subject.Broker that a fault of a log directory or of replication affects. A fault
	// with a Subject.Partition affects that replica, and a fault of a whole broker affects all.
	Replicas []PartitionID
}

// A kindRule says what the faults of a kind mean.
type kindRule struct {
	kind   Kind
	status Status // without symptoms; Healthy for a notice, which needs no action
	// wholeBroker is set if a fault affects all replicas of its broker.
	wholeBroker bool
	// asLeader and inISR are the conditions of a partition whose leader, or another member of whose ISR, has the fault.
	asLeader, inISR Condition
	// one and many summarize one and several faults. %s stands for their brokers.
	one, many string
}

// kindRules is in causal order: a fault may be the consequence of an earlier kind, but not of a later one.
var kindRules = []kindRule{
	{kind: NoController, status: Critical, one: "the cluster has no controller"},
	{kind: ControllerUnreachable, status: Unknown, one: "the controller, %s, does not respond"},
	{kind: ControllerDown, status: Degraded, wholeBroker: true, one: "%s is down", many: "%s are down"},
	{
		kind: BrokerDown, status: Degraded, wholeBroker: true, asLeader: Offline, inISR: Unwritable,
		one: "%s is down", many: "%s are down",
	},
	{
		kind: BrokerUnresponsive, status: Unknown, wholeBroker: true, asLeader: Unexamined, inISR: Unexamined,
		one: "%s does not respond", many: "%s do not respond",
	},
	{kind: QuorumFragile, status: Degraded, one: "the metadata quorum tolerates fewer failures than usual"},
	{
		kind: MetadataStale, status: Unknown, wholeBroker: true, asLeader: Unexamined,
		one: "%s has outdated metadata", many: "%s have outdated metadata",
	},
	{
		kind: DirOffline, status: Critical, asLeader: Offline, inISR: UnderReplicated,
		one: "a log directory of %s is offline", many: "log directories of %s are offline",
	},
	{
		kind: DirStalled, status: Degraded, asLeader: Unwritable, inISR: UnderReplicated,
		one: "a disk of %s has stalled", many: "disks of %s have stalled",
	},
	{kind: DirSlow, status: Degraded, one: "a disk of %s is very slow", many: "disks of %s are very slow"},
	{
		kind: OutOfDescriptors, status: Critical, wholeBroker: true, asLeader: Unwritable, inISR: UnderReplicated,
		one: "%s cannot open files", many: "%s cannot open files",
	},
	{kind: TierUploadFailing, status: Degraded, one: "%s cannot upload to tiered storage", many: "%s cannot upload to tiered storage"},
	{kind: DiskFull, status: Critical, asLeader: Unwritable, one: "a disk of %s is full", many: "disks of %s are full"},
	{
		kind: ReplicaUnavailable, status: Degraded, asLeader: Offline, inISR: UnderReplicated,
		one: "a replica on %s has no usable log", many: "replicas on %s have no usable log",
	},
	{
		kind: ReplicaCorrupt, status: Critical, asLeader: Unreadable, inISR: UnderReplicated,
		one:  "a replica on %s is corrupt, and no other copy can repair it",
		many: "replicas on %s are corrupt, and no other copy can repair them",
	},
	{
		kind: RepairStuck, status: Critical, asLeader: Unreadable, inISR: UnderReplicated,
		one: "a corrupt replica on %s cannot be repaired yet", many: "corrupt replicas on %s cannot be repaired yet",
	},
	{
		kind: ReplicaRepairing, status: Degraded, asLeader: Unreadable, inISR: UnderReplicated,
		one: "a corrupt replica on %s is being repaired", many: "corrupt replicas on %s are being repaired",
	},
	{kind: TierUnreadable, status: Critical, one: "%s cannot read from tiered storage", many: "%s cannot read from tiered storage"},
	{
		kind: CoordinatorFailed, status: Critical, asLeader: Offline,
		one: "a coordinator on %s has not loaded its state", many: "coordinators on %s have not loaded their state",
	},
	{
		kind: InternalTopicMissing, status: Critical,
		one: "%s cannot create the topic of a coordinator", many: "%s cannot create the topics of coordinators",
	},
	{
		kind: SchemasTopicInvalid, status: Critical,
		one: "the schema registry of %s cannot use _schemas", many: "the schema registries of %s cannot use _schemas",
	},
	{
		kind: CertificateExpired, status: Critical, wholeBroker: true, asLeader: Unwritable,
		one: "a TLS certificate of %s has expired", many: "TLS certificates of %s have expired",
	},
	{
		kind: ConnectionLimit, status: Critical,
		one: "%s is at its connection limit, and accepts no new client", many: "%s are at their connection limits, and accept no new client",
	},
	{
		kind: OAuthKeysStale, status: Degraded,
		one: "%s cannot download the OAuth provider's keys", many: "%s cannot download the OAuth provider's keys",
	},
	{
		kind: KeytabUnusable, status: Degraded,
		one: "%s cannot use its Kerberos keytab, and would fail to restart", many: "%s cannot use their Kerberos keytabs, and would fail to restart",
	},
	{
		kind: LeaderIsolated, status: Critical, asLeader: Unwritable,
		one: "%s cannot confirm that it leads its partitions", many: "%s cannot confirm that they lead their partitions",
	},
	{
		kind: DiskThrottled, status: Degraded,
		one:  "a disk of %s is nearly full, so producers are throttled",
		many: "disks of %s are nearly full, so producers are throttled",
	},
	{
		kind: ReplicaSlow, status: Degraded, inISR: Unwritable,
		one: "%s is too slow to replicate writes", many: "%s are too slow to replicate writes",
	},
	{kind: ReplicaLagging, status: Degraded, one: "%s has not caught up", many: "%s have not caught up"},
	{kind: NoEligibleLeader, status: Critical, one: "no live replica is known to have all committed records"},
	{kind: ClientLimit, status: Degraded, one: "clients keep reaching a limit of %s", many: "clients keep reaching limits of %s"},
	{kind: LoginFailing, status: Degraded, one: "a client keeps failing to log in to %s", many: "clients keep failing to log in to %s"},
	{kind: AccessDenied, status: Degraded, one: "a client keeps being denied by %s", many: "clients keep being denied by %s"},
	{
		kind: DeadLettersBlocked, status: Degraded,
		one: "%s cannot write the dead letters of a share group", many: "%s cannot write the dead letters of share groups",
	},
	{kind: RetentionHeld, status: Degraded, one: "retention is suspended, so no old records are deleted"},
	{kind: ClockAhead, status: Degraded, one: "the clock of %s is ahead", many: "the clocks of %s are ahead"},
	{kind: MirrorSourceDown, status: Degraded, one: "%s cannot use the source of a mirror", many: "%s cannot use the source of a mirror"},
	{kind: MirrorLoginExpiring, status: Degraded, one: "%s cannot renew the login of a mirror", many: "%s cannot renew the login of a mirror"},
	{kind: MirrorIncomplete, status: Degraded, one: "a mirror does not copy everything"},
	{kind: MirrorLagging, status: Degraded, one: "a mirror is behind its source, and is not catching up"},
	{kind: BackupFailing, status: Degraded, one: "the backup is failing"},
	{kind: RestoreFailing, status: Degraded, one: "a restore cannot continue"},
	{kind: DeclaredNotApplied, status: Degraded, one: "%s cannot apply a declared resource", many: "%s cannot apply declared resources"},
	{kind: DeclaredDiffers, status: Healthy, one: "the cluster differs from its declared resources"},
	{kind: MirrorPaused, status: Healthy, one: "a mirror is paused"},
	{kind: MirrorSkipped, status: Healthy, one: "the source of a mirror deleted records before they were copied"},
	{
		kind: ClockUnconfirmed, status: Healthy,
		one:  "retention on %s is delayed, because its clock has skipped ahead",
		many: "retention on %s is delayed, because their clocks have skipped ahead",
	},
	{
		kind: FlushesDominate, status: Healthy,
		one: "producers mostly wait for a disk of %s", many: "producers mostly wait for disks of %s",
	},
	{kind: RecordsLost, status: Healthy, one: "old records are lost, because their files on %s were deleted"},
}

// Kinds returns all kinds, in causal order.
func Kinds() (kinds []Kind) {
	for i := range kindRules {
		kinds = append(kinds, kindRules[i].kind)
	}
	return kinds
}

// rank returns the position of a kind in kindRules, or their number for the kind of a later version.
func (k Kind) rank() int {
	if i := slices.IndexFunc(kindRules, func(r kindRule) bool { return r.kind == k }); i >= 0 {
		return i
	}
	return len(kindRules)
}

// rule returns the rule of a kind. The effects of a later version's kind are unknown.
func (k Kind) rule() kindRule {
	if i := k.rank(); i < len(kindRules) {
		return kindRules[i]
	}
	return kindRule{
		kind: k, status: Unknown, asLeader: Unexamined, inISR: Unexamined,
		one: "a fault that this version does not know was reported by %s",
	}
}
