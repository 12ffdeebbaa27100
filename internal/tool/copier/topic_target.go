package copier

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// TopicTarget describes the topic that receives a copy.
type TopicTarget struct {
	Cluster
	Name string
	// IsSourceRegistry reports whether the target uses the registry of a source in the given cluster.
	IsSourceRegistry func(isSameCluster bool) bool

	// A new topic gets these instead of the source's, unless they are zero. An existing topic must have them.
	Partitions int32
	Replicas   int16
	Configs    map[string]string

	Partitioner       records.Partitioner // or KeepPartitions; "" chooses one
	MayAppend         bool                // to a topic that has other records
	UsesNewTimestamps bool                // give each record the time at which the run began
	AllowsExpired     bool                // write records that the topic's retention would delete at once
	Group             string              // that keeps the progress; "" derives its name from the copy
	KeepsNoProgress   bool
	CopiesAgain       bool // ignore the progress of a copy that was complete
}

// topicCopy is one run of a copy to a topic.
type topicCopy struct {
	*Options
	counts *Counts
	source Source
	target *TopicTarget

	// plan sets these.
	missing    *newTopic // nil if the topic exists, or the sender has been told to create it
	partitions int
	configs    records.TopicConfigs
	writer     batchWriter
	store      progressStore
	state      progress // belongs to the sender while that runs
	schemas    *schemaTranslator
}

// ToTopic writes the selected records of a source to a topic, which it creates if necessary. It continues where an earlier run of the same
// copy has ended. It fails before it changes anything if the target does not fit the options. After any failure, a further run is safe.
func ToTopic(ctx context.Context, source Source, target *TopicTarget, o *Options, counts *Counts) error {
	c := &topicCopy{Options: o, counts: counts, source: source, target: target}
	if err := c.plan(ctx); err != nil {
		return err
	}
	return c.run(ctx)
}

// identifyCopy returns a text that is the same in all runs of a copy. Its part before the dot depends only on the source's topic.
func identifyCopy(source *Description, selection string) string {
	topic := sha256.Sum256(fmt.Appendf(nil, "%q %q", source.ClusterID, source.Topic))
	rest := sha256.Sum256(fmt.Appendf(nil, "%q %q", source.ID, selection))
	return fmt.Sprintf("%x.%x", topic[:3], rest[:6])
}

// warnOfOtherCopy warns if a copy with another selection has written to the target from the same topic.
func (c *topicCopy) warnOfOtherCopy(ctx context.Context) {
	topicHash, _, _ := strings.Cut(c.state.Copy, ".")
	groups, _ := c.target.Admin.ListGroups(ctx) // The copy does not depend on the result.
	for _, group := range groups.Groups() {
		if group != c.store.group && strings.HasPrefix(group, nameGroup(c.target.Name, topicHash+".")) {
			c.warn("a copy with another range, filter or file has already written from %s to %s, so the records that both select arrive twice",
				c.source.Describe().Topic, c.target.Name)
			return
		}
	}
}

func nameGroup(target, copyID string) string { return "jocko-copy-" + target + "-" + copyID }

// plan examines the target and the progress. It changes nothing.
func (c *topicCopy) plan(ctx context.Context) error {
	source, target := c.source.Describe(), c.target
	clusterID, topic, err := lookUpTopic(ctx, target.Admin, target.Name)
	exists, isSameCluster := err == nil, clusterID == source.ClusterID
	switch {
	case !exists && !errors.Is(err, kerr.UnknownTopicOrPartition):
		return err
	case exists && isSameCluster && target.Name == source.Topic && topic.ID.String() == source.ID:
		return fmt.Errorf("the source and the target are the same topic, %s: name another topic, or another cluster with --to", target.Name)
	}
	c.state = progress{Copy: identifyCopy(source, c.Selection), OwnsTarget: true}
	c.store = progressStore{adm: target.Admin, topic: target.Name, owner: rand.Text()}
	if !target.KeepsNoProgress {
		c.store.group = cmp.Or(target.Group, nameGroup(target.Name, c.state.Copy))
	}
	if err := c.store.checkAccess(ctx); err != nil {
		return err
	}
	isContinued := false
	if exists {
		isContinued, err = c.planExisting(ctx, topic)
	} else if c.missing, err = planTopic(ctx, target, source, isSameCluster); err == nil {
		c.partitions, c.configs = int(c.missing.partitions), c.missing.configs
	}
	if err := cmp.Or(err, c.store.checkCapacity(source.Partitions, max(c.partitions, 1))); err != nil {
		return err
	}
	c.schemas = &schemaTranslator{
		schemaFinder: newSchemaFinder(c.source, c.Options), counts: c.counts, source: source, topic: target.Name, registry: target.Registry,
		sharesRegistry: target.IsSourceRegistry(isSameCluster), targetIDs: map[int]int{}, addedTo: map[string]bool{},
		sourceDecoder: c.source.Catalog().NewDecoder(), targetDecoder: schemaregistry.NewDecoder(target.Registry),
	}
	var subjects []string
	if c.state.OwnsTarget || !c.schemas.sharesRegistry {
		subjects = c.schemas.listSubjects()
	}
	mayMoveKeys := c.partitions != source.Partitions || !c.state.OwnsTarget || !c.schemas.sharesRegistry
	if err := c.source.Inspect(ctx, subjects, mayMoveKeys && !isContinued && target.Partitioner == ""); err != nil {
		return err
	}
	return c.planPlacement(ctx, isContinued)
}

// planExisting checks a target that exists, and loads the progress. It reports whether there is any.
func (c *topicCopy) planExisting(ctx context.Context, topic kadm.TopicDetail) (isContinued bool, _ error) {
	target := c.target
	c.partitions, c.writer = len(topic.Partitions), batchWriter{adm: target.Admin, topic: topic}
	if err := c.checkExisting(ctx, topic); err != nil {
		return false, err
	}
	saved, err := c.store.loadIdle(ctx)
	if err != nil {
		return false, err
	}
	// The ends follow the progress, so that they include what an earlier run has written.
	if c.writer.ends, err = c.writer.listOffsets(ctx, client.AtLatest); err != nil {
		return false, err
	}
	switch {
	case saved == nil, saved.TargetID != topic.ID.String(), saved.IsComplete && target.CopiesAgain:
	case saved.Copy != c.state.Copy:
		return false, fmt.Errorf("the group %s has the progress of another copy: select an unused one with --progress-group", c.store.group)
	default:
		c.state = *saved
		return true, nil
	}
	starts, err := c.writer.listOffsets(ctx, client.AtEarliest)
	c.state.OwnsTarget = slices.Equal(starts, c.writer.ends)
	switch {
	case err != nil, c.state.OwnsTarget:
	case target.MayAppend, target.CopiesAgain && saved != nil:
		c.warnOfOtherCopy(ctx)
	default:
		err = fmt.Errorf("the topic %s already has records, and no progress of this copy explains them: add --append to write after them, "+
			"which may duplicate records that another copy has written", target.Name)
	}
	return false, err
}

// checkExisting reads the configs of the target, and fails if that differs from the topic that the user has described.
func (c *topicCopy) checkExisting(ctx context.Context, topic kadm.TopicDetail) error {
	target := c.target
	if err := client.CheckTopic(ctx, target.Admin, target.Name, kmsg.ACLOperationWrite); err != nil {
		return fmt.Errorf("topic %s: %w", target.Name, err)
	}
	// This lookup needs the controller and DESCRIBE on the cluster. A copy needs neither, so its failure is no rejection.
	lookupCtx, cancel := context.WithTimeout(ctx, target.Admin.Timeout())
	defer cancel()
	mirrored, _ := client.ListMirroredTopics(lookupCtx, target.Admin)
	if err := mirrored.CheckWritable(target.Name); err != nil {
		return fmt.Errorf("topic %s: %w", target.Name, err)
	}
	configs, err := readConfigs(ctx, target.Admin, target.Name)
	switch replicas := topic.Partitions.NumReplicas(); {
	case err != nil:
		return err
	case target.Partitions != 0 && int(target.Partitions) != c.partitions:
		return fmt.Errorf("the topic %s exists with %s: --partitions applies only to a new topic", target.Name, client.Plural(int64(c.partitions), "partition"))
	case target.Replicas != 0 && int(target.Replicas) != replicas:
		return fmt.Errorf("the topic %s exists with %s: --replicas applies only to a new topic", target.Name, client.Plural(int64(replicas), "replica"))
	case configs == nil:
		c.configs = assumeDefaultConfigs()
		c.warn("the user lacks DESCRIBE_CONFIGS on the topic %s, so the copy assumes Kafka's default retention of seven days", target.Name)
		return nil
	}
	c.configs = *configs
	for name, value := range target.Configs {
		if configs.Effective[name] != value {
			return fmt.Errorf("the topic %s exists, and --config applies only to a new topic: run `jocko config set topic %[1]s %s=%s`", target.Name, name, value)
		}
	}
	if configs.Retention().UsesAppendTime && !target.UsesNewTimestamps {
		c.warn("the topic %s has message.timestamp.type=LogAppendTime, so the records get new timestamps", target.Name)
	}
	return nil
}

func (c *topicCopy) planPlacement(ctx context.Context, isContinued bool) (err error) {
	source, wanted, saved := c.source.Describe(), c.target.Partitioner, c.state.Placement
	var evidence records.KeyEvidence
	switch {
	case wanted == KeepPartitions && c.partitions < source.Partitions:
		return fmt.Errorf("--partitioner keep needs %d partitions, and the target has %d", source.Partitions, c.partitions)
	case wanted == KeepPartitions:
		c.state.Placement = placement{KeepsPartitions: true}
	case wanted != "":
		c.state.Placement = placement{Partitioner: wanted}
	case isContinued:
		return nil
	case !c.state.OwnsTarget:
		evidence, err = records.SampleKeys(ctx, c.target.Admin, c.target.Name, c.partitions)
		fallthrough
	default:
		c.state.Placement = choosePlacement(source, c.partitions, evidence)
		switch p := c.state.Placement; {
		case p.KeepsPartitions || p.Partitioner == "" || c.partitions == 1:
		case evidence.Keys == 0 && len(source.Keys.ListFitting()) == 0:
			c.warn("no common partitioner explains where the keys of %s are, so the copy guesses %s; if the producers use another, "+
				"they will send a key to another partition than its copied records", source.Topic, p.Partitioner)
		default:
			c.note("keys are placed with the partitioner %s; --partitioner selects another", p.Partitioner)
		}
	}
	hasWritten := c.state.Records > 0 || c.state.Round != nil
	if isContinued && hasWritten && saved != c.state.Placement {
		return errors.New("an earlier run of this copy has placed its records differently: omit --partitioner")
	}
	return err
}
