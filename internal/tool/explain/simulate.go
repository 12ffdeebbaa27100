package explain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Scenario is a hypothetical change to a cluster. Its fields are the flags of `jocko simulate`, and errors name those
// flags. A zero field changes nothing.
type Scenario struct {
	Topic         string   `json:"topic"` // to change, or to add if it does not exist
	Partitions    int      `json:"partitions"`
	Replicas      int      `json:"replicas"` // of a new topic
	Rate          string   `json:"rate"`     // bytes per second, with an optional unit
	Configs       []string `json:"configs"`  // key=value
	AddBrokers    int      `json:"add_brokers"`
	RemoveBrokers []int32  `json:"remove_brokers"`
}

// ScenarioError reports a scenario that is invalid or does not fit the cluster.
type ScenarioError struct{ error }

func invalidf(format string, args ...any) error { return ScenarioError{fmt.Errorf(format, args...)} }

// Validate returns a ScenarioError if s is invalid for every cluster. isSet reports whether a flag was given, even
// with a zero value.
func (s *Scenario) Validate(isSet func(flag string) bool) error {
	if _, err := client.ParseBytes(s.Rate); err != nil {
		return invalidf("--rate: %w", err)
	}
	if _, err := client.ParseSettings(s.Configs); err != nil {
		return invalidf("--config: %w", err)
	}
	for _, flag := range []string{"partitions", "replicas", "rate", "config"} {
		if isSet(flag) && s.Topic == "" {
			return invalidf("--%s requires --topic", flag)
		}
	}
	for _, n := range []struct {
		flag         string
		value, limit int
	}{{"partitions", s.Partitions, 10_000}, {"replicas", s.Replicas, 100}, {"add-brokers", s.AddBrokers, 100}} {
		if isSet(n.flag) && (n.value < 1 || n.value > n.limit) {
			return invalidf("--%s %d: want a number from 1 to %d", n.flag, n.value, n.limit)
		}
	}
	return nil
}

// isSet reports whether the field of a flag is not zero.
func (s *Scenario) isSet(flag string) bool {
	return map[string]bool{
		"partitions": s.Partitions != 0, "replicas": s.Replicas != 0, "rate": s.Rate != "",
		"config": len(s.Configs) > 0, "add-brokers": s.AddBrokers != 0,
	}[flag]
}

// Simulation is the outcome of a Scenario, and the output of `simulate --format json`.
type Simulation struct {
	Disks  []Disk       `json:"disks"`
	Topics []Comparison `json:"topics"`
	// Warning names a loss that the forecast cannot count.
	Warning string `json:"warning,omitempty"`
}

// Comparison is a topic's forecast before and after the change.
type Comparison struct {
	Topic string `json:"topic"`
	Now   *Topic `json:"now"` // null for a new topic
	Then  *Topic `json:"then"`
	// Lost is the bytes across all replicas that the change deletes: at the next retention check or, for a smaller share,
	// after retention.resize.grace.ms.
	Lost int64 `json:"deleted_soon"`
}

// IsNoteworthy reports whether the topic would grow or lose records. Other topics have no forecast to show.
func (c *Comparison) IsNoteworthy() bool { return c.Then.IsGrowing() || c.Lost > 0 }

// Survey is client.Survey with the details that a simulation of s needs.
func (s *Scenario) Survey(ctx context.Context, adm client.Client) (*client.ClusterModel, error) {
	model, err := client.Survey(ctx, adm)
	if model != nil && len(s.Configs) > 0 {
		if topic := model.Find(s.Topic); topic >= 0 {
			model.MeasureNewest(ctx, adm, topic)
		}
	}
	return model, err
}

// Simulate forecasts the cluster after the scenario. now is a result of s.Survey, and is not modified.
// It returns a ScenarioError if s is invalid or does not fit the cluster, such as by removing an unknown broker,
// and the error of config.CheckTopic for invalid configs.
func Simulate(now *client.ClusterModel, s *Scenario) (*Simulation, error) {
	if err := s.Validate(s.isSet); err != nil {
		return nil, err
	}
	then := now.Copy()
	if s.Topic != "" {
		if err := s.changeTopic(then); err != nil {
			return nil, err
		}
	}
	if err := s.changeBrokers(then); err != nil {
		return nil, err
	}
	before, _ := Forecast(now.Cluster)
	after, disks := Forecast(then.Cluster)
	lostBefore, lostAfter := now.EarlyDeletions(), then.EarlyDeletions()
	result := &Simulation{Disks: disks, Topics: []Comparison{}}
	for i := range after {
		t := Comparison{Topic: after[i].Topic, Then: &after[i], Lost: lostAfter[i]}
		if i < len(before) {
			t.Now = &before[i]
			expired := then.Topics[i].ExpiredBytes() - now.Topics[i].ExpiredBytes()
			t.Lost = max(lostAfter[i]-lostBefore[i], expired, 0)
			if t.Topic == s.Topic && t.Now.Bytes > 0 && s.setsCompaction() {
				result.Warning = fmt.Sprintf("With the policy compact, %s loses all but the latest record of each key. "+
					"The forecast cannot count those records.", t.Topic)
			}
		}
		result.Topics = append(result.Topics, t)
	}
	return result, nil
}

// setsCompaction reports whether a validated scenario sets a cleanup policy that includes compact.
func (s *Scenario) setsCompaction() bool {
	set, _ := client.ParseSettings(s.Configs)
	return strings.Contains(set[config.CleanupPolicy.Name], "compact")
}

// changeTopic applies the topic's part of a validated scenario.
func (s *Scenario) changeTopic(then *client.ClusterModel) error {
	rate, _ := client.ParseBytes(s.Rate)
	set, _ := client.ParseSettings(s.Configs)
	at := then.Find(s.Topic)
	if at < 0 {
		if rate == 0 {
			return invalidf("topic %s does not exist: set its produce rate with --rate", s.Topic)
		}
		if err := metadata.CheckTopicName(s.Topic); err != nil {
			return invalidf("--topic: %v", err)
		}
		at = len(then.Topics)
		then.AddTopic(s.Topic, s.Partitions, s.Replicas)
	} else if have := len(then.Topics[at].Partitions); s.Partitions > have {
		then.AddPartitions(at, s.Partitions, len(then.Topics[at].Partitions[0].Replicas))
	} else if s.Partitions > 0 && s.Partitions < have {
		return invalidf("--partitions %d: %s has %d, and the partition count cannot decrease", s.Partitions, s.Topic, have)
	}
	if s.Rate != "" {
		then.Topics[at].SetRate(float64(rate))
	}
	return then.Configure(at, set)
}

// changeBrokers adds brokers before it removes any, as an operator who replaces a broker does.
func (s *Scenario) changeBrokers(then *client.ClusterModel) error {
	for _, id := range s.RemoveBrokers {
		if len(then.ForBroker(id).Disks) == 0 {
			return invalidf("--remove-brokers: broker %d does not exist", id)
		}
	}
	for range s.AddBrokers {
		then.AddBroker()
	}
	if len(s.RemoveBrokers) == 0 {
		return nil
	}
	if err := checkRemoval(then.Cluster, s.RemoveBrokers); err != nil {
		return err
	}
	for _, id := range s.RemoveBrokers {
		then.RemoveBroker(id)
	}
	return nil
}

// checkRemoval fails if too few brokers would remain for a partition's replicas, because decommissioning then fails.
func checkRemoval(c *forecast.Cluster, removed []int32) error {
	remaining := map[int32]bool{}
	for i := range c.Disks {
		if id := c.Disks[i].Broker; !slices.Contains(removed, id) {
			remaining[id] = true
		}
	}
	if len(remaining) == 0 {
		return invalidf("--remove-brokers: at least one broker must remain")
	}
	for i := range c.Topics {
		for _, p := range c.Topics[i].Partitions {
			if len(p.Replicas) > len(remaining) {
				return invalidf("--remove-brokers: topic %s has %d replicas, but only %s would remain: "+
					"add a broker, or lower the topic's replication factor first",
					c.Topics[i].Name, len(p.Replicas), client.Plural(int64(len(remaining)), "broker"))
			}
		}
	}
	return nil
}
