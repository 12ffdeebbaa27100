package health

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
)

// State is what is known about a cluster.
type State struct {
	Controller  int32         // None if there is none
	ReportedBy  int32         // see Report
	MetadataAge time.Duration // see Report.MetadataAgeMs
	Brokers     []Broker      // the registered ones
	Voters      []Voter       // empty if they are unknown
	// AwaitsPromotion is set if an even number of voters is waiting for an observer's promotion.
	AwaitsPromotion bool
	Partitions      iter.Seq[Partition]
	// Faults holds what the brokers have reported, and a fault for each unfenced broker that has not. Assess adds those
	// that follow from the other fields.
	Faults []Fault
}

// Broker is a registered broker.
type Broker struct {
	ID     int32
	Fenced bool
	// Decommissioned brokers may be down once they have no replicas.
	Decommissioned bool
	IsController   bool // it is a dedicated controller
}

// Voter is a voter of the metadata quorum.
type Voter struct {
	ID      int32 // None if its metadata directory belongs to no node, as after a replacement
	Lagging bool  // it has been behind the leader for longer than Patience
}

// Partition is a partition's metadata. Assess does not retain its slices.
type Partition struct {
	PartitionID
	Leader   int32 // None if there is none
	Replicas []int32
	ISR      []int32
	Adding   []int32 // by a reassignment; these need not be in sync
	MinISR   int     // the effective min.insync.replicas
}

// Assess attributes every unhealthy partition to the most fundamental fault that explains its condition. It takes time
// in proportion to the number of replicas and faults.
func Assess(s *State) *Report {
	a := &assessor{
		State: s, causes: make(map[Kind]*causeBuilder), registered: make(map[int32]Broker),
		brokerFaults: make(map[int32]Kind), replicaFaults: make(map[replicaID][]Kind),
	}
	r := &Report{Controller: s.Controller, ReportedBy: s.ReportedBy, MetadataAgeMs: s.MetadataAge.Milliseconds()}
	for _, b := range s.Brokers {
		a.registered[b.ID] = b
		if !b.Decommissioned {
			a.checkBroker(b.ID)
		}
	}
	for _, f := range s.Faults {
		a.addFault(f)
	}
	for p := range s.Partitions {
		r.Partitions++
		for _, id := range p.Replicas {
			a.checkBroker(id)
		}
		a.checkPartition(&p)
	}
	r.Brokers, r.BrokersDown = a.listBrokers()
	r.Voters, r.VotersDown = a.checkQuorum()
	r.Causes = a.listCauses()
	r.Status = Healthy
	if len(r.Causes) > 0 {
		r.Status = r.Causes[0].Status
	}
	return r
}

// An assessor is the working state of Assess.
type assessor struct {
	*State
	causes        map[Kind]*causeBuilder
	registered    map[int32]Broker
	brokerFaults  map[int32]Kind // the most fundamental fault of each whole broker
	replicaFaults map[replicaID][]Kind
}

type replicaID struct {
	PartitionID
	broker int32
}

// A causeBuilder collects the parts of a Cause.
type causeBuilder struct {
	subjects []Subject
	brokers  map[int32]bool
	symptoms map[Condition][]PartitionID
}

func (a *assessor) cause(kind Kind) *causeBuilder {
	if a.causes[kind] == nil {
		a.causes[kind] = &causeBuilder{brokers: make(map[int32]bool), symptoms: make(map[Condition][]PartitionID)}
	}
	return a.causes[kind]
}

func (a *assessor) addFault(f Fault) {
	if f.Kind == BackupFailing {
		f.Broker = None
	}
	f.IsController = a.registered[f.Broker].IsController
	if f.IsController && f.Kind == BrokerDown {
		f.Kind = ControllerDown
	}
	c := a.cause(f.Kind)
	// Each leader reports a slow follower, and each node the backup and the retention's hold, and that is one fault.
	isReportedByMany := f.Kind == ReplicaSlow || f.Kind == BackupFailing || f.Kind == RetentionHeld
	if !isReportedByMany || !c.brokers[f.Broker] {
		c.subjects = append(c.subjects, f.Subject)
	}
	c.brokers[f.Broker] = true
	if f.Kind.rule().wholeBroker {
		if known, has := a.brokerFaults[f.Broker]; !has || f.Kind.rank() < known.rank() {
			a.brokerFaults[f.Broker] = f.Kind
		}
	}
	replicas := f.Replicas
	if f.Partition != nil {
		replicas = []PartitionID{*f.Partition}
	}
	if f.Kind.rule().status == Healthy { // a notice explains no symptom
		return
	}
	for _, p := range replicas {
		id := replicaID{p, f.Broker}
		a.replicaFaults[id] = append(a.replicaFaults[id], f.Kind)
	}
}

// checkBroker adds a fault for a broker that should be up, unless it is or has one.
func (a *assessor) checkBroker(id int32) {
	b, isRegistered := a.registered[id]
	switch {
	case a.brokerFaults[id] == BrokerDown:
	case !isRegistered:
		a.addFault(Fault{Kind: BrokerDown, Subject: Subject{Broker: id, Detail: "it has replicas, but is not registered"}})
	case b.Fenced:
		a.addFault(Fault{Kind: BrokerDown, Subject: Subject{Broker: id, Detail: "the broker has stopped, is still starting, or cannot reach the controller"}})
	}
}

// faultsOf returns the kinds of the faults that affect a replica, the most fundamental first.
func (a *assessor) faultsOf(p *Partition, broker int32) []Kind {
	kinds := a.replicaFaults[replicaID{p.PartitionID, broker}]
	if kind, has := a.brokerFaults[broker]; has {
		kinds = append(slices.Clip(kinds), kind)
	}
	slices.SortFunc(kinds, func(x, y Kind) int { return cmp.Compare(x.rank(), y.rank()) })
	return kinds
}

// A diagnosis is a condition of a partition with the kind of its cause.
type diagnosis struct {
	condition Condition
	kind      Kind
}

// consider replaces d with another diagnosis if that has a more severe condition, or a more fundamental cause of the
// same one.
func (d *diagnosis) consider(condition Condition, kind Kind) {
	if condition.outranks(d.condition) || condition != "" && condition == d.condition && kind.rank() < d.kind.rank() {
		*d = diagnosis{condition, kind}
	}
}

func (a *assessor) checkPartition(p *Partition) {
	d := a.diagnose(p)
	if d.condition == "" {
		return
	}
	c := a.cause(d.kind)
	c.symptoms[d.condition] = append(c.symptoms[d.condition], p.PartitionID)
}

func (a *assessor) diagnose(p *Partition) (d diagnosis) {
	if p.Leader == None {
		return a.diagnoseLeaderless(p)
	}
	outOfSync := UnderReplicated
	if len(p.ISR) < p.MinISR {
		outOfSync = UnderMinISR
	}
	for _, id := range p.Replicas {
		kinds := a.faultsOf(p, id)
		switch {
		case id == p.Leader:
			for _, kind := range kinds {
				d.consider(kind.rule().asLeader, kind)
			}
		case slices.Contains(p.ISR, id):
			// Whatever else is wrong with a slow follower is why it is slow.
			for _, kind := range kinds {
				d.consider(kind.rule().inISR, kinds[0])
			}
		case slices.Contains(kinds, ReplicaSlow): // its addition to the ISR is pending
			d.consider(Unwritable, kinds[0])
		case !slices.Contains(p.Adding, id):
			d.consider(outOfSync, a.explainOutOfSync(id, kinds))
		}
	}
	return d
}

// explainOutOfSync returns why a follower with the given faults is outside the ISR. It adds a fault if it has none.
func (a *assessor) explainOutOfSync(broker int32, kinds []Kind) Kind {
	kind := ReplicaLagging
	if len(kinds) > 0 {
		kind = kinds[0]
	}
	if kind == ReplicaLagging && !a.cause(kind).brokers[broker] {
		a.addFault(Fault{Kind: kind, Subject: Subject{Broker: broker, Detail: "it is up, and has replicas outside the ISR"}})
	}
	return kind
}

func (a *assessor) diagnoseLeaderless(p *Partition) diagnosis {
	d := diagnosis{Offline, NoEligibleLeader}
	for _, id := range p.Replicas {
		for _, kind := range a.faultsOf(p, id) {
			if kind.rule().asLeader == Offline {
				d.consider(Offline, kind)
			}
		}
	}
	if d.kind == NoEligibleLeader {
		id := p.PartitionID
		detail := fmt.Sprintf("%s has its replicas on %s", id, NameBrokers(p.Replicas))
		a.addFault(Fault{Kind: d.kind, Subject: Subject{Broker: None, Partition: &id, Detail: detail}})
	}
	return d
}

func (a *assessor) isDown(broker int32) bool {
	kind := a.brokerFaults[broker]
	return kind == BrokerDown || kind == ControllerDown || kind == BrokerUnresponsive
}

func (a *assessor) listBrokers() (up, down []int32) {
	up, down = []int32{}, []int32{}
	for _, b := range a.Brokers {
		if !b.Fenced && !a.isDown(b.ID) && !b.IsController {
			up = append(up, b.ID)
		}
	}
	for id := range a.brokerFaults {
		if a.isDown(id) && !a.registered[id].IsController {
			down = append(down, id)
		}
	}
	slices.Sort(up)
	slices.Sort(down)
	return up, down
}

// checkQuorum adds the faults of the metadata quorum that no broker's fault explains.
func (a *assessor) checkQuorum() (voters, down []int32) {
	voters, down = []int32{}, []int32{}
	for _, v := range a.Voters {
		voters = append(voters, v.ID)
		var detail string
		switch {
		case v.ID == None:
			detail = "a voter has lost its metadata log, or has not joined yet, and is not replaced yet"
		case a.isDown(v.ID):
			down = append(down, v.ID)
			continue
		case a.registered[v.ID].Fenced:
			detail = "it is decommissioned and down, but still a voter"
		case v.Lagging:
			detail = "it is a voter, and behind the metadata log"
		default:
			continue
		}
		down = append(down, v.ID)
		a.addFault(Fault{Kind: QuorumFragile, Subject: Subject{Broker: v.ID, Detail: detail}})
	}
	slices.Sort(voters)
	slices.Sort(down)
	if a.AwaitsPromotion && len(down) == 0 {
		detail := fmt.Sprintf("it has %d voters, and is waiting to promote another", len(voters))
		a.addFault(Fault{Kind: QuorumFragile, Subject: Subject{Broker: None, Detail: detail}})
	}
	if a.Controller == None {
		a.addFault(Fault{Kind: NoController, Subject: Subject{Broker: None, Detail: a.explainNoController(voters, down)}})
	}
	return voters, down
}

func (a *assessor) explainNoController(voters, down []int32) string {
	up, majority := len(voters)-len(down), len(voters)/2+1
	switch {
	case len(voters) == 0:
		return "a majority of the metadata quorum's voters must be up"
	case up < majority:
		return fmt.Sprintf("broker %d reaches %d of the %d voters, and an election needs %d", a.ReportedBy, up, len(voters), majority)
	}
	return fmt.Sprintf("broker %d reaches %d of the %d voters, so an election should be in progress", a.ReportedBy, up, len(voters))
}

func (a *assessor) listCauses() []Cause {
	causes := []Cause{}
	for kind, c := range a.causes {
		causes = append(causes, c.build(kind))
	}
	slices.SortFunc(causes, func(x, y Cause) int {
		return cmp.Or(compareStatuses(y.Status, x.Status), cmp.Compare(x.Kind.rank(), y.Kind.rank()), cmp.Compare(x.Kind, y.Kind))
	})
	return causes
}

func (c *causeBuilder) build(kind Kind) Cause {
	rule := kind.rule()
	slices.SortStableFunc(c.subjects, compareSubjects)
	out := Cause{
		Kind: kind, Status: rule.status, Summary: rule.one, Faults: len(c.subjects),
		Subjects: limitSubjects(c.subjects), Symptoms: []Symptom{},
	}
	if len(c.subjects) > 1 {
		out.Summary = cmp.Or(rule.many, rule.one)
	}
	noun := "broker"
	switch {
	case kind == ControllerDown:
		noun = "controller"
	case slices.ContainsFunc(c.subjects, func(s Subject) bool { return s.IsController }):
		noun = "node"
	}
	out.Summary = strings.Replace(out.Summary, "%s", NameIDs(noun, slices.Sorted(maps.Keys(c.brokers))...), 1)
	for _, condition := range Conditions {
		if partitions := c.symptoms[condition]; len(partitions) > 0 {
			slices.SortFunc(partitions, comparePartitionIDs)
			out.Symptoms = append(out.Symptoms, Symptom{condition, partitions})
			out.Status = worse(out.Status, condition.status())
		}
	}
	return out
}

// limitSubjects returns the first MaxSubjects of sorted subjects, and the first of each further broker.
func limitSubjects(subjects []Subject) (limited []Subject) {
	for i, s := range subjects {
		if i < MaxSubjects || s.Broker != subjects[i-1].Broker {
			limited = append(limited, s)
		}
	}
	return limited
}

func compareSubjects(a, b Subject) int {
	none := new(PartitionID)
	return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Dir, b.Dir),
		comparePartitionIDs(*cmp.Or(a.Partition, none), *cmp.Or(b.Partition, none)))
}
