package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file implements `jocko backup restore --replace`. A running producer creates a deleted topic again within seconds, and would do
// so once more if the operator deleted the new topic by hand. The restore therefore deletes the existing topic and creates the restored
// one in the same entry of the metadata log. It first writes a final checkpoint of the existing topic, so that no record is lost.

// findReplacementObstacle returns why a request cannot replace the target's local topic, or "".
func (p *plan) findReplacementObstacle(t *target) string {
	switch {
	case t.Name != p.req.NewName && !slices.Contains(p.req.Topics, t.Name): // The broker has authorized the deletion by these names.
		return "to replace the existing topic with a topic that you select by its ID, add --as " + t.Name
	case t.Name == registry.Topic:
		return "the topic _schemas cannot be replaced, because the schema registry would then reuse schema IDs that records already refer to"
	case p.img.IsRestoring(t.local.ID):
		return "the topic is being restored: first run " + formatCancelCommand(t.Name)
	case p.img.MirroredTopic(t.local.ID) != nil:
		return "the existing topic belongs to a mirror, and cannot be replaced"
	case !config.DeleteTopicEnable.In(p.opts.Config(p.img)):
		return "the existing topic cannot be replaced, because " + config.DeleteTopicEnable.Name + " is false"
	case p.opts.Buckets.URL() == "", p.img.Backup() == nil, !p.opts.Backup.IsIncluded(p.img, t.local):
		return "the existing topic is not being backed up, so replacing it would lose its records: restore under another name with --as"
	case t.version.Topic.ID.UUID == t.local.ID && !p.hasPointInTime():
		return "the backup has no deleted topic of that name: to return the existing topic to an earlier state, add --at"
	}
	return ""
}

// planReplacement makes a target replace its local topic, whose size the inspection has.
func (p *plan) planReplacement(in *inspection, t *target) {
	t.ReplacedId = t.local.ID
	for _, id := range remotemeta.ListPartitions(t.local) {
		t.ReplacedOffsets += in.partitions[id].End - in.partitions[id].Start
	}
	p.notes.Add(t.Name, fmt.Sprintf("the existing topic, which has %s, is backed up and then deleted; "+
		"`jocko backup restore --topic %s --as NAME` brings back its records", formatOffsetCount(t.ReplacedOffsets), t.local.ID))
}

func (t *target) isReplacing() bool { return t.ReplacedId != metadata.TopicID{} }

// A savedCheck reports whether the final checkpoint of a replaced topic still has all of its records in an image.
type savedCheck = func(*metadata.Image, *metadata.Topic) bool

// saveReplaced writes the final checkpoints of the topics that the targets replace. It returns nil if there are none.
func (p *plan) saveReplaced(ctx context.Context, targets []*target) (savedCheck, error) {
	var topics []metadata.TopicID
	for _, t := range targets {
		if t.isReplacing() {
			topics = append(topics, t.ReplacedId)
		}
	}
	if len(topics) == 0 {
		return nil, nil
	}
	hasAllRecords, err := p.opts.Backup.BeforeReplacement(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("nothing was replaced, because the existing topic could not be backed up first: %w", err)
	}
	return hasAllRecords, nil
}

// checkReplacementIsUnambiguous adds a blocker if --replace could mean several of the deleted topics that have had one name. An operator
// may have deleted the topic that a producer had created again, and the newest deleted topic is then the wrong one. A topic whose
// deletion an earlier restore has undone does not count, because the restored topic has its records.
func (p *plan) checkReplacementIsUnambiguous(versions []archive.TopicVersion) {
	if !p.req.Replace || p.hasPointInTime() {
		return
	}
	wasRestored := make(map[archive.TopicID]bool)
	for _, v := range versions {
		wasRestored[v.Topic.RestoredFrom] = true
	}
	var choices []string
	for _, v := range versions {
		if p.isWorthRestoring(v) && !wasRestored[v.Topic.ID] {
			offsets, _ := v.Topic.Size()
			choices = append(choices, fmt.Sprintf("%s (%s at %s)",
				v.Topic.ID, formatOffsetCount(offsets), archive.FormatSeconds(v.Checkpoint.Name.Time.UnixMilli())))
		}
	}
	if len(choices) > 1 {
		name := versions[0].Topic.Name
		p.blockers.Add(name, fmt.Sprintf("several deleted topics have had that name, so choose one with --topic ID --as %s --replace: %s",
			cmp.Or(p.req.NewName, name), strings.Join(choices[:min(len(choices), failure.MaxLines)], ", ")))
	}
}

func formatOffsetCount(n int64) string {
	if n == 1 {
		return "1 offset"
	}
	return fmt.Sprint(n, " offsets")
}
