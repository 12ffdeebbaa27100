package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file plans `jocko backup restore --replace` (decision 0086). The records are restored into a hidden topic, while clients continue
// to use the existing one. exchange.go gives the restored topic the name, once it is complete.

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
	case p.opts.Backup.DecideDeletion(p.img, t.local) == nil:
		return "the existing topic is not being backed up, so replacing it would lose its records: set " + config.BackupEnable.Name +
			"=true on it, or restore under another name with --as"
	case !controller.CanHideRecords(p.img):
		return "a topic can be replaced only after every node has been upgraded: finish the upgrade, or restore under another name with --as"
	case t.version.Topic.ID.UUID == t.local.ID && !p.hasPointInTime():
		return "the backup has no deleted topic of that name: to return the existing topic to an earlier state, add --at"
	}
	return ""
}

// planReplacement makes a target replace its local topic, whose size the inspection has, unless the operator may not mean that topic.
func (p *plan) planReplacement(in *inspection, t *target) {
	t.ReplacedId = t.local.ID
	for _, id := range remotemeta.ListPartitions(t.local) {
		t.ReplacedOffsets += in.partitions[id].End - in.partitions[id].Start
	}
	p.noteRevertedSettings(t)
	if doubt := p.findDoubt(in, t); doubt != "" {
		t.DiscardableId = t.local.ID
		p.blockers.Add(t.Name, fmt.Sprintf("%s. To delete the existing topic, which has %s, add --discard %s",
			doubt, formatOffsetCount(t.ReplacedOffsets), t.local.ID))
		return
	}
	p.noteDeletion(t, "the existing topic, which has "+formatOffsetCount(t.ReplacedOffsets)+",")
}

// noteDeletion says what happens to the topic that a target replaces. subject names that topic.
func (p *plan) noteDeletion(t *target, subject string) {
	p.notes.Add(t.Name, fmt.Sprintf("%s stays in use until the restore is complete, and is then deleted; "+
		"`jocko backup restore --topic %s --as NAME` brings back its records", subject, t.ReplacedId))
	if p.req.AcceptLoss {
		p.notes.Add(t.Name, "with --accept-loss, the restored topic takes the place of the existing one even if it lacks most or all of its "+
			"records: to check it first, cancel any running restore, and restore with --as")
	}
}

// noteRevertedSettings names the settings of the local topic that its replacement lacks.
func (p *plan) noteRevertedSettings(t *target) {
	if count := len(t.local.Partitions); count != int(t.PartitionCount) {
		p.notes.Add(t.Name, fmt.Sprintf("the number of partitions changes from %d to %d", count, t.PartitionCount))
	}
	var reverted []string
	for name, value := range p.img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name}) {
		if value != t.configs[name] && value != t.version.Topic.Configs[name] {
			reverted = append(reverted, name+"="+value)
		}
	}
	if len(reverted) > 0 {
		slices.Sort(reverted)
		p.notes.Add(t.Name, "the restored topic lacks these configs of the existing one: "+strings.Join(reverted, ", "))
	}
}

const (
	// markerAllowance is by how many offsets a topic may exceed another without counting as larger. Transaction markers take offsets too.
	markerAllowance = 4
	// repetitionTime is for how long after a restore a command with an age may be a repetition of the one that began the restore.
	repetitionTime = 24 * time.Hour
)

// findDoubt returns why it is not evident that the operator wants to delete the target's local topic, or "". That is evident for a topic
// that returns to its own past, and for one that a producer has just put in the place of a deleted topic.
func (p *plan) findDoubt(in *inspection, t *target) string {
	earlier := p.img.LastBegunRestore(t.local.ID)
	isRollback := t.version.Topic.ID.UUID == t.local.ID
	switch {
	case p.namesDiscarded(t):
		return ""
	case len(p.req.DiscardedIds) > 0:
		return "--discard does not have the ID of the existing topic"
	case isRollback && p.req.IsAtRelative && earlier != nil && p.opts.Now().Sub(time.UnixMilli(earlier.DoneMs)) < repetitionTime:
		return fmt.Sprintf("the topic was restored at %s, and an age in --at selects a later checkpoint each time that a command is repeated",
			archive.FormatSeconds(earlier.DoneMs))
	case isRollback:
		return ""
	case in.checkInspected(t.local) != nil:
		return fmt.Sprintf("the size of the existing topic is unknown (%v)", in.checkInspected(t.local))
	case in.all(t.local.ID, isUnused):
		return ""
	case earlier != nil:
		return "an earlier command has restored the existing topic, which may have received records since"
	case t.local.IsAutomatic && t.ReplacedOffsets <= t.Offsets+markerAllowance:
		return ""
	}
	doubt := "the selected topic is an earlier one of the same name, and someone has created the existing topic on purpose"
	if t.local.IsAutomatic {
		doubt = "the selected topic is an earlier one of the same name, and is smaller than the existing topic"
	}
	if !p.hasPointInTime() {
		doubt += ". To return the existing topic to an earlier state instead, add --at"
	}
	return doubt
}

// namesDiscarded reports whether the operator has given the ID of the target's local topic to --discard.
func (p *plan) namesDiscarded(t *target) bool {
	return p.req.Replace && t.local != nil && slices.Contains(p.req.DiscardedIds, t.local.ID)
}

func (t *target) isReplacing() bool { return t.ReplacedId != metadata.TopicID{} }

// hideReplacement turns the records that create a topic into those that create it hidden, as the replacement of a target's local topic.
func (p *plan) hideReplacement(t *target, id metadata.TopicID, records []metadata.Record) []metadata.Record {
	name := metadata.HiddenName(t.Name, id)
	for _, r := range records {
		switch r := r.(type) {
		case *protocol.TopicRecord:
			r.Name = name
		case *protocol.ConfigRecord:
			r.ResourceName = name
		}
	}
	return append(records, &protocol.HiddenTopicRecord{
		TopicId: id, State: protocol.HiddenReplacement, Name: t.Name, SinceMs: p.opts.Now().UnixMilli(), ReplacedId: t.ReplacedId, RequestId: p.id,
	})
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
