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
)

// departure is a way in which a broker stops serving, and how it comes back.
type departure struct {
	name       string
	controller bool // the broker is the active controller
	all        bool // measures until all partitions that it led take records: work for all brokers, and rarer
	leave      func(*Process)
	comeBack   func(*Process)
}

// departures are all ways; the first three are those of the short form.
func departures(t *testing.T) []departure {
	kill, start := (*Process).Kill, func(p *Process) { p.Start() }
	pause := func(p *Process) { Must(t, pauseProcess(p.cmd.Process)) }
	resume := func(p *Process) { Must(t, resumeProcess(p.cmd.Process)) }
	return []departure{
		{name: "kill of the controller", controller: true, leave: kill, comeBack: start},
		{name: "stop", leave: (*Process).Stop, comeBack: start},
		{name: "pause", leave: pause, comeBack: resume},
		{name: "kill", leave: kill, comeBack: start},
		{name: "stop of the controller", controller: true, leave: (*Process).Stop, comeBack: start},
		{name: "pause of the controller", controller: true, leave: pause, comeBack: resume},
		{name: "kill", all: true, leave: kill, comeBack: start},
		{name: "kill of the controller", controller: true, all: true, leave: kill, comeBack: start},
	}
}

// TestManyPartitions has brokers leave in many ways, and come back, while clients produce, commit offsets and
// begin transactions. Each partition has replicas on all three brokers. With -faults.failovers it measures
// how long clients wait, as often as -timeout allows: docs/faults.md.
func TestManyPartitions(t *testing.T) {
	c := &crowd{Cluster: NewCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3"})}
	c.populate()
	c.settle()
	probers := c.probers("crowd-0")
	stop := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(stop)
	for _, p := range probers {
		running.Go(func() { p.run(stop) })
	}
	machine := &prober{kind: "machine", at: -1}
	running.Go(func() { machine.rest(stop) })
	probers = append(probers, machine)
	took, ways := make(waits), departures(t)
	if *failoversFlag == 0 {
		ways = ways[:3]
	}
	for n := range max(*failoversFlag, 1) {
		for _, d := range ways {
			if strings.HasPrefix(d.name, *waysFlag) && (!d.all || n%4 == 0) && !endsSoon(t) {
				c.leave(d, n, probers, took)
			}
		}
	}
	t.Logf("without an acknowledgement:\n%v", took)
}

// endsSoon tells whether the test's time is over but for a minute: then there is none for another departure.
func endsSoon(t *testing.T) bool {
	end, bounded := t.Deadline()
	return bounded && time.Until(end) < time.Minute
}

// crowd is a cluster with many partitions.
type crowd struct{ *Cluster }

// waits are how long clients waited, by what happened and who they were.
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

// leave has one broker leave and come back, and notes how long clients waited.
func (c *crowd) leave(d departure, n int, probers []*prober, took waits) {
	c.t.Helper()
	at := c.Controller()
	if !d.controller {
		at = (at + 1 + n%2) % len(c.Brokers)
	}
	led := c.led(at)
	roles := make([]string, len(probers))
	for i, p := range probers {
		roles[i] = d.name + ", " + p.kind
		if by := p.begin(); by >= 0 && by != at {
			roles[i] += " elsewhere"
		}
	}
	began, line := time.Now(), ""
	d.leave(c.Brokers[at])
	if d.all {
		line = c.note(took, d.name+", all that it led", c.sweep(led, at, began))
	}
	c.Await((at+1)%len(c.Brokers), at, false)
	if !d.all {
		line = c.noteGaps(probers, roles, took)
	}
	d.comeBack(c.Brokers[at])
	c.inSync()
	for i, p := range probers {
		p.begin()
		roles[i] = "leaders return, " + p.kind
	}
	line += c.note(took, "leaders return", c.settle())
	line += c.noteGaps(probers, roles, took)
	c.t.Logf("%s %d: %s", began.UTC().Format(time.TimeOnly), n, line)
}

// noteGaps notes how long each client was without success.
func (c *crowd) noteGaps(probers []*prober, roles []string, took waits) (line string) {
	c.t.Helper()
	now := time.Now()
	for i, p := range probers {
		gap, err := p.gap(now)
		Must(c.t, err)
		line += c.note(took, roles[i], gap)
	}
	return line
}

// note adds a time to those of its kind, and returns both as text.
func (c *crowd) note(took waits, what string, d time.Duration) string {
	d = d.Round(time.Millisecond)
	took[what] = append(took[what], d)
	return fmt.Sprintf("%s %v; ", what, d)
}

// led are the partitions that a broker leads, but those of internal topics.
func (c *crowd) led(by int) (led []Partition) {
	for tp, p := range c.partitions(by) {
		if int(p.LeaderId) == by+1 && !strings.HasPrefix(tp.Topic, "__") {
			led = append(led, tp)
		}
	}
	return led
}

// partitions is what a broker says of all partitions, nil if it doesn't answer.
func (c *crowd) partitions(at int) map[Partition]*protocol.MetadataResponsePartition {
	client, err := c.Brokers[at].dialWithin(5 * time.Second)
	if err != nil {
		return nil
	}
	defer client.Close()
	all, _ := client.partitions() // nil with an error
	return all
}

// probers are a producer, a group and a transactional id at each broker.
func (c *crowd) probers(topic string) (all []*prober) {
	c.t.Helper()
	leads := make(map[int32]bool)
	for tp, p := range c.partitions(0) {
		if tp.Topic == topic && !leads[p.LeaderId] {
			leads[p.LeaderId] = true
			all = append(all, c.producer(tp))
		}
	}
	all = append(all, c.spread(func(name string) *prober { return c.committer(name, topic) })...)
	return append(all, c.spread(c.transactor)...)
}

// spread tries names until there is a prober that each broker serves.
func (c *crowd) spread(of func(name string) *prober) (all []*prober) {
	c.t.Helper()
	client, err := c.Brokers[0].dial()
	Must(c.t, err)
	defer client.Close()
	began := time.Now()
	for n, at := 0, make(map[int]bool); len(at) < len(c.Brokers); n++ {
		p := of(fmt.Sprint("name-", n))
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
func (c *crowd) populate() {
	c.t.Helper()
	topics := max(*partitionsFlag/100, 3)
	each := max(*partitionsFlag/topics, 10)
	c.t.Logf("%d topics of %d partitions each take records after %v", topics, each, c.create("crowd", topics, each))
}

// create creates topics in one request, and returns how long it took until all their partitions took a
// record.
func (c *crowd) create(name string, topics, partitions int) time.Duration {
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
	return c.sweep(all, -1, began)
}

// sweep sends a record to each of some partitions until all have taken one, and returns how long after a
// time that was. without is a broker that isn't asked.
func (c *crowd) sweep(left []Partition, without int, since time.Time) time.Duration {
	c.t.Helper()
	for time.Since(since) < 2*time.Minute {
		leaders := c.partitions((without + 1) % len(c.Brokers))
		by := make([][]Partition, len(c.Brokers))
		var failed []Partition
		for _, tp := range left {
			if l := leaders[tp]; l != nil && l.LeaderId > 0 && int(l.LeaderId) != without+1 {
				by[l.LeaderId-1] = append(by[l.LeaderId-1], tp)
			} else {
				failed = append(failed, tp)
			}
		}
		var mu sync.Mutex
		var sent sync.WaitGroup
		for i := range by {
			sent.Go(func() {
				refused := c.Brokers[i].produceEach(by[i])
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, refused...)
			})
		}
		sent.Wait()
		if left = failed; len(left) == 0 {
			return time.Since(since)
		}
		time.Sleep(probeEvery)
	}
	c.t.Fatalf("%d partitions take no records, such as %v", len(left), left[0])
	return 0
}

// produceEach sends one record to each partition in one request, and returns those that didn't take it.
func (p *Process) produceEach(to []Partition) (refused []Partition) {
	if len(to) == 0 {
		return nil
	}
	c, err := p.dial()
	if err != nil {
		return to
	}
	defer c.Close()
	answers, err := c.sendOne(to)
	if err != nil {
		return to
	}
	for tp, err := range answers {
		if err != nil {
			refused = append(refused, tp)
		}
	}
	return refused
}

// sendOne sends one record to each partition in one request, and returns what came of each.
func (c *Client) sendOne(to []Partition) (answers map[Partition]error, err error) {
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
	answers = make(map[Partition]error, len(to))
	for i := range rs.Responses {
		for _, r := range rs.Responses[i].PartitionResponses {
			answers[TP(rs.Responses[i].Name, r.Index)] = CodeError(r.ErrorCode)
		}
	}
	return answers, nil
}

// inSync waits until all partitions have all their replicas in sync.
func (c *crowd) inSync() {
	c.t.Helper()
	c.until("has all replicas in sync", func(p *protocol.MetadataResponsePartition) bool {
		return len(p.IsrNodes) == len(p.ReplicaNodes)
	})
}

// settle has each partition led by its preferred replica, and returns how long that took.
func (c *crowd) settle() time.Duration {
	c.t.Helper()
	c.inSync()
	began := time.Now()
	client, err := c.Brokers[c.Controller()].dial()
	Must(c.t, err)
	defer client.Close()
	var rs protocol.ElectLeadersResponse
	Must(c.t, client.Call(&protocol.ElectLeadersRequest{TimeoutMs: 10_000}, 2, &rs))
	c.until("has its preferred leader", func(p *protocol.MetadataResponsePartition) bool {
		return p.LeaderId == p.ReplicaNodes[0]
	})
	return time.Since(began)
}

// until waits until all partitions are as they should be, as all brokers say.
func (c *crowd) until(what string, ok func(*protocol.MetadataResponsePartition) bool) {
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
				c.t.Fatalf("broker %d: not every partition %s; %d of %d don't", i+1, what, bad, len(all))
			}
		}
	}
}
