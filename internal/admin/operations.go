package admin

// The limits that several operations share.
const (
	noArrays     = "the request has no arrays"
	smallResults = "each entry has a small result, so the size of the request bounds the cost"
	byController = "the controller limits the size of the request"
)

// Operations returns the admin operations in key order. A row has an operation's handler, its permissions, its limit and, for a
// change, its auditing. The request quota applies to all of them.
func Operations() []Operation {
	describe, alter := requires(toDescribeCluster), requires(toAlterCluster)
	return []Operation{
		query((*Service).describeHealth, describe.checks("names the denied clients only of authorized topics", toDescribeTopic), noArrays),
		query((*Service).describeHistory,
			Access{}.checks("whichever is the subject; the ranks list only authorized resources",
				toDescribeCluster, toDescribeTopic, toDescribeGroup),
			noArrays).computedLocally(),
		query((*Service).describeTiers, Access{}.checks("lists only authorized topics", toDescribeTopic), smallResults).computedLocally(),
		change((*Service).queryRegistry, Access{}.checks("the registry checks the ACLs of each subject's topic"),
			"the registry limits the request", auditedInHandler),
		query((*Service).listClients,
			Access{}.checks("lists only authorized topics and, without the permission on the cluster, only their clients",
				toDescribeCluster, toDescribeTopic),
			"the table of clients has fixed bounds").computedLocally(),

		query((*Service).describeBalancing, describe, byController),
		query((*Service).previewBalancing, describe, byController),
		change((*Service).startBalancing, alter, byController, (*Service).logBalancingStarted),
		change((*Service).cancelBalancing, alter, byController, (*Service).logBalancingCanceled),

		change((*Service).salvageReplica, alter, noArrays, auditedInHandler),
		change((*Service).removeQuarantined, alter, noArrays, auditedInHandler),

		query((*Service).describeMirrors, describe, noArrays),
		change((*Service).createMirror, alter, byController, (*Service).logMirrorCreated),
		change((*Service).alterMirror, alter, byController, (*Service).logMirrorAltered),
		change((*Service).pauseMirror, alter, byController, (*Service).logMirrorPaused),
		change((*Service).resumeMirror, alter, byController, (*Service).logMirrorResumed),
		change((*Service).promoteMirror, alter, byController, (*Service).logMirrorPromoted),
		change((*Service).dismissMirrorIncidents, alter, byController, (*Service).logIncidentsDismissed),
		change((*Service).deleteMirror, alter, byController, (*Service).logMirrorDeleted),

		query((*Service).describeBackup, describe, smallResults),
		query((*Service).listBackup, describe.checks("lists only authorized topics", toDescribeTopic), noArrays),
		change((*Service).checkpointBackup, alter, noArrays, (*Service).logCheckpoint),
		change((*Service).resetBackup, alter, noArrays, (*Service).logReset),
		change((*Service).expireBackup, alter, noArrays, (*Service).logExpiry),
		change((*Service).restoreTopics,
			alter.checks("DELETE on the cluster or on the topic is needed only to replace a topic", toDeleteInCluster, toDeleteTopic),
			byController, (*Service).logRestore),
		change((*Service).cancelRestore, alter, byController, (*Service).logCancellation),
		change((*Service).acceptTierLoss, alter, byController, (*Service).logAcceptedLoss),
		change((*Service).abandonTopics, alter, byController, (*Service).logAbandonment),
	}
}
