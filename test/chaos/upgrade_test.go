package chaos

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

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

// The builds of an upgrade, as values of Process.DowngradedFeature. -faults.previous replaces the older one.
const (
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
		installBuild(p, beforeJournal)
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
	restartAllWith(beforeJournal)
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
