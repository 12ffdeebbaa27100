package sim

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
)

// TestFailover kills the active controller and measures the virtual time until its successor creates a topic. This
// is the protocol's own latency on otherwise idle machines.
func TestFailover(t *testing.T) {
	t.Parallel()
	var took []time.Duration
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		for _, m := range c.Machines {
			m.Start()
		}
		c.awaitServing(t)
		for n := range 15 {
			time.Sleep(time.Duration(5000+n*17) * time.Millisecond)
			victim := c.Controller()
			if victim == nil {
				t.Fatalf("no active controller:\n%s", c.Log())
			}
			other := c.Machines[victim.Number%len(c.Machines)]
			client := c.Client([]*Machine{other}, kgo.RetryBackoffFn(func(int) time.Duration {
				return 10 * time.Millisecond
			}))
			c.Note("the controller, machine %d, dies", victim.Number)
			victim.Kill()
			began := time.Now()
			for {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				resp, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, fmt.Sprint("t", n))
				cancel()
				if err == nil && resp.Err == nil {
					break
				}
				if time.Since(began) > time.Minute {
					t.Fatalf("no topic: %v\n%s", err, c.Log())
				}
				time.Sleep(5 * time.Millisecond)
			}
			took = append(took, time.Since(began))
			c.Note("the next topic after %v", time.Since(began))
			client.Close()
			victim.Start()
			c.awaitServing(t)
		}
		if testing.Verbose() {
			fmt.Println(c.Log())
		}
	})
	slices.Sort(took)
	t.Logf("topic creation after failover took %v (median), %v (max)", took[len(took)/2], took[len(took)-1])
	if slowest := took[len(took)-1]; slowest > 1500*time.Millisecond {
		t.Errorf("slowest topic creation after failover took %v, want at most 1.5s", slowest)
	}
}

// TestFailoverWhenControllerRestartsQuickly restarts a killed controller before its failure is detected. Its port
// accepts connections again, but its partitions must fail over without waiting for it.
func TestFailoverWhenControllerRestartsQuickly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFencing(t, 1)
		defer f.Close()
		for range 10 {
			f.awaitPreferredLeaders()
			time.Sleep(3 * time.Second)
			m := f.Controller()
			tp := chaos.TP("t", 0)
			for _, p := range f.newestImage(nil).Topic("t").Partitions {
				if int(p.Leader) == m.Number {
					tp.Index = p.ID
				}
			}
			f.Note("machine %d is killed, and back soon", m.Number)
			m.Kill()
			began := time.Now()
			time.Sleep(50 * time.Millisecond)
			m.Start()
			for ; !f.acceptsWrite(tp) && time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
			}
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("partition became writable after %v, want at most 100ms\n%s", took, f.Log())
			}
			f.awaitServing(t)
		}
	})
}

// acceptsWrite reports whether the partition's leader, according to the newest image, accepts a record.
func (f *fencing) acceptsWrite(tp chaos.Partition) bool {
	leader := f.newestImage(nil).Topic(tp.Topic).Partitions[tp.Index].Leader
	if leader < 1 {
		return false
	}
	c := f.dial(f.Machines[leader-1])
	if c == nil {
		return false
	}
	defer c.Close()
	_, err := c.Produce(tp, oneRecord(), -1)
	return err == nil
}

// crashingCaller makes a node's next admin request lose its response, by killing the controller that serves it.
type crashingCaller struct {
	rpc.Caller
	crash *atomic.Pointer[plannedCrash]
}

type plannedCrash struct {
	controller *Machine
	key        protocol.Key
	isApplied  bool // whether the controller applies the request before it crashes
}

func (c crashingCaller) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Response, error) {
	crash := c.crash.Load()
	isBarrier := rpc.RequestIDOf(ctx) == protocol.UUID{}
	if crash == nil || crash.key != m.Key() || isBarrier || !c.crash.CompareAndSwap(crash, nil) {
		return c.Caller.Call(ctx, to, m)
	}
	if crash.isApplied {
		if _, err := c.Caller.Call(ctx, to, m); err != nil {
			return rpc.Response{}, err
		}
	}
	crash.controller.Kill()
	return rpc.Response{}, rpc.ErrNoResponse
}

// TestAdminRequestSurvivesControllerCrash sends requests that would fail or respond differently if they were applied twice.
func TestAdminRequestSurvivesControllerCrash(t *testing.T) {
	t.Parallel()
	aliceReads := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	ownAccess := kadm.NewACLs().Allow("User:ANONYMOUS").AllowHosts("*").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
	createACL := func(ctx context.Context, adm *kadm.Client, b *kadm.ACLBuilder) error {
		results, err := adm.CreateACLs(ctx, b)
		if err != nil {
			return err
		}
		return results[0].Err
	}
	deleteACL := func(ctx context.Context, adm *kadm.Client, b *kadm.ACLBuilder) error {
		results, err := adm.DeleteACLs(ctx, b)
		if err == nil && (results[0].Err != nil || len(results[0].Deleted) != 1) {
			err = fmt.Errorf("got %+v, want one deleted ACL", results[0])
		}
		return err
	}
	steps := []struct {
		key  protocol.Key
		send func(context.Context, *kadm.Client) error
	}{
		{protocol.CreateTopics, func(ctx context.Context, adm *kadm.Client) error {
			_, err := adm.CreateTopic(ctx, 1, 2, nil, "t")
			return err
		}},
		{protocol.CreatePartitions, func(ctx context.Context, adm *kadm.Client) error {
			results, err := adm.UpdatePartitions(ctx, 2, "t")
			return cmp.Or(err, results.Error())
		}},
		{protocol.CreateAcls, func(ctx context.Context, adm *kadm.Client) error { return createACL(ctx, adm, aliceReads) }},
		{protocol.DeleteAcls, func(ctx context.Context, adm *kadm.Client) error { return deleteACL(ctx, adm, aliceReads) }},
		{protocol.DeleteTopics, func(ctx context.Context, adm *kadm.Client) error {
			_, err := adm.DeleteTopic(ctx, "t")
			return err
		}},
		{protocol.DeleteAcls, func(ctx context.Context, adm *kadm.Client) error { // the sender revokes its own permission
			admins := kadm.NewACLs().Allow("User:admin").AllowHosts("*").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
			return cmp.Or(createACL(ctx, adm, ownAccess), createACL(ctx, adm, admins), deleteACL(ctx, adm, ownAccess))
		}},
	}
	for _, isApplied := range []bool{true, false} {
		t.Run(fmt.Sprint("applied before the crash=", isApplied), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := New(t, 1, 3, config.Map{
					"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
					"allow.everyone.if.no.acl.found": "true",
				})
				defer c.Close()
				var crash atomic.Pointer[plannedCrash]
				c.configureEnv = func(_ *nodeProcess, env *node.Env) {
					env.Calls = func(transport rpc.Caller) rpc.Caller { return crashingCaller{transport, &crash} }
				}
				c.startNumbered(t)
				for i, step := range steps {
					time.Sleep(15 * time.Second)
					victim := c.Controller()
					forwarder := c.Machines[victim.Number%len(c.Machines)]
					// Every connection leads to the forwarder, and the client does not hide a failure by retrying.
					versions := kversion.Stable()
					versions.SetMaxKeyVersion(int16(protocol.ApiVersions), 4)
					wire := c.Client([]*Machine{forwarder}, kgo.RequestRetries(0), kgo.MaxVersions(versions),
						kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
							return c.dial(ctx, network, forwarder.Addr())
						}))
					crash.Store(&plannedCrash{victim, step.key, isApplied})
					err := step.send(t.Context(), kadm.NewClient(wire))
					wire.Close()
					if err != nil || victim.Up() {
						t.Fatalf("step %d, %v: got error %v and a crash %v, want success despite a crash", i, step.key, err, !victim.Up())
					}
					victim.Start()
					<-victim.Ready()
				}
			})
		})
	}
}
