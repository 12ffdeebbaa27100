package main

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	// hostileCommand creates the file "ran" if a shell evaluates it.
	hostileCommand = "evil$(touch ran)`touch ran`\\';touch ran;'"
	// hostileName also clears a terminal, reverses its text, and starts a line of its own.
	hostileName = hostileCommand + "\x1b[2J\u009b2J\u202e\r\nFORGED"
)

var (
	terminalControl = regexp.MustCompile("[\x1b\r\u009b\u202e]")
	forgedLine      = regexp.MustCompile(`(?m)^\s*FORGED`)
)

// hostileArgs are the arguments with which commands meet hostileName, which replaces NAME. The test also runs every command
// without arguments, and with hostileName as each argument.
var hostileArgs = map[string][]string{
	"acl check":              {"--principal NAME --operation read --group NAME", "--principal NAME --operation write --group NAME"},
	"acl create":             {"--allow-principal NAME --operation describe --group NAME --dry-run"},
	"acl delete":             {"--all", "--all --dry-run"},
	"apply":                  {"exported.yaml --dry-run"},
	"backup restore":         {"--all --skip-existing --dry-run", "--topic hostile --as copy --dry-run", "--topic NAME"},
	"config describe":        {"group NAME", "broker 1", "cluster"},
	"config set":             {"group NAME consumer.session.timeout.ms=50000", "cluster NAME=NAME"},
	"config unset":           {"group NAME consumer.session.timeout.ms"},
	"consume":                {"hostile --exit -K :", "hostile --exit --format %k%s%h\\n", "hostile --exit --group NAME --dry-run"},
	"dump-log":               {"SEGMENT --data"},
	"dump-metadata":          {"data/a"},
	"group delete":           {"NAME-active", "NAME-none", "NAME NAME-active NAME-none", "NAME --dry-run"},
	"group delete-offsets":   {"NAME --topic hostile", "NAME-active --topic hostile", "NAME --topic hostile --dry-run"},
	"group describe":         {"NAME-active", "NAME-none"},
	"group lag":              {"NAME-active", "--by group"},
	"group list":             {"--long"},
	"group reset-offsets":    {"--all-groups --all-topics --to-latest", "NAME --topic hostile --to-latest --execute", "NAME-active --topic hostile --to-latest"},
	"group seek":             {"NAME --to end", "NAME-active --to end", "NAME-none --to end"},
	"mirror alter":           {"old --exclude-group NAME --dry-run"},
	"quota set":              {"--client-id NAME producer_byte_rate=2MB"},
	"quota unset":            {"--client-id NAME consumer_byte_rate --dry-run"},
	"schema check":           {"NAME string.avsc", "NAME long.avsc"},
	"schema config":          {"NAME --compatibility full"},
	"schema delete":          {"NAME --permanent", "NAME --dry-run"},
	"schema diff":            {"NAME long.avsc"},
	"schema register":        {"NAME long.avsc", "NAME string.avsc"},
	"token create":           {"--renewer NAME", "--owner NAME"},
	"topic delete":           {"hostile --dry-run", "hostile --if-exists"},
	"topic describe":         {"hostile"},
	"txn abort":              {"hostile-0 --start-offset 1"},
	"txn describe-producers": {"hostile"},
	"txn find-hanging":       {"--topic hostile"},
	"txn force-terminate":    {"NAME --dry-run"},
}

// commandsNeedingArgs would serve, or take a profile for a long time, if they had no arguments.
var commandsNeedingArgs = []string{"server", "dev", "console", "debug bundle"}

// commandsPrintingData print records or files, which have line breaks of their own, and exact bytes in a pipe.
var commandsPrintingData = []string{"consume", "dump-log", "export", "backup export"}

// TestHostileText passes a client's text through every command, and through the completion of every shell.
func TestHostileText(t *testing.T) {
	tier.Integration(t)
	t.Setenv("NO_COLOR", "1")
	f := &confirmationFixture{dryRunFixture: newDryRunFixture(t), user: "admin"}
	f.addHostileNames()
	for _, shell := range shells {
		t.Run(shell.name, shell.checkCompletion)
	}

	const record = hostileName + "\xff"
	if got := f.runInPipe("consume", "hostile", "--count", "1", "--raw"); got != record {
		t.Errorf("a pipe received %q; want %q", got, record)
	}
	if got := f.runOnTerminal("", `consume hostile --count 1 --format \e[1m%s`).stdout; !strings.Contains(got, "\x1b[1mevil") ||
		!strings.HasSuffix(got, `\x1b[2J\u009b2J\u202e\r`+"\n"+`FORGED\xff`) {
		t.Errorf("a terminal received %q; want the format's own escape sequence, and the record escaped", got)
	}
	f.check(os.WriteFile("exported.yaml", []byte(f.runInPipe("export")), 0o600))
	var destructive []*cobra.Command
	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		if cmd.Runnable() && !cmd.HasSubCommands() {
			f.checkHostileOutput(cmd, "n")
		}
		if cmd.Flags().Lookup(yesFlag) != nil {
			destructive = append(destructive, cmd)
		}
		return nil
	})
	// Offsets change before their groups and topics are deleted.
	isDeletion := func(cmd *cobra.Command) bool { return cmd.Name() == "delete" }
	for _, deletes := range []bool{false, true} {
		for _, cmd := range destructive {
			if isDeletion(cmd) == deletes {
				f.checkHostileOutput(cmd, "y")
			}
		}
	}
}

// addHostileNames gives hostileName to one of everything that a client can name.
func (f *confirmationFixture) addHostileNames() {
	ctx := f.t.Context()
	f.mustRun("topic create hostile")
	connect := func(opts ...kgo.Opt) *kgo.Client {
		login := kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha256Mechanism())
		wire, err := kgo.NewClient(append(opts, kgo.SeedBrokers(os.Getenv(bootstrapEnv)), login, kgo.ClientID(hostileName))...)
		f.check(err)
		f.t.Cleanup(wire.Close)
		return wire
	}
	produce := func(wire *kgo.Client) {
		text := []byte(hostileName + "\xff")
		record := &kgo.Record{Topic: "hostile", Key: text, Value: text, Headers: []kgo.RecordHeader{{Key: hostileName, Value: text}}}
		f.check(wire.ProduceSync(ctx, record).FirstErr())
	}
	produce(connect())
	inTransaction := connect(kgo.TransactionalID(hostileName), kgo.TransactionTimeout(10*time.Minute))
	f.check(inTransaction.BeginTransaction())
	produce(inTransaction)
	member := connect(kgo.ConsumerGroup(hostileName+"-active"), kgo.InstanceID(hostileName), kgo.ConsumeTopics("hostile"), kgo.DisableAutoCommit())
	f.check(member.PollRecords(ctx, 1).Err())

	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "hostile", LeaderEpoch: -1, Metadata: hostileName})
	for _, group := range []string{hostileName, hostileCommand + "1", hostileCommand + "2", "--bootstrap=elsewhere", "zürich-billing"} {
		f.check(f.adm.CommitAllOffsets(ctx, group, offsets))
	}
	_, err := f.adm.CreateACLs(ctx, kadm.NewACLs().Allow("User:"+hostileName).AllowHosts().Groups(hostileName).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	f.check(err)
	_, err = f.adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: hostileName, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	f.check(err)
	f.runInPipe("quota", "set", "--client-id", hostileName, "consumer_byte_rate=1GB")
	f.runInPipe("schema", "register", hostileCommand, "int.avsc")
	f.runInPipe("schema", "register", hostileName, "int.avsc")
	f.mustRun("backup checkpoint")
	for _, listing := range []string{"client list", "group list", "txn list", "acl list", "user list", "quota list", "schema list"} {
		if output := f.runInPipe(strings.Fields(listing)...); !strings.Contains(output, "evil") {
			f.t.Fatalf("%s lacks the hostile name:\n%s", listing, output)
		}
	}
}

// checkHostileOutput runs a command on a terminal, where a prompt gets reply. A command that changes nothing also runs in a pipe.
func (f *confirmationFixture) checkHostileOutput(cmd *cobra.Command, reply string) {
	name := strings.TrimPrefix(cmd.CommandPath(), "jocko ")
	lines := slices.Clone(hostileArgs[name])
	if !slices.Contains(commandsNeedingArgs, name) {
		lines = append(lines, "")
	}
	lines = append(lines, strings.Repeat("NAME ", max(len(findAcceptedArgs(f.t, cmd)), 1)))
	segments, err := filepath.Glob("data/*/hostile-0/*.log")
	f.check(err)
	replacer := strings.NewReplacer("NAME", hostileName, "SEGMENT", strings.Join(segments, ""))
	for _, line := range lines {
		args := strings.Fields(name + " " + line)
		for i := range args {
			args[i] = replacer.Replace(args[i])
		}
		printsData := slices.Contains(commandsPrintingData, name)
		outputs := []string{strings.ReplaceAll(f.runArgs(nil, reply, args).stdout, "\r\x1b[K", "")} // without the progress line's control
		if mayChange := cmd.Flags().Lookup(dryRunFlag) != nil; !printsData && !mayChange {
			outputs = append(outputs, f.runInPipe(args...), f.runInPipe(append(args, "--json")...))
		}
		for _, output := range outputs {
			isUsageError := strings.Contains(output, "unknown flag") && !strings.Contains(output, "--json")
			if terminalControl.MatchString(output) || forgedLine.MatchString(output) && !printsData || isUsageError {
				f.t.Errorf("jocko %s %s printed %q", name, line, output)
			}
		}
	}
}

// runInPipe returns all output of a command whose arguments may have any characters.
func (f *confirmationFixture) runInPipe(args ...string) string {
	f.t.Setenv(commandConfigEnv, f.user)
	var output bytes.Buffer
	run(args, strings.NewReader(""), &output, &output)
	return output.String()
}

// A shell is an interactive shell, with the line that loads jocko's completion and sets the prompt.
type shell struct {
	name, setup string
	args        []string
}

const (
	bashCompletionLibrary = "/usr/share/bash-completion/bash_completion"
	shellPrompt           = "READY>"
)

var shells = []shell{
	{"bash", "source " + bashCompletionLibrary + "; source <(jocko completion bash); PS1=READY'>'", []string{"--norc"}},
	{"zsh", "bindkey -e; autoload compinit; compinit -u; source <(jocko completion zsh); PS1=READY'>'", []string{"-f"}},
	{"fish", "jocko completion fish | source; function fish_prompt; echo -n READY'>'; end", []string{"--no-config"}},
}

// checkCompletion presses Tab on the prefixes of hostile names, and after a hostile name that is quoted as jocko prints it.
func (s shell) checkCompletion(t *testing.T) {
	tier.RequirePrograms(t, s.name)
	if _, err := os.Stat(bashCompletionLibrary); err != nil {
		tier.Missing(t, "bash-completion is not installed")
	}
	complete := s.start(t)
	for _, command := range []string{"group describe", "txn describe", "schema get", "consume orders --group"} {
		if got, want := complete("jocko "+command+" evi\t\t\t"), "jocko "+command+" evi"; got != want {
			t.Errorf("the line became %q; want %q", got, want)
		}
	}
	if got, want := complete("jocko group describe "+client.ShellQuote(hostileCommand)+" z\t"), "jocko group describe "+hostileCommand+" zürich-billing"; got != want {
		t.Errorf("the line became %q; want %q", got, want)
	}
	if err := os.Remove("ran"); err == nil {
		t.Error("the shell has run a name as a command")
	}
}

// start starts the shell on a terminal. The function that it returns types keys, and returns the words of the resulting line.
func (s shell) start(t *testing.T) (complete func(keys string) string) {
	f := &confirmationFixture{dryRunFixture: &dryRunFixture{t: t}}
	keyboardAndScreen, terminal := f.openTerminal()
	process := exec.Command(s.name, s.args...)
	process.Env = append(os.Environ(), "TERM=vt100", "LC_ALL=C.UTF-8", "XDG_DATA_HOME="+t.TempDir())
	process.Stdin, process.Stdout, process.Stderr = terminal, terminal, terminal
	process.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	f.check(process.Start())
	f.check(terminal.Close())
	killer := time.AfterFunc(2*time.Minute, func() { _ = process.Process.Kill() })
	t.Cleanup(func() {
		killer.Reset(0)
		_ = process.Wait() // it reports the kill
		keyboardAndScreen.Close()
	})
	var screen []byte
	typeUntil := func(keys string, pattern *regexp.Regexp) [][]byte {
		_, err := io.WriteString(keyboardAndScreen, keys)
		f.check(err)
		for screen = nil; !pattern.Match(screen); {
			chunk := make([]byte, 4096)
			n, err := keyboardAndScreen.Read(chunk)
			if err != nil {
				t.Fatalf("after %q, the shell printed %q and ended: %v", keys, screen, err)
			}
			screen = append(screen, chunk[:n]...)
		}
		return pattern.FindSubmatch(screen)
	}
	typeUntil(s.setup+"\n", regexp.MustCompile(shellPrompt))
	return func(keys string) string {
		const toStart, toEnd = "\x01", "\x05"
		line := regexp.MustCompile(`(?s)BEGIN (.*) END.*` + shellPrompt)
		return string(typeUntil(keys+toStart+"echo BEG''IN "+toEnd+" E''ND\n", line)[1])
	}
}
