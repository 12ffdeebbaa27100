package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A topicCopy is the state that a local topic should have.
type topicCopy struct {
	name       string
	sourceID   protocol.UUID
	partitions int
	local      *metadata.Topic // nil if there is none
	configs    config.Map      // the source's
	dropped    []string        // its overrides that do not carry over
	isTiered   bool            // in the source
	willEvict  bool            // it is tiered in this cluster; only a planner sets it
	// firstOffsets is set if the topic is not in the mirror yet.
	firstOffsets  []int64
	adoptsRecords bool
	err           error // why it cannot be copied
}

// topicsPerRequest bounds the memory of a DescribeConfigs response.
const topicsPerRequest = 200

// planTopics returns a topicCopy for each selected topic of the source.
func (l *link) planTopics(ctx context.Context, set *settings, view *sourceView) (copies []*topicCopy) {
	img := l.Store.Image()
	var valid, joining []*topicCopy
	for _, name := range set.selectTopics(img, view) {
		t := view.topics[name]
		c := &topicCopy{name: name, sourceID: t.TopicID, partitions: len(t.Partitions), local: img.Topic(name)}
		copies = append(copies, c)
		mirrored := set.findMirrored(img, name)
		if mirrored != nil {
			c.sourceID = mirrored.SourceTopicId
		}
		if _, c.err = view.findTopic(name, c.sourceID); c.err != nil {
			continue
		}
		valid = append(valid, c)
		if mirrored == nil {
			joining = append(joining, c)
		}
	}
	for chunk := range slices.Chunk(valid, topicsPerRequest) {
		readConfigs(ctx, view, chunk)
	}
	l.findFirstOffsets(ctx, set, view, joining)
	return copies
}

// listCopied returns the names of the planned topics, except where a local topic is in the way.
func (s *settings) listCopied(img *metadata.Image, copies []*topicCopy) (names []string) {
	for _, c := range copies {
		if c.err == nil || c.local == nil || s.findMirrored(img, c.name) != nil {
			names = append(names, c.name)
		}
	}
	return names
}

// readConfigs sets the configs or the error of each copy.
func readConfigs(ctx context.Context, view *sourceView, copies []*topicCopy) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, c := range copies {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.name})
	}
	resp, err := req.RequestWith(ctx, view.client)
	for _, c := range copies {
		if err != nil {
			c.err = fmt.Errorf("cannot read the topic's configs in the source: %w", redact.Error(err))
			continue
		}
		at := slices.IndexFunc(resp.Resources, func(r kmsg.DescribeConfigsResponseResource) bool { return r.ResourceName == c.name })
		switch {
		case at < 0:
			c.err = errors.New("the source does not return the topic's configs")
		case resp.Resources[at].ErrorCode == kerr.TopicAuthorizationFailed.Code:
			c.err = lastingf("the mirror's user needs DESCRIBE_CONFIGS on the topic in the source")
		case resp.Resources[at].ErrorCode != 0:
			c.err = explainCode(resp.Resources[at].ErrorCode)
		default:
			c.selectConfigs(resp.Resources[at].Configs)
		}
	}
}

func (c *topicCopy) selectConfigs(described []kmsg.DescribeConfigsResponseResourceConfig) {
	c.configs = make(config.Map)
	for _, e := range described {
		if e.Value == nil || e.Source != kmsg.ConfigSourceDynamicTopicConfig && !slices.Contains(topiccopy.InheritedConfigs, e.Name) {
			continue
		}
		if e.Name == config.RemoteStorageEnable.Name {
			c.isTiered = *e.Value == "true"
		}
		k := config.Topics.Get(e.Name)
		isCopied := k != nil && (config.FollowsSource(e.Name) || k.JockoOnly || e.Name == config.MinInsyncReplicas.Name)
		if isCopied && k.Check(*e.Value) == nil {
			c.configs[e.Name] = *e.Value
		} else {
			c.dropped = append(c.dropped, e.Name)
		}
	}
}

// findFirstOffsets sets the firstOffsets or the error of topics that are not in the mirror yet.
func (l *link) findFirstOffsets(ctx context.Context, set *settings, view *sourceView, joining []*topicCopy) {
	var names []string
	var existing []*metadata.Topic
	for _, c := range joining {
		names = append(names, c.name)
		if c.local != nil {
			existing = append(existing, c.local)
		}
	}
	local := l.inspect(ctx, existing, false)
	source := listBounds(ctx, view.client, view.listPartitions(names))
	for _, c := range joining {
		for index := 0; index < c.partitions && c.err == nil; index++ {
			b, ok := source[protocol.TopicPartition{Topic: c.name, Partition: int32(index)}]
			if !ok {
				c.err = errNoBounds
			}
			c.firstOffsets = append(c.firstOffsets, b.start)
		}
		if c.err == nil && c.local != nil {
			c.err = c.planAdoption(set, local, source)
		}
	}
}

// planAdoption returns an error unless the local topic can continue as the copy. Its leaders then compare the last batches.
func (c *topicCopy) planAdoption(set *settings, local *inspection, source map[protocol.TopicPartition]bounds) error {
	advice := "delete the local topic, or leave it out with --exclude"
	if c.name == "_schemas" {
		advice = "the copied records need the source's schema IDs, so run `jocko topic delete _schemas` on this " +
			"cluster once the mirror exists, unless records in this cluster use the local schemas"
	}
	if other := local.img.MirroredTopic(c.local.ID); other != nil {
		return lastingf("the local topic belongs to mirror %s: leave it out with --exclude", other.Mirror)
	}
	if local.img.IsRestoring(c.local.ID) {
		return lastingf("a local topic of that name is being restored from a backup: leave it out with --exclude")
	}
	if len(c.local.Partitions) > c.partitions {
		return lastingf("a local topic of that name has more partitions than the source's: %s", advice)
	}
	isAdoptable := set.Adopt && slices.Contains(set.AdoptableTopicIds, c.local.ID)
	for index := range c.local.Partitions {
		tp := protocol.TopicPartition{Topic: c.name, Partition: int32(index)}
		switch p := local.partitions[tp]; {
		case p == nil:
			return errNoLocalLeader
		case p.End == 0:
		case !isAdoptable:
			return lastingf("a local topic of that name has records: %s; "+
				"if the source's topic began as a copy of the local topic, as in a failback, use --adopt", advice)
		case len(p.OpenTransactions) > 0:
			return lastingf("the local topic has an open transaction; the mirror adopts the topic when the transaction ends")
		case p.End > source[tp].end:
			return lastingf("the local topic has records beyond the source's end offset: save the records that you need, and then %s", advice)
		case p.End <= source[tp].start && p.Start < p.End:
			return lastingf("the local topic has no record in common with the source: %s", advice)
		default:
			c.firstOffsets[index] = p.End
			c.adoptsRecords = true
		}
	}
	return nil
}

// mergeConfigs returns the configs that the local topic should have. One that may not be a copy of the source keeps its own,
// because the source's retention could delete its records.
func (c *topicCopy) mergeConfigs(img *metadata.Image) config.Map {
	if c.local == nil {
		return c.configs
	}
	own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: c.name})
	isDoubtful := func(i protocol.MirroredTopicRecordIncident) bool {
		return i.Kind == protocol.MirrorDiverged || i.Kind == protocol.MirrorUnverified
	}
	if r := img.MirroredTopic(c.local.ID); c.adoptsRecords || r != nil && slices.ContainsFunc(r.Incidents, isDoubtful) {
		return own
	}
	merged := make(config.Map)
	for name, value := range own {
		if !config.FollowsSource(name) {
			merged[name] = value
		}
	}
	for name, value := range c.configs {
		if config.FollowsSource(name) {
			merged[name] = value
		}
	}
	return merged
}

func (c *topicCopy) isCurrent(img *metadata.Image) bool {
	return c.local != nil && c.firstOffsets == nil && len(c.local.Partitions) >= c.partitions &&
		maps.Equal(c.mergeConfigs(img), img.Config(metadata.Resource{Type: metadata.TopicResource, Name: c.name}))
}

var errTopicChanged = errors.New("the local topic changed while the mirror was updating it")

// decideTopic returns the records that bring a local topic up to date. It runs on the controller's goroutine.
func (l *link) decideTopic(img *metadata.Image, c *topicCopy) ([]metadata.Record, error) {
	isJoining := c.firstOffsets != nil
	t := img.Topic(c.name)
	if (t == nil) != (c.local == nil) || t != nil && (t.ID != c.local.ID || isJoining != (img.MirroredTopic(t.ID) == nil)) {
		return nil, errTopicChanged
	}
	if t != nil && img.IsRestoring(t.ID) {
		return nil, errTopicChanged
	}
	id, records, err := l.Controller.DecideTopicCopy(img, c.name, c.partitions, -1, c.mergeConfigs(img))
	if err != nil {
		return nil, lastingf("this cluster rejects the topic: %s", protocol.Detail(err))
	}
	if isJoining {
		records = append(records, &protocol.MirroredTopicRecord{
			TopicId: id, Mirror: l.name, SourceTopicId: c.sourceID, FirstOffsets: c.firstOffsets, SinceMs: l.Now().UnixMilli(),
		})
	}
	return records, nil
}

// syncTopics creates, extends and configures the local topics, and returns the errors by topic. If it lacks ACLs that
// would be enforced, it begins no copy, which could lack a denial.
func (s *syncer) syncTopics(ctx context.Context, copies []*topicCopy, lacksACLs bool) map[string]error {
	img := s.Store.Image()
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for _, c := range copies {
		if c.err == nil && c.firstOffsets != nil && lacksACLs {
			c.err = errors.New("the copy begins once the source's ACLs are copied")
		}
		if c.err == nil && !c.isCurrent(img) {
			g.Go(func() error {
				c.err = s.applyTopic(ctx, c)
				return nil
			})
		}
	}
	_ = g.Wait() // each copy has its error
	failed := make(map[string]error)
	for _, c := range copies {
		if c.err != nil {
			failed[c.name] = c.err
		}
	}
	return failed
}

func (s *syncer) applyTopic(ctx context.Context, c *topicCopy) error {
	err := s.update(ctx, func(img *metadata.Image) ([]metadata.Record, error) { return s.decideTopic(img, c) })
	if err == nil {
		s.Changes.Info("mirrored topic updated", "mirror", s.name, "topic", c.name, "new", c.firstOffsets != nil, "partitions", c.partitions,
			"configs", fmt.Sprint(c.configs), "dropped_configs", c.dropped)
	}
	return err
}

// checkPromoted returns an error for each promoted topic of which the source has something that this cluster lacks. Copying a
// deleted one again needs consent, because an application that has moved may be about to recreate it.
func (s *settings) checkPromoted(ctx context.Context, img *metadata.Image, view *sourceView) map[string]error {
	selected := slices.DeleteFunc(slices.Clone(s.PromotedTopics), func(name string) bool { return view.topics[name] == nil || !s.topics.selects(name) })
	ends := make(map[string]int64)
	for tp, b := range listBounds(ctx, view.client, view.listPartitions(selected)) {
		ends[tp.Topic] += b.end
	}
	advice := fmt.Sprintf("`jocko mirror dismiss %[1]s TOPIC` to copy the topic again, "+
		"or leave the topic out with `jocko mirror alter %[1]s --exclude`", s.Name)
	failed := make(map[string]error)
	for _, promoted := range s.PromotedEnds {
		if ends[promoted.Topic] > promoted.End {
			failed[promoted.Topic] = lastingf("the source has received records after the promotion, "+
				"and they are not copied; if the local topic is unused, delete it and run %s", advice)
		}
	}
	for _, name := range selected {
		if img.Topic(name) == nil {
			failed[name] = lastingf("the topic was promoted and then deleted in this cluster, but the source still has it: run %s", advice)
		}
	}
	return failed
}
