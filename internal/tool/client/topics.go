package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicID formats a topic ID as Kafka does, or returns "" for the zero ID of clusters without topic IDs.
func TopicID(id [16]byte) string {
	if id == ([16]byte{}) {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// AlterTopicConfigs sends set and unset as one incremental change, and returns each topic's error.
func AlterTopicConfigs(ctx context.Context, adm Client, topics []string, set map[string]string,
	unset []string, validate bool,
) (map[string]error, error) {
	return AlterConfigs(ctx, adm, topicResources(topics), ConfigChanges(set, unset), validate)
}

// ConfigChanges returns the operations that set and unset configs.
func ConfigChanges(set map[string]string, unset []string) (changes []ConfigChange) {
	for _, key := range slices.Sorted(maps.Keys(set)) {
		changes = append(changes, ConfigChange{
			Op: kmsg.IncrementalAlterConfigOpSet, Key: key,
			Value: set[key],
		})
	}
	for _, key := range unset {
		changes = append(changes, ConfigChange{Op: kmsg.IncrementalAlterConfigOpDelete, Key: key})
	}
	return changes
}

// DeleteTopics deletes topics. failed has an entry for each: its error, or nil. warnings has the controller's message for each topic that
// was deleted although its last records could not be backed up. DeleteTopics fails if the request does.
func DeleteTopics(ctx context.Context, adm Client, topics []string) (failed map[string]error, warnings map[string]string, _ error) {
	failed = make(map[string]error, len(topics))
	warnings = make(map[string]string)
	for _, topic := range slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !IsInternalTopic(topic) }) {
		var err error
		if failed[topic], err = deleteTopicByID(ctx, adm, topic); err != nil {
			return nil, nil, err
		}
	}
	responses, err := adm.DeleteTopics(ctx, slices.DeleteFunc(slices.Clone(topics), IsInternalTopic)...)
	for topic, r := range responses {
		failed[topic] = WithMessage(r.Err, r.ErrMessage)
		if r.Err == nil && r.ErrMessage != "" {
			warnings[topic] = r.ErrMessage
		}
	}
	return failed, warnings, err
}

// deleteTopicByID is for an internal topic, which Jocko does not delete by its name. It returns the topic's error, and that of
// a request.
func deleteTopicByID(ctx context.Context, adm Client, topic string) (rejection, _ error) {
	details, err := adm.ListTopicsWithInternal(ctx, topic)
	if err != nil || details[topic].Err != nil {
		return details[topic].Err, err
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = int32(min(adm.Timeout().Milliseconds(), math.MaxInt32))
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: details[topic].ID}}
	req.TopicNames = []string{topic} // for a broker that knows no IDs
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		rejection = cmp.Or(rejection, CodeError(t.ErrorCode, t.ErrorMessage))
	}
	return rejection, nil
}

// TopicSummary is one topic of `topic list --format json`.
type TopicSummary struct {
	Topic      string `json:"topic"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"` // of the partition with the fewest
	Internal   bool   `json:"internal"`
}

// ListTopics returns the topics whose names match a shell pattern, sorted by name. On success the result is not nil. It
// fails if the request does or a matching topic has an error.
func ListTopics(ctx context.Context, adm Client, pattern string,
	internal bool,
) ([]TopicSummary, error) {
	details, err := matchTopics(ctx, adm, pattern, internal)
	if err != nil {
		return nil, err
	}
	topics := []TopicSummary{}
	for _, t := range details {
		topics = append(topics, SummarizeTopic(t))
	}
	return topics, nil
}

// matchTopics returns the metadata of the topics of ListTopics.
func matchTopics(ctx context.Context, adm Client, pattern string, internal bool) ([]kadm.TopicDetail, error) {
	details, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	var topics []kadm.TopicDetail
	for _, t := range details.Sorted() {
		if !MatchName(pattern, t.Topic) || t.IsInternal && !internal {
			continue
		}
		if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Topic, t.Err)
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// SummarizeTopic converts a topic's metadata.
func SummarizeTopic(t kadm.TopicDetail) TopicSummary {
	return TopicSummary{
		Topic: t.Topic, ID: TopicID(t.ID), Partitions: len(t.Partitions),
		Replicas: t.Partitions.NumReplicas(), Internal: t.IsInternal,
	}
}

// IsInternalTopic reports whether a topic stores group offsets, transaction state or share group state.
func IsInternalTopic(name string) bool {
	return name == "__consumer_offsets" || name == "__transaction_state" || name == "__share_group_state"
}
