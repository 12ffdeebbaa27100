//go:build differential

package interop

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

var (
	coordinatorRequests = flag.Int("differential.coordinator-requests", 6000,
		"minimum number of requests that TestDifferentialCoordinators sends")
	differentialTrace = flag.Bool("differential.trace", false,
		"log every request with both responses")
)

// TestDifferentialCoordinators runs the same scenarios of group members, producers and administrators against Apache
// Kafka and the broker under test, and compares every response. A scenario is a short sequence of valid and invalid
// requests on its own groups and transactional IDs. Values that a broker generates (member IDs, producer IDs,
// epochs, topic IDs) are used in later requests to that broker, and are compared by the alias they get when first
// seen. Each scenario reads back its own effects. After a request that only one broker accepted, the rest of the
// scenario is not compared, because it would differ for that reason alone.
//
// With INTEROP_TARGET=kafka, it shows what differs between two runs of Apache Kafka.
func TestDifferentialCoordinators(t *testing.T) {
	d := &differential{
		t: t, found: map[string]*difference{}, took: map[int16]time.Duration{},
		minRequests: *coordinatorRequests, accepted: acceptedForTarget(),
	}
	d.theirs = startCoordinators(t, "kafka", brokers.Kafka)
	d.ours = startCoordinators(t, "ours", kind())
	d.apis = d.theirs.fetchAPIVersions(t)
	d.prepare()
	d.findCoordinators()
	defer d.report()
	c := &coordinatorTest{differential: d, sentByVersion: map[version]int{}}
	all := c.scenarios()
	for round := 0; d.sent < *coordinatorRequests; round++ {
		if end, ok := t.Deadline(); ok && time.Until(end) < time.Minute {
			t.Errorf("stopped after %d requests: test deadline is too close", d.sent)
			break
		}
		c.runRound(round, all)
	}
	c.checkCoverage()
}

// startCoordinators starts a broker whose delays are all shorter than a scenario.
func startCoordinators(t *testing.T, name string, kind brokers.Kind) *side {
	t.Helper()
	return startSideWith(t, name, kind, map[string]string{
		"group.initial.rebalance.delay.ms":                            "0",
		"group.min.session.timeout.ms":                                "100",
		"group.max.size":                                              "4",
		"group.consumer.max.size":                                     "4",
		"group.consumer.min.session.timeout.ms":                       "300",
		"group.consumer.min.heartbeat.interval.ms":                    "100",
		"group.consumer.assignment.interval.ms":                       "0",
		"group.consumer.assignor.offload.enable":                      "false",
		"group.share.assignment.interval.ms":                          "0",
		"group.streams.assignment.interval.ms":                        "0",
		"group.streams.initial.rebalance.delay.ms":                    "0",
		"transaction.state.log.min.isr":                               "1",
		"offsets.topic.num.partitions":                                "3",
		"transaction.state.log.num.partitions":                        "3",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "200",
		"group.share.min.record.lock.duration.ms":                     "1000",
		"share.coordinator.state.topic.num.partitions":                "3",
		"share.coordinator.state.topic.min.isr":                       "1",
		"auto.create.topics.enable":                                   "false",
	})
}

// findCoordinators makes both brokers create their internal topics, and waits until these have leaders.
func (d *differential) findCoordinators() {
	for _, s := range []*side{d.theirs, d.ours} {
		p := &runner{
			s: s, apis: d.apis, name: "first", rnd: rand.New(rand.NewPCG(0, 0)),
			aliases: newIDAliases(),
		}
		for kind := range int8(3) {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.SetVersion(6)
			req.CoordinatorKeys, req.CoordinatorType = []string{"first:AAAAAAAAAAAAAAAAAAAAAQ:0"}, kind
			for tries := 0; request[*kmsg.FindCoordinatorResponse](p, req).Coordinators[0].ErrorCode != 0 &&
				tries < 5; tries++ {
				continue
			}
		}
		p.newProducer("t").init()
		p.close()
	}
}

// version is an API at one of its versions.
type version struct{ key, version int16 }

type coordinatorTest struct {
	*differential
	sentByVersion map[version]int
	scenariosRun  int
	skipped       int // steps that were not compared
}

// scenario is a named request sequence. It depends only on the runner's random numbers, so both brokers get the same
// requests as long as their responses agree.
type scenario struct {
	name string
	run  func(p *runner)
}

// isSerial reports whether the scenario must not overlap with other transaction scenarios. Kafka batches the
// partition verification of several producers into one request, using the first producer's version.
func (s scenario) isSerial() bool { return strings.HasPrefix(s.name, "txn-") }

func (c *coordinatorTest) scenarios() []scenario {
	all := slices.Concat(classicScenarios, offsetScenarios, consumerScenarios, transactionScenarios,
		groupScenarios, randomScenarios, shareDeliveryScenarios, shareMembershipScenarios, streamsScenarios)
	if *differentialOnly == "" {
		return all
	}
	all = slices.DeleteFunc(all, func(s scenario) bool { return !strings.Contains(s.name, *differentialOnly) })
	if len(all) == 0 {
		c.t.Skipf("unknown scenario %q", *differentialOnly)
	}
	return all
}

// concurrentScenarios is how many scenarios run at once in addition to a transaction scenario. Many of them mostly
// wait for timeouts.
const concurrentScenarios = 3

// runRound runs every scenario once, each on its own partition of a new topic, and compares the results in order.
func (c *coordinatorTest) runRound(round int, scenarios []scenario) {
	topic := fmt.Sprintf("ledger-%d", round)
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for _, s := range []*side{c.theirs, c.ours} {
		if err := wire.CreateTopic(ctx, s.broker.Addr, topic, int32(len(scenarios)),
			nil); err != nil {
			c.t.Fatal(err)
		}
	}
	c.awaitSameState(topic)
	pairs := make([][2]*runner, len(scenarios))
	slots := make(chan struct{}, concurrentScenarios)
	var all sync.WaitGroup
	all.Go(func() {
		for i, sc := range scenarios {
			if sc.isSerial() {
				pairs[i] = c.runScenario(sc, round, topic, int32(i))
			}
		}
	})
	for i, sc := range scenarios {
		if sc.isSerial() {
			continue
		}
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			pairs[i] = c.runScenario(sc, round, topic, int32(i))
		})
	}
	all.Wait()
	for i, pair := range pairs {
		c.compareScenarios(scenarios[i].name, round, pair[0], pair[1])
	}
}

// runScenario runs a scenario against both brokers concurrently.
func (c *coordinatorTest) runScenario(sc scenario, round int, topic string, partition int32) [2]*runner {
	var pair [2]*runner
	var both sync.WaitGroup
	for i, s := range []*side{c.theirs, c.ours} {
		both.Go(func() {
			p := &runner{
				s: s, apis: c.apis, name: fmt.Sprintf("%s-%d", sc.name, round), round: round,
				topic: topic, partition: partition,
				rnd: rand.New(rand.NewPCG(*differentialSeed,
					uint64(round)<<32|uint64(checksum(sc.name)))), aliases: newIDAliases(),
			}
			defer p.close()
			sc.run(p)
			pair[i] = p
		})
	}
	both.Wait()
	return pair
}

// compareScenarios compares two recordings of a scenario, up to the first request that only one broker accepted.
func (c *coordinatorTest) compareScenarios(name string, round int, theirs, ours *runner) {
	c.scenariosRun++
	found := countDifferences(c.found)
	c.sent += len(theirs.steps)
	for _, st := range theirs.steps {
		c.sentByVersion[version{st.req.Key(), st.req.GetVersion()}]++
		c.took[st.req.Key()] += st.took
	}
	for i, st := range theirs.steps {
		api, v := kmsg.NameForKey(st.req.Key()), st.req.GetVersion()
		label := fmt.Sprintf("%s/%d (seed %d), step %d: %s v%d", name, round, *differentialSeed, i,
			api, v)
		if st.got.status == "closed" {
			c.closed++
		}
		if i >= len(ours.steps) || ours.steps[i].req.Key() != st.req.Key() {
			if countDifferences(c.found) == found {
				c.recordDifference(api, v, false, "", "this request", "another request", label, st.req)
			}
			c.skipped += len(theirs.steps) - i
			return
		}
		if *differentialTrace {
			c.t.Logf("%s: %.500s\n  Kafka: %s\n  ours:  %s", label, requestText(st.req), st,
				ours.steps[i])
		}
		before := c.diverged
		c.compare(plannedRequest{key: st.req.Key(), version: v}, label, st.req, st.got, ours.steps[i].got)
		if c.diverged > before {
			c.skipped += len(theirs.steps) - i - 1
			return
		}
	}
}

// countDifferences returns the total number of differences found.
func countDifferences(found map[string]*difference) int {
	n := 0
	for _, f := range found {
		n += f.count
	}
	return n
}

func requestText(req kmsg.Request) string {
	text, err := json.Marshal(req)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// checkCoverage fails the test if no scenario used some version of a coordinator API.
func (c *coordinatorTest) checkCoverage() {
	c.t.Logf("ran %d scenarios; skipped %d requests that followed one that only one broker accepted", c.scenariosRun, c.skipped)
	if *differentialOnly != "" {
		return
	}
	for _, key := range slices.Concat(coordinatorAPIs, scenarioOnlyAPIs, shareDeliveryAPIs) {
		total := 0
		for v := c.apis[key][0]; v <= c.apis[key][1]; v++ {
			if c.sentByVersion[version{key, v}] == 0 {
				c.t.Errorf("no scenario sent %s v%d", kmsg.NameForKey(key), v)
			}
			total += c.sentByVersion[version{key, v}]
		}
		c.t.Logf("%s v%d to %d: %d requests", kmsg.NameForKey(key), c.apis[key][0], c.apis[key][1],
			total)
	}
}

// coordinatorAPIs must be tested at every version that both Kafka and kmsg support.
var coordinatorAPIs = keysOf(
	kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup,
	kmsg.OffsetCommit, kmsg.OffsetFetch,
	kmsg.OffsetDelete, kmsg.DeleteGroups, kmsg.DescribeGroups, kmsg.ListGroups,
	kmsg.ConsumerGroupHeartbeat,
	kmsg.ConsumerGroupDescribe, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn,
	kmsg.TxnOffsetCommit,
	kmsg.EndTxn, kmsg.WriteTxnMarkers, kmsg.DescribeTransactions, kmsg.ListTransactions,
	kmsg.DescribeProducers,
)

// scenarioOnlyAPIs are like coordinatorAPIs, but the random scenarios do not generate requests for them.
var scenarioOnlyAPIs = keysOf(
	kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets,
	kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets, kmsg.StreamsGroupHeartbeat, kmsg.StreamsGroupDescribe,
	kmsg.StreamsGroupTopologyDescriptionUpdate,
)
