package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// CheckGroup validates a group's overrides against a broker's configuration, which bounds many of them. It fails with
// an *Error for the first unknown key, invalid value or value out of bounds, or if a session timeout does not exceed
// its heartbeat interval.
func CheckGroup(overrides map[string]string, broker Lookup) error {
	if err := checkAll(Groups, overrides, "group"); err != nil {
		return withoutRedaction(err)
	}
	for _, b := range groupBounds {
		if err := b.check(overrides, broker); err != nil {
			return err
		}
	}
	l := Inherited{Overrides: overrides, Broker: broker}
	for _, kind := range []struct{ session, heartbeat Millis }{
		{GroupConsumerSessionTimeoutMs, GroupConsumerHeartbeatIntervalMs},
		{GroupShareSessionTimeoutMs, GroupShareHeartbeatIntervalMs},
		{GroupStreamsSessionTimeoutMs, GroupStreamsHeartbeatIntervalMs},
	} {
		if kind.session.In(l) <= kind.heartbeat.In(l) {
			return groupError(kind.session.Key, " must be greater than "+kind.heartbeat.Name)
		}
	}
	return checkGroupNames(overrides, broker)
}

// checkGroupNames validates the non-numeric values.
func checkGroupNames(overrides map[string]string, broker Lookup) error {
	if strings.HasPrefix(GroupErrorsDeadletterqueueTopicName.In(Map(overrides)), "__") {
		return groupError(GroupErrorsDeadletterqueueTopicName.Key,
			": DLQ topic name must not start with '__'")
	}
	tags := splitList(GroupStreamsRackAwareAssignmentTags.raw(Map(overrides)))
	if len(setOf(tags)) < len(tags) {
		return groupError(GroupStreamsRackAwareAssignmentTags.Key,
			" must not contain duplicate tag keys.")
	}
	assignors := splitList(Brokers.Get("group.streams.assignors").raw(broker))
	if name, set := overrides[GroupStreamsAssignorName.Name]; set && !slices.Contains(assignors, name) {
		return groupError(GroupStreamsAssignorName.Key,
			fmt.Sprintf(" '%s' is not a registered task assignor. Registered assignors are: [%s].",
				name, strings.Join(assignors, ", ")))
	}
	return nil
}

func groupError(k *Key, suffix string) error { return &Error{Key: k.Name, Text: k.Name + suffix} }

// A groupBound names the broker keys that bound a group key. An empty name means unbounded.
type groupBound struct {
	key       *Key
	low, high string
}

var groupBounds = []groupBound{
	{
		GroupConsumerSessionTimeoutMs.Key, "group.consumer.min.session.timeout.ms",
		"group.consumer.max.session.timeout.ms",
	},
	{
		GroupConsumerHeartbeatIntervalMs.Key, "group.consumer.min.heartbeat.interval.ms",
		"group.consumer.max.heartbeat.interval.ms",
	},
	{
		GroupConsumerAssignmentIntervalMs.Key, "group.consumer.min.assignment.interval.ms",
		"group.consumer.max.assignment.interval.ms",
	},
	{
		GroupShareSessionTimeoutMs.Key, "group.share.min.session.timeout.ms",
		"group.share.max.session.timeout.ms",
	},
	{
		GroupShareHeartbeatIntervalMs.Key, "group.share.min.heartbeat.interval.ms",
		"group.share.max.heartbeat.interval.ms",
	},
	{
		GroupShareAssignmentIntervalMs.Key, "group.share.min.assignment.interval.ms",
		"group.share.max.assignment.interval.ms",
	},
	{
		GroupShareRecordLockDurationMs.Key, "group.share.min.record.lock.duration.ms",
		"group.share.max.record.lock.duration.ms",
	},
	{
		GroupShareDeliveryCountLimit.Key, "group.share.min.delivery.count.limit",
		"group.share.max.delivery.count.limit",
	},
	{
		GroupSharePartitionMaxRecordLocks.Key, "group.share.min.partition.max.record.locks",
		"group.share.max.partition.max.record.locks",
	},
	{
		GroupStreamsSessionTimeoutMs.Key, "group.streams.min.session.timeout.ms",
		"group.streams.max.session.timeout.ms",
	},
	{
		GroupStreamsHeartbeatIntervalMs.Key, "group.streams.min.heartbeat.interval.ms",
		"group.streams.max.heartbeat.interval.ms",
	},
	{
		GroupStreamsAssignmentIntervalMs.Key, "group.streams.min.assignment.interval.ms",
		"group.streams.max.assignment.interval.ms",
	},
	{GroupStreamsNumStandbyReplicas.Key, "", "group.streams.max.standby.replicas"},
	{GroupStreamsNumWarmupReplicas.Key, "", "group.streams.max.warmup.replicas"},
	{GroupStreamsTaskOffsetIntervalMs.Key, "group.streams.min.task.offset.interval.ms", ""},
}

// check enforces the bound if the group overrides the key.
func (b groupBound) check(overrides map[string]string, broker Lookup) error {
	if _, set := overrides[b.key.Name]; !set {
		return nil
	}
	n := b.key.number(Map(overrides))
	switch {
	case b.low == "":
		if high := Brokers.Get(b.high).number(broker); n > high {
			return groupError(b.key, fmt.Sprintf(" must be less than or equal to %d", high))
		}
	case b.high == "":
		if low := Brokers.Get(b.low).number(broker); n < low {
			return groupError(b.key, fmt.Sprintf(" must be greater than or equal to %d", low))
		}
	default:
		low, high := Brokers.Get(b.low).number(broker), Brokers.Get(b.high).number(broker)
		if n < low || n > high {
			return groupError(b.key, fmt.Sprintf(" must be in the range %d to %d inclusive.", low,
				high))
		}
	}
	return nil
}

// Group is the effective configuration of a group. The broker's bounds may have changed since an override was
// validated, so it is moved to the nearest value within them.
type Group Inherited

// Lookup returns the value of a group key.
func (g Group) Lookup(k *Key) (string, bool) {
	if _, set := g.Overrides[k.Name]; set {
		for _, b := range groupBounds {
			if b.key == k {
				return strconv.FormatInt(b.clamp(k.number(Map(g.Overrides)), g.Broker), 10), true
			}
		}
	}
	return Inherited(g).Lookup(k)
}

func (b groupBound) clamp(n int64, broker Lookup) int64 {
	if b.low != "" {
		n = max(n, Brokers.Get(b.low).number(broker))
	}
	if b.high != "" {
		n = min(n, Brokers.Get(b.high).number(broker))
	}
	return n
}
