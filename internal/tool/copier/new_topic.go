package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// timestampConfigs would replace or reject the timestamps of the copied records.
var timestampConfigs = []string{
	config.MessageTimestampType.Name, config.MessageTimestampBeforeMaxMs.Name, "message.timestamp.difference.max.ms",
}

// newTopic is the plan for a target that does not exist.
type newTopic struct {
	partitions int32
	replicas   int16 // -1 selects the cluster's default
	overrides  map[string]*string
	configs    records.TopicConfigs
	// deferred has the source's timestampConfigs as key=value, and dropped the names of the configs that belong to its cluster.
	deferred, dropped []string
}

// planTopic returns a topic like the source, which the cluster has validated.
func planTopic(ctx context.Context, target *TopicTarget, source *Description, isSameCluster bool) (*newTopic, error) {
	if source.Configs == nil {
		return nil, fmt.Errorf("the configs of %s are unknown, because that needs DESCRIBE_CONFIGS on the topic: create the topic %s first",
			source.Topic, target.Name)
	}
	n := &newTopic{partitions: cmp.Or(target.Partitions, int32(source.Partitions)), replicas: -1, overrides: map[string]*string{}}
	if isSameCluster {
		n.replicas = int16(source.Replicas)
	}
	n.replicas = cmp.Or(target.Replicas, n.replicas)
	for _, name := range slices.Sorted(maps.Keys(source.Configs.Overrides)) {
		isPortable := config.FollowsSource(name) || isSameCluster && !strings.HasSuffix(name, ".throttled.replicas")
		switch {
		case slices.Contains(timestampConfigs, name):
		case isPortable:
			n.overrides[name] = new(source.Configs.Overrides[name])
		default:
			n.dropped = append(n.dropped, name)
		}
	}
	for name, value := range target.Configs {
		n.overrides[name] = &value
	}
	if err := n.validate(ctx, target); err != nil {
		return nil, err
	}
	// The two clusters may have different defaults.
	for _, name := range topiccopy.InheritedConfigs {
		wanted, isKnown := source.Configs.Effective[name]
		if name == config.MessageTimestampType.Name && wanted == "LogAppendTime" || name == config.MessageTimestampBeforeMaxMs.Name {
			wanted = n.deferConfig(name, wanted)
		}
		if current, isSupported := n.configs.Effective[name]; isKnown && isSupported && n.overrides[name] == nil && current != wanted {
			n.overrides[name] = &wanted
		}
	}
	return n, n.validate(ctx, target)
}

// deferConfig returns the value of a config with which the topic keeps every timestamp, and notes the source's if that differs.
func (n *newTopic) deferConfig(name, value string) string {
	neutral := "CreateTime"
	if name == config.MessageTimestampBeforeMaxMs.Name {
		neutral = strconv.FormatInt(math.MaxInt64, 10)
	}
	if value != "" && value != neutral && n.overrides[name] == nil {
		n.deferred = append(n.deferred, name+"="+value)
	}
	return neutral
}

// validate sets the configs that the topic would have.
func (n *newTopic) validate(ctx context.Context, target *TopicTarget) error {
	responses, err := target.Admin.ValidateCreateTopics(ctx, n.partitions, n.replicas, n.overrides, target.Name)
	response := responses[target.Name]
	if err := cmp.Or(err, client.WithMessage(response.Err, response.ErrMessage)); err != nil {
		return fmt.Errorf("cannot create the topic %s: %w", target.Name, err)
	}
	n.configs.Effective = make(map[string]string)
	for name, c := range response.Configs {
		n.configs.Effective[name] = c.MaybeValue()
	}
	if len(response.Configs) == 0 { // The user lacks DESCRIBE_CONFIGS.
		n.configs = assumeDefaultConfigs()
		for _, name := range topiccopy.InheritedConfigs {
			n.configs.Effective[name] = cmp.Or(n.configs.Effective[name], "unknown")
		}
	}
	for name, value := range n.overrides {
		n.configs.Effective[name] = *value
	}
	return nil
}

// assumeDefaultConfigs returns the retention of a topic whose configs the user may not read.
func assumeDefaultConfigs() records.TopicConfigs {
	week := 7 * 24 * time.Hour
	return records.TopicConfigs{Effective: map[string]string{
		config.CleanupPolicy.Name: "delete", config.RetentionMs.Name: strconv.FormatInt(week.Milliseconds(), 10),
	}}
}

// create creates the topic, and returns it once each partition has a leader.
func (n *newTopic) create(ctx context.Context, target *TopicTarget) (topic kadm.TopicDetail, _ error) {
	response, err := target.Admin.CreateTopic(ctx, n.partitions, n.replicas, n.overrides, target.Name)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return topic, fmt.Errorf("the topic %s was created while this copy began: repeat the command", target.Name)
	}
	if err != nil {
		return topic, fmt.Errorf("cannot create the topic %s: %w", target.Name, client.WithMessage(err, response.ErrMessage))
	}
	err = retry(ctx, func() (err error) {
		if _, topic, err = lookUpTopic(ctx, target.Admin, target.Name); err == nil && len(topic.Partitions) < int(n.partitions) {
			return kerr.LeaderNotAvailable
		}
		return err
	})
	return topic, err
}

// describe tells the user about the topic.
func (n *newTopic) describe(o *Options, name string) {
	verb := "created"
	if o.IsDryRun {
		verb = "would create"
	}
	var settings []string
	for _, key := range slices.Sorted(maps.Keys(n.overrides)) {
		settings = append(settings, key+"="+*n.overrides[key])
	}
	o.note("%s topic %s with %s", verb, name, strings.Join(append([]string{client.Plural(int64(n.partitions), "partition")}, settings...), ", "))
	if len(n.dropped) > 0 {
		o.note("these configs depend on the source's cluster, and are not copied: %s", strings.Join(n.dropped, ", "))
	}
	if len(n.deferred) > 0 {
		o.warn("the topic lacks the configs that would replace or reject old timestamps; after the last copy, run `jocko config set topic %s %s`",
			name, strings.Join(n.deferred, " "))
	}
}
