package checkpoint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file fills in the checkpoint of a round.

// These are the reasons for which a topic is inexact although the cut is exact. See archive.Topic.Inexact.
const (
	flawLate       = "a partition was unavailable or its upload was behind, so the topic may lack the last records before the checkpoint"
	flawLacksStart = "records were deleted after the checkpoint's time but before they were uploaded, so a restored group may miss those records"
	flawMirrored   = "the topic belongs to a mirror, which copies each partition and the group offsets separately, so they may be from different moments"
)

// addTopics adds the topics of the cut to the checkpoint.
func (r *round) addTopics() {
	img := r.cut.img
	offsets, shareOffsets := r.listOffsets(), r.listShareOffsets()
	r.checkpoint.OffsetsMs = r.findOffsetsMs()
	previous := r.previous.TopicsByID()
	for _, t := range r.listTopics(img) {
		saved := &archive.Topic{
			Name: img.KnownName(t), ID: archive.TopicID{UUID: t.ID}, ReplicationFactor: t.Partitions[0].EstablishedReplicas(),
			Configs: withoutSecrets(config.Topics, img.Config(remotemeta.TopicResource(t.Name))),
			Groups:  offsets[t.ID], ShareGroups: shareOffsets[t.ID],
		}
		// The brokers' default may have made the topic tiered. The checkpoint makes that explicit, because the topic would not fit on
		// the disks of a cluster without that default.
		if img.HasTier(t.ID) && !config.DiscardsTier(saved.Configs) {
			if saved.Configs == nil {
				saved.Configs = make(map[string]string)
			}
			saved.Configs[config.RemoteStorageEnable.Name] = "true"
		}
		if restore := img.LastBegunRestore(t.ID); restore != nil {
			saved.RestoredFrom.UUID = restore.SourceTopicId
		}
		r.addPartitions(saved, t, previous[t.ID])
		r.checkpoint.Topics = append(r.checkpoint.Topics, saved)
	}
}

// addPartitions adds a topic's partitions to saved, and decides whether the topic is exact. earlier is the topic in the previous
// checkpoint, or nil.
func (r *round) addPartitions(saved *archive.Topic, t *metadata.Topic, earlier *archive.Topic) {
	flaw := r.cut.findFlaw(t.Name)
	isLate := false
	for _, id := range remotemeta.ListPartitions(t) {
		p, lacksStart, problem := r.choosePosition(id)
		p.TimeMs = r.checkpoint.CutMs
		r.isSaved[id] = problem == ""
		if problem != "" {
			isLate = true
			r.lateProblems.Add(remotemeta.PartitionName(t.Name, id.Partition), problem)
			p.TimeMs, p.IsPartial = r.findEarlierTime(id, earlier)
		}
		if lacksStart {
			flaw = cmp.Or(flaw, flawLacksStart)
		}
		saved.Partitions = append(saved.Partitions, p)
	}

	switch {
	case isLate:
		saved.Inexact = flawLate
	case flaw != "":
		saved.Inexact = flaw
		r.flaws.Add(t.Name, "the checkpoint is inexact: "+flaw)
	case r.cut.img.MirroredTopic(t.ID) != nil: // This is no fault, so the status does not report it.
		saved.Inexact = flawMirrored
	}
}

// choosePosition returns what the checkpoint has of a partition, which is never more than the partition had at the checkpoint's time. If
// that does not reach the cut, problem says why. lacksStart is that of archive.NewPartition.
func (r *round) choosePosition(id partitionID) (p archive.Partition, lacksStart bool, problem string) {
	before := remotemeta.FindProgress(r.cut.before, id).Chain
	at, isRead := r.cut.readings[id]
	result := r.outcomes[id]
	uploaded := result.position
	if before.Supersedes(uploaded) {
		uploaded = before
	}
	p, lacksStart = archive.NewPartition(before, uploaded, archive.Range{First: at.Start, End: at.End})

	switch {
	case !isRead:
		return archive.Partition{Chain: before}, false, cmp.Or(r.cut.problems[id], "the partition was created during the checkpoint")
	case result.hasDiverged:
		return archive.Partition{Chain: before}, false, "an unclean election has replaced records during the checkpoint"
	case p.Excess > 0 && result.compactedTo > at.Stable:
		// Suppose that the cut ends at 20, and that offset 25 has replaced the value at offset 10. The chain then lacks offset 10, and a
		// restore omits offset 25, so the key would be lost.
		return archive.Partition{Chain: before}, false, "compaction removed records of the checkpoint before they were uploaded"
	case !result.isComplete && remotemeta.FindPartition(r.opts.Store.Image(), id) == nil:
		problem = "the topic was deleted during the checkpoint"
	case !result.isComplete:
		problem = cmp.Or(result.problem, "the upload is still in progress, and a later checkpoint will have the rest")
	default: // The chain of a tiered partition follows a deletion only some time later.
		p.Chain = p.Chain.Trim(min(at.Start, p.Chain.End))
	}
	return p, lacksStart, problem
}

// findEarlierTime returns the archive.Partition.TimeMs and IsPartial of a partition that is late. earlier is the partition's topic in the
// previous checkpoint, or nil.
func (r *round) findEarlierTime(id partitionID, earlier *archive.Topic) (timeMs int64, isPartial bool) {
	switch {
	case earlier == nil: // The topic is new to the backup.
		return r.checkpoint.CutMs, true
	case int(id.Partition) < len(earlier.Partitions): // The partition is as complete as in the previous checkpoint.
		return earlier.Partitions[id.Partition].TimeMs, earlier.Partitions[id.Partition].IsPartial
	}
	return r.previous.CutMs, false // The partition was added since the previous checkpoint, so it has no older records.
}

// addOmitted names the topics that the checkpoint lacks: those that are excluded, and those that only earlier checkpoints have.
func (r *round) addOmitted() {
	c := r.checkpoint
	for t := range r.cut.img.Topics() {
		if metadata.IsInternal(t.Name) || r.opts.isIncluded(r.cut.img, t) {
			continue
		}
		if !t.IsHidden() {
			c.Excluded = append(c.Excluded, t.Name)
		}
		// This check uses the newest image, because the topic may have become tiered between the cut and excludeOmitted. If it becomes
		// tiered later still, its chain gets a number above the checkpoint's MetadataIndex, which also protects the objects.
		if r.opts.Store.Image().HasTier(t.ID) || r.cut.img.IsDeleted(t.ID) {
			c.Spared = append(c.Spared, archive.TopicID{UUID: t.ID})
		}
	}
	c.Removed = r.listRemoved()
}

// addPredecessors adds the backup's predecessors to the checkpoint, and moves those that the collector has released to the former ones.
func (r *round) addPredecessors() {
	c := r.checkpoint
	c.FormerPredecessors = slices.Clone(r.previous.FormerPredecessors)
	released := r.collector.released.Load()
	for _, id := range r.backup.Predecessors {
		isReleased := released != nil && released.backup == r.backup.Id && slices.Contains(released.predecessors, id)
		switch {
		case slices.Contains(c.FormerPredecessors, id): // The previous round has written its checkpoint, but has not committed its summary.
		case isReleased:
			c.FormerPredecessors = append(c.FormerPredecessors, id)
			r.opts.Logger.Info("previous backup is no longer needed, and can be deleted", "backup", id)
		default:
			c.Predecessors = append(c.Predecessors, id)
		}
	}
}

// listRemoved returns the topics that retained checkpoints have, and that this round's checkpoint lacks.
func (r *round) listRemoved() []archive.RemovedTopic {
	candidates := slices.Clone(r.previous.Removed)
	for _, t := range r.previous.Topics {
		candidates = append(candidates, archive.RemovedTopic{Name: t.Name, ID: t.ID, Checkpoint: r.previous.Name.Number})
	}
	current := r.checkpoint.TopicsByID()
	oldest := r.collector.oldestRetained.Load()
	isOldestKnown := oldest != nil && oldest.Backup == r.backup.Id
	return slices.DeleteFunc(candidates, func(t archive.RemovedTopic) bool {
		hasExpired := isOldestKnown && t.Checkpoint < oldest.Number
		return current[t.ID.UUID] != nil || hasExpired
	})
}

// addSettings adds the ACLs, the quotas, the dynamic configs and the names of the users to the checkpoint.
func (r *round) addSettings(img *metadata.Image) {
	c := r.checkpoint
	for acl := range img.ACLs() {
		c.ACLs = append(c.ACLs, archive.NewACL(metadata.ACLOf(acl)))
	}
	for quota := range img.Quotas() {
		c.Quotas = append(c.Quotas, archive.NewQuota(quota))
	}
	c.ClusterConfigs = withoutSecrets(config.Brokers, img.Config(metadata.Resource{Type: metadata.BrokerResource}))
	c.GroupConfigs = make(map[string]map[string]string)
	for resource, configs := range img.Configs() {
		if resource.Type == metadata.GroupResource {
			c.GroupConfigs[resource.Name] = withoutSecrets(config.Groups, configs)
		}
	}
	for credential := range img.SCRAMCredentials() {
		c.Users = append(c.Users, credential.Name)
	}
	slices.Sort(c.Users)
	c.Users = slices.Compact(c.Users)
}

// withoutSecrets returns the configs that DescribeConfigs would show in full.
func withoutSecrets(keys *config.Set, configs map[string]string) map[string]string {
	shown := maps.Clone(configs)
	maps.DeleteFunc(shown, func(name, value string) bool { return keys.Get(name).Redact(value) != value })
	return shown
}

// summarize returns the BackupRecord that describes the written checkpoint. From that record, any node can report the status
// of the backup without the bucket.
func (r *round) summarize() protocol.BackupRecord {
	c := r.checkpoint
	s := protocol.BackupRecord{
		Id: r.backup.Id, Generation: r.backup.Generation, ClaimedNumber: c.Name.Number, ClaimedNonce: c.Name.Nonce,
		WrittenNumber: c.Name.Number, TimeMs: c.Name.Time.UnixMilli(), OldestMs: cmp.Or(c.OffsetsMs, r.backup.OldestMs), TopicCount: int32(len(c.Topics)),
		IntervalMs: r.backup.IntervalMs, RetentionMs: r.backup.RetentionMs, Predecessors: c.Predecessors, EarlierIds: r.backup.EarlierIds,
		GraceRetentionMs: r.backup.GraceRetentionMs, GraceUntilMs: r.backup.GraceUntilMs,
	}
	for _, t := range c.Topics {
		_, bytes := t.Size()
		s.Bytes += bytes
		if ms := t.CompleteMs(); ms != c.CutMs {
			s.LateTopics = append(s.LateTopics, protocol.BackupRecordLateTopic{TopicId: t.ID.UUID, CompleteMs: ms})
		}
		for _, p := range t.Partitions {
			s.OldestMs = min(s.OldestMs, p.TimeMs)
		}
	}

	const month = 30 * 24 * time.Hour
	const ownRequests = 2 // A round lists the checkpoints, and writes one.
	period := max(c.Name.Time.Sub(r.previous.Name.Time), r.opts.interval())
	s.RequestsPerMonth = (r.objectCount + ownRequests) * int64(month/period)

	s.ReadProblem, s.UnreadableKeys = r.collector.findReadProblem(&r.backup)
	s.IsVersioned = r.backup.IsVersioned
	if isVersioned, isKnown := bucket.IsVersioned(r.store); isKnown { // This node has tested the listing, or has collected garbage.
		s.IsVersioned = isVersioned
	}

	lines := r.listProblems()
	if isPersistent, err := r.collector.failure.Get(); isPersistent {
		lines = append(lines, "cannot delete expired objects, so the bucket keeps growing: "+err.Error())
		s.NeedsOperator = failure.NeedsOperator(err)
	}
	s.Problem = strings.Join(lines[:min(len(lines), failure.MaxLines)], "; ")
	if len(lines) > failure.MaxLines {
		s.Problem += fmt.Sprintf("; and %d more", len(lines)-failure.MaxLines)
	}
	return s
}
