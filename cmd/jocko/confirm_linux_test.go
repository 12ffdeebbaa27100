package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// commandsWithoutLoss change something, but cannot lose anything irreversibly. Each has the reason.
var commandsWithoutLoss = map[string]string{
	"acl create":             "only adds",
	"backup checkpoint":      "only adds",
	"broker maintenance":     "only moves leaders",
	"cluster voters":         "a vote can be added again",
	"consume":                "commits offsets like any consumer",
	"import kafka":           "writes only new directories",
	"mirror dismiss":         "forgets only the notices that it prints",
	"mirror pause":           "can be resumed",
	"mirror resume":          "can be paused",
	"offline-backup create":  "does not overwrite a complete backup",
	"offline-backup restore": "writes only empty directories",
	"partition move-dir":     "rejects a move that does not fit",
	"perf latency":           "only adds",
	"perf produce":           "only adds",
	"produce":                "only adds",
	"profile use":            "replaces a setting",
	"quota set":              "replaces a setting",
	"quota unset":            "replaces a setting",
	"schema config":          "replaces a setting",
	"schema register":        "only adds",
	"security init":          "overwrites no file or profile",
	"security issue":         "overwrites no file",
	"token create":           "only adds",
	"token renew":            "only extends",
	"topic consume":          "commits offsets like any consumer",
	"topic copy":             "only adds, and replaces a file only with --overwrite",
	"topic create":           "only adds",
	"topic produce":          "only adds",
	"user create":            "only adds",
	"user set-password":      "replaces a setting",
}

// destructiveCase is a command line that loses something in the clusters of newConfirmationFixture.
type destructiveCase struct {
	command, args string
	// onCluster selects the three brokers instead of the single one.
	onCluster bool
	// execute is the flag that the command needs to be more than a dry run.
	execute string
	// loss is a pattern for what the command prints up to its prompt.
	loss string
	// probe is a command line whose output changes if and only if the command has run. The default is the command's dry run.
	probe string
	// probePattern limits the comparison to its matches in the probe's output.
	probePattern string
	// harmless are arguments with which the command loses nothing, and must not prompt.
	harmless string
	// needsYes is set if the command must fail in a script.
	needsYes bool
}

const (
	dumpSingleBroker = "dump-metadata data/a"
	dumpCluster      = "dump-metadata $NODES/broker-1"
)

// destructiveCases are ordered so that all of them can run in sequence.
var destructiveCases = []destructiveCase{
	{
		command: "group reset-offsets", args: "idle --topic orders-0 --to-offset 2", execute: "--execute", loss: `idle +orders +0 +1 +2`,
		harmless: "fresh --topic orders --to-earliest",
	},
	{command: "group seek", args: "idle --to start", loss: `idle +orders +0 +2 +0`},
	{command: "group delete-offsets", args: "idle --topic orders-0", loss: `orders-0 +0\n`, probe: "group describe idle", probePattern: `orders +\d`},
	{command: "group delete", args: "idle", loss: `idle +orders\n`, harmless: "none --if-exists"},
	{command: "records trim", args: "orders --before latest", loss: `orders-0 +0 to 1 +2\n`, harmless: "orders --before 0"},
	{command: "txn abort", args: "hanging-0 --start-offset 0", loss: `producer \d+ has written to hanging-0`},
	{command: "txn force-terminate", args: "open", loss: `partitions +hanging`, probe: "txn describe open", probePattern: `epoch \d+`},
	{
		command: "config set", args: "topic kept retention.ms=1h", loss: `older than 1 hour`, needsYes: true,
		harmless: "topic kept retention.ms=30d",
	},
	{command: "config set", args: "topic small retention.ms=1d", loss: `older than 1 day`},
	{
		command: "config set", args: "cluster log.retention.bytes=2GB", loss: `this default, .* beyond 2(.0)? GB`, needsYes: true,
		harmless: "cluster log.retention.ms=30d",
	},
	{
		command: "topic alter", args: "compacted -p 2", loss: `compacted and has records. With 2 partitions instead of 1`, needsYes: true,
		probe: "partition list compacted", harmless: "vacant -p 2",
	},
	{command: "apply", args: "wider.yaml", loss: `is compacted. With 3 partitions instead of 2`, needsYes: true},
	{
		command: "config unset", args: "topic compacted cleanup.policy", loss: `older than 30 days`, needsYes: true,
		harmless: "topic orders max.message.bytes",
	},
	{command: "topic alter", args: "kept -c retention.bytes=1GB", loss: `beyond 1(.0)? GB`, needsYes: true, harmless: "kept -p 3 -c segment.ms=1d"},
	{command: "apply", args: "shorter.yaml", loss: `topic kept: .*older than 2 hours`, needsYes: true, harmless: "longer.yaml"},
	{command: "topic delete", args: "small", loss: `small +0 B`, harmless: "none --if-exists"},
	{
		command: "mirror create", args: "back --from $SOURCE --include adopted --adopt", loss: `read-only:\n  - adopted\n`,
		probe: "mirror list", probePattern: `back`, harmless: "new --from $SOURCE --include none --adopt",
	},
	{
		command: "mirror alter", args: "new --include readopted --adopt", loss: `read-only:\n  - readopted\n`,
		probe: "produce readopted input --dry-run", harmless: "new --rate-limit 1MB",
	},
	{command: "mirror promote", args: "back --force", loss: `- adopted\n`, probe: "produce adopted input --dry-run", needsYes: true},
	{command: "mirror delete", args: "old --delete-topics", loss: `- mirrored\n`, harmless: "back"},
	{command: "schema delete", args: "orders-value --permanent", loss: `orders-value`, harmless: "carts-value"},
	{command: "acl delete", args: "--principal carol", loss: `User:carol`, harmless: "--principal none"},
	{command: "user delete", args: "carol", loss: `tokens of carol`},
	{command: "token expire", args: "$TOKEN", loss: `of admin`},
	{
		command: "profile save", args: "saved -b 127.0.0.1:1", loss: `Replace profile saved`, probe: "profile list",
		harmless: "another",
	},
	{command: "profile delete", args: "saved", loss: `Delete profile saved`},
	{command: "backup abandon", args: "waiting", loss: `waiting .* deleted`, needsYes: true, probe: "backup status", probePattern: `(?m)^waiting`},
	{command: "backup accept-loss", args: "tiered", loss: `tiered-0: offsets 0 to 0\n`},
	{command: "backup restore", args: "--topic partial --cancel", loss: `- partial\n`},
	{
		command: "backup restore", args: "--topic orders --as copy --ignore-space --detach", loss: `copy \(from orders\)`, needsYes: true,
		probe: "backup status", probePattern: `(?m)^copy`, harmless: "--topic orders --as second --detach",
	},
	{
		command: "config set", args: "cluster backup.retention.ms=2d", loss: `checkpoints older than 2 days`, needsYes: true,
		probe: "backup status", probePattern: `was lowered`, // The warning appears with the next round, and the next case needs it.
		harmless: "cluster backup.interval.ms=10m",
	},
	{command: "backup expire", loss: `older than backup.retention.ms`, probe: "backup status", probePattern: `was lowered`},
	{
		command: "backup restore", args: "--topic orders --as replaced --replace --detach", loss: `stays in use until the restore is complete, and is then deleted`, needsYes: true,
		probe: "topic list --json", probePattern: `"topic": "replaced",\s+"id": .*`,
	},
	{command: "backup reset", loss: `never write to the current backup again`, probe: "backup status", probePattern: `Backup: .*`},
	{command: "cluster upgrade", loss: `share.version +0 +\d`, probe: dumpSingleBroker, probePattern: `FeatureLevelRecord`},

	{onCluster: true, command: "partition elect", args: "behind --unclean", loss: `behind-0 +brokers`, harmless: "moved", needsYes: true},
	{onCluster: true, command: "partition recover", args: "stale --force", loss: `stale-0 has no leader`, needsYes: true},
	{onCluster: true, command: "quarantine remove", args: "unknown-0 --broker 2 --force", loss: `unknown-0`},
	{onCluster: true, command: "cluster remove", args: "3 --force", loss: `leaves \d+ partitions? under-replicated`},
	{
		onCluster: true, command: "partition move", args: "moved-0 --to 2 --shorten-retention --detach", loss: `oldest records`,
		probe: "partition list moved",
	},
	{
		onCluster: true, command: "topic alter", args: "grown -r 2 --shorten-retention --detach", loss: `oldest records`,
		probe: "cluster moves", probePattern: `grown`,
	},
	{
		onCluster: true, command: "cluster rebalance", args: "--unpin --shorten-retention --detach", loss: `oldest records`,
		probe: dumpCluster, probePattern: `RebalanceRecord`,
	},
	{
		onCluster: true, command: "broker decommission", args: "4 --shorten-retention --detach", loss: `oldest records`,
		probe: dumpCluster, probePattern: `BrokerIntentRecord`,
	},
	{onCluster: true, command: "cluster recover", args: "$NODES/broker-3", execute: "--execute", loss: `ends at term \d+, entry \d+`, needsYes: true},
	{onCluster: true, command: "quarantine metadata", args: "--data $NODES/broker-3 --force", loss: `broker-3/__raft`, needsYes: true},
}

// TestDestructiveCommandsConfirm checks the rule of confirmationHelp for every command that can lose something.
func TestDestructiveCommandsConfirm(t *testing.T) {
	t.Run("every command is classified", checkCommandsAreClassified)

	t.Run("a terminal prompts", func(t *testing.T) {
		f := newConfirmationFixture(t)
		for _, c := range destructiveCases {
			f.selectCluster(c)
			if c.harmless != "" {
				f.expectNoPrompt(f.runOnTerminal("n", c.command, c.execute, c.harmless))
			}
			before := f.probe(c)
			f.expectNoPrompt(f.runOnTerminal("y", c.command, "--dry-run", c.args))
			for _, redirected := range [][]stream{nil, {stdout}, {stderr}, {stdout, stderr}} {
				declined := f.runRedirected(redirected, "n", c.command, c.execute, c.args)
				shown, _, hasPrompted := strings.Cut(declined.stdout, promptSuffix)
				if !hasPrompted || declined.code != exitError || !regexp.MustCompile(c.loss).MatchString(shown) {
					t.Errorf("with %v redirected, want %q and a prompt on the terminal, and a failure: %v", redirected, c.loss, declined)
				}
			}
			if after := f.probe(c); after != before {
				t.Errorf("%s %s changed\n%s\nto\n%s", c.command, c.args, before, after)
			}
			f.expectChange(c, before, f.runOnTerminal("y", c.command, c.execute, c.args))
		}
	})

	t.Run("--yes does not prompt", func(t *testing.T) {
		f := newConfirmationFixture(t)
		f.runAllWithoutPrompt(func(c destructiveCase) commandResult {
			return f.runOnTerminal("n", c.command, "--yes", c.execute, c.args)
		})
	})

	t.Run("a script needs --yes to discard records", func(t *testing.T) {
		f := newConfirmationFixture(t)
		redirections := [][]stream{{stdin, stdout, stderr}, {stdin}}
		runs := 0
		f.runAllWithoutPrompt(func(c destructiveCase) commandResult {
			runs++
			redirected := redirections[runs%len(redirections)]
			if !c.needsYes {
				return f.runRedirected(redirected, "n", c.command, c.execute, c.args)
			}
			before := f.probe(c)
			r := f.runRedirected(redirected, "y", c.command, c.execute, c.args)
			if r.code != exitError || !strings.Contains(r.stdout, "add --yes") || !regexp.MustCompile(c.loss).MatchString(r.stdout) {
				t.Errorf("want %q, and a failure that names --yes: %v", c.loss, r)
			}
			if after := f.probe(c); after != before {
				t.Errorf("%s changed\n%s\nto\n%s", r.line, before, after)
			}
			return f.runRedirected(redirected, "n", c.command, "--yes", c.execute, c.args)
		})
	})
}

// checkCommandsAreClassified relies on TestEveryChangeHasDryRun: a command without --dry-run changes nothing.
func checkCommandsAreClassified(t *testing.T) {
	help := strings.Join(strings.Fields(confirmationHelp), " ")
	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		name := strings.TrimPrefix(cmd.CommandPath(), "jocko ")
		isDestructive := slices.ContainsFunc(destructiveCases, func(c destructiveCase) bool { return c.command == name })
		_, isWithoutLoss := commandsWithoutLoss[name]
		makesChanges := cmd.Flags().Lookup(dryRunFlag) != nil
		switch {
		case makesChanges && isDestructive == isWithoutLoss:
			t.Errorf("%s must be either in destructiveCases or, if it cannot lose anything, in commandsWithoutLoss", name)
		case isDestructive != (cmd.Flags().Lookup(yesFlag) != nil):
			t.Errorf("%s must have --yes if and only if it is in destructiveCases", name)
		case isDestructive && !strings.Contains(help, " "+name):
			t.Errorf("%s is missing from confirmationHelp", name)
		}
		return nil
	})
}

// confirmationFixture extends dryRunFixture with a cluster that has lost broker 3.
type confirmationFixture struct {
	*dryRunFixture
	singleAddr string
	cluster    *jockotest.Cluster
	user       string // whose properties file the commands use; "" for none
}

func newConfirmationFixture(t *testing.T) *confirmationFixture {
	tier.Integration(t)
	t.Setenv("NO_COLOR", "1")
	f := &confirmationFixture{dryRunFixture: newDryRunFixture(t), user: "admin"}
	f.singleAddr = os.Getenv(bootstrapEnv)
	f.prepareSingleBroker()
	f.prepareCluster()
	return f
}

func (f *confirmationFixture) prepareSingleBroker() {
	f.check(os.WriteFile("longer.yaml", []byte("topics: [{name: kept, configs: {retention.ms: 30d}}]"), 0o600))
	f.check(os.WriteFile("shorter.yaml", []byte("topics: [{name: kept, configs: {retention.ms: 2h}}]"), 0o600))
	f.check(os.WriteFile("wider.yaml", []byte("topics: [{name: compacted, partitions: 3}]"), 0o600))
	f.mustRun("topic create kept", "produce kept input", "produce compacted input --key k", "topic create vacant -c cleanup.policy=compact")
	adoptable := []string{"topic create adopted readopted", "produce adopted input", "produce readopted input"}
	for _, line := range adoptable {
		if r := f.run("", line, "-b $SOURCE"); r.code != exitOK {
			f.t.Fatal(r)
		}
	}
	f.mustRun(adoptable...)
	f.mustRun("schema register carts-value int.avsc", "topic create replaced")

	f.mustRun("produce tiered input")
	for deadline := time.Now().Add(30 * time.Second); !strings.Contains(f.run(f.user, "topic describe tiered --json").stdout, `"local_start": 1`); {
		if time.Now().After(deadline) {
			f.t.Fatal("the record was not evicted")
		}
		time.Sleep(50 * time.Millisecond)
	}

	// Without its objects, the restore cannot finish, and the evicted record is lost.
	f.check(os.RemoveAll(filepath.Join("bucket", "records")))
	f.mustRun("backup restore --topic orders --as partial --detach")

	downgrade := kmsg.NewPtrUpdateFeaturesRequest()
	downgrade.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "share.version", UpgradeType: 2}}
	_, err := downgrade.RequestWith(f.t.Context(), f.adm.Wire)
	f.check(err)
}

// prepareCluster leaves the partitions behind-0 and stale-0 offline, each with an out-of-sync replica on broker 2.
// Broker 2 also has the directory of an unknown topic.
func (f *confirmationFixture) prepareCluster() {
	nodes := f.t.TempDir()
	f.t.Setenv("NODES", nodes)
	cluster := jockotest.StartCluster(f.t, 4, jockotest.Dir(nodes))
	f.cluster = cluster
	f.selectCluster(destructiveCase{onCluster: true})
	f.mustRun("topic create behind stale --assign 3,2 -c min.insync.replicas=1", "topic create moved grown --assign 1")
	f.check(await(cluster, brokersAgree))
	f.mustRun("produce behind input", "produce stale input")

	cluster.Brokers[1].Stop()
	const segment = "00000000000000000000.log"
	records, err := os.ReadFile(filepath.Join(nodes, "broker-3", "behind-0", segment))
	f.check(err)
	f.check(os.Mkdir(filepath.Join(nodes, "broker-2", "unknown-0"), 0o700))
	f.check(os.WriteFile(filepath.Join(nodes, "broker-2", "unknown-0", segment), records, 0o600))
	cluster.Brokers[2].Stop()
	cluster.Brokers[1].Start()
	f.check(await(cluster, brokersAgree))
}

func (f *confirmationFixture) mustRun(lines ...string) {
	f.t.Helper()
	for _, line := range lines {
		if r := f.run(f.user, line); r.code != exitOK {
			f.t.Fatal(r)
		}
	}
}

// selectCluster makes later commands connect to the cluster of a case.
func (f *confirmationFixture) selectCluster(c destructiveCase) {
	addr, user := f.singleAddr, "admin"
	if c.onCluster {
		addr, user = f.cluster.Addrs()[0], ""
	}
	f.user = user
	f.t.Setenv(bootstrapEnv, addr)
}

// probe describes the state that a case changes.
func (f *confirmationFixture) probe(c destructiveCase) string {
	if c.onCluster { // the probe may connect to any broker
		f.check(await(f.cluster, brokersAgree))
	}
	var r commandResult
	if c.probe == "" {
		r = f.run(f.user, c.command, c.args, "--dry-run")
	} else {
		r = f.run(f.user, c.probe)
	}
	if c.probePattern == "" {
		return r.String()
	}
	return fmt.Sprint(regexp.MustCompile(c.probePattern).FindAllString(r.stdout, -1))
}

const promptSuffix = "[y/N]"

func (f *confirmationFixture) expectNoPrompt(r commandResult) {
	f.t.Helper()
	if r.code != exitOK || strings.Contains(r.stdout, promptSuffix) {
		f.t.Errorf("want success without a prompt: %v", r)
	}
}

// expectChange checks that a command has succeeded, and waits until its probe differs from before.
func (f *confirmationFixture) expectChange(c destructiveCase, before string, r commandResult) {
	f.t.Helper()
	if r.code != exitOK {
		f.t.Errorf("want success: %v", r)
		return
	}
	for deadline := time.Now().Add(30 * time.Second); f.probe(c) == before; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Errorf("%v\ndid not change %s", r, before)
			return
		}
	}
}

// runAllWithoutPrompt checks that each case makes its change without a prompt if it is started with run.
func (f *confirmationFixture) runAllWithoutPrompt(run func(destructiveCase) commandResult) {
	for _, c := range destructiveCases {
		f.selectCluster(c)
		if c.harmless != "" { // later cases depend on some of these
			f.expectNoPrompt(f.run(f.user, c.command, c.harmless, c.execute))
		}
		before := f.probe(c)
		r := run(c)
		f.expectNoPrompt(r)
		f.expectChange(c, before, r)
	}
}

// A stream is one of a command's standard streams.
type stream int

const (
	stdin stream = iota
	stdout
	stderr
)

// runOnTerminal runs a command on a terminal on which the user has typed reply. The result has all output in stdout,
// starting with that on the terminal.
func (f *confirmationFixture) runOnTerminal(reply string, words ...string) commandResult {
	return f.runRedirected(nil, reply, words...)
}

// runRedirected is like runOnTerminal, except that some streams are not the terminal.
func (f *confirmationFixture) runRedirected(redirected []stream, reply string, words ...string) commandResult {
	return f.runArgs(redirected, reply, strings.Fields(os.ExpandEnv(strings.Join(words, " "))))
}

// runArgs is like runRedirected for arguments that are already split.
func (f *confirmationFixture) runArgs(redirected []stream, reply string, args []string) commandResult {
	f.t.Setenv(commandConfigEnv, f.user)
	keyboardAndScreen, terminal := f.openTerminal()
	defer keyboardAndScreen.Close()
	_, err := io.WriteString(keyboardAndScreen, reply+"\n")
	f.check(err)
	screen := make(chan string)
	go func() {
		output, _ := io.ReadAll(keyboardAndScreen) // it ends with an error when the terminal is closed
		screen <- strings.ReplaceAll(string(output), "\r\n", "\n")
	}()

	var outFile, errFile bytes.Buffer
	in, out, errOut := io.Reader(terminal), io.Writer(terminal), io.Writer(terminal)
	if slices.Contains(redirected, stdin) {
		in = strings.NewReader(reply + "\n")
	}
	if slices.Contains(redirected, stdout) {
		out = &outFile
	}
	if slices.Contains(redirected, stderr) {
		errOut = &errFile
	}
	line := strings.Join(args, " ")
	code := run(args, in, out, errOut)
	f.check(terminal.Close())
	if redirectedOutput := outFile.String() + errFile.String(); strings.Contains(redirectedOutput, promptSuffix) {
		f.t.Errorf("%s wrote its prompt to a file: %s", line, redirectedOutput)
	}
	return commandResult{line: line, stdout: <-screen + outFile.String() + errFile.String(), code: code}
}

// openTerminal returns both ends of a new pseudo-terminal.
func (f *confirmationFixture) openTerminal() (keyboardAndScreen, terminal *os.File) {
	keyboardAndScreen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	f.check(err)
	fd := int(keyboardAndScreen.Fd())
	f.check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	f.check(err)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	f.check(err)
	return keyboardAndScreen, terminal
}
