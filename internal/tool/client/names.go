package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// PartitionName returns the name of a partition, such as "orders-3". Every message and listing uses this form.
func PartitionName(topic string, partition int32) string {
	return protocol.TopicPartition{Topic: topic, Partition: partition}.String()
}

// ParsePartitionName is the inverse of PartitionName. ok is false if PartitionName cannot return name, as for "orders"
// and "logs-01". A name for which it is true may also be that of a topic; see ResolveName.
func ParsePartitionName(name string) (tp protocol.TopicPartition, ok bool) {
	dash := strings.LastIndexByte(name, '-')
	if dash < 1 {
		return tp, false
	}
	index, err := strconv.ParseInt(name[dash+1:], 10, 32)
	tp = protocol.TopicPartition{Topic: name[:dash], Partition: int32(index)}
	return tp, err == nil && tp.String() == name
}

// ResolveNames returns the scope of each name, which may be a topic's or a partition's, such as "orders-3". It is the
// partition only if that exists and the topic does not. A name that is neither is returned as a topic, for the caller to
// report. It sends one request, or none if no name ends in a partition number.
//
// It fails if the request does. It also fails rather than guess if the partition exists, and the topic exists too or is
// hidden by ACLs; the error then shows the unambiguous forms.
func ResolveNames(ctx context.Context, adm Client, names []string) ([]TopicScope, error) {
	var candidates []string
	for _, name := range names {
		if tp, ok := ParsePartitionName(name); ok {
			candidates = append(candidates, name, tp.Topic)
		}
	}
	var meta kadm.Metadata
	var err error
	if len(candidates) > 0 {
		// Client.Metadata would fail as a whole if one of the topics is hidden.
		if meta, err = requestMetadata(ctx, adm, slices.Compact(slices.Sorted(slices.Values(candidates)))); err != nil {
			return nil, err
		}
	}
	scopes := make([]TopicScope, len(names))
	for i, name := range names {
		if scopes[i], err = resolveName(meta.Topics, name); err != nil {
			return nil, err
		}
	}
	return scopes, nil
}

func resolveName(topics kadm.TopicDetails, name string) (TopicScope, error) {
	tp, ok := ParsePartitionName(name)
	isPartition := ok && int(tp.Partition) < len(topics[tp.Topic].Partitions)
	topicErr := topics[name].Err
	choices := fmt.Sprintf("write %s:%d for the partition, or %s:all for the topic", tp.Topic, tp.Partition, name)
	switch {
	case !isPartition:
		return TopicScope{Topic: name}, nil
	case errors.Is(topicErr, kerr.UnknownTopicOrPartition), errors.Is(topicErr, kerr.InvalidTopicException):
		return TopicScope{Topic: tp.Topic, Partitions: []int32{tp.Partition}}, nil
	case errors.Is(topicErr, kerr.TopicAuthorizationFailed):
		return TopicScope{}, fmt.Errorf("%s is a partition of %s, and may also be a topic that you may not describe: %s",
			name, tp.Topic, choices)
	}
	return TopicScope{}, fmt.Errorf("%s is both a topic and a partition of %s: %s", name, tp.Topic, choices)
}

// ListIDs formats IDs for a table, so that they cannot be read as a count: "[2]", "[1,2,3]" or "[]".
func ListIDs(ids []int32) string { return "[" + strings.Join(formatEach(ids), ",") + "]" }

// JoinIDs formats ids as "1,2,3", or "-" if there are none. It is for the arguments of a command. In other text a single
// ID would read as a count, so use health.NameIDs or ListIDs.
func JoinIDs(ids []int32) string { return cmp.Or(strings.Join(formatEach(ids), ","), "-") }

func formatEach(ids []int32) []string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.Itoa(int(id))
	}
	return words
}
