package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

const (
	// jobsTopic is the one that the groups consume. It always has three replicas.
	jobsTopic      = "jobs"
	jobsPartitions = 2

	// busyTopic starts on one broker. Together, its partitions are written faster than slowReassignmentRate allows them
	// to be copied, although each of them is not.
	busyTopic            = "busy"
	busyBytesPerSecond   = 1500 // per partition
	slowReassignmentRate = 6000 // bytes per second

	agedMachines       = 7 // the most that a history uses
	agedSteps          = 24
	agedSessionTimeout = 6 * time.Second // of the groups' members
	agedTimeout        = 3 * time.Minute // for anything that must happen once the faults have ended
)

type agedTopic struct {
	name       string
	partitions int32
	replicas   int16
}

// aged is one history of TestAgedCampaign.
type aged struct {
	*Cluster
	r       *rand.Rand
	pool    []*Machine // by broker ID - 1, including the unused ones; it never changes
	dirs    []string   // log.dirs; each is a volume
	topics  []agedTopic
	ledger  *diskLedger
	clients *agedClients
	source  *agedSource
	bucket  *agedBucket
	tokens  tokenLedger
	undo    *agedUndo // nil unless the history has ordersTopic
	names   int
	failed  sync.Once

	probesRead bool   // see healthProbe
	tieredID   string // of tieredTopic, once it exists

	cli          *CLI              // nil if the operator uses only the client library
	image        *metadata.Image   // see latestImage
	disconnected map[*Machine]bool // the machines with a link that is cut

	clockJumps   map[*Machine]*atomic.Int64 // nanoseconds
	maxClockJump time.Duration              // the furthest that any clock has been ahead
	maxClockLag  time.Duration              // the furthest that any clock has been behind
	shelf        []shelvedVolumes
	backup       *clusterBackup // the latest, or nil
	agedState
}

// agedState is the operator's knowledge about the cluster, which a restore takes back.
type agedState struct {
	members []*Machine // in service, whether up or down
	// suspect holds the machines that may refuse to start, because their volumes were changed.
	suspect map[*Machine]bool
	// tampered holds the partitions of which the test has removed or corrupted a replica.
	tampered map[chaos.Partition]bool
	// electedCorrupt holds the partitions whose unclean leader may have a corrupt batch, which has left the ledger.
	electedCorrupt map[chaos.Partition]bool
	// trimmed holds the offsets below which DeleteRecords has succeeded.
	trimmed map[chaos.Partition]int64
	// degraded is set from the loss of a volume until the metadata and the coordinators are fully replicated again.
	degraded bool
	intents
}

func (s agedState) clone() agedState {
	s.members = slices.Clone(s.members)
	s.suspect = maps.Clone(s.suspect)
	s.tampered = maps.Clone(s.tampered)
	s.electedCorrupt = maps.Clone(s.electedCorrupt)
	s.trimmed = maps.Clone(s.trimmed)
	s.intents = s.intents.clone()
	return s
}

// RunAgedCampaign runs the histories that the flags -faults.seed and -faults.clusters select, by default the given number
// of them. It stops at the first that fails. With cli, which may be nil, the operator also runs the real commands.
func RunAgedCampaign(t *testing.T, histories int, cli *CLI) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(3 << 30)) // a history collects no garbage below it
	for n := range uint64(cmp.Or(*chaos.ClustersFlag, histories)) {
		runSeed(t, *chaos.SeedFlag+n, func(t *testing.T, seed uint64, trace io.Writer) { runAgedHistory(t, seed, trace, cli) })
	}
}

func runAgedHistory(t *testing.T, seed uint64, trace io.Writer, cli *CLI) {
	h := newAged(t, seed)
	h.cli = cli
	// The checks of the commands need metadata that changes only on request, and a deletion ends by itself.
	if cli == nil && seed%4 >= 2 {
		h.undo = newAgedUndo()
	}
	defer h.bucket.late.Wait()
	defer h.traced(trace)()
	h.create()
	defer func() { h.source.close() }()
	h.startMirror()
	if h.undo != nil {
		h.createOrders()
		h.watchSources()
		defer h.undo.sources.stop()
	}
	h.startClients()
	defer func() { h.clients.stop() }()
	actions := h.chooseActions()
	if cli != nil {
		h.createScratch()
		actions = append(actions, h.makeMistake)
	}
	for step := range agedSteps {
		time.Sleep(upTo(h.r, []time.Duration{time.Second, 5 * time.Second, 20 * time.Second}[h.r.IntN(3)]))
		h.checkDisks()
		h.checkBucket()
		actions[h.r.IntN(len(actions))]()
		if cli != nil {
			h.useCLI(step)
		}
	}
	h.finish()
}

// useCLI lets the operator run commands after some steps. The cluster ages undisturbed during the first third.
func (h *aged) useCLI(step int) {
	isLast := step == agedSteps-1
	if isLast || step >= agedSteps/3 && h.r.IntN(12) == 0 {
		h.runOnlineCommands()
	}
	if isLast || step >= agedSteps/3 && h.r.IntN(4) == 0 {
		h.consultDoctor()
	}
	if isLast && h.r.IntN(2) == 0 {
		h.backUp()
		h.restore()
	}
}

func newAged(t *testing.T, seed uint64) *aged {
	r := rand.New(rand.NewPCG(seed, 31))
	h := &aged{
		r: r, dirs: []string{"/a", "/b", "/c"}[:1+r.IntN(3)], ledger: &diskLedger{batches: make(map[int]*committedBatch)},
		topics:     []agedTopic{{jobsTopic, jobsPartitions, 3}, {"single", 2, 1}, {"double", 3, 2}, {"triple", 1, 3}, tieredTopic},
		probesRead: seed%2 == 0,
		clockJumps: make(map[*Machine]*atomic.Int64), disconnected: make(map[*Machine]bool),
		agedState: agedState{
			suspect: make(map[*Machine]bool), tampered: make(map[chaos.Partition]bool), intents: newIntents(),
			electedCorrupt: make(map[chaos.Partition]bool), trimmed: make(map[chaos.Partition]int64),
		},
	}
	configs := config.Map{
		"log.dirs": strings.Join(h.dirs, ","), "log.tail.cache.bytes": "0", "admin.listener": "0.0.0.0:9680",
		"auto.balance.enable": fmt.Sprint(r.IntN(3) > 0), "auto.balance.delay.ms": "5000",
		"auto.create.topics.enable": "false", "log.retention.check.interval.ms": "5000",
		"log.scrub.interval.ms":        []string{"0", "30000"}[r.IntN(2)],
		"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"transaction.state.log.num.partitions": "1",
		"group.share.record.lock.duration.ms":  "15000", "group.share.delivery.count.limit": "10",
		"remote.storage.url": bucketURL, "log.cleaner.backoff.ms": "4000",
		"backup.interval.ms": fmt.Sprint(backupInterval.Milliseconds()), "backup.retention.ms": fmt.Sprint(backupRetention.Milliseconds()),
	}
	for _, prefix := range []string{"group.consumer.", "group.consumer.min.", "group.share.", "group.share.min."} {
		configs[prefix+"session.timeout.ms"] = fmt.Sprint(agedSessionTimeout.Milliseconds())
		configs[prefix+"heartbeat.interval.ms"] = fmt.Sprint(agedSessionTimeout.Milliseconds() / 3)
	}
	if r.IntN(3) == 0 {
		configs["reassignment.throttled.rate"] = fmt.Sprint(slowReassignmentRate)
		configs["replica.fetch.max.bytes"] = "2000" // a fetch is not split to fit the rate
		h.topics = append(h.topics, agedTopic{busyTopic, 6, 1})
	}
	h.Cluster = New(t, seed, 4+r.IntN(2), configs)
	h.bucket = h.newBucket(vfs.NewMem())
	h.pool = slices.Clone(h.Machines)
	for len(h.pool) < agedMachines {
		h.pool = append(h.pool, h.NewMachine(len(h.pool)+1))
	}
	for _, m := range h.pool {
		m.Configs = config.Map{"node.id": fmt.Sprint(m.Number)}
		m.MayFail = true // see reviveMembers
		m.Volumes = h.newVolumes(h.dirs)
		h.clockJumps[m] = new(atomic.Int64)
		h.Net.Delay(clientsIP, m.IP, 10*time.Millisecond) // a client that retries at once would stop virtual time
	}
	h.members = slices.Clone(h.Machines)
	return h
}

func (h *aged) injectLateCalls(env *node.Env) {
	chaos.InjectLateCalls(h.t.Context(), env, h.newRand(), 20*time.Second, func(request protocol.Message) bool {
		// The operator knows that a command without a response may be executed, and would not expect it of the others.
		return slices.Contains([]protocol.Key{
			protocol.AlterPartitionReassignments, protocol.ElectLeaders, protocol.IncrementalAlterConfigs,
		}, request.Key())
	})
}

func (h *aged) newRand() *rand.Rand { return rand.New(rand.NewPCG(h.r.Uint64(), 0)) }

func (h *aged) newName(prefix string) string {
	h.names++
	return fmt.Sprint(prefix, "-", h.names)
}

func (h *aged) newVolumes(dirs []string) map[string]*Volume {
	volumes := make(map[string]*Volume)
	for _, dir := range dirs {
		volumes[dir] = h.NewVolume()
	}
	return volumes
}

// fail reports the first violation only, since most later ones follow from it. Any goroutine may call it.
func (h *aged) fail(format string, args ...any) {
	h.failed.Do(func() {
		h.Note("VIOLATION: "+format, args...)
		h.t.Errorf(format, args...)
	})
}

// abort reports a violation and ends the history.
func (h *aged) abort(format string, args ...any) {
	h.fail(format, args...)
	h.t.FailNow()
}

// await polls until check succeeds. The disks must stay correct meanwhile.
func (h *aged) await(what string, check func() error) {
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > agedTimeout {
			h.checkDisks()
			h.abort("timed out waiting until %s: %v", what, err)
		}
	}
}

// mustRun repeats a command until it succeeds.
func (h *aged) mustRun(what string, command func(context.Context, client.Client) error) {
	h.await(what, func() error { return h.command(command) })
}

// run runs a command of the operator once, and logs its result.
func (h *aged) run(what string, command func(context.Context, client.Client) error) error {
	if len(h.running()) == 0 {
		return errors.New("no node is up")
	}
	err := h.command(command)
	h.Note("%s: %v", what, cmp.Or[any](err, "done"))
	return err
}

func (h *aged) listPartitions() (all []client.PartitionState) {
	h.mustRun("the partitions are listed", func(ctx context.Context, adm client.Client) (err error) {
		all, err = client.ListPartitions(ctx, adm)
		return err
	})
	return all
}

func (h *aged) listJobs() []*committedBatch {
	return slices.DeleteFunc(h.ledger.list(), func(b *committedBatch) bool { return b.tp.Topic != jobsTopic })
}

func (h *aged) create() {
	h.Note("the brokers have %v", h.configs)
	for _, m := range h.members {
		h.start(m)
	}
	h.awaitServing(h.t)
	for _, topic := range append(slices.Clip(h.topics), tokensTopic, journalTopic) {
		rq := protocol.CreateTopicsRequestCreatableTopic{Name: topic.name, NumPartitions: topic.partitions, ReplicationFactor: topic.replicas}
		configs := config.Map{"internal.segment.bytes": "8000"}
		switch topic.name {
		case busyTopic:
			rq.NumPartitions, rq.ReplicationFactor = -1, -1
			for index := range topic.partitions {
				rq.Assignments = append(rq.Assignments, protocol.CreateTopicsRequestCreatableReplicaAssignment{
					PartitionIndex: index, BrokerIds: []int32{1},
				})
			}
			configs["retention.bytes"] = "40000"
		case tokensTopic.name:
			configs = config.Map{"cleanup.policy": "compact", "delete.retention.ms": "2000", "internal.segment.bytes": "1500"}
		case tieredTopic.name, journalTopic.name:
			configs = h.chooseTierConfigs()
		case "double":
			configs["min.insync.replicas"] = fmt.Sprint(1 + h.r.IntN(2))
		}
		h.createTopic(rq, configs)
	}
	h.tieredID = h.latestImage().Topic(tieredTopic.name).ID.String()
}

func (h *aged) createTopic(rq protocol.CreateTopicsRequestCreatableTopic, configs config.Map) {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		rq.Configs = append(rq.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: new(configs[key])})
	}
	h.retry("create topic "+rq.Name, func(conn *chaos.Client) error {
		var rs protocol.CreateTopicsResponse
		err := conn.Call(&protocol.CreateTopicsRequest{Topics: []protocol.CreateTopicsRequestCreatableTopic{rq}, TimeoutMs: 5000}, 7, &rs)
		if err != nil {
			return err
		}
		return chaos.CodeError(rs.Topics[0].ErrorCode)
	})
}

// start starts a node whose wall clock can jump.
func (h *aged) start(m *Machine) {
	h.Note("machine %d starts", m.Number)
	h.configureEnv = func(p *nodeProcess, env *node.Env) {
		env.OpenBucket = h.bucket.openFor(p)
		jump := h.clockJumps[m]
		env.Now = func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		h.injectLateCalls(env)
	}
	m.Start()
}

// stop stops or kills a node, if one is running.
func (h *aged) stop(m *Machine) {
	switch {
	case !m.Up():
	case h.r.IntN(3) == 0:
		h.Note("machine %d is killed", m.Number)
		m.Kill()
	default:
		h.Note("machine %d is stopped", m.Number)
		m.Stop()
	}
}

func hasExited(m *Machine) bool { return m.Up() && closed(m.process.node.Done()) }

func isServing(m *Machine) bool { return m.Up() && closed(m.Ready()) && !hasExited(m) }

// reviveMembers starts the members that are down. A node may exit only if its volumes were changed or are full. The
// operator then frees them, or gives it new ones.
func (h *aged) reviveMembers() {
	for _, m := range h.members {
		if hasExited(m) {
			err := m.process.node.Wait()
			h.Note("machine %d has exited: %v", m.Number, err)
			m.Stop()
			switch {
			case strings.Contains(fmt.Sprint(err), "no space"):
				h.freeVolumes(m)
			case h.suspect[m]:
				h.swapVolumes(m, h.newVolumes(h.dirs))
				delete(h.suspect, m)
			default:
				h.abort("the node on machine %d exited: %v", m.Number, err)
			}
		}
		if !m.Up() {
			h.start(m)
		}
	}
}

// settle ends the nodes' faults, and waits until the cluster can survive the loss of another volume: every member serves, and
// the metadata, the coordinators' topics, jobsTopic, tokensTopic, journalTopic and ordersTopic are fully replicated.
func (h *aged) settle() {
	h.healNetwork()
	for _, m := range h.members {
		h.freeVolumes(m)
	}
	h.await("the cluster has settled", func() error {
		h.reviveMembers()
		for _, m := range h.members {
			if !isServing(m) {
				return fmt.Errorf("machine %d does not serve", m.Number)
			}
		}
		return cmp.Or(h.command(h.checkRedundancy), h.checkOrdersRedundancy())
	})
	h.degraded = false
	clear(h.suspect)
	h.Note("the cluster has settled")
}

func (h *aged) checkRedundancy(ctx context.Context, adm client.Client) error {
	health, err := client.CheckHealth(ctx, adm)
	if err != nil {
		return err
	}
	if len(health.Voters) < 3 || len(health.VotersDown) > 0 {
		return fmt.Errorf("the voters are %v, of which %v are down", health.Voters, health.VotersDown)
	}
	for _, m := range h.members {
		if !slices.Contains(health.Brokers, int32(m.Number)) && !h.mayBeDecommissioned(m) {
			return fmt.Errorf("broker %d is not up", m.Number)
		}
	}
	partitions, err := client.ListPartitions(ctx, adm)
	for _, p := range partitions {
		isProtected := slices.Contains([]string{jobsTopic, tokensTopic.name, journalTopic.name}, p.Topic) || client.IsInternalTopic(p.Topic)
		if isProtected && (p.IsUnderReplicated() || len(p.ISR) < 3) {
			return fmt.Errorf("%s is under-replicated: %+v", p.Name(), p)
		}
	}
	return err
}

// findCopies returns the copies of the committed batches on the members' volumes.
func (h *aged) findCopies() map[*committedBatch][]batchCopy {
	synctest.Wait()
	return h.ledger.findCopies(h.t, h.members)
}

// checkDisks ends the history if a violation was reported, or if a broker has destroyed the last copy of a batch.
func (h *aged) checkDisks() {
	destroyed := h.ledger.findDestroyed(h.findCopies())
	uploaded := h.findUploaded()
	destroyed = slices.DeleteFunc(destroyed, func(b *committedBatch) bool { return uploaded[b] })
	destroyed = slices.DeleteFunc(destroyed, func(b *committedBatch) bool {
		// The operator asked for fewer copies, and the broker could not know that a remaining one was corrupt.
		return b.corrupted && h.dropped[b.tp.Topic]
	})
	if len(destroyed) > 0 {
		h.fail("committed records were destroyed: %s", summarizeBatches(destroyed))
	}
	if h.t.Failed() {
		h.t.FailNow()
	}
}

// changeDisks lets change add, remove or corrupt copies. It must not wait.
func (h *aged) changeDisks(change func()) {
	h.checkDisks()
	change()
	h.ledger.recordAttached(h.findCopies(), h.findTiered())
}

// finish ends all faults, lets the operator repair what needs a decision, and checks the result.
func (h *aged) finish() {
	h.Note("the history ends")
	h.bucket.heal()
	h.settle()
	h.endMaintenance()
	if h.undo != nil {
		h.finishUndo()
	}
	h.checkOperations()
	h.mustRun("the scrubber is on", func(ctx context.Context, adm client.Client) error {
		_, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.scrub.interval.ms", Value: new("20000")}})
		return err
	})
	time.Sleep(50 * time.Second)
	if h.cli != nil {
		h.followDoctorToTheEnd()
	}
	h.await("all partitions have recovered", func() error {
		h.salvage()
		h.electUncleanly()
		return h.checkPartitions()
	})
	h.checkOperations()
	h.checkMetadata(h.members...)
	h.clients.checkProgress()
	h.clients.checkDeliveries()
	if h.undo != nil {
		h.checkOrders()
	}
	h.removeQuarantined()
	h.checkDisks()
	h.await("the tiered topics are evicted", h.checkEvicted)
	h.await("all records are served", h.checkServed)
	h.await("the journal is served", h.checkJournal)
	h.checkBackup()
	h.await("the brokers report no problem", h.checkNoFalseAlarm)
	h.promoteMirror()
	h.checkLag()
	if h.cli != nil {
		h.runOnlineCommandsAtRest()
	}
	h.compareTiers()
}

// checkPartitions returns an error unless every partition is fully replicated, or has lost all its records to the test.
func (h *aged) checkPartitions() error {
	required := make(map[chaos.Partition]bool)
	for _, b := range h.ledger.list() {
		required[b.tp] = required[b.tp] || !b.mayBeUnserved
	}
	for _, p := range h.listPartitions() {
		tp := chaos.TP(p.Topic, p.Partition)
		if p.IsOffline() && h.tampered[tp] && !required[tp] {
			continue
		}
		if p.IsOffline() || p.IsUnderReplicated() {
			return fmt.Errorf("%+v", p)
		}
	}
	return nil
}

// checkServed returns an error unless consumers receive every batch that has always had a copy.
func (h *aged) checkServed() error {
	served := make(map[*committedBatch]bool)
	var failures []error
	for _, topic := range h.topics {
		for index := range topic.partitions {
			data, err := h.clients.readPartition(h.r, chaos.TP(topic.name, index))
			failures = append(failures, err)
			h.ledger.search(data, func(b *committedBatch, _ int) { served[b] = true })
		}
	}
	missing := slices.DeleteFunc(h.ledger.list(), func(b *committedBatch) bool { return served[b] || h.mayBeMissing(b) })
	if len(missing) > 0 {
		return fmt.Errorf("%s are missing (%v)", summarizeBatches(missing), errors.Join(failures...))
	}
	return nil
}

func (h *aged) mayBeMissing(b *committedBatch) bool {
	return b.mayBeUnserved || b.corrupted && h.dropped[b.tp.Topic]
}

// checkMetadata creates a topic, and waits until each machine lists it or does not respond.
func (h *aged) checkMetadata(machines ...*Machine) {
	probe := h.newName("probe")
	h.await("a topic is created", func() error {
		conn, err := h.members[h.r.IntN(len(h.members))].connect()
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.CreateTopic(probe, 1, nil); !errors.Is(err, protocol.ErrTopicAlreadyExists) {
			return err
		}
		return nil
	})
	for _, m := range machines {
		h.await(fmt.Sprintf("machine %d has the cluster's metadata or stops serving", m.Number), func() error {
			want, _ := listTopics(h.Controller())
			got, err := listTopics(m)
			if err == nil && (!slices.Contains(got, probe) || !slices.Equal(got, want)) {
				return fmt.Errorf("it lists %v, and the controller %v", got, want)
			}
			return nil
		})
	}
}

func listTopics(m *Machine) ([]string, error) {
	if m == nil {
		return nil, errors.New("no such machine")
	}
	conn, err := m.connect()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	conn.Timeout = 2 * time.Second
	topics, err := conn.Topics()
	return slices.Sorted(maps.Keys(topics)), err
}
