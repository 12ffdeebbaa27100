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

// TestToolsDuringUpgrade runs this build's CLI through every broker at each stage of an upgrade from the previous release, with the
// controller on either version. Afterwards, the previous CLI must fail wherever it needs an admin operation.
func TestToolsDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	if *previousFlag == "" {
		t.Skip("it needs -faults.previous")
	}
	c := newCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3", "schema.registry.listener": "127.0.0.1:0"})
	current := &operator{Cluster: c, binary: buildJocko(t)}
	previous := &operator{Cluster: c, binary: *previousFlag}
	for _, p := range c.Brokers {
		installBuild(p, beforeJournal)
	}
	c.StartAll()
	c.createSpreadTopic("t")
	files := writeSchemaAndRecord(t)
	previous.run("topic", "create", "typed", "--partitions", "1")
	previous.run("schema", "register", "typed-value", files.schema)

	current.followUpgradeGuide(files)
	current.expectUpgradeError("mirror", "list")
	current.expectUpgradeError("backup", "checkpoint")

	// A broker that has just restarted is not the controller.
	c.restartWithBuild(c.Brokers[0], thisBuild)
	current.followUpgradeGuide(files)
	c.restartWithBuild(c.Brokers[1], thisBuild)
	c.restartWithBuild(c.Brokers[2], beforeJournal)
	current.followUpgradeGuide(files)

	c.restartWithBuild(c.Brokers[2], thisBuild)
	for _, command := range []string{
		"cluster health", "broker safe-to-stop 1", "broker maintenance 1", "cluster moves", "cluster rebalance --yes",
		"mirror list", "mirror pause m", "backup status", "backup checkpoint", "backup restore --topic t --as u",
		"schema list", "produce typed --value-format schema " + files.record, "partition recover t 0 --broker 1 --yes",
	} {
		previous.expectUpgradeError(strings.Fields(command)...)
	}
	current.run("cluster", "upgrade")
	const stages = 3
	want := strings.Repeat(`{"n":1}`+"\n", stages*len(c.Brokers))
	if got := current.run("consume", "typed", "--exit"); got != want {
		t.Errorf("the topic with a schema has the records\n%s\nwant\n%s", got, want)
	}
}

type schemaFiles struct{ schema, record string }

func writeSchemaAndRecord(t *testing.T) schemaFiles {
	files := schemaFiles{filepath.Join(t.TempDir(), "typed.avsc"), filepath.Join(t.TempDir(), "record.json")}
	Must(t, os.WriteFile(files.schema, []byte(`{"type": "record", "name": "R", "fields": [{"name": "n", "type": "int"}]}`), 0o600))
	// The space is lost only if the record is encoded with the schema.
	Must(t, os.WriteFile(files.record, []byte(`{"n": 1}`+"\n"), 0o600))
	return files
}

// followUpgradeGuide runs the guide's commands through each broker, and produces one record with the registry's schema.
func (o operator) followUpgradeGuide(files schemaFiles) {
	o.t.Helper()
	for i, p := range o.Brokers {
		o.seed = p
		id := fmt.Sprint(i + 1)
		o.run("cluster", "health", "--wait", "2m")
		o.run("broker", "safe-to-stop", id, "--wait", "2m")
		o.run("api-versions")
		o.run("broker", "maintenance", id)
		var report struct{ Balancer struct{ Maintenance []int } }
		o.runJSON(&report, "cluster", "health", "--wait", "2m")
		if got := fmt.Sprint(report.Balancer.Maintenance); got != "["+id+"]" {
			o.t.Errorf("through broker %s, the brokers in maintenance are %s", id, got)
		}
		o.run("broker", "maintenance", id, "--end")
		o.run("produce", "typed", files.record)
	}
}

func (o *operator) expectUpgradeError(args ...string) {
	o.t.Helper()
	out, err := o.try(args...)
	if err == nil || !strings.Contains(err.Error(), "older") || !strings.Contains(strings.ToLower(err.Error()), "upgrade") {
		o.t.Errorf("jocko %s did not ask for an upgrade: %v\n%s", strings.Join(args, " "), err, out)
	}
}
