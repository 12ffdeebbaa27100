package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A relation requires low <= high, or low < high if strict, for two numeric broker keys.
type relation struct {
	low, high string
	strict    bool
}

// relations are those that Kafka checks at startup. They also apply to default values.
var relations = slices.Concat(
	minMaxRelations("group.consumer", "heartbeat.interval.ms", "session.timeout.ms",
		"assignment.interval.ms"),
	minMaxRelations("group.share", "heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms",
		"record.lock.duration.ms", "delivery.count.limit", "partition.max.record.locks"),
	minMaxRelations("group.streams", "heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"),
	[]relation{
		{"group.consumer.heartbeat.interval.ms", "group.consumer.session.timeout.ms", true},
		{"group.share.heartbeat.interval.ms", "group.share.session.timeout.ms", true},
		{"group.streams.heartbeat.interval.ms", "group.streams.session.timeout.ms", true},
		{"group.share.max.size", "group.share.max.share.sessions", false},
		{"group.streams.num.standby.replicas", "group.streams.max.standby.replicas", false},
		{"group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas", false},
		{
			"group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms",
			false,
		},
		{"replica.fetch.wait.max.ms", "replica.socket.timeout.ms", false},
		{"replica.fetch.wait.max.ms", "replica.lag.time.max.ms", false},
		{"log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", false},
	},
)

// minMaxRelations returns the relations for keys that are bounded by their own min and max keys.
func minMaxRelations(prefix string, names ...string) (out []relation) {
	for _, name := range names {
		low, key, high := prefix+".min."+name, prefix+"."+name, prefix+".max."+name
		out = append(out, relation{low, key, false}, relation{key, high, false},
			relation{low, high, false})
	}
	return out
}

func (r relation) check(l Lookup) error {
	low, high := Brokers.Get(r.low).number(l), Brokers.Get(r.high).number(l)
	switch {
	case low < high || low == high && !r.strict:
		return nil
	case r.strict:
		return fmt.Errorf("%s is %d, and must be less than %s, which is %d", r.low, low, r.high,
			high)
	}
	return fmt.Errorf("%s is %d, and must not be greater than %s, which is %d", r.low, low, r.high,
		high)
}

// A constraint is a requirement on a broker's configuration as a whole. The same constraints apply
// at startup, to dynamic changes, and to the dynamic values stored in the metadata.
type constraint struct {
	check func(Lookup) error
	// keys include every dynamic key that check reads, in the order in which Resolve ignores them.
	keys []string
}

var constraints = append(relationConstraints(), []constraint{
	{checkRetentionTime, []string{"log.retention.ms"}},
	minTime(SegmentMs, 1),
	minTime(SegmentJitterMs, 0),
	minTime(FlushMs, 0),
	{checkCleanerMemory, []string{"log.cleaner.threads", "log.cleaner.dedupe.buffer.size"}},
	{checkRequestMemory, nil},
	{checkConnections, []string{"max.connections.per.ip", "max.connections.per.ip.overrides"}},
	{checkCodecs, nil},
	{CheckAuthorizer, nil},
	{checkLists, nil},
	{checkCordoned, []string{"cordoned.log.dirs"}},
	{checkEarlyListeners, nil},
}...)

// relationConstraints lists the upper bound first: ignoring the minimum compaction lag instead of
// the maximum would remove records early.
func relationConstraints() (out []constraint) {
	for _, r := range relations {
		out = append(out, constraint{r.check, []string{r.high, r.low}})
	}
	return out
}

// checkRelations returns the violations of all constraints.
func checkRelations(l Lookup) error {
	var errs []error
	for _, c := range constraints {
		errs = append(errs, c.check(l))
	}
	return errors.Join(errs...)
}

func checkRetentionTime(l Lookup) error {
	if ms := inheritedNumber(RetentionMs.Key, l); ms == 0 {
		return errors.New("log.retention.ms (or log.retention.minutes or log.retention.hours) is 0: it must be at " +
			"least 1, or negative for no limit")
	}
	return nil
}

// minTime requires the broker default of a topic key with two synonyms to be at least low ms.
func minTime(k Millis, low int64) constraint {
	name, fallback := k.Synonyms[0].Name, k.Synonyms[1].Name
	return constraint{keys: []string{name}, check: func(l Lookup) error {
		if ms := inheritedNumber(k.Key, l); ms < low {
			return fmt.Errorf("%s (or %s) is %d: it must be at least %d", name, fallback, ms, low)
		}
		return nil
	}}
}

// inheritedNumber returns the value that a topic key inherits from the broker, even if it violates the topic key's
// bounds.
func inheritedNumber(k *Key, l Lookup) int64 {
	v, ok := Inherited{Broker: l}.Lookup(k)
	if !ok {
		v = k.Default
	}
	n, _ := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	return n
}

func checkCleanerMemory(l Lookup) error {
	threads, memory := LogCleanerThreads.number(l), LogCleanerDedupeBufferSize.number(l)
	if threads < 1 {
		return fmt.Errorf("log.cleaner.threads is %d: it must be at least 1", threads)
	}
	if memory/threads <= 1<<20 {
		return fmt.Errorf("log.cleaner.dedupe.buffer.size is %d, and log.cleaner.threads is %d: each thread needs more than 1 MiB", memory, threads)
	}
	return nil
}

func checkRequestMemory(l Lookup) error {
	queuedMax, requestMax := QueuedMaxRequestBytes.number(l), SocketRequestMaxBytes.number(l)
	if queuedMax > 0 && queuedMax < requestMax {
		return fmt.Errorf("queued.max.request.bytes is %d, and must not be less than socket.request.max.bytes, which is %d", queuedMax, requestMax)
	}
	return nil
}

func checkConnections(l Lookup) error {
	delay, idle := Brokers.Get("connection.failed.authentication.delay.ms").number(l),
		ConnectionsMaxIdleMs.number(l)
	if idle >= 0 && delay >= idle {
		return fmt.Errorf("connection.failed.authentication.delay.ms is %d, and must be less than connections.max.idle.ms, which is %d", delay, idle)
	}
	if MaxConnectionsPerIP.number(l) == 0 && MaxConnectionsPerIPOverrides.In(l) == "" {
		return errors.New("max.connections.per.ip is 0 and max.connections.per.ip.overrides is empty: no client could connect")
	}
	return nil
}

// checkCodecs validates numeric codec IDs: none, gzip, snappy, lz4 and zstd.
func checkCodecs(l Lookup) error {
	for _, name := range []string{
		"offsets.topic.compression.codec",
		"share.coordinator.state.topic.compression.codec",
	} {
		if n := Brokers.Get(name).number(l); n < 0 || n > 4 {
			return fmt.Errorf("%s is %d: it must be 0 to 4", name, n)
		}
	}
	return nil
}

// nonEmptyLists are the list keys that must not be empty if they are set.
var nonEmptyLists = []string{
	"advertised.listeners", "group.coordinator.rebalance.protocols",
	"log.dirs", "process.roles",
}

func checkLists(l Lookup) error {
	for _, name := range nonEmptyLists {
		if k := (List{Brokers.Get(name)}); k.IsSet(l) && len(k.In(l)) == 0 {
			return fmt.Errorf("%s must not be empty", name)
		}
	}
	protocols := List{Brokers.Get("group.coordinator.rebalance.protocols")}
	if !slices.ContainsFunc(protocols.In(l), func(p string) bool {
		return strings.EqualFold(p, "classic")
	}) {
		return fmt.Errorf("%s must include classic, which cannot be disabled", protocols.Name)
	}
	tags := splitList(Brokers.Get("group.streams.rack.aware.assignment.tags").raw(l))
	if len(distinctStrings(tags)) < len(tags) {
		return errors.New("group.streams.rack.aware.assignment.tags contains a duplicate tag")
	}
	return nil
}

// IsCordoned reports whether one of Dirs is excluded from new partitions (KIP-1066).
func IsCordoned(l Lookup, dir string) bool {
	return slices.ContainsFunc(CordonedLogDirs.In(l), func(d string) bool { return d == "*" || absolutePath(d) == dir })
}

// checkCordoned returns an error if a cordoned path is not a log directory.
func checkCordoned(l Lookup) error {
	dirs := Dirs(l)
	for _, d := range CordonedLogDirs.In(l) {
		if d != "*" && !slices.Contains(dirs, absolutePath(d)) {
			return fmt.Errorf("cordoned.log.dirs lists %s, which is not in log.dirs", d)
		}
	}
	return nil
}

func checkEarlyListeners(l Lookup) error {
	known := ControllerListenerNames.In(l)
	for _, e := range Listeners.In(l) {
		name, _, _ := strings.Cut(e, "://")
		known = append(known, name)
	}
	for _, name := range (List{Brokers.Get("early.start.listeners")}).In(l) {
		if !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) {
			return fmt.Errorf("early.start.listeners lists unknown listener %s", name)
		}
	}
	return nil
}
