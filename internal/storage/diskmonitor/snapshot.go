package diskmonitor

import (
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// snapshot is the planner's input, with the objects that its indexes refer to.
type snapshot struct {
	image    *metadata.Image
	state    retention.State
	disks    []*diskState
	logs     []*logState
	topics   []*topicPolicy
	logCount int // number of logs, including those that belong to no topic
	// shareSegments holds the segment size that each topic's share requires, or 0.
	shareSegments     []int64
	shortenForCatchUp bool // log.retention.disk.shorten.for.catchup
	deletesEarly      bool
	vetoes            []metadata.BrokerID // see listVetoes
}

// topicPolicy caches a topic's parsed configs for one metadata image.
type topicPolicy struct {
	*metadata.Topic
	policy retention.Topic
	rules  retention.Rules
	grace  time.Duration
	// segmentBytes is the topic's segment.bytes.
	segmentBytes int64

	isCompacted bool
}

func newTopicPolicy(img *metadata.Image, broker *config.Broker, t *metadata.Topic) *topicPolicy {
	configs := config.Inherited{
		Overrides: img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name}), Broker: broker,
	}.Enforced()
	policy := retention.TopicOf(metadata.IsInternal(t.Name), configs, broker)
	// A deletion affects all replicas, so raising one broker's default must not remove the topic's protection.
	shared := broker.WithoutPerBroker()
	others := retention.TopicOf(false, config.Inherited{Overrides: configs.Overrides, Broker: shared}, shared)
	if policy.Protection == "" && others.Protection == retention.LongRetention {
		policy.Protection = others.Protection
	}
	if img.IsDeleted(t.ID) { // The backup must get all of its records. See releaseHidden.
		policy = retention.TopicOf(true, configs, broker)
	}
	if img.HasTier(t.ID) {
		policy = retention.TieredTopic(configs)
	}
	return &topicPolicy{
		Topic: t, policy: policy,
		rules: retention.RulesOf(configs), grace: config.RetentionResizeGraceMs.In(configs),
		segmentBytes: int64(config.SegmentBytes.In(configs)),
		isCompacted:  slices.Contains(config.CleanupPolicy.In(configs), "compact"),
	}
}

// findPolicy returns the policy of a log's topic, or nil if the image lacks the log's partition.
func (m *Monitor) findPolicy(img *metadata.Image, broker *config.Broker, l *logState) *topicPolicy {
	if m.image != img {
		m.image = img
		m.policies = make(map[string]*topicPolicy)
		maps.DeleteFunc(m.ramps, func(id metadata.TopicID, _ *retention.Ramp) bool { return img.TopicByID(id) == nil })
	}
	tp := l.TP()
	p := m.policies[tp.Topic]
	if p == nil {
		t := img.Topic(tp.Topic)
		if t == nil {
			return nil
		}
		p = newTopicPolicy(img, broker, t)
		m.policies[tp.Topic] = p
	}
	if p.ID != l.topicID || int(tp.Partition) >= len(p.Partitions) {
		return nil
	}
	return p
}

// logState is what the monitor remembers about a log between passes.
type logState struct {
	*commitlog.Log
	topic         *topicPolicy
	dir           string
	usage         commitlog.LogUsage
	growth        int64 // change of usage.Bytes since the previous snapshot
	moved         bool  // it changed its log directory since the previous snapshot
	policy        commitlog.LogPolicy
	topicID       metadata.TopicID
	policyPending bool // the disk was blocked when policy was to be set
	inISR         bool
	role          retention.Role // in the previous snapshot
	// retryAt is when the log becomes deletable again after a failed deletion.
	retryAt time.Time
	// isNew reports whether the log started empty and has not been in the ISR since.
	isNew bool
	// mayShorten reports whether the operator has consented that it displaces records to catch up.
	mayShorten bool
}

func (l *logState) partition() *metadata.Partition { return l.topic.Partitions[l.TP().Partition] }

// takeSnapshot measures the logs and then the disks. In this order, concurrent appends make other
// files seem larger rather than smaller, which never raises a baseline. It invalidates the previous snapshot.
func (m *Monitor) takeSnapshot() *snapshot {
	img := m.Store.Image()
	broker := m.Broker(img)
	all := m.Dirs.Logs()
	logs := m.measureLogs(all, img, broker)
	s := &snapshot{image: img, logCount: len(all), deletesEarly: config.DeletesEarly(broker)}
	if s.deletesEarly {
		s.shortenForCatchUp = config.LogRetentionDiskShortenForCatchup.In(broker)
		s.vetoes = listVetoes(img, m.Store.Self(), broker)
	}
	s.state.Now = m.Now().UnixMilli()
	m.plannerLogs = slices.Grow(m.plannerLogs[:0], len(logs))
	s.logs = logs[:0] // filters logs in place
	s.state.Logs = m.plannerLogs
	disks := m.Dirs.Disks()
	diskOfDir := make(map[string]int)
	for i, d := range disks {
		s.disks = append(s.disks, m.trackDisk(d))
		for _, dir := range d.Dirs {
			diskOfDir[dir] = i
		}
	}
	totals := make([]logTotals, len(disks))
	for _, l := range logs {
		if disk, online := diskOfDir[l.dir]; online {
			role := s.addLog(l, disk, m.Store.Self())
			totals[disk].add(l, role)
		}
	}
	for i, d := range s.disks {
		d.update(&totals[i], settingsOf(broker))
		d.hasTiered = totals[i].hasTiered
		d.model.FairShare = config.LogRetentionDiskFairSharePercent.In(broker)
		disk := d.plannerInput(s.topics)
		if totals[i].mayShorten { // the consent covers all unprotected topics on the disk
			disk.FairShare = 0
		}
		s.state.Disks = append(s.state.Disks, disk)
	}
	m.assignShares(s, max(budgetOf(disks), 0))
	return s
}

type measurement struct {
	topicID metadata.TopicID
	usage   commitlog.LogUsage
}

// measureLogs returns the logs that belong to a topic, ordered by partition. Any other log counts
// as other files.
func (m *Monitor) measureLogs(all []*commitlog.Log, img *metadata.Image, broker *config.Broker) []*logState {
	logs := make([]*logState, 0, len(all))
	for _, log := range all {
		l := m.logs[log]
		if l == nil {
			l = &logState{Log: log, dir: log.Dir(), isNew: true, role: retention.New}
			m.logs[log] = l
		}
		now, ok := callDir(m, log.Health(), func() measurement {
			return measurement{log.TopicID(), log.Space().Measure()}
		})
		if !ok { // a log on a blocked disk does not change
			now = measurement{l.topicID, l.usage}
			now.usage.WriteAttempted = false
		}
		l.topicID = now.topicID
		if l.topic = m.findPolicy(img, broker, l); l.topic == nil {
			continue
		}
		usage := now.usage
		dir := log.Dir()
		l.growth = usage.Bytes - l.usage.Bytes
		l.moved = dir != l.dir
		l.usage = usage
		l.dir = dir
		logs = append(logs, l)
	}
	if len(m.logs) > len(all) {
		maps.DeleteFunc(m.logs, func(log *commitlog.Log, _ *logState) bool { return m.Dirs.Get(log.TP()) != log })
	}
	return logs
}

// addLog adds a log to the snapshot and returns its role. Logs of one topic must be consecutive.
func (s *snapshot) addLog(l *logState, disk int, self metadata.BrokerID) retention.Role {
	if n := len(s.topics); n == 0 || s.topics[n-1] != l.topic {
		s.topics = append(s.topics, l.topic)
		s.state.Topics = append(s.state.Topics, l.topic.policy)
	}
	log := retention.Log{Topic: len(s.topics) - 1, Disk: disk, Bytes: l.usage.Bytes, Lag: l.usage.Lag}
	p := l.partition()
	l.inISR = slices.Contains(p.ISR, self)
	if l.inISR {
		l.isNew = false
		log.Lag = 0
	}
	log.Vetoed = slices.ContainsFunc(s.vetoes, p.HasReplica)
	l.mayShorten = s.shortenForCatchUp ||
		s.deletesEarly && slices.Contains(p.Adding, self) && s.image.MayShortenRetention(l.topicID, p)
	switch {
	case l.mayShorten:
	case l.isNew || slices.Contains(p.Adding, self):
		log.Role = retention.New
	case !l.inISR && !s.disks[disk].boundsRetention():
		log.Role = retention.Lagging
	}
	s.logs = append(s.logs, l)
	s.state.Logs = append(s.state.Logs, log)
	return log.Role
}

// assignShares sets each topic's limit on this broker, and the segment size that fits it.
func (m *Monitor) assignShares(s *snapshot, budget int64) {
	sizes := s.state.TopicSizes()
	counts, _ := s.state.LogCounts()
	s.shareSegments = make([]int64, len(s.topics))
	for i, t := range s.topics {
		share := t.rules.Share(budget, counts[i], len(t.Partitions))
		ramp := m.ramps[t.ID]
		if ramp == nil {
			ramp = new(retention.Ramp)
			m.ramps[t.ID] = ramp
		}
		s.state.Topics[i].Limit = ramp.At(s.state.Now, share, sizes[i], t.grace)
		s.state.Topics[i].LimitIsLocal = t.rules.Percent >= 0
		s.shareSegments[i] = retention.SegmentBytes(share, counts[i])
	}
}

// listSegments adds the deletable segments to the snapshot. A log has none while its leader is
// missing or failing or its disk is blocked, so that the plan does not count on that space.
func (m *Monitor) listSegments(s *snapshot) {
	now := time.Now()
	for i, l := range s.logs {
		policy := &l.topic.policy
		if !policy.Kept && (l.partition().Leader != metadata.NoLeader || policy.IsTiered) && !now.Before(l.retryAt) {
			found, _ := callDir(m, l.Health(), func() (log retention.Log) {
				log.Closed, log.TxnBytes = l.Space().ListDeletable()
				if policy.IsTiered {
					end := int64(l.EvictableEnd())
					log.Closed = slices.DeleteFunc(log.Closed, func(s retention.Segment) bool { return s.Next > end })
				}
				return log
			})
			s.state.Logs[i].Closed = found.Closed
			s.state.Logs[i].TxnBytes = found.TxnBytes
		}
	}
}
