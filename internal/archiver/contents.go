package archiver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/lag"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/timing"
)

// This file fills in the checkpoint of a round.

// groupOffsets are committed offsets by topic and group.
type groupOffsets map[metadata.TopicID]map[string][]archive.Offset

func (g groupOffsets) add(topic metadata.TopicID, group string, offsets ...archive.Offset) {
	if g[topic] == nil {
		g[topic] = make(map[string][]archive.Offset)
	}
	g[topic][group] = append(g[topic][group], offsets...)
}

// readOffsets returns the committed offsets of all groups. It waits up to failoverTime for unavailable coordinators, and
// then takes the offsets of their groups from the previous checkpoint.
func (r *round) readOffsets(ctx context.Context) groupOffsets {
	a := r.archiver
	var img *metadata.Image
	// shards has the groups of each partition of __consumer_offsets that has responded, and missing counts the other partitions.
	var shards map[int32][]group.Summary
	var missing int
	for began := time.Now(); ; timing.Sleep(ctx, roundPollPeriod) {
		img = a.Store.Image()
		const withDetails = true // The details are the metadata and the topic ID of each offset.
		shards, missing = lag.RequestGroups(ctx, img, a.Nodes, withDetails)
		if missing == 0 || time.Since(began) > failoverTime || ctx.Err() != nil {
			break
		}
	}

	offsets := make(groupOffsets)
	for _, g := range slices.Concat(slices.Collect(maps.Values(shards))...) {
		for _, o := range g.Offsets {
			if t := img.Topic(o.Topic); t != nil && o.CommittedOffset >= 0 {
				offsets.add(cmp.Or(o.TopicId, t.ID), g.GroupId, archive.Offset{Partition: o.Partition, Offset: o.CommittedOffset, Metadata: []byte(o.Metadata)})
			}
		}
	}
	r.checkpoint.OffsetsMs = r.checkpoint.Name.Time.UnixMilli()
	if missing == 0 {
		return offsets
	}

	r.checkpoint.OffsetsMs = r.previous.OffsetsMs
	r.problems.Add("group offsets", "a group coordinator is unavailable, so its groups keep the offsets of the previous checkpoint: see `jocko cluster health`")
	for _, t := range r.previous.Topics {
		for id, earlier := range t.Groups {
			if _, isRead := shards[coordinator.PartitionFor(id, len(shards)+missing)]; !isRead {
				offsets.add(t.ID.UUID, id, earlier...)
			}
		}
	}
	return offsets
}

// addTopics adds the image's topics to the checkpoint, with their committed positions.
func (r *round) addTopics(img *metadata.Image, offsets groupOffsets) {
	c := r.checkpoint
	c.ClusterID = img.ClusterID()
	c.MetadataIndex = int64(img.Index())
	r.addPredecessors()
	previous := r.previous.TopicsByID()
	for t := range img.Topics() {
		if !r.archiver.isIncluded(img, t) {
			// This check uses the newest image, because the topic may have become tiered between img and excludeOmitted. If it becomes
			// tiered later still, its chain gets a number above the checkpoint's MetadataIndex, which also protects the objects.
			if r.archiver.Store.Image().HasTier(t.ID) {
				c.Spared = append(c.Spared, archive.TopicID{UUID: t.ID})
			}
			continue
		}
		saved := &archive.Topic{
			Name: t.Name, ID: archive.TopicID{UUID: t.ID}, ReplicationFactor: t.Partitions[0].EstablishedReplicas(),
			Configs: withoutSecrets(config.Topics, img.Config(topicResource(t.Name))), Groups: offsets[t.ID],
		}
		// The brokers' default may have made the topic tiered. The checkpoint makes that explicit, because the topic would not fit on
		// the disks of a cluster without that default.
		if img.HasTier(t.ID) && !config.DiscardsTier(saved.Configs) {
			if saved.Configs == nil {
				saved.Configs = make(map[string]string)
			}
			saved.Configs[config.RemoteStorageEnable.Name] = "true"
		}
		for _, id := range listPartitions(t) {
			saved.Partitions = append(saved.Partitions, r.describePartition(img, id, previous[t.ID]))
		}
		c.Topics = append(c.Topics, saved)
	}
	c.Removed = r.listRemoved()
}

// addPredecessors adds the backup's predecessors to the checkpoint, and moves those that the collector has released to the former ones.
func (r *round) addPredecessors() {
	c := r.checkpoint
	c.FormerPredecessors = slices.Clone(r.previous.FormerPredecessors)
	released := r.archiver.collector.released.Load()
	for _, id := range r.backup.Predecessors {
		isReleased := released != nil && released.backup == r.backup.Id && slices.Contains(released.predecessors, id)
		switch {
		case slices.Contains(c.FormerPredecessors, id): // The previous round has written its checkpoint, but has not committed its summary.
		case isReleased:
			c.FormerPredecessors = append(c.FormerPredecessors, id)
			r.archiver.Logger.Info("previous backup is no longer needed, and can be deleted", "backup", id)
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
	oldest := r.archiver.collector.oldestRetained.Load()
	isOldestKnown := oldest != nil && oldest.Backup == r.backup.Id
	return slices.DeleteFunc(candidates, func(t archive.RemovedTopic) bool {
		hasExpired := isOldestKnown && t.Checkpoint < oldest.Number
		return current[t.ID.UUID] != nil || hasExpired
	})
}

// describePartition returns a partition as the checkpoint has it, and adds a problem if its upload is incomplete. earlier is
// the partition's topic in the previous checkpoint, or nil.
func (r *round) describePartition(img *metadata.Image, id partitionID, earlier *archive.Topic) archive.Partition {
	p := archive.Partition{Chain: findProgress(img, id).Chain, TimeMs: r.checkpoint.Name.Time.UnixMilli()}
	result, wasRequested := r.outcomes[id]
	if result.isComplete {
		return p
	}
	if wasRequested {
		problem := cmp.Or(result.problem, "the upload is still in progress, and a later checkpoint will have the rest")
		r.problems.Add(partitionName(img.TopicByID(id.TopicId).Name, id.Partition), problem)
	}

	switch {
	case earlier == nil: // The topic is new to the backup.
		p.IsPartial = true
	case int(id.Partition) < len(earlier.Partitions): // The partition is as complete as in the previous checkpoint.
		p.TimeMs = earlier.Partitions[id.Partition].TimeMs
		p.IsPartial = earlier.Partitions[id.Partition].IsPartial
	default: // The partition was added since the previous checkpoint, so it has no older records.
		p.TimeMs = r.previous.Name.Time.UnixMilli()
	}
	return p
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

// maxProblems bounds the lines of a status. Further problems probably have the same cause.
const maxProblems = 5

// summarize returns the BackupRecord that describes the written checkpoint. From that record, any node can report the status
// of the backup without the bucket.
func (r *round) summarize() protocol.BackupRecord {
	c := r.checkpoint
	s := protocol.BackupRecord{
		Id: r.backup.Id, Generation: r.backup.Generation, ClaimedNumber: c.Name.Number, ClaimedNonce: c.Name.Nonce,
		WrittenNumber: c.Name.Number, TimeMs: c.Name.Time.UnixMilli(), OldestMs: cmp.Or(c.OffsetsMs, r.backup.OldestMs), TopicCount: int32(len(c.Topics)),
		IntervalMs: r.backup.IntervalMs, RetentionMs: r.backup.RetentionMs, Predecessors: c.Predecessors,
	}
	for _, t := range c.Topics {
		_, bytes := t.Size()
		s.Bytes += bytes
		if ms := t.CompleteMs(); ms != s.TimeMs {
			s.LateTopics = append(s.LateTopics, protocol.BackupRecordLateTopic{TopicId: t.ID.UUID, CompleteMs: ms})
		}
		for _, p := range t.Partitions {
			s.OldestMs = min(s.OldestMs, p.TimeMs)
		}
	}

	const month = 30 * 24 * time.Hour
	const ownRequests = 2 // A round lists the checkpoints, and writes one.
	period := max(c.Name.Time.Sub(r.previous.Name.Time), r.archiver.interval())
	s.RequestsPerMonth = (r.objectCount + ownRequests) * int64(month/period)

	lines := r.problems.Lines()
	if isPersistent, err := r.archiver.collector.failure.get(); isPersistent {
		lines = append(lines, "cannot delete expired objects, so the bucket keeps growing: "+err.Error())
		s.NeedsOperator = needsOperator(err)
	}
	s.Problem = strings.Join(lines[:min(len(lines), maxProblems)], "; ")
	if len(lines) > maxProblems {
		s.Problem += fmt.Sprintf("; and %d more", len(lines)-maxProblems)
	}
	return s
}
