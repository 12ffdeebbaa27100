package records

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TopicConfigs holds the configs of a topic. Its methods assume Kafka's defaults or no limit for those that it lacks.
type TopicConfigs struct {
	Effective map[string]string `json:"effective"`
	Overrides map[string]string `json:"overrides"` // the part of Effective that the topic itself sets
}

// ReadTopicConfigs returns the configs of a topic. It fails if the request does, as without DESCRIBE_CONFIGS.
func ReadTopicConfigs(ctx context.Context, adm client.Client, topic string) (TopicConfigs, error) {
	configs := TopicConfigs{Effective: map[string]string{}, Overrides: map[string]string{}}
	found, err := client.DescribeConfigs(ctx, adm, []client.ConfigResource{{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}}, nil, false)
	if err != nil {
		return configs, err
	}
	for _, e := range found[0].Configs {
		if e.Value == nil {
			continue
		}
		configs.Effective[e.Key] = *e.Value
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig.String() {
			configs.Overrides[e.Key] = *e.Value
		}
	}
	return configs, nil
}

// readLimit returns a numeric config, or 0 if it sets no limit.
func (c TopicConfigs) readLimit(name string) int64 {
	n, err := strconv.ParseInt(c.Effective[name], 10, 64)
	if err != nil || n < 0 {
		return 0
	}
	return max(n, 1)
}

// MaxBatchBytes returns the size of the largest batch to send to the topic.
func (c TopicConfigs) MaxBatchBytes() int {
	if n := c.readLimit(config.MaxMessageBytes.Name); n > 0 {
		return int(min(n, maxBatchBytes))
	}
	return defaultMaxMessage
}

// Retention describes which records a topic keeps. The zero value keeps all.
type Retention struct {
	Millis, Bytes  int64 // 0 if unlimited; Bytes applies to each partition
	IsCompacted    bool
	UsesAppendTime bool // the broker replaces the timestamp of each record
}

// Retention returns the limits that apply under the topic's cleanup.policy.
func (c TopicConfigs) Retention() Retention {
	policy := c.Effective[config.CleanupPolicy.Name]
	r := Retention{
		IsCompacted: strings.Contains(policy, "compact"), UsesAppendTime: c.Effective[config.MessageTimestampType.Name] == "LogAppendTime",
	}
	if strings.Contains(policy, "delete") {
		r.Millis, r.Bytes = c.readLimit(config.RetentionMs.Name), c.readLimit(config.RetentionBytes.Name)
	}
	return r
}

// HasPassed reports whether a record that is written now is already older than the retention. A negative timestamp means none, and the
// broker then uses the time of writing.
func (r Retention) HasPassed(timestamp int64, now time.Time) bool {
	return r.Millis > 0 && !r.UsesAppendTime && timestamp >= 0 && timestamp < now.UnixMilli()-r.Millis
}

// CheckAge returns an error if HasPassed holds.
func (r Retention) CheckAge(timestamp int64, now time.Time) error {
	if !r.HasPassed(timestamp, now) {
		return nil
	}
	return fmt.Errorf("the record is from %s, so the topic's retention of %s would delete it at once",
		time.UnixMilli(timestamp).UTC().Format(time.RFC3339), config.HumanDuration(time.Duration(r.Millis)*time.Millisecond))
}
