package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// pair is a cluster of five voters. Two of them, neither the controller, hold both replicas of partition
// "pair" and of the only offsets partition. The leader also holds the only replica of "single".
type pair struct {
	*fencing
	leader, follower *Machine
	others           []*Machine
}

var pairTP, singleTP = chaos.TP("pair", 0), chaos.TP("single", 0)

func runPair(t *testing.T, test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{fencing: &fencing{Cluster: New(t, 1, 5, config.Map{"offsets.topic.replication.factor": "2"}), t: t}}
		defer p.Close()
		p.startNumbered(t)
		time.Sleep(30 * time.Second)
		brokers := slices.DeleteFunc(slices.Clone(p.Machines), func(m *Machine) bool { return m == p.Controller() })
		p.leader, p.follower, p.others = brokers[0], brokers[1], append(brokers[2:], p.Controller())
		p.create(pairTP.Topic, p.leader, p.follower)
		p.create("__consumer_offsets", p.leader, p.follower)
		p.create(singleTP.Topic, p.leader)
		time.Sleep(time.Second)
		for _, tp := range []chaos.Partition{pairTP, singleTP} {
			if err := p.request(p.leader, produce(tp, -1)); err != nil {
				t.Fatal(err)
			}
		}
		test(t, p)
		if t.Failed() {
			t.Log(p.Log())
		}
	})
}

func (p *pair) create(topic string, replicas ...*Machine) {
	var ids []int32
	for _, m := range replicas {
		ids = append(ids, int32(m.Number))
	}
	var resp protocol.CreateTopicsResponse
	err := p.request(p.leader, func(c *chaos.Client) error {
		return c.Call(&protocol.CreateTopicsRequest{TimeoutMs: 5000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{
			Name: topic, NumPartitions: -1, ReplicationFactor: -1,
			Assignments: []protocol.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIds: ids}},
		}}}, 7, &resp)
	})
	if err != nil || resp.Topics[0].ErrorCode != 0 {
		p.t.Fatalf("creating %s: %v, %+v", topic, err, resp)
	}
}

// request runs do on a new connection to m, without retries.
func (p *pair) request(m *Machine, do func(*chaos.Client) error) error {
	c, err := m.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	c.Timeout = time.Minute
	return do(c)
}

func produce(tp chaos.Partition, acks int16) func(*chaos.Client) error {
	return func(c *chaos.Client) error { _, err := c.Produce(tp, oneRecord(), acks); return err }
}

func listOffset(tp chaos.Partition, timestamp int64) func(*chaos.Client) error {
	return func(c *chaos.Client) error { _, err := c.Offset(tp, timestamp); return err }
}

func fetchOffsets(c *chaos.Client) error { _, err := c.Committed("g", pairTP.Topic, 1); return err }

func commitOffset(c *chaos.Client) error {
	var resp protocol.OffsetCommitResponse
	req := protocol.NewOffsetCommitRequest()
	req.GroupId, req.Topics = "g", []protocol.OffsetCommitRequestTopic{{
		Name: pairTP.Topic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: 1}},
	}}
	if err := c.Call(req, 8, &resp); err != nil {
		return err
	}
	return chaos.CodeError(resp.Topics[0].Partitions[0].ErrorCode)
}

func readFromStart(tp chaos.Partition) func(*chaos.Client) error {
	return func(c *chaos.Client) error {
		f, err := c.Fetch(tp, 0, 1)
		if err == nil && len(f.Records) == 0 {
			err = errors.New("no records")
		}
		return err
	}
}

// TestDataPathSurvivesQuorumLoss sends each kind of request from before the lease expires until long
// after. None may fail or wait, including those that follow an idle period.
func TestDataPathSurvivesQuorumLoss(t *testing.T) {
	t.Parallel()
	runPair(t, func(t *testing.T, p *pair) {
		for _, m := range p.others {
			m.Kill()
		}
		requests := map[string]func(*chaos.Client) error{"OffsetFetch": fetchOffsets}
		for _, tp := range []chaos.Partition{pairTP, singleTP} {
			requests["acks=all to "+tp.Topic], requests["acks=1 to "+tp.Topic] = produce(tp, -1), produce(tp, 1)
			requests["latest offset of "+tp.Topic] = listOffset(tp, -1)
			requests["fetch from "+tp.Topic] = readFromStart(tp)
		}
		for _, idle := range []time.Duration{time.Second, 2100 * time.Millisecond, time.Second, 5 * time.Minute} {
			time.Sleep(idle)
			for name, do := range requests {
				began := time.Now()
				if err := p.request(p.leader, do); err != nil || time.Since(began) > 50*time.Millisecond {
					t.Errorf("%s: %v after %v", name, err, time.Since(began))
				}
			}
		}
		if err := p.request(p.leader, commitOffset); err != nil {
			t.Errorf("OffsetCommit: %v", err)
		}

		p.follower.Kill()
		time.Sleep(10 * time.Second)
		for _, do := range []func(*chaos.Client) error{
			readFromStart(pairTP), listOffset(pairTP, -2), listOffset(pairTP, 1), produce(singleTP, 1), listOffset(singleTP, -1),
		} {
			if err := p.request(p.leader, do); err != nil {
				t.Errorf("last broker: %v", err)
			}
		}
	})
}

// TestRequestsDoNotWaitForAnAbsentController covers the requests that clients send on their own, and that
// block their connection while they wait.
func TestRequestsDoNotWaitForAnAbsentController(t *testing.T) {
	t.Parallel()
	runPair(t, func(t *testing.T, p *pair) {
		for _, m := range p.others {
			m.Kill()
		}
		var topics protocol.MetadataResponse
		var coordinator protocol.FindCoordinatorResponse
		autoCreate := func(c *chaos.Client) error {
			return c.Call(&protocol.MetadataRequest{AllowAutoTopicCreation: true, Topics: []protocol.MetadataRequestTopic{
				{Name: new("a")}, {Name: new("b")}, {Name: new(pairTP.Topic)},
			}}, 12, &topics)
		}
		began := time.Now()
		if err := p.request(p.leader, autoCreate); err != nil || time.Since(began) > 2100*time.Millisecond {
			t.Errorf("Metadata during quorum loss: got %v after %v, want success within 2.1s", err, time.Since(began))
		}
		time.Sleep(10 * time.Second)
		began = time.Now()
		err := p.request(p.leader, func(c *chaos.Client) error {
			if _, _, err := c.InitProducerID(); !errors.Is(err, protocol.ErrCoordinatorLoadInProgress) {
				return fmt.Errorf("InitProducerId: %w", err)
			}
			return errors.Join(autoCreate(c), c.Call(&protocol.FindCoordinatorRequest{KeyType: 1, CoordinatorKey: "txn"}, 3, &coordinator))
		})
		if err != nil || time.Since(began) > 500*time.Millisecond {
			t.Fatalf("%v after %v", err, time.Since(began))
		}
		unknown := int16(protocol.ErrUnknownTopicOrPartition)
		got := []int16{topics.Topics[0].ErrorCode, topics.Topics[1].ErrorCode, topics.Topics[2].ErrorCode, coordinator.ErrorCode}
		if want := []int16{unknown, unknown, 0, int16(protocol.ErrCoordinatorNotAvailable)}; !slices.Equal(got, want) {
			t.Errorf("error codes %v, want %v", got, want)
		}
	})
}

// TestIsolatedLeaderRedirectsWaitingClients: requests that were already waiting fail too.
func TestIsolatedLeaderRedirectsWaitingClients(t *testing.T) {
	t.Parallel()
	runPair(t, func(t *testing.T, p *pair) {
		p.eachOther(p.leader, func(o *Machine) { p.Net.Cut(p.leader.IP, o.IP); p.Net.Cut(o.IP, p.leader.IP) })
		began := time.Now()
		var clients sync.WaitGroup
		for name, do := range map[string]func(*chaos.Client) error{"acks=all": produce(pairTP, -1), "fetch": fetchAtEnd} {
			clients.Go(func() {
				err := p.request(p.leader, do)
				if !errors.Is(err, protocol.ErrNotLeaderOrFollower) || time.Since(began) > 4*time.Second {
					t.Errorf("%s: %v after %v", name, err, time.Since(began))
				}
			})
		}
		clients.Wait()
	})
}

// fetchAtEnd waits up to 30 s for the second record of "pair".
func fetchAtEnd(c *chaos.Client) error {
	var resp protocol.FetchResponse
	if err := c.Call(&protocol.FetchRequest{
		ReplicaId: -1, MaxWaitMs: 30_000, MinBytes: 1, MaxBytes: 1000, SessionEpoch: -1,
		Topics: []protocol.FetchRequestFetchTopic{{Topic: pairTP.Topic, Partitions: []protocol.FetchRequestFetchPartition{{
			CurrentLeaderEpoch: -1, FetchOffset: 1, LastFetchedEpoch: -1, PartitionMaxBytes: 1000,
		}}}},
	}, 12, &resp); err != nil {
		return err
	}
	return chaos.CodeError(resp.Responses[0].Partitions[0].ErrorCode)
}

// TestDeposedLeaderCannotConfirmLeadership has the controller replace a leader that does not learn of it, while its
// follower fetches until the last moment.
func TestDeposedLeaderCannotConfirmLeadership(t *testing.T) {
	tier.Integration(t)
	for name, fault := range map[string]func(*pair){
		"controller unreachable": func(p *pair) {
			for _, o := range p.others {
				p.Net.Cut(p.leader.IP, o.IP)
				p.Net.Cut(o.IP, p.leader.IP)
			}
		},
		"metadata disk hung": func(p *pair) {
			resume := time.Now().Add(30 * time.Second)
			p.leader.setDiskHook(func(op vfs.Op) error {
				if strings.Contains(op.Path, "__raft") {
					time.Sleep(time.Until(resume))
				}
				return nil
			})
			change := func(c *chaos.Client) error { return c.SetConfig(pairTP.Topic, "retention.ms", "1000000") }
			if err := p.request(p.follower, change); err != nil {
				p.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			runPair(t, func(t *testing.T, p *pair) {
				replaced := func() bool {
					return p.follower.process.node.Image().Topic(pairTP.Topic).Partitions[0].Leader == metadata.BrokerID(p.follower.Number)
				}
				fault(p)
				began := time.Now()
				var clients sync.WaitGroup
				for name, do := range map[string]func(*chaos.Client) error{
					"acks=1": produce(pairTP, 1), "latest offset": listOffset(pairTP, -1), "OffsetFetch": fetchOffsets,
				} {
					clients.Go(func() {
						for ; time.Since(began) < 20*time.Second; time.Sleep(23 * time.Millisecond) {
							if stale := replaced(); p.request(p.leader, do) == nil && stale {
								t.Errorf("%s succeeded on the old leader after %v", name, time.Since(began))
								return
							}
						}
					})
				}
				time.Sleep(15 * time.Second)
				if !replaced() || !p.fenced(p.leader) {
					t.Error("leader was not fenced within 15 s")
				}
				if name == "metadata disk hung" { // heartbeats still work, so the broker knows that it is fenced
					time.Sleep(time.Second)
					if p.request(p.leader, func(c *chaos.Client) error { _, err := c.Topics(); return err }) == nil {
						t.Error("fenced broker served outdated metadata")
					}
				}
				clients.Wait()
				p.heal()
				time.Sleep(time.Minute)
				if p.fenced(p.leader) {
					t.Error("broker is still fenced after the fault ended")
				}
			})
		})
	}
}
