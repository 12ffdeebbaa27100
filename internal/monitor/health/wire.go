package health

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

type wireFault = protocol.DescribeFaultsResponseFault

// Encode returns the report for a response to DescribeHealth.
func (r *Report) Encode() protocol.HealthReport {
	out := protocol.HealthReport{
		Status: string(r.Status), ControllerId: r.Controller, ReportedBy: r.ReportedBy, MetadataAgeMs: r.MetadataAgeMs,
		BrokersUp: r.Brokers, BrokersDown: r.BrokersDown, Voters: r.Voters, VotersDown: r.VotersDown,
		PartitionCount: int32(r.Partitions),
	}
	for i := range r.Causes {
		out.Causes = append(out.Causes, r.Causes[i].encode())
	}
	return out
}

func (c *Cause) encode() protocol.HealthReportCause {
	out := protocol.HealthReportCause{
		Kind: string(c.Kind), Status: string(c.Status), Summary: c.Summary, FaultCount: int32(c.Faults),
	}
	for _, s := range c.Subjects {
		topic, partition := s.encodeTopic()
		out.Subjects = append(out.Subjects, protocol.HealthReportSubject{
			BrokerId: s.Broker, LogDir: s.Dir, Topic: topic, Partition: partition, Detail: s.Detail, IsController: s.IsController,
		})
	}
	for _, s := range c.Symptoms {
		symptom := protocol.HealthReportSymptom{Condition: string(s.Condition)}
		for _, p := range s.Partitions {
			symptom.Partitions = append(symptom.Partitions, protocol.HealthReportPartition(p))
		}
		out.Symptoms = append(out.Symptoms, symptom)
	}
	return out
}

// DecodeReport is the inverse of Report.Encode.
func DecodeReport(in *protocol.HealthReport) *Report {
	r := &Report{
		Status: Status(in.Status), Causes: []Cause{}, Controller: in.ControllerId, ReportedBy: in.ReportedBy,
		MetadataAgeMs: in.MetadataAgeMs, Brokers: copyIDs(in.BrokersUp), BrokersDown: copyIDs(in.BrokersDown),
		Voters: copyIDs(in.Voters), VotersDown: copyIDs(in.VotersDown), Partitions: int(in.PartitionCount),
	}
	for i := range in.Causes {
		r.Causes = append(r.Causes, decodeCause(&in.Causes[i]))
	}
	return r
}

func decodeCause(in *protocol.HealthReportCause) Cause {
	c := Cause{
		Kind: Kind(in.Kind), Status: Status(in.Status), Summary: in.Summary, Faults: int(in.FaultCount),
		Subjects: []Subject{}, Symptoms: []Symptom{},
	}
	for _, s := range in.Subjects {
		subject := Subject{Broker: s.BrokerId, Dir: s.LogDir, Detail: s.Detail, IsController: s.IsController}
		subject.decodeTopic(s.Topic, s.Partition)
		c.Subjects = append(c.Subjects, subject)
	}
	for _, s := range in.Symptoms {
		symptom := Symptom{Condition: Condition(s.Condition)}
		for _, p := range s.Partitions {
			symptom.Partitions = append(symptom.Partitions, PartitionID(p))
		}
		slices.SortFunc(symptom.Partitions, comparePartitionIDs) // the order is not part of the protocol
		c.Symptoms = append(c.Symptoms, symptom)
	}
	return c
}

// EncodeFaults returns a broker's faults as the response to DescribeFaults.
func EncodeFaults(faults []Fault) *protocol.DescribeFaultsResponse {
	resp := new(protocol.DescribeFaultsResponse)
	for _, f := range faults {
		out := wireFault{Kind: string(f.Kind), BrokerId: f.Broker, LogDir: f.Dir, Detail: f.Detail}
		out.Topic, out.Partition = f.encodeTopic()
		for _, p := range f.Replicas {
			out.Replicas = append(out.Replicas, protocol.DescribeFaultsResponseAffectedReplica(p))
		}
		resp.Faults = append(resp.Faults, out)
	}
	return resp
}

// DecodeFaults is the inverse of EncodeFaults.
func DecodeFaults(resp *protocol.DescribeFaultsResponse) (faults []Fault) {
	for i := range resp.Faults {
		in := &resp.Faults[i]
		f := Fault{Kind: Kind(in.Kind), Subject: Subject{Broker: in.BrokerId, Dir: in.LogDir, Detail: in.Detail}}
		f.decodeTopic(in.Topic, in.Partition)
		for _, p := range in.Replicas {
			f.Replicas = append(f.Replicas, PartitionID(p))
		}
		faults = append(faults, f)
	}
	return faults
}

func (s *Subject) encodeTopic() (topic string, partition int32) {
	if s.Partition == nil {
		return s.Topic, -1
	}
	return s.Partition.Topic, s.Partition.Partition
}

func (s *Subject) decodeTopic(topic string, partition int32) {
	if partition < 0 {
		s.Topic = topic
	} else {
		s.Partition = &PartitionID{topic, partition}
	}
}

func copyIDs(ids []int32) []int32 { return append([]int32{}, ids...) }
