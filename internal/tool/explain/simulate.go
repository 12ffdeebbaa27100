package explain

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/metadata"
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
}

// Comparison is a topic's forecast before and after the change.
type Comparison struct {
	Topic string `json:"topic"`
	Now   *Topic `json:"now"` // null for a new topic
	Then  *Topic `json:"then"`
	Lost  int64  `json:"deleted_soon"` // bytes across all replicas, after retention.resize.grace.ms
}

// Simulate forecasts the cluster after the scenario. It does not modify now. It returns a ScenarioError if s is invalid
// or does not fit the cluster, such as by removing an unknown broker, and the error of config.CheckTopic for invalid
// configs.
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
			t.Lost = max(lostAfter[i]-lostBefore[i], 0)
		}
		result.Topics = append(result.Topics, t)
	}
	return result, nil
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

func (s *Scenario) changeBrokers(then *client.ClusterModel) error {
	for _, id := range s.RemoveBrokers {
		if len(then.ForBroker(id).Disks) == 0 {
			return invalidf("--remove-brokers: broker %d does not exist", id)
		}
		then.RemoveBroker(id)
		if len(then.Disks) == 0 {
			return invalidf("--remove-brokers: at least one broker must remain")
		}
	}
	for range s.AddBrokers {
		then.AddBroker()
	}
	return nil
}
