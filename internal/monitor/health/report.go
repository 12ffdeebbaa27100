// Package health derives a cluster's health from its metadata and from the faults that its brokers report. Every
// indicator uses the same Report: `jocko cluster health`, the doctor, the console, the metrics and the alerts.
//
// Assess turns a State into a Report. Package healthmonitor collects the State inside a Jocko cluster, and package
// client does so for Apache Kafka. The invariant is that a Report is Healthy only if every live broker was examined.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Status is the health of a cluster, or the severity of a Cause.
type Status string

// The statuses.
const (
	Healthy  Status = "healthy"
	Unknown  Status = "unknown"  // a part of the cluster could not be examined
	Degraded Status = "degraded" // clients are served, but the cluster tolerates fewer failures or needs attention
	Critical Status = "critical" // clients are failing, or data is at risk
)

// Statuses lists the statuses in ascending order of severity. A known problem outranks an unknown one.
var Statuses = []Status{Healthy, Unknown, Degraded, Critical}

func compareStatuses(a, b Status) int {
	return cmp.Compare(slices.Index(Statuses, a), slices.Index(Statuses, b))
}

func worse(a, b Status) Status { return slices.MaxFunc([]Status{a, b}, compareStatuses) }

// Condition is how a partition is unhealthy. The empty value means that it is healthy.
type Condition string

// The conditions.
const (
	Offline         Condition = "offline"          // it serves neither reads nor writes
	Unreadable      Condition = "unreadable"       // consumers stop at a corrupt batch
	UnderMinISR     Condition = "under_min_isr"    // acks=all writes are rejected for lack of in-sync replicas
	Unwritable      Condition = "unwritable"       // writes are rejected or time out for another reason
	Unexamined      Condition = "unknown"          // a broker that it depends on did not report
	UnderReplicated Condition = "under_replicated" // it works, with fewer complete copies than it should have
)

// Conditions lists the conditions, most severe first. A partition that meets several has the first.
var Conditions = []Condition{Offline, Unreadable, UnderMinISR, Unwritable, Unexamined, UnderReplicated}

// outranks reports whether c is more severe than other. Either may be empty.
func (c Condition) outranks(other Condition) bool {
	return c != "" && (other == "" || slices.Index(Conditions, c) < slices.Index(Conditions, other))
}

func (c Condition) status() Status {
	switch c {
	case UnderReplicated:
		return Degraded
	case Unexamined:
		return Unknown
	}
	return Critical
}

// describe returns the words that follow "3 partitions".
func (c Condition) describe() string {
	switch c {
	case Unreadable:
		return "with unreadable records"
	case UnderMinISR:
		return "below min.insync.replicas"
	case Unwritable:
		return "not accepting writes"
	case Unexamined:
		return "in an unknown state"
	case UnderReplicated:
		return "under-replicated"
	}
	return string(c)
}

// None is the broker ID of a missing controller or leader, and of a subject that is not a broker.
const None int32 = -1

// A Report is the health of a cluster at one moment. Its lists are never nil, and broker IDs are sorted.
type Report struct {
	Status Status `json:"status"` // the most severe one of Causes
	// Causes holds one entry for each Kind of fault, the most severe first. Every unhealthy partition is a symptom of
	// exactly one of them.
	Causes     []Cause `json:"causes"`
	Controller int32   `json:"controller"` // None if there is none
	// ReportedBy is the broker that assessed the cluster: the controller, unless that is unavailable. It is None if a
	// client did.
	ReportedBy int32 `json:"reported_by"`
	// MetadataAgeMs is how long ago ReportedBy was last in contact with a controller, or 0 if it still is. The brokers,
	// leaders and ISRs are the last known ones of that time.
	MetadataAgeMs int64   `json:"metadata_age_ms"`
	Brokers       []int32 `json:"brokers"` // those that are up, without dedicated controllers
	// BrokersDown lists the brokers that are down or do not respond, except decommissioned ones without replicas.
	BrokersDown []int32 `json:"brokers_down"`
	Voters      []int32 `json:"voters"` // None for a voter whose metadata directory belongs to no node
	VotersDown  []int32 `json:"voters_down"`
	Partitions  int     `json:"partitions"` // in the cluster
}

// A Cause is a root cause: the faults of one kind, and the partitions that are unhealthy because of them.
type Cause struct {
	Kind    Kind   `json:"kind"`
	Status  Status `json:"status"`  // never Healthy
	Summary string `json:"summary"` // such as "brokers 1 and 2 are down"
	// Subjects holds MaxSubjects faults and at least one of each broker. Faults counts all of them.
	Subjects []Subject `json:"subjects"`
	Faults   int       `json:"faults"`
	Symptoms []Symptom `json:"symptoms"` // the most severe first
}

// MaxSubjects limits Cause.Subjects. A broker can have a fault in each of its replicas.
const MaxSubjects = 100

// A Subject is what has a fault: a broker, one of its log directories, or one of its replicas.
type Subject struct {
	Broker    int32        `json:"broker"` // None for the whole cluster
	Dir       string       `json:"dir,omitempty"`
	Partition *PartitionID `json:"partition,omitempty"`
	Detail    string       `json:"detail,omitempty"` // for operators
	// Topic is set if Detail is about a client's use of that topic. Only those who may describe the topic get such a Detail.
	Topic string `json:"topic,omitempty"`
	// IsController is set by Assess if Broker is a dedicated controller.
	IsController bool `json:"is_controller,omitempty"`
}

// String returns a line such as "orders-3 on broker 2: the log is missing".
func (s Subject) String() string {
	if s.Broker == None {
		return s.Detail
	}
	name := fmt.Sprint("broker ", s.Broker)
	if s.IsController {
		name = fmt.Sprint("controller ", s.Broker)
	}
	if s.Dir != "" {
		name = s.Dir + " on " + name
	}
	switch {
	case s.Partition != nil && s.Dir != "":
		name = s.Partition.String() + " in " + name
	case s.Partition != nil:
		name = s.Partition.String() + " on " + name
	}
	if s.Detail == "" {
		return name
	}
	return name + ": " + s.Detail
}

// A Symptom is the partitions that a cause has put into one condition.
type Symptom struct {
	Condition  Condition     `json:"condition"`
	Partitions []PartitionID `json:"partitions"` // all of them, in the order of CompareTopics
}

// Has reports whether p is among the symptom's partitions.
func (s Symptom) Has(p PartitionID) bool {
	_, found := slices.BinarySearchFunc(s.Partitions, p, comparePartitionIDs)
	return found
}

// String returns a line such as "5 partitions offline (orders-0, orders-1, orders-2, ...)".
func (s Symptom) String() string { return SummarizePartitions(s.Partitions, s.Condition.describe()) }

// SummarizePartitions returns the number of partitions, followed by state and the first few names.
func SummarizePartitions(partitions []PartitionID, state string) string {
	const maxExamples = 3
	var examples []string
	for _, p := range partitions[:min(len(partitions), maxExamples)] {
		examples = append(examples, p.String())
	}
	if len(partitions) > maxExamples {
		examples = append(examples, "...")
	}
	noun := "partitions"
	if len(partitions) == 1 {
		noun = "partition"
	}
	return fmt.Sprintf("%d %s %s (%s)", len(partitions), noun, state, strings.Join(examples, ", "))
}

// PartitionID is protocol.TopicPartition with names for JSON.
type PartitionID struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// String returns the partition's name, such as "orders-3".
func (p PartitionID) String() string { return protocol.TopicPartition(p).String() }

// comparePartitionIDs puts users' topics before internal ones, because reports name only the first few partitions.
func comparePartitionIDs(a, b PartitionID) int {
	return cmp.Or(CompareTopics(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// CompareTopics orders topics by name, with the internal ones last.
func CompareTopics(a, b string) int {
	switch isInternal := strings.HasPrefix(a, "__"); {
	case isInternal == strings.HasPrefix(b, "__"):
		return cmp.Compare(a, b)
	case isInternal:
		return 1
	}
	return -1
}

// IsBroker reports whether a node is a broker, as opposed to a dedicated controller.
func (r *Report) IsBroker(id int32) bool {
	return slices.Contains(r.Brokers, id) || slices.Contains(r.BrokersDown, id)
}

// Find returns the cause of a kind, or nil.
func (r *Report) Find(kind Kind) *Cause {
	for i := range r.Causes {
		if r.Causes[i].Kind == kind {
			return &r.Causes[i]
		}
	}
	return nil
}

// Count returns the number of partitions in a condition.
func (r *Report) Count(condition Condition) (partitions int) {
	for _, c := range r.Causes {
		for _, s := range c.Symptoms {
			if s.Condition == condition {
				partitions += len(s.Partitions)
			}
		}
	}
	return partitions
}

// ConditionOf returns the condition of a partition, which is empty if it is healthy or does not exist.
func (r *Report) ConditionOf(p PartitionID) Condition {
	for _, c := range r.Causes {
		for _, s := range c.Symptoms {
			if s.Has(p) {
				return s.Condition
			}
		}
	}
	return ""
}

// CauseOn returns the most severe cause that has a fault on a broker, or nil.
func (r *Report) CauseOn(broker int32) *Cause {
	for i := range r.Causes {
		if r.Causes[i].Status != Healthy && slices.ContainsFunc(r.Causes[i].Subjects, func(s Subject) bool { return s.Broker == broker }) {
			return &r.Causes[i]
		}
	}
	return nil
}

// Impairment returns the kind of a fault that may keep a broker from leading a partition, or "" if there is none. A
// report does not list the replicas that each fault affects, so the result errs on the side of a fault.
func (r *Report) Impairment(p PartitionID, broker int32) Kind {
	for _, c := range r.Causes {
		if rule := c.Kind.rule(); rule.asLeader == "" && rule.inISR == "" {
			continue
		}
		isComplete := c.Faults == len(c.Subjects)
		for _, s := range c.Subjects {
			switch {
			case s.Broker != broker:
			case s.Partition != nil && isComplete:
				if *s.Partition == p {
					return c.Kind
				}
			// A follower's full disk is the only such fault that leaves its partitions without a symptom.
			case c.Kind == DiskFull, r.ConditionOf(p) != "":
				return c.Kind
			}
		}
	}
	return ""
}

// NameBrokers returns "broker 2", "brokers 0, 1 and 2" or "no broker".
func NameBrokers(ids []int32) string { return NameIDs("broker", ids...) }

// NameIDs formats IDs for a sentence, so that they cannot be read as a count: "node 2", "nodes 1, 2 and 3" or
// "no node". noun is singular.
func NameIDs(noun string, ids ...int32) string {
	var words []string
	for _, id := range ids {
		words = append(words, strconv.Itoa(int(id)))
	}
	switch last := len(words) - 1; len(words) {
	case 0:
		return "no " + noun
	case 1:
		return noun + " " + words[0]
	default:
		return noun + "s " + strings.Join(words[:last], ", ") + " and " + words[last]
	}
}
