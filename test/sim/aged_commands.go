package sim

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
)

// CLI is the jocko command. Only its own tests can provide it, because it is a main package.
type CLI struct {
	// Run runs a command line, without the program's name, until it exits. The end of ctx interrupts it.
	Run func(ctx context.Context, dial DialFunc, bootstrap string, args []string) Result
	// Online commands run against the cluster. In their lines, $BROKER and $ADMIN stand for the ID and the admin endpoint
	// of a member, $DIR for a log directory, $TOPIC for a topic with records, $REPLICAS for three broker IDs, $GROUP for a
	// group that consumes the topic jobs, and $WORK for an empty directory. The user carol exists, and the
	// group idle has offsets in the topic scratch.
	Online []Command
	// Offline commands run on the directories of a stopped node. In their lines, $CONFIG stands for its properties file,
	// $DATA for its first log directory, $LOG for a partition's directory, and $BACKUP for its backup.
	Offline []Command
	// Forbidden holds pieces of text that no command may print.
	Forbidden []string
}

// DialFunc connects a command to the simulated network.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Command is a command line that changes nothing in the cluster.
type Command struct {
	Line string // without quotes
	// Rejection matches the lines of an error that is correct even in a healthy cluster. It may be empty.
	Rejection string
}

// Result is the outcome of a command line.
type Result struct {
	Code           int
	Stdout, Stderr string
}

func (r Result) String() string { return fmt.Sprintf("exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr) }

const (
	// reactionTime is how long the operator takes to react to a fault. Failovers and late calls have ended by then, so an
	// error must have a cause that still exists.
	reactionTime = 30 * time.Second
	// commandLimit is when the operator interrupts a command. Only those that wait for moves may take that long.
	commandLimit = 2 * time.Minute
)

// execute runs a command line against the members.
func (h *aged) execute(line string) (r Result, interrupted bool) {
	var seeds []string
	for _, i := range h.r.Perm(len(h.members)) {
		seeds = append(seeds, h.members[i].Addr())
	}
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	timer := time.AfterFunc(commandLimit, interrupt)
	r = h.cli.Run(ctx, h.Net.Host(clientsIP).Dial, strings.Join(seeds, ","), strings.Fields(line))
	h.Note("jocko %s: exit code %d %s", line, r.Code, strings.TrimSpace(r.Stderr))
	for _, text := range h.cli.Forbidden {
		for printed := range strings.Lines(r.Stdout + r.Stderr) {
			if strings.Contains(harmlessText.ReplaceAllString(printed, ""), text) {
				h.abort("jocko %s prints %q: %s", line, text, printed)
			}
		}
	}
	return r, !timer.Stop()
}

// harmlessText matches a file of the debug bundle and a random ID, which can both resemble a forbidden text.
var harmlessText = regexp.MustCompile(`\.json:|[\w-]{22}`)

// mustExecute runs a command line that nothing can keep from succeeding.
func (h *aged) mustExecute(line string) {
	if r, _ := h.execute(line); r.Code != 0 {
		h.abort("jocko %s: %v", line, r)
	}
}

// createScratch creates a topic that the ledger does not cover, a user, and a group without members.
func (h *aged) createScratch() {
	h.mustExecute("topic create scratch --partitions 1 --replication-factor 3")
	h.mustExecute("user create carol")
	time.Sleep(time.Second)
	h.await("the idle group exists", func() error {
		if r, _ := h.execute("group reset-offsets idle --topic scratch --to-earliest --execute"); r.Code != 0 {
			return fmt.Errorf("%v", r)
		}
		return nil
	})
}

// checkCommand runs a command, which must succeed or name causes that are true.
func (h *aged) checkCommand(c Command) Result {
	r, interrupted := h.execute(c.Line)
	if interrupted {
		h.abort("jocko %s did not exit within %v: %v", c.Line, commandLimit, r)
	}
	if r.Code == 0 {
		return r
	}
	if err := h.checkErrorText(r.Stderr, c.Rejection); err != nil {
		h.abort("jocko %s: %v, with %s: %v", c.Line, err, h.describeFaults(), r)
	}
	return r
}

// runOnlineCommands runs all commands for a running cluster, with the faults in place.
func (h *aged) runOnlineCommands() {
	time.Sleep(reactionTime)
	h.checkOnlineCommands(h.describeSettings)
}

// runOnlineCommandsAtRest runs them when the cluster has no clients and no work, so that nothing at all may change.
func (h *aged) runOnlineCommandsAtRest() {
	// As in Kafka, looking up a coordinator creates its topic, which a restored backup may lack.
	h.execute("txn describe none")
	time.Sleep(reactionTime)
	h.checkOperations()
	h.checkOnlineCommands(func() []string { return append(h.describeSettings(), h.describeLogs()...) })
}

func (h *aged) checkOnlineCommands(describe func() []string) {
	m := h.pickMember()
	var replicas []string
	for _, i := range h.r.Perm(len(h.members))[:3] {
		replicas = append(replicas, strconv.Itoa(h.members[i].Number))
	}
	variables := map[string]string{
		"BROKER": strconv.Itoa(m.Number), "ADMIN": m.IP + ":9680", "DIR": h.dirs[h.r.IntN(len(h.dirs))], "TOPIC": h.pickTopic().name,
		"REPLICAS": strings.Join(replicas, ","), "GROUP": h.clients.groups[h.r.IntN(len(h.clients.groups))].group, "WORK": h.t.TempDir(),
	}
	h.checkCommands(h.cli.Online, variables, describe)
	h.checkDisks()
}

// checkCommands runs commands, none of which may change the lines that describe returns.
func (h *aged) checkCommands(commands []Command, variables map[string]string, describe func() []string) {
	before := describe()
	for _, c := range commands {
		c.Line = os.Expand(c.Line, func(name string) string { return variables[name] })
		h.checkCommand(c)
		if after := describe(); !slices.Equal(after, before) {
			h.abort("jocko %s changed %q to %q", c.Line, subtract(before, after), subtract(after, before))
		}
	}
}

func subtract(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// latestImage returns the most recent metadata that a member has had since the last restore.
func (h *aged) latestImage() *metadata.Image {
	for _, m := range h.members {
		if !isServing(m) {
			continue
		}
		if img := m.process.node.Image(); h.image == nil || img.Index() > h.image.Index() {
			h.image = img
		}
	}
	return h.image
}

// describeSettings returns the metadata that only an operator changes.
func (h *aged) describeSettings() (lines []string) {
	img := h.latestImage()
	if img == nil {
		return nil
	}
	for r := range img.Records() {
		switch r := r.(type) {
		case *protocol.TopicRecord:
			if !strings.HasPrefix(r.Name, "__") { // the coordinators create theirs on demand
				lines = append(lines, fmt.Sprint("topic ", r.Name, " with ", len(img.Topic(r.Name).Partitions), " partitions"))
			}
		case *protocol.ConfigRecord:
			if !strings.HasPrefix(r.ResourceName, "__") {
				lines = append(lines, fmt.Sprint("config ", r.ResourceName, " ", r.Name, "=", *r.Value))
			}
		case *protocol.BrokerIntentRecord:
			if _, requested := h.decommissioned[h.pool[r.BrokerId-1]]; !requested && slices.Contains(h.members, h.pool[r.BrokerId-1]) {
				lines = append(lines, fmt.Sprintf("%+v", *r))
			}
		}
	}
	return append(lines, fmt.Sprint(img.ACLCount(), " ACLs, ", img.SCRAMCredentialCount(), " credentials, ",
		len(slices.Collect(img.Quotas())), " quotas, features ", maps.Collect(img.Features())))
}

// describeLogs returns the replicas of all partitions, whether they are online, and the size of the members' segments. It leaves out those of
// busyTopic and tokensTopic, which shrink, and of the share state topic, whose coordinator writes snapshots periodically.
func (h *aged) describeLogs() (lines []string) {
	for topic := range h.latestImage().Topics() {
		for _, p := range topic.Partitions {
			lines = append(lines, fmt.Sprint(topic.Name, "-", p.ID, ": ", p.Replicas, p.Leader >= 0))
		}
	}
	for _, m := range h.members {
		for _, dir := range h.dirs {
			walkTree(h.t, m.Volumes[dir].disk, dir, func(path string, data []byte) {
				if strings.HasSuffix(path, ".log") && !strings.Contains(path, "/__raft/") && !strings.Contains(path, "/"+busyTopic+"-") &&
					!strings.Contains(path, "-delete/") && !strings.Contains(path, "/__share_group_state-") && !strings.Contains(path, "/"+tokensTopic.name+"-") {
					lines = append(lines, fmt.Sprint(path, " on machine ", m.Number, ": ", len(data)))
				}
			})
		}
	}
	return lines
}

// writeNodeConfig writes the properties file of a node whose log directories are below root, and returns its path.
func (h *aged) writeNodeConfig(root string) string {
	path := filepath.Join(root, "server.properties")
	chaos.Must(h.t, os.WriteFile(path, []byte("log.dirs="+strings.Join(h.layoutIn(root).Dirs, ",")+"\n"), 0o600))
	return path
}

// runOfflineCommands runs the commands for a stopped node on the copy of its directories below root.
func (h *aged) runOfflineCommands(root, backupDir string) {
	logs, err := filepath.Glob(root + "/*/*-[0-9]/*.log")
	chaos.Must(h.t, err)
	if len(logs) == 0 { // a new or decommissioned node
		return
	}
	variables := map[string]string{
		"CONFIG": h.writeNodeConfig(root), "DATA": root + h.dirs[0], "LOG": filepath.Dir(logs[h.r.IntN(len(logs))]),
		"BACKUP": backupDir, "WORK": h.t.TempDir(),
	}
	h.checkCommands(h.cli.Offline, variables, func() (lines []string) {
		for _, dir := range h.dirs {
			walkTree(h.t, vfs.OS(), root+dir, func(path string, data []byte) {
				lines = append(lines, fmt.Sprint(path, " ", crc32.ChecksumIEEE(data)))
			})
		}
		return lines
	})
}
