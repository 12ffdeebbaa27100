package chaos

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/journal"
	"github.com/travisjeffery/jocko/test/tier"
)

// groupVersion is a feature whose highest level has its own records, those of the consumer protocol.
const groupVersion = "group.version"

// TestRollingUpgrade verifies the documented upgrade procedure. Three brokers run a build that lacks a feature's
// highest level and are upgraded one at a time while a producer runs. The level can be finalized only once all
// brokers support it, and the old build then fails to start.
func TestRollingUpgrade(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, t.TempDir(), 3, config.Map{
		"default.replication.factor": "3", "min.insync.replicas": "2",
	})
	for _, p := range c.Brokers {
		p.DowngradedFeature = groupVersion
	}
	c.StartAll()
	at := c.createSpreadTopic("t")
	stop := make(chan struct{})
	acked := c.write(at[0], stop)

	for i, p := range c.Brokers {
		c.awaitInSync("t")
		if code := c.finalize(i, 1); code != protocol.ErrInvalidUpdateVersion {
			t.Errorf("with %d brokers upgraded, finalizing returned %v", i, code)
		}
		if c.supportsConsumerProtocol(i) {
			t.Errorf("consumer protocol is available with only %d brokers upgraded", i)
		}
		p.Stop()
		p.DowngradedFeature = ""
		p.Start()
	}
	c.awaitInSync("t")
	if code := c.finalize(0, 1); code != 0 {
		t.Fatalf("with all brokers upgraded, finalizing returned %v", code)
	}
	for i := range c.Brokers {
		for end := time.Now().Add(10 * time.Second); !c.supportsConsumerProtocol(i); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("broker %d does not support the consumer protocol", i+1)
			}
		}
	}

	old := c.Brokers[2]
	old.Stop()
	old.DowngradedFeature = groupVersion
	if _, err := old.TryStart(); err == nil {
		t.Error("the old build started despite an unsupported feature level")
	}
	wantMessage := "cluster uses feature group.version at level 1, but this version supports levels up to 0"
	if !strings.Contains(old.Log.String(), wantMessage) {
		t.Errorf("the old build did not log why it exited:\n%s", Tail(old.Log.String()))
	}
	old.DowngradedFeature = ""
	old.Start()
	c.awaitInSync("t")
	close(stop)
	c.check(at[0], <-acked)
}

var previousFlag = flag.String("faults.previous", "",
	"the jocko `binary` of an earlier release; by default, this build with fewer levels of jocko.version")

// The builds of an upgrade, as values of Process.DowngradedFeature. -faults.previous replaces the older ones.
const (
	beforeMirrors = controller.JockoVersion + "=5"
	beforeBackups = controller.JockoVersion + "=6"
	beforeJournal = controller.JockoVersion + "=8"
	thisBuild     = ""
)

func installBuild(p *Process, build string) {
	p.DowngradedFeature = build
	p.Binary = ""
	if build != thisBuild {
		p.Binary = *previousFlag
	}
}

func (c *Cluster) restartWithBuild(p *Process, build string) {
	c.awaitInSync("t")
	p.Stop()
	installBuild(p, build)
	p.Start()
	c.awaitInSync("t")
}

// TestUpgradeAndRollback follows the guide to upgrades while a client runs transactions. It upgrades every node, rolls every node
// back, upgrades again, and finally raises the feature levels. The previous version must keep a topic and a group's offsets that
// this build has written.
func TestUpgradeAndRollback(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, t.TempDir(), 3, config.Map{
		"default.replication.factor": "3", "offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "6",
	})
	o := &operator{Cluster: c, binary: buildJocko(t)}
	for _, p := range c.Brokers {
		installBuild(p, beforeBackups)
	}
	c.StartAll()
	o.run("topic", "create", "orders", "--partitions", fmt.Sprint(ledgerWidth))
	load := startLedger(t, c.Brokers[0].Addr)
	defer load.stop()
	restartAllWith := func(build string) {
		for i, p := range c.Brokers {
			o.run("broker", "safe-to-stop", fmt.Sprint(i+1), "--wait", "2m")
			p.Stop()
			installBuild(p, build)
			p.Start()
			o.run("cluster", "health", "--wait", "2m")
			load.awaitCommits()
		}
	}

	load.setStep("upgrading", true)
	restartAllWith(thisBuild)
	o.run("topic", "create", "text", "--partitions", "1")
	beforeRollback := o.produceInEveryCodec("text", "upgraded")
	o.readAsGroup("text", beforeRollback)

	load.setStep("rolling back", true)
	restartAllWith(beforeBackups)
	afterRollback := o.produceInEveryCodec("text", "rolled back")
	o.readAsGroup("text", afterRollback)

	load.setStep("upgrading again", true)
	restartAllWith(thisBuild)
	o.run("cluster", "upgrade")
	if got, want := o.run("consume", "text", "--exit"), beforeRollback+afterRollback; got != want {
		t.Errorf("the topic has %d bytes, which differ from the %d bytes that were produced", len(got), len(want))
	}
	load.check(func() string { return o.run("consume", "orders", "--committed", "--exit") })
}

// TestMirrorDuringUpgrade checks the gate of a level of jocko.version: no broker writes a mirror's record while a node of
// the previous version is registered, a rollback is possible until the first one is written, and no command is needed to
// enable them.
func TestMirrorDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	source := NewProcess(t, t.TempDir(), nil)
	source.Start()
	c := newCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3", "min.insync.replicas": "2"})
	for _, p := range c.Brokers {
		installBuild(p, beforeMirrors)
	}
	c.StartAll()
	at := c.createSpreadTopic("t")
	stop := make(chan struct{})
	acked := c.write(at[0], stop)

	expectRejected := func(state string) {
		if code := c.createMirror(0, source); code != protocol.ErrUnsupportedVersion {
			t.Errorf("%s: creating a mirror returned %v, want UNSUPPORTED_VERSION", state, code)
		}
	}
	for _, p := range c.Brokers[:2] {
		c.restartWithBuild(p, thisBuild)
		expectRejected("during the upgrade")
		for name, code := range c.writeSecurityMetadata(0) {
			if code != 0 {
				t.Errorf("during the upgrade: %s returned %v", name, code)
			}
		}
	}
	last := c.Brokers[2]
	c.restartWithBuild(last, thisBuild)
	c.restartWithBuild(last, beforeMirrors)
	expectRejected("after a rollback")
	last.Stop()
	expectRejected("while the old node is down")
	installBuild(last, thisBuild)
	last.Start()
	c.awaitInSync("t")
	if code := c.createMirror(2, source); code != 0 {
		t.Errorf("after the upgrade: creating a mirror returned %v", code)
	}
	c.awaitInSync("t")
	close(stop)
	c.check(at[0], <-acked)

	last.Stop()
	installBuild(last, beforeMirrors)
	if _, err := last.TryStart(); err == nil {
		t.Error("the previous version started although the metadata has a mirror")
	}
	installBuild(last, thisBuild)
	last.Start()
}

// TestBackupDuringUpgrade checks the gate of level 8. remote.storage.url has no effect while a node of the previous version is
// registered, so a rollback is possible. The backup then starts without a command.
func TestBackupDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	bucketDir := t.TempDir()
	c := newCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3", "min.insync.replicas": "2"})
	for _, p := range c.Brokers {
		installBuild(p, beforeBackups)
	}
	c.StartAll()
	at := c.createSpreadTopic("t")
	stop := make(chan struct{})
	acked := c.write(at[0], stop)

	addConfigs := func(p *Process) {
		p.configs["remote.storage.url"] = "file:///" + strings.TrimPrefix(filepath.ToSlash(bucketDir), "/")
		p.configs["backup.interval.ms"] = "1000"
	}
	upgrade := func(p *Process) {
		addConfigs(p)
		c.restartWithBuild(p, thisBuild)
	}
	removeConfigs := func(p *Process) { // which the previous version rejects
		delete(p.configs, "remote.storage.url")
		delete(p.configs, "backup.interval.ms")
		if *previousFlag == "" { // This build stands in for it, and remembers the URL.
			p.configs["remote.storage.url"] = ""
		}
	}
	hasBackup := func() error {
		_, err := os.Stat(filepath.Join(bucketDir, "checkpoints"))
		return err
	}
	upgrade(c.Brokers[0])
	upgrade(c.Brokers[1])
	last := c.Brokers[2]
	last.Stop() // so that the controller has this version
	within(t, time.Minute, func() error {
		if err := c.writeCheckpoint(); !errors.Is(err, protocol.ErrUnsupportedVersion) {
			return fmt.Errorf("while the old node is down, a checkpoint returned %v, want UNSUPPORTED_VERSION", err)
		}
		return nil
	})
	last.Start()
	removeConfigs(c.Brokers[1])
	c.restartWithBuild(c.Brokers[1], beforeBackups)
	upgrade(last)
	if hasBackup() == nil {
		t.Error("the backup has started during the upgrade")
	}

	upgrade(c.Brokers[1])
	within(t, time.Minute, hasBackup)
	within(t, time.Minute, c.writeCheckpoint)
	close(stop)
	c.check(at[0], <-acked)

	last.Stop()
	removeConfigs(last)
	installBuild(last, beforeBackups)
	if _, err := last.TryStart(); err == nil {
		t.Error("the previous version started although the metadata has a backup")
	}
	addConfigs(last)
	installBuild(last, thisBuild)
	last.Start()
}

// TestTieringDuringUpgrade checks that level 8 also gates tiered storage. A node of the previous version would take the
// local log for the whole partition.
func TestTieringDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, t.TempDir(), 3, config.Map{
		"default.replication.factor": "3", "min.insync.replicas": "2", "backup.interval.ms": "1000",
		"remote.storage.url":        "file:///" + strings.TrimPrefix(filepath.ToSlash(t.TempDir()), "/"),
		"log.remote.storage.enable": "true", "log.retention.ms": "-1", "log.local.retention.ms": "0", "log.retention.check.interval.ms": "100",
	})
	for _, p := range c.Brokers {
		p.DowngradedFeature = beforeBackups // always this build, because an earlier release rejects these configs
	}
	c.StartAll()
	at := c.createSpreadTopic("t")
	c.restartWithBuild(c.Brokers[0], thisBuild)
	c.restartWithBuild(c.Brokers[1], thisBuild)
	stop := make(chan struct{})
	acked := c.write(at[0], stop)

	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers[0].Addr))
	Must(t, err)
	defer cl.Close()
	hasEvicted := func() error {
		local, err := kadm.NewClient(cl).ListLocalLogStartOffsets(t.Context(), "t")
		if err == nil && local["t"][at[0].Index].Offset <= 0 {
			return errors.New("nothing is evicted")
		}
		return err
	}
	time.Sleep(3 * time.Second)
	if hasEvicted() == nil {
		t.Error("records were evicted during the upgrade")
	}
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, map[string]*string{"remote.storage.enable": new("true")}, "tiered")
	if !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("creating a tiered topic returned %v, want UNSUPPORTED_VERSION", err)
	}

	c.restartWithBuild(c.Brokers[2], thisBuild)
	close(stop)
	written := <-acked
	within(t, time.Minute, hasEvicted)
	c.check(at[0], written)
}

// TestJournalDuringUpgrade checks the gate of level 9. No broker has a journal while a rollback is possible, and the previous version
// does not start on the journal of a broker that has crashed.
func TestJournalDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3", "min.insync.replicas": "2"})
	o := &operator{Cluster: c, binary: buildJocko(t)}
	for _, p := range c.Brokers {
		installBuild(p, beforeJournal)
	}
	c.StartAll()
	at := c.createSpreadTopic("t")
	stop := make(chan struct{})
	acked := c.write(at[0], stop)
	findJournal := func(p *Process) error {
		_, err := os.Stat(filepath.Join(config.Dirs(p.configs)[0], journal.FileNames[0]))
		return err
	}
	for _, p := range c.Brokers {
		c.restartWithBuild(p, thisBuild)
	}
	for i, p := range c.Brokers {
		if findJournal(p) == nil {
			t.Errorf("broker %d has a journal although the level was not raised", i+1)
		}
	}

	o.run("cluster", "upgrade")
	last := c.Brokers[2]
	within(t, time.Minute, func() error { return findJournal(last) })
	last.Kill()
	installBuild(last, beforeJournal)
	if _, err := last.TryStart(); err == nil || findJournal(last) != nil {
		t.Error("the previous version started on a journal, or removed it")
	}
	installBuild(last, thisBuild)
	last.Start()
	c.awaitInSync("t")
	close(stop)
	c.check(at[0], <-acked)
}

// writeCheckpoint requests a complete checkpoint through the first broker.
func (c *Cluster) writeCheckpoint() error {
	client, err := c.Brokers[0].dial()
	if err != nil {
		return err
	}
	defer client.Close()
	var resp protocol.UpdateFeaturesResponse
	err = client.Call(&protocol.UpdateFeaturesRequest{
		TimeoutMs: 10_000, Backup: []protocol.UpdateFeaturesRequestBackupChange{{Action: protocol.BackupCheckpoint}},
	}, 2, &resp)
	err = cmp.Or(err, CodeError(resp.ErrorCode))
	if err == nil && (len(resp.Backup) == 0 || len(resp.Backup[0].Blockers) > 0) {
		return fmt.Errorf("the result is %+v", resp.Backup)
	}
	return err
}

// createMirror creates a mirror of source through a broker of this version.
func (c *Cluster) createMirror(at int, source *Process) protocol.Error {
	c.t.Helper()
	client, err := c.Brokers[at].dial()
	Must(c.t, err)
	defer client.Close()
	request := &protocol.ManageMirrorRequest{Action: protocol.MirrorCreate, Name: "m", Bootstrap: []string{source.Addr}}
	var outer protocol.UpdateFeaturesResponse
	Must(c.t, client.Call(&protocol.UpdateFeaturesRequest{TimeoutMs: 10_000, Mirror: protocol.EncodeEmbedded(request)}, 2, &outer))
	var resp protocol.ManageMirrorResponse
	Must(c.t, protocol.DecodeEmbedded(outer.Mirror, &resp))
	return protocol.Error(resp.ErrorCode)
}

// writeSecurityMetadata sets a quota and a SCRAM credential through a broker, and returns the error codes by API.
func (c *Cluster) writeSecurityMetadata(at int) map[string]protocol.Error {
	c.t.Helper()
	client, err := c.Brokers[at].dial()
	Must(c.t, err)
	defer client.Close()
	var quotas protocol.AlterClientQuotasResponse
	Must(c.t, client.Call(&protocol.AlterClientQuotasRequest{Entries: []protocol.AlterClientQuotasRequestEntryData{{
		Entity: []protocol.AlterClientQuotasRequestEntityData{{EntityType: "user", EntityName: new("alice")}},
		Ops:    []protocol.AlterClientQuotasRequestOpData{{Key: "producer_byte_rate", Value: 1000}},
	}}}, 1, &quotas))
	var users protocol.AlterUserScramCredentialsResponse
	Must(c.t, client.Call(&protocol.AlterUserScramCredentialsRequest{
		Upsertions: []protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion{{
			Name: "alice", Mechanism: 1, Iterations: 4096, Salt: make([]byte, 16), SaltedPassword: make([]byte, 32),
		}},
	}, 0, &users))
	return map[string]protocol.Error{
		"AlterClientQuotas":         protocol.Error(quotas.Entries[0].ErrorCode),
		"AlterUserScramCredentials": protocol.Error(users.Results[0].ErrorCode),
	}
}

// finalize sends UpdateFeatures to set the cluster's groupVersion level.
func (c *Cluster) finalize(at int, level int16) protocol.Error {
	c.t.Helper()
	client, err := c.Brokers[at].dial()
	Must(c.t, err)
	defer client.Close()
	var resp protocol.UpdateFeaturesResponse
	Must(c.t, client.Call(&protocol.UpdateFeaturesRequest{
		TimeoutMs: 10_000, FeatureUpdates: []protocol.UpdateFeaturesRequestFeatureUpdateKey{{
			Feature: groupVersion, MaxVersionLevel: level, UpgradeType: 1,
		}},
	}, 2, &resp))
	return protocol.Error(resp.ErrorCode)
}

// supportsConsumerProtocol reports whether a broker supports the consumer protocol, even if it is not the group's
// coordinator.
func (c *Cluster) supportsConsumerProtocol(at int) bool {
	c.t.Helper()
	client, err := c.Brokers[at].dial()
	Must(c.t, err)
	defer client.Close()
	var resp protocol.ConsumerGroupHeartbeatResponse
	Must(c.t, client.Call(&protocol.ConsumerGroupHeartbeatRequest{GroupId: "g"}, 1, &resp))
	return protocol.Error(resp.ErrorCode) != protocol.ErrUnsupportedVersion
}

// awaitInSync waits until all brokers are in sync in all partitions of a topic.
func (c *Cluster) awaitInSync(topic string) {
	c.t.Helper()
	inSync := func() bool {
		client, err := c.Brokers[0].dial()
		if err != nil {
			return false
		}
		defer client.Close()
		var resp protocol.MetadataResponse
		err = client.Call(&protocol.MetadataRequest{
			Topics: []protocol.MetadataRequestTopic{{Name: &topic}},
		}, 9, &resp)
		return err == nil && len(resp.Brokers) == len(c.Brokers) && len(resp.Topics) == 1 &&
			!slices.ContainsFunc(resp.Topics[0].Partitions,
				func(p protocol.MetadataResponsePartition) bool {
					return len(p.IsrNodes) < len(c.Brokers)
				})
	}
	for end := time.Now().Add(time.Minute); !inSync(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("not all replicas are in sync:\n%s", Tail(c.Brokers[0].Log.String()))
		}
	}
}

// write produces to a partition's current leader until stop is closed, then sends the numbers of the acknowledged
// records.
func (c *Cluster) write(tp Partition, stop <-chan struct{}) <-chan []int32 {
	out := make(chan []int32, 1)
	go func() {
		var client *Client
		var acked []int32
		at := 0
		for n := int32(1); ; n++ {
			select {
			case <-stop:
				client.Close()
				out <- acked
				return
			default:
			}
			err := errors.New("not connected")
			if client == nil {
				client, err = c.Brokers[at].dial()
			}
			if client != nil {
				_, err = client.Produce(tp, oneRecord(n), -1)
			}
			if err == nil {
				acked = append(acked, n)
			} else {
				client.Close()
				client, at = nil, (at+1)%len(c.Brokers)
			}
			time.Sleep(2 * time.Millisecond)
		}
	}()
	return out
}

// check verifies that the partition holds every acknowledged record in order.
func (c *Cluster) check(tp Partition, acked []int32) {
	c.t.Helper()
	for _, p := range c.Brokers {
		client, err := p.dial()
		Must(c.t, err)
		view, err := client.ReadPartition(tp)
		client.Close()
		if err != nil {
			continue // it doesn't lead
		}
		next := 0
		for _, r := range view.Records {
			if next < len(acked) && slices.Equal(r.Value, RecordID{0, acked[next]}.Value(100)) {
				next++
			}
		}
		if next < len(acked) || next == 0 {
			c.t.Errorf("%d records were acknowledged, but found %d", len(acked), next)
		}
		return
	}
	c.t.Error("partition has no leader")
}
