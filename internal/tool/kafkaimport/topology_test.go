package kafkaimport

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// addTopic adds a topic with one batch for each partition, in the given order. A partition's leader epoch is its index.
func (f *fixture) addTopic(name string, partitions ...int32) {
	id := protocol.UUID{7}
	values := [][]byte{kraftRecord(2, &protocol.TopicRecord{Name: name, TopicId: id})}
	for _, p := range partitions {
		values = append(values, kraftRecord(partitionType, &protocol.KRaftPartitionRecord{
			TopicId: id, PartitionId: p, Replicas: []int32{2}, Isr: []int32{2}, Leader: 2, LeaderEpoch: p,
		}))
	}
	f.addMetadata(values...)
}

func TestLeftoversOfZooKeeper(t *testing.T) {
	f := newFixture(t)
	f.write("1/data/meta.properties", strings.NewReplacer("version=1", "version=0", "node.id", "broker.id").Replace(f.read("1/data/meta.properties")))
	f.append("1/server.properties", "broker.id=1\ninter.broker.protocol.version=3.9\npassword.encoder.secret=s\nzookeeper.connect=z\n"+
		"log.message.format.version=3.0\nreserved.broker.max.id=1000\nbroker.id.generation.enable=false\n")
	f.addTopic("shuffled", 3, 0, 4, 2, 1)
	f.addMetadata(topicConfig("removed.long.ago", "1"), brokerConfig("77", "listeners", "PLAINTEXT://gone:1"),
		brokerConfig("", "log.message.downconversion.enable", "false"))
	p := f.run(f.opt)
	var epochs []int
	for _, partition := range p.seed.Image.Topic("shuffled").Partitions {
		epochs = append(epochs, int(partition.LeaderEpoch))
	}
	if !slices.Equal(epochs, []int{1, 2, 3, 4, 5}) {
		t.Errorf("got leader epochs %v", epochs)
	}
	f.wantNote(p, "dropping removed.long.ago")
	if dir, err := commitlog.InspectDir(vfs.OS(), f.opt.To[0]); err != nil || dir.Kafka != "" || dir.NodeID != 1 {
		t.Errorf("got target %+v, %v", dir, err)
	}
}

func (f *fixture) wantNote(p *Plan, want string) {
	f.Helper()
	if notes := strings.Join(p.Notes, "\n"); !strings.Contains(notes, want) {
		f.Errorf("no note with %q in:\n%s", want, notes)
	}
}

func TestKilledController(t *testing.T) {
	f := newFixture(t)
	f.append(f.last(controllerLog+"/*.log"), "torn")
	f.wantNote(f.plan(f.opt), "skipping a partial batch")
}

func TestDryRunOfRunningKafka(t *testing.T) {
	f := newFixture(t)
	stopped := f.plan(f.opt)
	f.ok(os.Remove(f.path("1/data/" + cleanShutdownFile)))
	f.append(f.last("1/data/"+metadataLogName+"/*.log"), "torn")
	f.write(firstSegment+".swap", "")
	f.write("1/data/orders-0/00000000000000001000.log", string(make([]byte, 20)))
	f.write("1/data/orders-0/00000000000000001000.index", string(make([]byte, 1<<20)))
	for _, dir := range []string{"1/data", "9/data"} {
		lock, err := commitlog.LockDir(vfs.OS(), f.path(dir))
		f.ok(err)
		defer lock.Close()
	}
	before := f.contents(".")
	f.opt.DryRun = true
	if p := f.plan(f.opt); !p.Running || p.Replicas != stopped.Replicas || p.CopiedBytes > stopped.CopiedBytes {
		t.Errorf("got %+v, and %+v when it was stopped", p.Summary, stopped.Summary)
	}
	if !maps.Equal(f.contents("."), before) {
		t.Error("files changed")
	}
}

func TestBrokerReplacesControllers(t *testing.T) {
	f := newFixture(t)
	f.append("9/server.properties", "num.partitions=1\ndefault.replication.factor=2\ndelete.topic.enable=false\nlog.retention.ms=1\n")
	f.append("1/server.properties", "num.partitions=6\nunclean.leader.election.enable=true\n")
	p := f.run(f.opt)
	written, err := readProperties(p.Config)
	f.ok(err)
	for key, want := range map[string]string{
		"num.partitions": "6", "default.replication.factor": "2", "delete.topic.enable": "false",
		"unclean.leader.election.enable": "", "log.retention.ms": "-1",
	} {
		if got := written[key]; got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
	f.wantNote(p, "dropping unclean.leader.election.enable=true")
}

// importWithRole imports a node without other nodes' logs, and returns its configuration.
func (f *fixture) importWithRole(id string) config.Map {
	opt := f.options(id)
	opt.Metadata = nil
	opt.Overrides = config.Map{"admin.listener": ""}
	static, err := readProperties(f.run(opt).Config)
	f.ok(err)
	return static
}

// Broker 1 stopped before the last topic was created, and must get it from the controller.
func TestRolesAreKept(t *testing.T) {
	testCluster(t, func(f *fixture) {
		controllerConfig := f.importWithRole("9")
		state := f.read("9/data/" + quorumStateFile)
		f.write("9/data/"+quorumStateFile, `{"leaderEpoch":2}`)
		f.wantStartError(controllerConfig, "was used by Apache Kafka after the import")
		f.write("9/data/"+quorumStateFile, state)

		brokerConfig := f.importWithRole("1")
		if config.DefaultReplicationFactor.IsSet(brokerConfig) || config.MinInsyncReplicas.IsSet(controllerConfig) {
			f.Errorf("one role overrides the other's defaults: %v, %v", brokerConfig, controllerConfig)
		}
		first := f.start(brokerConfig)
		second := f.start(f.importWithRole("2"))
		controller := f.start(controllerConfig)
		f.ok(errors.Join(awaitReady(first), awaitReady(second), awaitReady(controller)))
		for id, want := range map[metadata.BrokerID]config.Role{1: config.BrokerOnly, 9: config.ControllerOnly} {
			if got := controller.Image().Node(id).Role; got != want {
				f.Errorf("node %d has role %v, want %v", id, got, want)
			}
		}
		if first.Image().Topic("late") == nil {
			f.Error("broker 1 lacks the last topic")
		}
		f.consumeOrders(first.Addr(), 11)
	})
}

// The controller is not imported, but started empty with Kafka's cluster ID. The broker would take all logs for strays.
func TestBrokerRejectsEmptyController(t *testing.T) {
	testCluster(t, func(f *fixture) {
		empty := f.importWithRole("9")
		empty["log.dirs"] = f.path("empty")
		empty["cluster.id"] = "MkU3OEVBNTcwNTJENDM2Qg"
		f.ok(awaitReady(f.start(empty)))
		f.wantStartError(f.importWithRole("1"), "the controllers were not imported")
	})
}
