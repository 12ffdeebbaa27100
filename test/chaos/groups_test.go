package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/test/tier"
)

// groupsRun is a consumer group campaign. In each round, members join, leave, are killed and are paused, and the
// broker may be killed and restarted. All groups must converge in time after each round. In a cluster, a group's
// coordinator is killed, paused or stopped.
type groupsRun struct {
	t       *testing.T
	rnd     *rand.Rand
	target  *Target
	history *GroupHistory
	topic   GroupTopic
	begin   time.Time
	session time.Duration
	groups  []*groupRun
	wg      sync.WaitGroup // of members that are ending

	convergenceTimes []time.Duration
	done             map[string]int
	stop             context.CancelFunc
}

// groupRun is one group.
type groupRun struct {
	name    string
	kind    ProtocolKind
	members []*GroupMember
}

const groupPartitions = 12

// TestGroups is short: a few groups, some tens of rebalances.
func TestGroups(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	groups, rebalances := 6, 40
	if testing.Short() {
		groups, rebalances = 3, 10
	}
	runGroups(t, 1, 1, groups, rebalances, 2*time.Second, 1500*time.Millisecond)
}

// TestGroupsAcrossBrokers has the groups' coordinators on three brokers.
func TestGroupsAcrossBrokers(t *testing.T) {
	tier.Integration(t)
	groups, rebalances := 6, 40
	if testing.Short() {
		groups, rebalances = 3, 10
	}
	runGroups(t, 3, 1, groups, rebalances, 2*time.Second, 1500*time.Millisecond)
}

// TestGroupsCampaign is the long form of TestGroups, with 50 concurrent groups.
func TestGroupsCampaign(t *testing.T) {
	if *rebalanceFlag == 0 {
		t.Skip("campaign: -faults.rebalances=2000")
	}
	runGroups(t, 1, *SeedFlag, 50, *rebalanceFlag, 3*time.Second, 10*time.Second)
}

// TestGroupsAcrossBrokersCampaign is the long form of TestGroupsAcrossBrokers, with 20 concurrent groups.
func TestGroupsAcrossBrokersCampaign(t *testing.T) {
	if *rebalanceFlag == 0 {
		t.Skip("campaign: -faults.rebalances=2000")
	}
	runGroups(t, 3, *SeedFlag, 20, *rebalanceFlag, 3*time.Second, 10*time.Second)
}

// runGroups injects faults in rounds of length round until the groups have completed the given number of rebalances.
func runGroups(t *testing.T, brokers int, seed uint64, groups, rebalances int, session, round time.Duration) {
	t.Logf("seed %d", seed)
	r := &groupsRun{
		t: t, rnd: rand.New(rand.NewPCG(seed, 9)), target: NewTargets(t, brokers),
		begin: time.Now(), session: session, done: map[string]int{},
	}
	r.history = NewGroupHistory(session, 2*session)
	if t.Failed() {
		return
	}
	r.setUp(groups)
	defer r.tearDown()
	r.awaitConvergence("the first members joined")
	for i := 0; r.history.Rebalances() < rebalances && !t.Failed(); i++ {
		what := r.injectFaults(round, i%2 == 1)
		r.awaitConvergence(what)
		r.check()
		if i%10 == 9 {
			t.Logf("%d rebalances; %v", r.history.Rebalances(), r.done)
		}
	}
	r.report()
}

// setUp makes the topic, sets the consumer groups' time-outs, and starts three members in each
// group.
func (r *groupsRun) setUp(groups int) {
	t := r.t
	run := fmt.Sprintf("%x", time.Now().UnixNano()&0xffffff)
	r.topic.name = "work-" + run
	c, err := Connect(TCP(r.target.Addr))
	Must(t, err)
	defer c.Close()
	Must(t, c.CreateTopic(r.topic.name, groupPartitions, nil))
	if len(r.target.Addrs) == 1 {
		r.target.Await(r.topic.name)
	}
	topics, err := c.Topics()
	Must(t, err)
	r.topic.id = topics[r.topic.name].id
	for i := range groups {
		g := &groupRun{kind: ProtocolKind(i % int(ProtocolKinds))}
		g.name = fmt.Sprintf("%v-%s-%d", g.kind, run, i)
		if g.kind == ConsumerGroup {
			Must(t, c.SetGroupConfig(g.name, "consumer.session.timeout.ms",
				fmt.Sprint(r.session.Milliseconds())))
			Must(t, c.SetGroupConfig(g.name, "consumer.heartbeat.interval.ms",
				fmt.Sprint((r.session/10).Milliseconds())))
		}
		for range 3 {
			r.join(g)
		}
		r.groups = append(r.groups, g)
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.wg.Go(func() { r.feed(ctx) })
	r.wg.Go(func() { r.describe(ctx) })
}

// feed writes a few records to every partition, again and again.
func (r *groupsRun) feed(ctx context.Context) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.target.Addrs...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	if err != nil {
		r.t.Error(err)
		return
	}
	defer cl.Close()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for p := range int32(groupPartitions) {
			cl.TryProduce(ctx, &kgo.Record{
				Topic: r.topic.name, Partition: p,
				Value: []byte("work"),
			}, nil)
		}
	}
}

func (r *groupsRun) join(g *groupRun) {
	g.members = append(g.members, StartMember(r.t, r.target, r.history, r.begin, g.name, r.topic,
		g.kind, r.session))
}

// injectFaults changes groups for d and, if bounce is set, takes a broker down halfway through. It returns the last
// action.
func (r *groupsRun) injectFaults(d time.Duration, bounce bool) string {
	end := time.Now().Add(d)
	half := time.Now().Add(d / 2)
	var last string
	back := make(chan struct{})
	close(back)
	for time.Now().Before(end) {
		g := r.groups[r.rnd.IntN(len(r.groups))]
		last = r.change(g)
		r.done[last]++
		if bounce && time.Now().After(half) {
			bounce = false
			last, back = r.bounce(g)
			r.done[last]++
		}
		timer := time.NewTimer(time.Duration(
			r.rnd.Int64N(int64(2 * d / time.Duration(2*len(r.groups))))))
		<-timer.C
	}
	<-back
	for _, g := range r.groups {
		for _, m := range g.members {
			m.Pause(false)
		}
		for len(g.members) < 2 {
			r.join(g)
		}
	}
	return last
}

// change applies a random change to a group.
func (r *groupsRun) change(g *groupRun) string {
	n := r.rnd.IntN(10)
	if len(g.members) == 0 || n < 3 && len(g.members) < 5 {
		r.join(g)
		return "joined"
	}
	i := r.rnd.IntN(len(g.members))
	m := g.members[i]
	switch {
	case n < 5 && !m.paused:
		g.members = slices.Delete(g.members, i, i+1)
		r.wg.Go(m.Leave)
		return "left"
	case n < 8:
		g.members = slices.Delete(g.members, i, i+1)
		r.wg.Go(m.Kill)
		return "killed"
	case n < 9:
		m.Pause(!m.paused)
		return "paused or resumed"
	default:
		m.proxy.CloseConnections()
		return "disconnected"
	}
}

// awaitConvergence waits until every group is stable, has all its members and assigns each partition once.
func (r *groupsRun) awaitConvergence(after string) {
	t := r.t
	t.Helper()
	begin := time.Now()
	limit := time.NewTimer(2 * r.session)
	defer limit.Stop()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		reason := r.unstableReason()
		if reason == "" {
			r.convergenceTimes = append(r.convergenceTimes, time.Since(begin))
			return
		}
		select {
		case <-tick.C:
		case <-limit.C:
			t.Errorf("%v %v after the last change (%s): %s\n%s", NotConverged, time.Since(begin),
				after,
				reason, r.history.Tail(strings.Fields(reason)[0]))
			return
		}
	}
}

// unstableReason describes a group that has not converged, or returns "" if all have.
func (r *groupsRun) unstableReason() string {
	all := coordinators{target: r.target}
	defer all.Close()
	for _, g := range r.groups {
		c, err := all.forGroup(g.name)
		if err != nil {
			return fmt.Sprintf("%s: its coordinator: %v", g.name, err)
		}
		v, err := c.DescribeGroup(g.name, g.kind)
		if err != nil {
			return fmt.Sprintf("%s: %v", g.name, err)
		}
		if reason := v.UnstableReason(len(g.members), groupPartitions); reason != "" {
			return fmt.Sprintf("%s %s", g.name, reason)
		}
	}
	return ""
}

// describe continuously describes each consumer group and checks the result.
func (r *groupsRun) describe(ctx context.Context) {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		all := coordinators{target: r.target}
		for _, g := range r.groups {
			if g.kind != ConsumerGroup {
				continue
			}
			c, err := all.forGroup(g.name)
			if err != nil || r.checkDescription(c, g.name) != nil {
				break
			}
		}
		all.Close()
	}
}

func (r *groupsRun) checkDescription(c *Client, group string) error {
	request := &GroupEvent{At: time.Since(r.begin), Group: group, Kind: ConsumerGroupDescribe}
	r.history.Add(request)
	v, err := c.DescribeConsumer(group)
	if err != nil {
		return err
	}
	r.history.Add(&GroupEvent{
		At: time.Since(r.begin), Group: group, Kind: ConsumerGroupDescribe, Epoch: v.Epoch,
		Request: request,
	})
	r.history.CheckDescription(group, v.Epoch, v.Members)
	return nil
}

// check reads back the committed offsets and reports the history's violations.
func (r *groupsRun) check() {
	all := coordinators{target: r.target}
	defer all.Close()
	for _, g := range r.groups {
		c, err := all.forGroup(g.name)
		Must(r.t, err)
		request := &GroupEvent{At: time.Since(r.begin), Group: g.name, Kind: OffsetFetch}
		r.history.Add(request)
		offsets, err := c.Committed(g.name, r.topic.name, groupPartitions)
		if err != nil {
			r.t.Errorf("%s: fetching committed offsets: %v", g.name, err)
			continue
		}
		s := &GroupEvent{
			At: time.Since(r.begin), Group: g.name, Kind: OffsetFetch, Request: request,
			Offsets: map[int32]int64{},
		}
		for p, offset := range offsets {
			s.Offsets[int32(p)] = offset
		}
		r.history.Add(s)
	}
	for _, p := range r.history.Problems() {
		r.t.Error(p)
	}
	if r.t.Failed() {
		r.t.Logf("broker logs:\n%s", r.target.Log())
	}
}

func (r *groupsRun) tearDown() {
	r.stop()
	for _, g := range r.groups {
		for _, m := range g.members {
			m.Pause(false)
			r.wg.Go(m.Kill)
		}
	}
	r.wg.Wait()
}

func (r *groupsRun) report() {
	slices.Sort(r.convergenceTimes)
	r.t.Logf("%d groups, %d rebalances in %v; %v; %d rounds converged in %v (median) to %v after the last change; responses: %v",
		len(r.groups), r.history.Rebalances(), time.Since(r.begin).Round(time.Second), r.done,
		len(r.convergenceTimes),
		percentile(r.convergenceTimes, 50).Round(time.Millisecond),
		percentile(r.convergenceTimes, 100).Round(time.Millisecond), r.history.counts)
}

// bounce takes down a group's coordinator and describes how. The channel is closed when the broker is back.
func (r *groupsRun) bounce(g *groupRun) (how string, back chan struct{}) {
	back = make(chan struct{})
	if len(r.target.Addrs) == 1 {
		r.target.KillAndStart()
		close(back)
		return "broker was killed", back
	}
	all := coordinators{target: r.target}
	defer all.Close()
	_, err := all.forGroup(g.name)
	Must(r.t, err)
	p := r.target.cluster.Brokers[all.last]
	downtime := time.Duration(r.rnd.Int64N(int64(2 * r.session)))
	var do func()
	switch r.rnd.IntN(3) {
	case 0:
		how, do = "a coordinator's broker was killed", p.Kill
	case 1:
		how, do = "a coordinator's broker was stopped", p.Stop
	default:
		how, do = "a coordinator's broker was paused", func() { Must(r.t, pauseProcess(p.cmd.Process)) }
		downtime += 3 * time.Second // mostly until it is fenced
	}
	do()
	time.AfterFunc(downtime, func() {
		defer close(back)
		if p.cmd != nil {
			_ = resumeProcess(p.cmd.Process) // if the process is gone, the members will report it
		} else if _, err := p.TryStart(); err != nil {
			r.t.Error(err)
		}
	})
	return how, back
}

// coordinators caches connections to group coordinators.
type coordinators struct {
	target *Target
	open   map[int]*Client
	last   int // coordinator of the group looked up last
}

// forGroup connects to a group's coordinator, according to the first broker that responds.
func (c *coordinators) forGroup(group string) (*Client, error) {
	if len(c.target.Addrs) == 1 {
		return c.forBroker(0)
	}
	var last error
	for i := range c.target.Addrs {
		client, err := c.forBroker(i)
		if err == nil {
			c.last, err = findCoordinator(0, group)(client)
		}
		if err == nil {
			return c.forBroker(c.last)
		}
		last = err
		delete(c.open, i)
		client.Close()
	}
	return nil, last
}

func (c *coordinators) forBroker(broker int) (*Client, error) {
	if client := c.open[broker]; client != nil {
		return client, nil
	}
	client, err := Connect(TCP(c.target.Addrs[broker]))
	if err != nil {
		return nil, err
	}
	client.Timeout = 2 * time.Second // a broker may be paused
	if c.open == nil {
		c.open = make(map[int]*Client)
	}
	c.open[broker] = client
	return client, nil
}

// Close closes all connections.
func (c *coordinators) Close() {
	for _, client := range c.open {
		client.Close()
	}
}
