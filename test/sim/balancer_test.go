package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// withBrokers runs a test on n machines whose broker IDs are their numbers. configure, if not nil, runs before they
// start.
func withBrokers(t *testing.T, n int, configs config.Map, configure func(*Machine), test func(*testing.T, *Cluster)) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, n, configs)
		defer c.Close()
		for _, m := range c.Machines {
			m.Configs = config.Map{}
			if configure != nil {
				configure(m)
			}
		}
		if n == 1 {
			c.Machines[0].Configs = config.Map{"cluster.join": "", "cluster.listener": c.Machines[0].IP + ":9093"}
		}
		c.startNumbered(t)
		test(t, c)
		if t.Failed() {
			t.Log(chaos.Tail(c.Log()))
		}
	})
}

// addBroker starts a new machine with the next number as its broker ID.
func (c *Cluster) addBroker(configs config.Map) *Machine {
	m := c.NewMachine(len(c.Machines) + 1)
	m.Configs = config.Map{"node.id": fmt.Sprint(m.Number)}
	maps.Copy(m.Configs, configs)
	c.Machines = append(c.Machines, m)
	m.Start()
	<-m.Ready()
	return m
}

func (c *Cluster) mustCommand(f func(context.Context, client.Client) error) {
	c.t.Helper()
	chaos.Must(c.t, c.command(f))
}

// createFilled creates a topic and writes the given number of 10 kB records to each partition.
func (c *Cluster) createFilled(name string, partitions int32, replicas int16, records int) {
	c.t.Helper()
	wire := c.Client(c.running(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(100_000), kgo.DisableIdempotentWrite())
	defer wire.Close()
	_, err := kadm.NewClient(wire).CreateTopic(c.t.Context(), partitions, replicas, nil, name)
	chaos.Must(c.t, err)
	for range records {
		var batch []*kgo.Record
		for p := range partitions {
			batch = append(batch, &kgo.Record{Topic: name, Partition: p, Value: make([]byte, 10_000)})
		}
		chaos.Must(c.t, wire.ProduceSync(c.t.Context(), batch...).FirstErr())
	}
}

// countRecords returns the number of records that a topic retains.
func (c *Cluster) countRecords(topic string) (n int64) {
	c.t.Helper()
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		found, failed, err := client.DescribeTopics(ctx, adm, []string{topic})
		if err = errors.Join(failed, err); err != nil {
			return err
		}
		for _, p := range found[0].Partitions {
			n += *p.End - *p.Start
		}
		return nil
	})
	return n
}

func (c *Cluster) partitions(topics ...string) (all []client.PartitionState) {
	c.t.Helper()
	c.mustCommand(func(ctx context.Context, adm client.Client) (err error) {
		all, err = client.ListPartitions(ctx, adm, topics...)
		return err
	})
	return all
}

// assignments returns the replica lists of the given topics, or of all.
func (c *Cluster) assignments(topics ...string) (lists [][]int32) {
	c.t.Helper()
	for _, p := range c.partitions(topics...) {
		lists = append(lists, p.Replicas)
	}
	return lists
}

// expectCounts checks the numbers of replicas and of current leaders by broker. A nil map is not checked.
func (c *Cluster) expectCounts(topic string, replicas, leaders map[int32]int) {
	c.t.Helper()
	gotReplicas, gotLeaders := map[int32]int{}, map[int32]int{}
	for _, p := range c.partitions(topic) {
		gotLeaders[p.Leader]++
		for _, id := range p.Replicas {
			gotReplicas[id]++
		}
	}
	if replicas != nil && !maps.Equal(gotReplicas, replicas) || leaders != nil && !maps.Equal(gotLeaders, leaders) {
		c.t.Errorf("%s has replicas %v and leaders %v, want %v and %v", topic, gotReplicas, gotLeaders, replicas, leaders)
	}
}

func (c *Cluster) operate(action balance.Action, op balance.Operation) *balance.Status {
	c.t.Helper()
	s, err := c.tryOperation(action, op)
	chaos.Must(c.t, err)
	return s
}

// expectRejection checks that an operation is rejected with a reason, and that nothing moves.
func (c *Cluster) expectRejection(op balance.Operation, reason string) {
	c.t.Helper()
	before := c.assignments()
	if _, err := c.tryOperation(balance.Start, op); err == nil || !strings.Contains(err.Error(), reason) {
		c.t.Errorf("%+v: got %v, want %q", op, err, reason)
	}
	time.Sleep(3 * time.Second)
	if after := c.assignments(); !reflect.DeepEqual(before, after) {
		c.t.Errorf("the rejected %+v changed the replicas from %v to %v", op, before, after)
	}
}

// awaitState waits until an operation is in a state, and returns how long that took.
func (c *Cluster) awaitState(op balance.Operation, want balance.State) time.Duration {
	c.t.Helper()
	for start := time.Now(); ; time.Sleep(time.Second) {
		s, err := c.tryOperation(balance.Describe, op)
		if err == nil && s.State == want {
			return time.Since(start)
		}
		if time.Since(start) > 5*time.Minute {
			c.t.Fatalf("%+v is not %s: %+v, %v\n%s", op, want, s, err, chaos.Tail(c.Log()))
		}
	}
}

func (c *Cluster) complete(op balance.Operation) {
	c.t.Helper()
	c.operate(balance.Start, op)
	c.awaitState(op, balance.StateDone)
}

func (c *Cluster) setClusterConfig(key, value string) {
	c.t.Helper()
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		resp, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: &value}})
		if err != nil {
			return err
		}
		return resp[0].Err
	})
}

var (
	rebalance = balance.Operation{Kind: balance.Rebalance}
	allMoves  = balance.Operation{Kind: balance.All}
)

func TestNewBrokersGetTheirShare(t *testing.T) {
	t.Parallel()
	withBrokers(t, 1, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("default", 12, -1, 3)
		c.createFilled("single", 12, 1, 3)
		c.addBroker(nil)
		c.addBroker(nil)
		time.Sleep(20 * time.Second)
		c.expectCounts("default", map[int32]int{1: 12}, nil) // more brokers may be about to join
		c.awaitState(allMoves, balance.StateDone)
		time.Sleep(3 * time.Second)
		thirds := map[int32]int{1: 4, 2: 4, 3: 4}
		c.expectCounts("default", map[int32]int{1: 12, 2: 12, 3: 12}, thirds)
		c.expectCounts("single", thirds, thirds)

		c.addBroker(nil)
		time.Sleep(time.Minute)
		quarters := map[int32]int{1: 3, 2: 3, 3: 3, 4: 3}
		c.expectCounts("default", map[int32]int{1: 9, 2: 9, 3: 9, 4: 9}, quarters)
		c.expectCounts("single", quarters, quarters)
		if a, b := c.countRecords("default"), c.countRecords("single"); a != 36 || b != 36 {
			t.Errorf("got %d and %d records, want 36 each", a, b)
		}
	})
}

// TestExplicitAssignmentsArePinned moves all replicas to one broker with Kafka's request.
func TestExplicitAssignmentsArePinned(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 6, -1, 1)
		c.mustCommand(func(ctx context.Context, adm client.Client) error {
			var req kadm.AlterPartitionAssignmentsReq
			for p := range int32(6) {
				req.Assign("t", p, []int32{1})
			}
			_, err := adm.AlterPartitionAssignments(ctx, req)
			return err
		})
		c.Controller().Kill()
		c.heal()
		time.Sleep(2 * time.Minute)
		c.complete(rebalance)
		c.expectCounts("t", map[int32]int{1: 6}, nil)
		if s := c.operate(balance.Describe, rebalance); s.Pinned != 6 || !strings.Contains(fmt.Sprint(s.Blocked), "are pinned") {
			t.Errorf("got %+v, want the pinned partitions as the cause of the skew", s)
		}
		c.complete(balance.Operation{Kind: balance.Rebalance, Unpin: true})
		c.expectCounts("t", map[int32]int{1: 6, 2: 6, 3: 6}, map[int32]int{1: 2, 2: 2, 3: 2})
	})
}

func TestAutomationIsOffForKafkaConfigs(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, config.Map{"process.roles": "broker,controller"}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 8, 3, 1)
		c.addBroker(nil)
		time.Sleep(2 * time.Minute)
		plan := c.operate(balance.Start, balance.Operation{Kind: balance.Rebalance, DryRun: true})
		time.Sleep(3 * time.Second)
		c.expectCounts("t", map[int32]int{1: 8, 2: 8, 3: 8}, nil)
		if plan.Bytes < 6*10_000 || plan.Bytes > 7*10_000 || plan.Moves[0].Reason != balance.ReasonReplicaCount {
			t.Errorf("got %+v, want six replicas copied for the replica count", plan)
		}
		c.setClusterConfig("auto.balance.enable", "true")
		time.Sleep(20 * time.Second)
		c.expectCounts("t", map[int32]int{1: 6, 2: 6, 3: 6, 4: 6}, map[int32]int{1: 2, 2: 2, 3: 2, 4: 2})
	})
}

// TestDecommissioningSurvivesFailover drains the controller's broker, and kills the controller in the middle.
func TestDecommissioningSurvivesFailover(t *testing.T) {
	t.Parallel()
	withBrokers(t, 4, config.Map{"reassignment.throttled.rate": "50000"}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 8, 3, 100)
		leaving := c.Controller()
		op := decommission(int32(leaving.Number))
		op.ShortenRetention = true
		c.operate(balance.Start, op)
		time.Sleep(3 * time.Second)
		leaving.Kill()
		time.Sleep(5 * time.Second)
		if s := c.operate(balance.Describe, op); s.RunningMoves == 0 || s.Moves[0].Reason != balance.ReasonDecommission {
			t.Errorf("after the failover: got %+v, want running moves", s)
		}
		leaving.Start()
		c.awaitState(op, balance.StateDone)
		if n := c.countRecords("t"); n != 800 {
			t.Errorf("got %d records, want 800", n)
		}

		hasReplicas := func() bool { return slices.Contains(slices.Concat(c.assignments()...), op.Broker) }
		isMember := func() bool { return c.Controller().process.node.Image().Node(metadata.BrokerID(op.Broker)) != nil }
		c.createFilled("later", 8, -1, 0)
		time.Sleep(time.Minute)
		if hasReplicas() || !isMember() {
			t.Errorf("the drained node has replicas or was removed while running: %v", c.assignments())
		}
		leaving.Stop()
		time.Sleep(30 * time.Second)
		if isMember() {
			t.Error("the stopped node was not removed")
		}
		leaving.Start() // by a supervisor
		time.Sleep(time.Minute)
		if hasReplicas() {
			t.Errorf("the restarted node has replicas: %v", c.assignments())
		}
		leaving.Stop()
		time.Sleep(30 * time.Second)
		leaving.Wipe()
		leaving.Start()
		c.setClusterConfig("reassignment.throttled.rate", "50000000")
		time.Sleep(time.Minute)
		if !hasReplicas() {
			t.Errorf("a new node with the same ID has no replicas: %v", c.assignments())
		}
	})
}

func TestMovesShareTheRateLimit(t *testing.T) {
	t.Parallel()
	withBrokers(t, 2, config.Map{"reassignment.throttled.rate": "200000", "auto.balance.enable": "false"}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 8, 1, 200) // each broker sends and receives 8 MB
		grow := balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 2, ShortenRetention: true}
		estimate := time.Duration(c.operate(balance.Start, grow).EstimateMs) * time.Millisecond
		if took := c.awaitState(grow, balance.StateDone); took < 30*time.Second || took > 60*time.Second || estimate.Round(10*time.Second) != 40*time.Second {
			t.Errorf("took %v with an estimate of %v, want about 40s", took, estimate)
		}
		c.complete(balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 1})
		c.expectCounts("t", map[int32]int{1: 4, 2: 4}, nil)

		c.operate(balance.Start, grow)
		time.Sleep(2 * time.Second)
		c.operate(balance.Cancel, grow)
		c.awaitState(grow, balance.StateCanceled)
		time.Sleep(time.Minute)
		c.expectCounts("t", map[int32]int{1: 4, 2: 4}, nil)

		c.operate(balance.Start, grow)
		time.Sleep(2 * time.Second)
		c.setClusterConfig("reassignment.throttled.rate", "50000000")
		if took := c.awaitState(grow, balance.StateDone); took > 10*time.Second {
			t.Errorf("took %v after the limit was raised", took)
		}
	})
}

func TestMoveSlowerThanWritesIsReported(t *testing.T) {
	t.Parallel()
	withBrokers(t, 2, config.Map{"reassignment.throttled.rate": "1000", "replica.fetch.max.bytes": "1000"}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 1, 1, 10)
		op := balance.Operation{Kind: balance.Assignment, Topic: "t", Replicas: []int32{3 - c.assignments()[0][0]}, ShortenRetention: true}
		c.operate(balance.Start, op)
		producer := c.Client(c.Machines, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
		defer producer.Close()
		for range 70 {
			chaos.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 10_000)}).FirstErr())
			time.Sleep(time.Second)
		}
		if s := c.operate(balance.Describe, op); !strings.Contains(fmt.Sprint(s.Moves), "not catching up") {
			t.Errorf("got %+v, want a move that is not catching up", s)
		}
	})
}

func TestMovesPauseDuringRollingRestart(t *testing.T) {
	t.Parallel()
	withBrokers(t, 4, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 8, 3, 1)
		before, op := c.assignments(), decommission(4)
		c.addBroker(nil)
		for i, m := range c.Machines[:3] {
			m.Stop()
			time.Sleep(10 * time.Second)
			if i == 0 {
				c.operate(balance.Start, op)
			}
			if s := c.operate(balance.Describe, op); s.Paused != fmt.Sprintf("broker %d is down", m.Number) || s.State != balance.StatePaused {
				t.Errorf("got %+v, want a pause for broker %d", s, m.Number)
			}
			m.Start()
			time.Sleep(20 * time.Second)
		}
		if after := c.assignments(); !reflect.DeepEqual(before, after) {
			t.Errorf("replicas moved from %v to %v", before, after)
		}
		c.awaitState(op, balance.StateDone)
	})
}

func TestDeadBrokerIsReplacedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	withBrokers(t, 5, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 20, 3, 1)
		before := c.assignments()
		c.Machines[4].Kill()
		time.Sleep(3 * time.Minute)
		if after := c.assignments(); !reflect.DeepEqual(before, after) {
			t.Errorf("replicas moved from %v to %v", before, after)
		}
		c.setClusterConfig("auto.balance.dead.broker.timeout.ms", "120000")
		time.Sleep(3 * time.Minute)
		c.expectCounts("t", map[int32]int{1: 15, 2: 15, 3: 15, 4: 15}, nil)

		c.setClusterConfig("auto.balance.dead.broker.timeout.ms", "-1")
		c.Machines[3].Kill()
		time.Sleep(20 * time.Second)
		c.complete(decommission(4))
		c.expectCounts("t", map[int32]int{1: 20, 2: 20, 3: 20}, nil)
		c.complete(decommission(5))
		time.Sleep(30 * time.Second)
		c.mustCommand(func(ctx context.Context, adm client.Client) error {
			h, err := client.CheckHealth(ctx, adm)
			if err == nil && (!h.Healthy || len(h.Voters) != 3 || len(h.Balancer.Decommissioning) > 0) {
				t.Errorf("got %+v, want a healthy cluster of three", h)
			}
			return err
		})
	})
}

// TestShrinkingAroundDeadBroker follows the documented way from three brokers to two when one is permanently lost.
func TestShrinkingAroundDeadBroker(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 3, 3, 1)
		c.Machines[2].Kill()
		time.Sleep(10 * time.Second)
		c.expectRejection(decommission(3), "too few brokers")
		c.complete(balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 2})
		c.complete(decommission(3))
		time.Sleep(20 * time.Second)
		c.expectCounts("t", map[int32]int{1: 3, 2: 3}, nil)

		c.Machines[2].Wipe()
		c.Machines[2].Start()
		time.Sleep(time.Minute)
		c.expectCounts("t", map[int32]int{1: 2, 2: 2, 3: 2}, nil)
	})
}

func TestDecommissionedSoleVoterTransfersItsVote(t *testing.T) {
	t.Parallel()
	withBrokers(t, 2, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 2, 1, 1)
		time.Sleep(20 * time.Second)
		voter := c.Controller()
		c.complete(decommission(int32(voter.Number)))
		voter.Kill()
		time.Sleep(10 * time.Second)
		c.createFilled("later", 1, 1, 1)
	})
}

// TestFullBrokerLosesReplicas fills a broker that may not delete records, and then adds another.
func TestFullBrokerLosesReplicas(t *testing.T) {
	t.Parallel()
	withBrokers(t, 1, config.Map{}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 4, 1, 250)
		m := c.Machines[0]
		m.Stop()
		m.Configs["log.dir.capacity.bytes"] = "10000000"
		m.Start()
		c.awaitServing(t)
		c.addBroker(nil)
		time.Sleep(2 * time.Minute)
		moved := slices.DeleteFunc(c.assignments("t"), func(ids []int32) bool { return ids[0] == 1 })
		if n := c.countRecords("t"); len(moved) < 2 || n != 1000 {
			t.Errorf("got replicas %v and %d records, want at least two moved and 1000", c.assignments("t"), n)
		}
	})
}

func TestImpossibleOperationsAreRejected(t *testing.T) {
	t.Parallel()
	racks := func(m *Machine) { m.Configs["broker.rack"] = fmt.Sprint(min(m.Number, 3)) }
	withBrokers(t, 4, config.Map{"min.insync.replicas": "2", "auto.balance.enable": "false"}, racks, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 4, 3, 1)
		c.expectRejection(decommission(9), "no broker 9")
		c.expectRejection(decommission(1), "too few racks")
		c.expectRejection(balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 5}, "the cluster has 4")
		c.expectRejection(balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 1}, "min.insync.replicas of 2")
		c.expectRejection(balance.Operation{Kind: balance.Assignment, Topic: "t", Replicas: []int32{1, 9}}, "no such broker")
		c.expectRejection(balance.Operation{Kind: balance.Assignment, Topic: "t"}, "empty replica list")
		c.expectRejection(balance.Operation{Kind: balance.Assignment, Topic: "t", Partition: -1}, "Unable to find partition")
		c.expectRejection(balance.Operation{Kind: "other"}, "Unknown operation")
		c.complete(balance.Operation{Kind: balance.Decommission, Broker: 1, AllowFewerRacks: true})
		c.expectRejection(decommission(2), "too few brokers")
		c.expectRejection(balance.Operation{Kind: balance.Assignment, Topic: "t", Replicas: []int32{1, 2, 3}}, "being decommissioned")
		c.operate(balance.Cancel, decommission(1))
		c.complete(rebalance)
		c.expectCounts("t", map[int32]int{1: 4, 2: 4, 3: 2, 4: 2}, nil)
	})
}

// TestMoveToSmallDiskNeedsConsent adds a broker whose disk holds half of a topic.
func TestMoveToSmallDiskNeedsConsent(t *testing.T) {
	t.Parallel()
	withBrokers(t, 1, config.Map{usagePercent: "85"}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 1, -1, 2000)
		c.addBroker(config.Map{"log.dir.capacity.bytes": "10000000"})
		time.Sleep(time.Minute)
		if s := c.operate(balance.Describe, allMoves); s.State != balance.StateBlocked || !strings.Contains(fmt.Sprint(s.Blocked), "no space") {
			t.Errorf("got %+v, want the default replication factor blocked for lack of space", s)
		}
		op := balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 2}
		c.expectRejection(op, "retention would shrink: t from")
		if n := c.countRecords("t"); n != 2000 {
			t.Fatalf("got %d records without consent, want 2000", n)
		}
		op.ShortenRetention = true
		c.complete(op)
		if n := c.countRecords("t"); n < 500 || n > 1000 {
			t.Errorf("got %d records with consent, want what fits into 10 MB", n)
		}
	})
}

func TestMaintenance(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, config.Map{"leader.imbalance.check.interval.seconds": "60"}, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 6, 3, 1)
		op := balance.Operation{Kind: balance.Maintenance, Broker: 3}
		c.complete(op)
		c.Machines[2].Stop()
		c.expectSafeToStop(1, "below min.insync.replicas")
		c.Machines[2].Start()
		time.Sleep(2 * time.Minute)
		c.expectSafeToStop(1, "")
		c.expectCounts("t", map[int32]int{1: 6, 2: 6, 3: 6}, map[int32]int{1: 3, 2: 3})
		c.mustCommand(func(ctx context.Context, adm client.Client) error {
			elections, err := client.ElectLeaders(ctx, adm, c.partitions("t"), false, false)
			if len(elections) != 2 || !strings.Contains(elections[0].Error, kerr.PreferredLeaderNotAvailable.Message) {
				t.Errorf("got %+v, want two failed elections", elections)
			}
			return err
		})

		c.Machines[0].Stop()
		time.Sleep(time.Second)
		c.expectCounts("t", nil, map[int32]int{2: 6})
		c.expectSafeToStop(2, "quorum would lose its majority")
		c.Machines[0].Start()
		time.Sleep(40 * time.Second)
		c.operate(balance.Cancel, op)
		time.Sleep(3 * time.Second)
		c.expectCounts("t", nil, map[int32]int{1: 2, 2: 2, 3: 2})
	})
}

// expectSafeToStop checks that stopping a broker has the given problem, or none for "".
func (c *Cluster) expectSafeToStop(id int32, problem string) {
	c.t.Helper()
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		check, err := client.CheckStop(ctx, adm, []int32{id}, false)
		if err == nil && (check.Safe != (problem == "") || !strings.Contains(fmt.Sprint(check.Problems), problem)) {
			c.t.Errorf("stopping broker %d: got %+v, want %q", id, check, problem)
		}
		return err
	})
}
