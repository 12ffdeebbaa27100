package restore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file decides about the topics whose names this cluster already uses. replacement.go has the case of --replace.

// checkExisting decides about each target whose name is taken. The request then resumes an earlier restore, fills an unused
// topic, replaces the topic, skips the target, or is blocked. It never overwrites a record.
func (p *plan) checkExisting(ctx context.Context) {
	var existing []*target
	isTaken := make(map[string]bool)
	for _, t := range p.targets {
		if isTaken[t.Name] {
			p.blockers.Add(t.Name, "several of the selected topics have this name: restore them one at a time, each with its own --as NAME")
		}
		isTaken[t.Name] = true
		switch {
		case t.local == nil && t.loading == nil, p.resume(t):
		case t.loading != nil:
			p.blockers.Add(t.Name, "the topic is being replaced from another checkpoint: first run "+formatCancelCommand(t.Name))
		default:
			existing = append(existing, t)
		}
	}

	in := p.inspectLocal(ctx, existing)
	for _, t := range existing {
		switch obstacle := findObstacle(in, t); {
		case t.mayReplace:
			p.planReplacement(in, t)
		case obstacle == "":
			p.notes.Add(t.Name, "the existing topic has never had a record, so the records are restored into it")
		case p.req.SkipExisting:
			t.State = stateSkipped
			t.Retention = nil
		case p.req.Replace:
			p.blockers.Add(t.Name, p.findReplacementObstacle(t))
		default:
			p.blockers.Add(t.Name, obstacle)
		}
	}
}

// resume reports whether an earlier request began to restore the same topic of the same backup into the target's local topic. If
// so, it sets the target's state, and this request continues that restore. An operator can therefore repeat an interrupted command.
func (p *plan) resume(t *target) bool {
	earlier := p.img.LastBegunRestore(t.findReceiver().ID)
	if earlier == nil || earlier.BackupId != p.backupID || earlier.SourceTopicId != t.version.Topic.ID.UUID {
		return false
	}
	isLoading := p.img.RestoreState(earlier.TopicId) == metadata.RestoreLoading
	if !isLoading && p.namesDiscarded(t) { // The topic has had another bad write since.
		return false
	}

	// The backup may have gained checkpoints since the earlier request. The earlier choice stands, unless the operator has now
	// chosen a checkpoint with --at, or names a topic whose restore is done and so expects a newer copy. An age is no new choice.
	if earlier.Checkpoint != t.Checkpoint || earlier.FinalKey != findFinalKey(t.version.Checkpoint.Name) {
		expectsNewerCopy := !isLoading && !p.restoresAll()
		if (p.hasPointInTime() || expectsNewerCopy) && !p.req.IsAtRelative {
			return false
		}
		p.notes.Add(t.Name, fmt.Sprintf("an earlier `jocko backup restore` of this topic chose checkpoint %d, "+
			"so the topic lacks the records after that checkpoint", earlier.Checkpoint))
		t.Checkpoint = earlier.Checkpoint
	}

	const unchanged = "an earlier command has already restored the topic, so nothing changes; "
	switch {
	case t.loading != nil:
		t.State, t.ReplacedId = stateResumed, p.img.Hidden(t.loading.ID).ReplacedId
		p.noteDeletion(t, "the existing topic")
	case isLoading:
		t.State = stateResumed
	case t.mayReplace:
		t.State, t.DiscardableId = stateRestored, t.local.ID
		p.notes.Add(t.Name, unchanged+"to replace it once more, which deletes the records that it has received since, add --discard "+t.local.ID.String())
	default:
		t.State = stateRestored
		p.notes.Add(t.Name, unchanged+"to restore another copy, add --as NAME")
	}
	return true
}

// findReceiver returns the topic into which an earlier request may have restored the target, or nil.
func (t *target) findReceiver() *metadata.Topic { return cmp.Or(t.loading, t.local) }

// inspectLocal inspects the targets' existing topics. It waits up to remotemeta.FailoverTime for their leaders, because a client may
// have just created the topics.
func (p *plan) inspectLocal(ctx context.Context, targets []*target) (in *inspection) {
	waiting, cancel := context.WithTimeout(ctx, remotemeta.FailoverTime)
	defer cancel()
	_ = rpc.Retry(waiting, func() (retry bool, _ error) { // After a timeout, the result shows which leaders are missing.
		img := p.opts.Store.Image()
		var topics []metadata.TopicID
		partitions := 0
		for _, t := range targets {
			if current := img.TopicByID(t.local.ID); current != nil {
				topics = append(topics, current.ID)
				partitions += len(current.Partitions)
			}
		}
		in = p.inspector.inspect(ctx, img, topics)
		return len(in.partitions) < partitions, nil
	})
	return in
}

// findObstacle returns why the local topic cannot take the restored records, or "".
func findObstacle(in *inspection, t *target) string {
	const advice = ": --replace backs up and deletes the existing topic, --as restores under another name, and --skip-existing skips it"
	switch local := in.img.TopicByID(t.local.ID); {
	case local == nil:
		return "the existing topic has just been deleted: run the command again"
	case in.img.RestoreState(local.ID) == metadata.RestoreLoading:
		return "the topic is being restored from another checkpoint: first run " + formatCancelCommand(t.Name)
	case in.img.MirroredTopic(local.ID) != nil:
		return "the topic exists, and belongs to a mirror: restore under another name with --as, or use --skip-existing"
	case in.checkInspected(local) != nil:
		return fmt.Sprintf("the topic exists, and may have records (%v): run the command again when "+
			"`jocko cluster health` reports no problem, or restore under another name with --as",
			in.checkInspected(local))
	case !in.all(local.ID, isUnused) && t.Name == registry.Topic:
		return "this cluster already has schemas, whose IDs may differ from the schema IDs in the restored records: " +
			"restore into a cluster without schemas (start it without apply.file) or, " +
			"if this cluster has the same schemas and IDs as the backup, use --skip-existing"
	case !in.all(local.ID, isUnused):
		return "the topic exists, and has been written to" + advice
	case len(local.Partitions) > int(t.PartitionCount):
		return "the topic exists, and has more partitions than the topic in the backup" + advice
	}
	return ""
}
