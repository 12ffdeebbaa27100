package chaos

import "flag"

// Sizes of the campaigns of this package and of restart; 0 runs the short form that belongs to
// go test ./... alone.
var (
	KillsFlag  = flag.Int("faults.kills", 0, "kills of TestKillCampaign, and brokers that TestClusterPowerLossCampaign takes the power from")
	StatesFlag = flag.Int("faults.states", 0, "crash states of TestPowerLossCampaign, and damaged files of TestClusterDamageCampaign")
	CallsFlag  = flag.Int("faults.calls", 0,
		"calls of each kind that TestFailedCallCampaign and TestClusterFailedCallCampaign fail")
	cyclesFlag    = flag.Int("faults.cycles", 0, "fill and free cycles of TestFullDiskCampaign")
	inputFlag     = flag.Duration("faults.input", 0, "time TestMutantCampaign sends mutants")
	RestartsFlag  = flag.Int("faults.restarts", 0, "restarts of TestRestartCampaign")
	failoversFlag = flag.Int("faults.failovers", 0,
		"controllers that TestFailover kills, and departures of each kind of TestManyPartitions")
	partitionsFlag = flag.Int("faults.partitions", 0, "partitions of TestManyPartitions and TestIsolation")
	waysFlag       = flag.String("faults.ways", "", "how brokers leave in TestManyPartitions: kill, stop or pause; default: in all ways")
	idleFlag       = flag.Duration("faults.idle", 0, "time that TestIdleCluster watches brokers")
	busyFlag       = flag.Duration("faults.busy", 0, "time that TestBusyCluster watches brokers")
	timesFlag      = flag.Int("faults.times", 4, "how many times what the machine can do TestBusyCluster gives it to do")
	ClustersFlag   = flag.Int("faults.clusters", 0, "seeds of TestClusterCampaign")
	QuorumFlag     = flag.Int("faults.quorum", 0, "faults of TestQuorumCampaign")
	FencingsFlag   = flag.Int("faults.fencings", 0, "brokers that TestFencing loses in each way, and TestPause pauses")
	historiesFlag  = flag.Duration("faults.histories", 0, "time that TestHistories disturbs clusters, three minutes each")
	nodesFlag      = flag.Int("faults.nodes", 3, "brokers of a cluster of TestHistories")
	quietFlag      = flag.Bool("faults.quiet", false, "TestHistories has no faults, and four times as much to do as there are processors")
	SeedFlag       = flag.Uint64("faults.seed", 1, "first seed of a campaign")
	jockoFlag      = flag.String("faults.jocko", "",
		"the jocko binary to kill; this test binary if empty")

	transfersFlag = flag.Int64("faults.transfers", 0,
		"records TestExactlyOnceCampaign consumes, transforms and produces")
	rebalanceFlag = flag.Int("faults.rebalances", 0, "rebalances of TestGroupsCampaign")
	holesFlag     = flag.Bool("faults.holes", false,
		"late EndTxn and TxnOffsetCommit with transactions version 1 too: duplicates must be found")
	PeerFlag = flag.String("faults.peer", "",
		"address of a running broker to test instead, as a control")
	BounceFlag = flag.String("faults.bounce", "",
		"command that kills the control with kill -9 and starts it again")
)
