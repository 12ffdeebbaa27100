package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestUndoDuringUpgrade trims and deletes backed-up topics at each stage of an upgrade from the previous release. No stage may write a
// record that stops a node of that release, and each deletion can be undone afterwards.
func TestUndoDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	if *previousFlag == "" {
		t.Skip("it needs -faults.previous")
	}
	c := newCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3", "remote.storage.url": "file://" + t.TempDir()})
	current := &operator{Cluster: c, binary: buildJocko(t)}
	for _, p := range c.Brokers {
		installBuild(p, beforeJournal)
	}
	c.StartAll()
	(&operator{Cluster: c, binary: *previousFlag}).run("backup", "checkpoint")
	input := filepath.Join(t.TempDir(), "input")
	Must(t, os.WriteFile(input, []byte("trimmed\nkept\n"), 0o600))

	var topics []string
	trimAndDelete := func() {
		topic := fmt.Sprint("stage-", len(topics))
		topics = append(topics, topic)
		current.run("cluster", "health", "--wait", "2m")
		current.run("topic", "create", topic, "--partitions", "1")
		current.run("produce", topic, input)
		current.run("records", "trim", topic, "--before", "1")
		current.run("topic", "delete", topic)
	}
	// A broker that has just restarted is not the controller, so each version is the controller once.
	c.restartWithBuild(c.Brokers[0], thisBuild)
	trimAndDelete()
	c.restartWithBuild(c.Brokers[1], thisBuild)
	c.restartWithBuild(c.Brokers[2], beforeJournal)
	trimAndDelete()
	c.restartWithBuild(c.Brokers[2], beforeJournal)
	c.restartWithBuild(c.Brokers[2], thisBuild)
	trimAndDelete()

	for stage, topic := range topics {
		// Beside an old node, the new controller cannot stop the producers before its checkpoint, so it does not call the topic exact.
		_, err := current.try("backup", "restore", "--topic", topic)
		if isInexact := strings.Contains(fmt.Sprint(err), "exit status 3"); isInexact != (stage == 1) || err != nil && !isInexact {
			t.Errorf("the undo of %s: %v", topic, err)
		}
		if got := current.run("consume", topic, "--exit"); got != "kept\n" {
			t.Errorf("the undo of %s has the records %q", topic, got)
		}
	}
	if got := current.run("cluster", "upgrade", "--dry-run"); strings.Contains(got, "jocko.version") {
		t.Errorf("the last deletion has not raised the level:\n%s", got)
	}
}
