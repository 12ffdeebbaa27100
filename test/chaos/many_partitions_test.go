package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/tier"
)

// departure is a way to take a broker out of service and bring it back.
type departure struct {
	name       string
	controller bool // the broker is the active controller
	all        bool // measure until all its partitions accept records; expensive, so run less often
	leave      func(*Process)
	restore    func(*Process)
}

// departures returns all kinds of departure. The short form uses the first three.
func departures(t *testing.T) []departure {
	kill, start := (*Process).Kill, func(p *Process) { p.Start() }
	pause := func(p *Process) { Must(t, pauseProcess(p.cmd.Process)) }
	resume := func(p *Process) { Must(t, resumeProcess(p.cmd.Process)) }
	return []departure{
		{name: "kill of the controller", controller: true, leave: kill, restore: start},
		{name: "stop", leave: (*Process).Stop, restore: start},
		{name: "pause", leave: pause, restore: resume},
		{name: "kill", leave: kill, restore: start},
		{name: "stop of the controller", controller: true, leave: (*Process).Stop, restore: start},
		{name: "pause of the controller", controller: true, leave: pause, restore: resume},
		{name: "kill", all: true, leave: kill, restore: start},
		{name: "kill of the controller", controller: true, all: true, leave: kill, restore: start},
	}
}

// TestManyPartitions takes brokers down in various ways and restores them while clients produce, commit offsets and
// initialize transactions. Every partition has replicas on all three brokers. With -faults.failovers it measures
// client downtime as often as -timeout allows.
func TestManyPartitions(t *testing.T) {
	tier.Integration(t)
	c := &largeCluster{Cluster: NewCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3"})}
	c.populate()
	c.electPreferredLeaders()
	probers := c.probers("crowd-0")
	stop := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(stop)
	for _, p := range probers {
		running.Go(func() { p.run(stop) })
	}
	machine := &prober{kind: "machine", at: -1}
	running.Go(func() { machine.runIdle(stop) })
	probers = append(probers, machine)
	took, kinds := make(waits), departures(t)
	if *failoversFlag == 0 {
		kinds = kinds[:3]
	}
	for n := range max(*failoversFlag, 1) {
		for _, d := range kinds {
			if strings.HasPrefix(d.name, *waysFlag) && (!d.all || n%4 == 0) && !nearDeadline(t) {
				c.leave(d, n, probers, took)
			}
		}
	}
	t.Logf("time without an acknowledgement:\n%v", took)
}

// nearDeadline reports whether less than a minute remains, too little for another departure.
func nearDeadline(t *testing.T) bool {
	end, bounded := t.Deadline()
	return bounded && time.Until(end) < time.Minute
}

// largeCluster is a cluster with many partitions.
type largeCluster struct{ *Cluster }

// waits holds client wait times by fault and client kind.
type waits map[string][]time.Duration

func (w waits) String() string {
	var s strings.Builder
	for _, what := range slices.Sorted(maps.Keys(w)) {
		all := slices.Sorted(slices.Values(w[what]))
		fmt.Fprintf(&s, "| %s | %d | %v | %v | %v |\n", what, len(all), percentile(all, 50), percentile(all, 99),
			percentile(all, 100))
	}
	return s.String()
}

// leave takes one broker down, restores it and records how long clients waited.
func (c *largeCluster) leave(d departure, n int, probers []*prober, took waits) {
	c.t.Helper()
	at := c.Controller()
	if !d.controller {
		at = (at + 1 + n%2) % len(c.Brokers)
	}
	led := c.led(at)
	roles := make([]string, len(probers))
	for i, p := range probers {
		roles[i] = d.name + ", " + p.kind
		if by := p.reset(); by >= 0 && by != at {
			roles[i] += " elsewhere"
		}
	}
	began, line := time.Now(), ""
	d.leave(c.Brokers[at])
	if d.all {
		line = c.recordWait(took, d.name+", all that it led", c.awaitWritable(led, at, began))
	}
	c.Await((at+1)%len(c.Brokers), at, false)
	if !d.all {
		line = c.recordGaps(probers, roles, took)
	}
	d.restore(c.Brokers[at])
	c.awaitFullISR()
	for i, p := range probers {
		p.reset()
		roles[i] = "leaders return, " + p.kind
	}
	line += c.recordWait(took, "leaders return", c.electPreferredLeaders())
	line += c.recordGaps(probers, roles, took)
	c.t.Logf("%s %d: %s", began.UTC().Format(time.TimeOnly), n, line)
}

// recordGaps records each client's longest time without success.
func (c *largeCluster) recordGaps(probers []*prober, roles []string, took waits) (line string) {
	c.t.Helper()
	now := time.Now()
	for i, p := range probers {
		gap, err := p.gap(now)
		Must(c.t, err)
		line += c.recordWait(took, roles[i], gap)
	}
	return line
}

// recordWait adds d to took and returns it as text.
func (c *largeCluster) recordWait(took waits, what string, d time.Duration) string {
	d = d.Round(time.Millisecond)
	took[what] = append(took[what], d)
	return fmt.Sprintf("%s %v; ", what, d)
}

// led returns the non-internal partitions that a broker leads.
func (c *largeCluster) led(broker int) (led []Partition) {
	for tp, p := range c.partitions(broker) {
		if int(p.LeaderId) == broker+1 && !strings.HasPrefix(tp.Topic, "__") {
			led = append(led, tp)
		}
	}
	return led
}

// partitions returns a broker's metadata for all partitions, or nil if it does not respond.
func (c *largeCluster) partitions(at int) map[Partition]*protocol.MetadataResponsePartition {
	client, err := c.Brokers[at].dialWithin(5 * time.Second)
	if err != nil {
		return nil
	}
	defer client.Close()
	all, _ := client.partitions() // nil with an error
	return all
}

// probers are a producer, a group and a transactional id at each broker.
func (c *largeCluster) probers(topic string) (all []*prober) {
	c.t.Helper()
	leads := make(map[int32]bool)
	for tp, p := range c.partitions(0) {
		if tp.Topic == topic && !leads[p.LeaderId] {
			leads[p.LeaderId] = true
			all = append(all, c.producer(tp))
		}
	}
	all = append(all, c.onePerBroker(func(name string) *prober { return c.committer(name, topic) })...)
	return append(all, c.onePerBroker(c.transactor)...)
}

// onePerBroker tries names until it has a prober for each broker.
func (c *largeCluster) onePerBroker(newProber func(name string) *prober) (all []*prober) {
	c.t.Helper()
	client, err := c.Brokers[0].dial()
	Must(c.t, err)
	defer client.Close()
	began := time.Now()
	for n, at := 0, make(map[int]bool); len(at) < len(c.Brokers); n++ {
		p := newProber(fmt.Sprint("name-", n))
		if i, err := p.find(client); err == nil && i >= 0 && !at[i] {
			at[i] = true
			all = append(all, p)
		}
		if time.Since(began) > time.Minute {
			c.t.Fatalf("not every broker is the coordinator of a %s", p.kind)
		}
	}
	return all
}

// populate creates as many partitions as -faults.partitions asks for, and 30 at least.
func (c *largeCluster) populate() {
	c.t.Helper()
	topics := max(*partitionsFlag/100, 3)
	each := max(*partitionsFlag/topics, 10)
	c.t.Logf("%d topics of %d partitions each became writable after %v", topics, each, c.create("crowd", topics, each))
}

// create creates topics in one request, and returns how long it took until all their partitions took a
// record.
func (c *largeCluster) create(name string, topics, partitions int) time.Duration {
	c.t.Helper()
	for i := range c.Brokers {
		for j := range c.Brokers {
			c.Await(i, j, true)
		}
	}
	rq := protocol.CreateTopicsRequest{TimeoutMs: 60_000}
	var all []Partition
	for n := range topics {
		topic := fmt.Sprint(name, "-", n)
		rq.Topics = append(rq.Topics, protocol.CreateTopicsRequestCreatableTopic{
			Name: topic, NumPartitions: int32(partitions), ReplicationFactor: -1,
		})
		for i := range partitions {
			all = append(all, TP(topic, int32(i)))
		}
	}
	client, err := c.Brokers[c.Controller()].dial()
	Must(c.t, err)
	defer client.Close()
	began := time.Now()
	var rs protocol.CreateTopicsResponse
	Must(c.t, client.Call(&rq, 7, &rs))
	for i := range rs.Topics {
		Must(c.t, CodeError(rs.Topics[i].ErrorCode))
	}
	return c.awaitWritable(all, -1, began)
}

// awaitWritable produces to the partitions until each has accepted a record and returns the time elapsed after
// since. It does not contact the broker exclude.
func (c *largeCluster) awaitWritable(left []Partition, exclude int, since time.Time) time.Duration {
	c.t.Helper()
	for time.Since(since) < 2*time.Minute {
		leaders := c.partitions((exclude + 1) % len(c.Brokers))
		by := make([][]Partition, len(c.Brokers))
		var failed []Partition
		for _, tp := range left {
			if l := leaders[tp]; l != nil && l.LeaderId > 0 && int(l.LeaderId) != exclude+1 {
				by[l.LeaderId-1] = append(by[l.LeaderId-1], tp)
			} else {
				failed = append(failed, tp)
			}
		}
		var mu sync.Mutex
		var sent sync.WaitGroup
		for i := range by {
			sent.Go(func() {
				rejected := c.Brokers[i].produceEach(by[i])
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, rejected...)
			})
		}
		sent.Wait()
		if left = failed; len(left) == 0 {
			return time.Since(since)
		}
		time.Sleep(probeEvery)
	}
	c.t.Fatalf("%d partitions are not writable, including %v", len(left), left[0])
	return 0
}

// produceEach sends one record to each partition in one request and returns those that failed.
func (p *Process) produceEach(to []Partition) (rejected []Partition) {
	if len(to) == 0 {
		return nil
	}
	c, err := p.dial()
	if err != nil {
		return to
	}
	defer c.Close()
	results, err := c.sendOne(to)
	if err != nil {
		return to
	}
	for tp, err := range results {
		if err != nil {
			rejected = append(rejected, tp)
		}
	}
	return rejected
}

// sendOne sends one record to each partition in one request and returns the result of each.
func (c *Client) sendOne(to []Partition) (results map[Partition]error, err error) {
	rq := protocol.ProduceRequest{Acks: -1, TimeoutMs: 10_000}
	slices.SortFunc(to, func(a, b Partition) int { return strings.Compare(a.Topic, b.Topic) })
	for _, tp := range to {
		if n := len(rq.TopicData); n == 0 || rq.TopicData[n-1].Name != tp.Topic {
			rq.TopicData = append(rq.TopicData, protocol.ProduceRequestTopicProduceData{Name: tp.Topic})
		}
		t := &rq.TopicData[len(rq.TopicData)-1]
		t.PartitionData = append(t.PartitionData, protocol.ProduceRequestPartitionProduceData{
			Index: tp.Index, Records: oneRecord(0),
		})
	}
	var rs protocol.ProduceResponse
	if err := c.Call(&rq, produceVersion, &rs); err != nil {
		return nil, err
	}
	results = make(map[Partition]error, len(to))
	for i := range rs.Responses {
		for _, r := range rs.Responses[i].PartitionResponses {
			results[TP(rs.Responses[i].Name, r.Index)] = CodeError(r.ErrorCode)
		}
	}
	return results, nil
}

// awaitFullISR waits until all replicas of all partitions are in sync.
func (c *largeCluster) awaitFullISR() {
	c.t.Helper()
	c.awaitPartitions("has all replicas in sync", func(p *protocol.MetadataResponsePartition) bool {
		return len(p.IsrNodes) == len(p.ReplicaNodes)
	})
}

// electPreferredLeaders moves leadership to the preferred replicas and returns the elapsed time.
func (c *largeCluster) electPreferredLeaders() time.Duration {
	c.t.Helper()
	c.awaitFullISR()
	began := time.Now()
	c.requestPreferredElection()
	requested := time.Now()
	c.awaitPartitions("has its preferred leader", func(p *protocol.MetadataResponsePartition) bool {
		// A broker that was just resumed may be fenced after the ISR was checked, and then loses its partitions again.
		if p.LeaderId != p.ReplicaNodes[0] && time.Since(requested) > 10*time.Second {
			c.requestPreferredElection()
			requested = time.Now()
		}
		return p.LeaderId == p.ReplicaNodes[0]
	})
	return time.Since(began)
}

func (c *largeCluster) requestPreferredElection() {
	c.t.Helper()
	client, err := c.Brokers[c.Controller()].dial()
	Must(c.t, err)
	defer client.Close()
	Must(c.t, client.Call(&protocol.ElectLeadersRequest{TimeoutMs: 10_000}, 2, &protocol.ElectLeadersResponse{}))
}

// awaitPartitions waits until ok holds for every partition in every broker's metadata.
func (c *largeCluster) awaitPartitions(what string, ok func(*protocol.MetadataResponsePartition) bool) {
	c.t.Helper()
	for i := range c.Brokers {
		for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			all := c.partitions(i)
			bad := 0
			for _, p := range all {
				if !ok(p) {
					bad++
				}
			}
			if len(all) > 0 && bad == 0 {
				break
			}
			if time.Since(began) > 2*time.Minute {
				c.t.Fatalf("broker %d: timed out waiting until every partition %s; %d of %d remain", i+1, what, bad, len(all))
			}
		}
	}
}
