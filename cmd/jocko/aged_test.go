package main

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/test/sim"
	"github.com/travisjeffery/jocko/test/tier"
)

// The rejections that follow from the configuration of an aged cluster.
const (
	noAuthorizer = `^SECURITY_DISABLED`
	noTokens     = `^DELEGATION_TOKEN_REQUEST_NOT_ALLOWED`
	noRegistry   = `^the cluster has no schema registry|^Enable it with`
	noBackup     = `^there is no backup at this URL` // only the nodes can reach the simulated bucket
	promoted     = `has already been promoted`
)

// agedOnlineCommands has a line for each command that works on a running cluster, or on no cluster. See sim.CLI for the
// variables.
var agedOnlineCommands = []sim.Command{
	{Line: "acl check --principal alice --operation read --topic jobs", Rejection: noAuthorizer},
	{Line: "acl create --allow-principal bob --producer --topic jobs --dry-run", Rejection: noAuthorizer},
	{Line: "acl delete --principal bob --dry-run", Rejection: noAuthorizer},
	{Line: "acl list", Rejection: noAuthorizer},
	{Line: "api-versions"},
	{Line: "apply testdata/aged.yaml --dry-run"},
	{Line: "backup abandon $TOPIC --dry-run", Rejection: `no deleted topic \S+ waits`},
	{Line: "backup accept-loss journal --dry-run"},
	{Line: "backup checkpoint --dry-run"},
	{Line: "backup expire --dry-run"},
	{Line: "backup export file://$WORK", Rejection: noBackup},
	{Line: "backup list file://$WORK", Rejection: noBackup},
	{Line: "backup reset --dry-run"},
	{Line: "backup restore --topic $TOPIC --as copy --dry-run"},
	{Line: "backup status"},
	{Line: "backup verify file://$WORK", Rejection: noBackup},
	{Line: "broker decommission $BROKER --allow-fewer-racks --dry-run"},
	{Line: "broker list"},
	{Line: "broker maintenance $BROKER --dry-run"},
	{Line: "broker safe-to-stop $BROKER", Rejection: `would (go offline|fall below|lose its majority)`},
	{Line: "client list"},
	{Line: "cluster describe"},
	{Line: "cluster health"},
	{Line: "cluster moves"},
	{Line: "cluster rebalance --unpin --dry-run"},
	{Line: "cluster remove $BROKER --dry-run", Rejection: `Use --force to remove it anyway|^(\S+-\d+,? ?)+$`},
	{Line: "cluster upgrade --dry-run"},
	{Line: "cluster voters"},
	{Line: "cluster voters --remove $BROKER --dry-run", Rejection: `is not a voter$`},
	{Line: "config describe broker $BROKER"},
	{Line: "config get topic $TOPIC retention.ms"},
	{Line: "config set topic $TOPIC retention.ms=1 --dry-run"},
	{Line: "config unset topic $TOPIC internal.segment.bytes --dry-run"},
	{Line: "connector list"},
	{Line: "consume $TOPIC --exit"},
	{Line: "consume jobs --exit --group idle --dry-run"},
	{Line: "debug bundle $WORK/bundle.tar.gz", Rejection: `does not have admin.pprof.enable set$`},
	{Line: "doctor", Rejection: `^the cluster needs attention$`},
	{Line: "explain broker $BROKER"},
	{Line: "explain disk"},
	{Line: "explain topic $TOPIC"},
	{Line: "export"},
	{Line: "group delete idle --dry-run"},
	{Line: "group delete-offsets idle --topic scratch --dry-run"},
	{Line: "group describe $GROUP"},
	{Line: "group lag"},
	{Line: "group list"},
	{Line: "group reset-offsets idle --topic $TOPIC --to-latest --dry-run"},
	{Line: "group seek idle --to end --dry-run"},
	{Line: "health --admin $ADMIN"},
	{Line: "log-dirs"},
	{Line: "mirror alter standby --rate-limit 1MB --dry-run", Rejection: promoted},
	{Line: "mirror create standby --from source:9092 --dry-run", Rejection: `already exists`},
	{Line: "mirror delete standby --delete-topics --dry-run"},
	{Line: "mirror dismiss standby --dry-run", Rejection: promoted},
	{Line: "mirror list"},
	{Line: "mirror pause standby --dry-run", Rejection: promoted},
	{Line: "mirror promote standby --dry-run", Rejection: promoted + `|^nothing was promoted because of`},
	{Line: "mirror resume standby --dry-run", Rejection: promoted},
	{Line: "mirror status standby --partitions"},
	{Line: "mirror verify standby"},
	{Line: "partition elect --all --dry-run"},
	{Line: "partition elect --all --unclean --dry-run"},
	{Line: "partition list"},
	{Line: "partition move $TOPIC-0 --to $REPLICAS --dry-run"},
	{Line: "partition move-dir $TOPIC --broker $BROKER --to $DIR --dry-run"},
	{Line: "partition offsets $TOPIC"},
	{Line: "partition recover $TOPIC-0 --dry-run"},
	{Line: "perf consume $TOPIC --duration 2s"},
	{Line: "perf latency scratch -n 1 --dry-run"},
	{Line: "perf produce scratch -n 1 --dry-run"},
	{Line: "produce $TOPIC --dry-run"},
	{Line: "profile delete none --dry-run", Rejection: `^profile none does not exist`},
	{Line: "profile list"},
	{Line: "profile save aged --dry-run"},
	{Line: "profile use none --dry-run", Rejection: `^profile none does not exist`},
	{Line: "quarantine list"},
	{Line: "quarantine remove --all --force --dry-run"},
	{Line: "quota list"},
	{Line: "quota set --user bob producer_byte_rate=1MB --dry-run"},
	{Line: "quota unset --user bob producer_byte_rate --dry-run"},
	{Line: "records trim $TOPIC --before latest --dry-run"},
	{Line: "schema check jobs-value testdata/aged.avsc", Rejection: noRegistry},
	{Line: "schema config jobs-value --compatibility full --dry-run", Rejection: noRegistry},
	{Line: "schema delete jobs-value --dry-run", Rejection: noRegistry},
	{Line: "schema diff jobs-value", Rejection: noRegistry},
	{Line: "schema get jobs-value", Rejection: noRegistry},
	{Line: "schema list", Rejection: noRegistry},
	{Line: "schema register jobs-value testdata/aged.avsc --dry-run", Rejection: noRegistry},
	{Line: "security init localhost --dir $WORK/security --dry-run"},
	{Line: "security issue bob --dir $WORK --out $WORK/bob.pem --dry-run", Rejection: `^file not found: .*ca.pem$`},
	{Line: "simulate --add-brokers 1"},
	{Line: "token create --dry-run", Rejection: noTokens},
	{Line: "token expire none --dry-run", Rejection: noTokens},
	{Line: "token list", Rejection: noTokens},
	{Line: "token renew none --dry-run", Rejection: noTokens},
	{Line: "topic alter $TOPIC --partitions 9 --dry-run"},
	{Line: "topic alter $TOPIC --replication-factor 3 --dry-run"},
	{Line: "topic consume jobs --exit --group idle --dry-run"},
	{Line: "topic copy $TOPIC new --dry-run"},
	{Line: "topic create new --dry-run"},
	{Line: "topic delete $TOPIC --dry-run"},
	{Line: "topic describe $TOPIC"},
	{Line: "topic list --long"},
	{Line: "topic produce scratch --dry-run"},
	{Line: "txn abort $TOPIC-0 --start-offset 0 --dry-run", Rejection: `no open transaction`},
	{Line: "txn describe none", Rejection: `TRANSACTIONAL_ID_NOT_FOUND`},
	{Line: "txn describe-producers $TOPIC"},
	{Line: "txn find-hanging --broker $BROKER"},
	{Line: "txn force-terminate none --dry-run", Rejection: `TRANSACTIONAL_ID_NOT_FOUND`},
	{Line: "txn list"},
	{Line: "user create bob --dry-run"},
	{Line: "user delete carol --dry-run"},
	{Line: "user list"},
	{Line: "user set-password carol --dry-run"},
	{Line: "version"},
}

// agedOfflineCommands has a line for each command that works on a stopped node. The campaign also backs up and restores
// all nodes without --dry-run.
var agedOfflineCommands = []sim.Command{
	{Line: "cluster recover $DATA --dry-run"},
	{Line: "dump-log $LOG"},
	{Line: "dump-metadata $DATA"},
	{Line: "import kafka --from $DATA --to $WORK/imported --dry-run", Rejection: `is already a Jocko directory$`},
	{Line: "offline-backup create $WORK/backup --config $CONFIG --dry-run"},
	{Line: "offline-backup restore $BACKUP --config $CONFIG --dry-run", Rejection: `is not empty`},
	{Line: "offline-backup verify $BACKUP --partial"},
	{Line: "quarantine metadata --config $CONFIG --dry-run"},
}

// TestEveryCommandRunsOnAgedClusters keeps a new command from escaping TestAgedCommands.
func TestEveryCommandRunsOnAgedClusters(t *testing.T) {
	services := []string{"console", "dev", "server"}
	commands := slices.Concat(agedOnlineCommands, agedOfflineCommands)
	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		name := strings.TrimPrefix(cmd.CommandPath(), "jocko ")
		needsDryRun := cmd.Flags().Lookup(dryRunFlag) != nil
		isListed := slices.ContainsFunc(commands, func(c sim.Command) bool {
			return strings.HasPrefix(c.Line+" ", name+" ") && strings.HasSuffix(c.Line, " --dry-run") == needsDryRun
		})
		if cmd.Runnable() && !cmd.HasSubCommands() && !isListed && !slices.Contains(services, name) {
			t.Errorf("%s needs a line in agedOnlineCommands or agedOfflineCommands, which ends with --dry-run if it has that flag", name)
		}
		return nil
	})
}

// TestAgedCommands is the aged campaign of test/sim with an operator who uses the command line. In addition to the checks
// of that campaign, and with its faults in place:
//
//   - Each command that the doctor suggests is accepted, resolves its finding, and loses only what it says.
//   - Every command exits, and either succeeds or names causes that are true. None prints a library's error.
//   - A dry run changes nothing.
func TestAgedCommands(t *testing.T) {
	tier.Integration(t)
	for _, variable := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(variable, t.TempDir())
	}
	run := func(ctx context.Context, dial sim.DialFunc, bootstrap string, args []string) sim.Result {
		t.Setenv(bootstrapEnv, bootstrap)
		var stdout, stderr strings.Builder
		// A command's own dialer has this timeout. Without it, a dial to a partitioned broker would never end.
		dialWithTimeout := func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
			defer cancel()
			return dial(ctx, network, address)
		}
		code := runWithDialer(ctx, dialWithTimeout, args, &stdout, &stderr)
		return sim.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
	}
	sim.RunAgedCampaign(t, 2, &sim.CLI{Run: run, Online: agedOnlineCommands, Offline: agedOfflineCommands, Forbidden: rawErrorFragments})
}
