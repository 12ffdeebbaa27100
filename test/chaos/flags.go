package chaos

import "flag"

// Campaign sizes for this package and package restart. Zero selects the short form that make integration runs.
var (
	KillsFlag  = flag.Int("faults.kills", 0, "number of kills in TestKillCampaign and of power losses in TestClusterPowerLossCampaign")
	StatesFlag = flag.Int("faults.states", 0, "number of crash states in TestPowerLossCampaign and of corrupted files in TestClusterCorruptionCampaign")
	CallsFlag  = flag.Int("faults.calls", 0,
		"number of calls of each kind to fail in TestFailedCallCampaign and TestClusterFailedCallCampaign")
	cyclesFlag    = flag.Int("faults.cycles", 0, "fill and free cycles of TestFullDiskCampaign")
	inputFlag     = flag.Duration("faults.input", 0, "duration of TestMutantCampaign")
	RestartsFlag  = flag.Int("faults.restarts", 0, "restarts of TestRestartCampaign")
	failoversFlag = flag.Int("faults.failovers", 0,
		"number of controller kills in TestFailover and of departures of each kind in TestManyPartitions")
	partitionsFlag = flag.Int("faults.partitions", 0, "partitions of TestManyPartitions and TestIsolation")
	waysFlag       = flag.String("faults.ways", "", "how brokers leave in TestManyPartitions: kill, stop or pause (default all)")
	idleFlag       = flag.Duration("faults.idle", 0, "duration of TestIdleCluster")
	busyFlag       = flag.Duration("faults.busy", 0, "duration of TestBusyCluster")
	soakFlag       = flag.Duration("faults.soak", 0, "duration of TestSoak after its warm-up")
	timesFlag      = flag.Int("faults.times", 4, "load in TestBusyCluster, as a multiple of the machine's capacity")
	ClustersFlag   = flag.Int("faults.clusters", 0, "seeds of TestClusterCampaign")
	QuorumFlag     = flag.Int("faults.quorum", 0, "faults of TestQuorumCampaign")
	FencingsFlag   = flag.Int("faults.fencings", 0, "number of broker failures of each kind in TestFencing and of pauses in TestPause")
	BrokersFlag    = flag.Int("faults.brokers", 0, "brokers of the largest cluster in TestClusterSize")
	historiesFlag  = flag.Duration("faults.histories", 0, "total duration of TestHistories; each cluster runs for three minutes")
	nodesFlag      = flag.Int("faults.nodes", 3, "number of brokers per cluster in TestHistories")
	quietFlag      = flag.Bool("faults.quiet", false, "run TestHistories without faults and at four times the CPU capacity")
	SeedFlag       = flag.Uint64("faults.seed", 1, "first seed of a campaign")
	jockoFlag      = flag.String("faults.jocko", "",
		"the jocko binary to kill; this test binary if empty")

	transfersFlag = flag.Int64("faults.transfers", 0,
		"records TestExactlyOnceCampaign consumes, transforms and produces")
	rebalanceFlag = flag.Int("faults.rebalances", 0, "rebalances of TestGroupsCampaign")
	holesFlag     = flag.Bool("faults.holes", false,
		"also replay EndTxn and TxnOffsetCommit with transactions version 1; duplicates are then expected")
	PeerFlag = flag.String("faults.peer", "",
		"address of a running broker to test instead, as a control")
	BounceFlag = flag.String("faults.bounce", "",
		"command that kills the -faults.peer broker with kill -9 and restarts it")
)
