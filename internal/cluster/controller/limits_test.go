package controller

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

type alterableConfig = protocol.IncrementalAlterConfigsRequestAlterableConfig

func generate[T any](n int, f func(i int) T) []T {
	out := make([]T, n)
	for i := range out {
		out[i] = f(i)
	}
	return out
}

// alterResources sends the same changes for each named resource and returns the first error code.
func alterResources(t *testing.T, c *standaloneNode, kind int8, names []string, configs ...alterableConfig) int16 {
	m := &protocol.IncrementalAlterConfigsRequest{}
	for _, name := range names {
		m.Resources = append(m.Resources, protocol.IncrementalAlterConfigsRequestAlterConfigsResource{
			ResourceType: kind, ResourceName: name, Configs: configs,
		})
	}
	return c.IncrementalAlterConfigs(t.Context(), m).Responses[0].ErrorCode
}

func setUnknownKeys(t *testing.T, c *standaloneNode, prefix string, n int, value string) int16 {
	return alterResources(t, c, metadata.BrokerResource, []string{""}, generate(n, func(i int) alterableConfig {
		return alterableConfig{Name: prefix + strconv.Itoa(i), Value: &value}
	})...)
}

// expectOutcome returns a function that checks an error code, and that the log has grown since its
// last call only if the request succeeded.
func expectOutcome(t *testing.T, log *memoryLog) func(want protocol.Error, got int16) {
	last := log.Image()
	return func(want protocol.Error, got int16) {
		t.Helper()
		if changed := log.Image() != last; got != int16(want) || changed != (want == 0) {
			t.Errorf("error %d, want %d; metadata changed: %v", got, want, changed)
		}
		last = log.Image()
	}
}

const tooLarge = protocol.ErrPolicyViolation

func TestConfigLimits(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		expect, long := expectOutcome(t, log), strings.Repeat("0", 30_000)
		expect(tooLarge, setUnknownKeys(t, c, "a", 200, long))
		expect(tooLarge, setUnknownKeys(t, c, "a", 10_001, "1"))
		expect(0, setUnknownKeys(t, c, "a", 10_000, "1"))
		expect(tooLarge, setUnknownKeys(t, c, "b", 1, "1"))

		const client = metadata.ClientMetricsResource
		three := []alterableConfig{{Name: "metrics", Value: new("")}, {Name: "match", Value: new("")}, {Name: "interval.ms", Value: new("100")}}
		expect(tooLarge, alterResources(t, c, client, generate(3334, strconv.Itoa), three...))
		expect(tooLarge, alterResources(t, c, client, generate(100, func(i int) string { return long + strconv.Itoa(i) }), three...))
		expect(tooLarge, alterResources(t, c, client, []string{"c"}, alterableConfig{Name: "match", Value: new("client_id=" + long)}))

		expect(0, c.CreateTopics(t.Context(), create("t", 1)).Topics[0].ErrorCode)
		for i, want := range []protocol.Error{0, protocol.ErrInvalidConfig} {
			expect(want, alterResources(t, c, metadata.TopicResource, []string{"t"}, alterableConfig{
				Name: "leader.replication.throttled.replicas", ConfigOperation: appendConfig, Value: new(strconv.Itoa(i) + ":" + long),
			}))
		}
	})
}

func TestTopicLimits(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		expect, ctx := expectOutcome(t, log), t.Context()
		m := create("0", 1)
		m.Topics[0].Configs = generate(10_001, func(int) protocol.CreateTopicsRequestCreatableTopicConfig {
			return protocol.CreateTopicsRequestCreatableTopicConfig{Name: "flush.ms", Value: new("1")}
		})
		expect(tooLarge, int16(c.createOnce(t, m))) // bypasses the client's check
		expect(0, int16(c.createOnce(t, create("0", 1))))
		expect(0, int16(c.createOnce(t, create("1", 1))))
		for i, want := range []protocol.Error{tooLarge, 0} {
			expect(want, c.CreatePartitions(ctx, &protocol.CreatePartitionsRequest{
				TimeoutMs: 1000,
				Topics:    []protocol.CreatePartitionsRequestCreatePartitionsTopic{{Name: "0", Count: 5001}, {Name: "1", Count: int32(5002 - i)}},
			}).Results[0].ErrorCode)
		}
		expect(tooLarge, c.DeleteTopics(ctx, &protocol.DeleteTopicsRequest{
			TimeoutMs: 1000, TopicNames: generate(10_001, strconv.Itoa),
		}).Responses[0].ErrorCode)
		expect(tooLarge, c.UpdateFeatures(ctx, &protocol.UpdateFeaturesRequest{
			TimeoutMs: 1000, FeatureUpdates: make([]protocol.UpdateFeaturesRequestFeatureUpdateKey, 10_001),
		}, 2).ErrorCode)
	})
}

func TestPartitionChangeLimits(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		id, both := randomID(), []int32{1, 2}
		records := []metadata.Record{(&metadata.Broker{ID: 2, Epoch: 2}).Record(), &protocol.TopicRecord{Name: "t", TopicId: id}}
		records = append(records, generate(10_001, func(i int) metadata.Record {
			return &protocol.PartitionRecord{TopicId: id, PartitionId: int32(i), Replicas: both, Isr: both, Leader: 2}
		})...)
		if _, err := log.ProposeIn(t.Context(), 1, records); err != nil {
			t.Fatal(err)
		}
		type reassignment = protocol.AlterPartitionReassignmentsRequestReassignablePartition
		reassignments := generate(10_001, func(i int) reassignment { return reassignment{PartitionIndex: int32(i), Replicas: []int32{2, 1}} })
		expect := expectOutcome(t, log)
		expect(tooLarge, c.AlterPartitionReassignments(t.Context(), &protocol.AlterPartitionReassignmentsRequest{
			TimeoutMs: 1000, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{Name: "t", Partitions: reassignments}},
		}).ErrorCode)
		for _, want := range []protocol.Error{tooLarge, 0} {
			results := c.ElectLeaders(t.Context(), &protocol.ElectLeadersRequest{TimeoutMs: 1000}).ReplicaElectionResults[0].PartitionResult
			if len(results) == 0 {
				t.Fatal("no partition needed an election")
			}
			if last := results[len(results)-1]; last.PartitionId != 10_000 || last.ErrorCode != int16(want) {
				t.Fatalf("last election: %+v, want error %d", last, want)
			}
		}
	})
}

func TestLargeRequestsDoNotOverflowAnEntry(t *testing.T) {
	log := &memoryLog{delay: time.Second}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		var wg sync.WaitGroup
		for _, prefix := range "abcdefgh" {
			wg.Go(func() { setUnknownKeys(t, c, string(prefix), 100, strings.Repeat("x", 30_000)) })
		}
		wg.Wait()
		if log.entries < 4 {
			t.Errorf("24 MB of records written in %d entries, want at least 4", log.entries)
		}
	})
}
