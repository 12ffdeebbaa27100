package protocol

// The values of AlterReplicaLogDirsRequestRepair.Action, a Jocko extension.
const (
	RepairRemoveQuarantined int8 = 1
	RepairSalvage           int8 = 2
)
