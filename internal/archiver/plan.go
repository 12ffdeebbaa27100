package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/mirror"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/rpc"
)

type restoredTopic = protocol.UpdateFeaturesResponseRestoredTopic

// The states of a topic in a restore; see UpdateFeaturesResponse and DescribeClusterResponse.
const (
	stateNew       = "new"
	stateResumed   = "resumed"
	stateSkipped   = "skipped"
	stateCanceled  = "canceled"
	stateRestoring = "restoring"
	stateFailed    = "failed"
	stateRestored  = "restored"
)

// maxListed is the number of names in a note that an operator has to act on.
const maxListed = 50

// A plan is one request to restore.
type plan struct {
	archiver   *Archiver
	req        *request
	img        *metadata.Image
	defaults   config.Map // of topic configs in this cluster
	checkpoint *archive.Checkpoint
	targets    []*target
	settings   []metadata.Record

	blockers, notes health.Findings
	result
}

// A target is a topic to restore.
type target struct {
	restoredTopic
	version  archive.Version
	local    *metadata.Topic // nil if there is none
	configs  config.Map
	replicas int
	isTiered bool
}

// restore returns a result together with an error if it may have changed something.
func (a *Archiver) restore(ctx context.Context, req *request, isDryRun bool) (*result, error) {
	if req.NewName != "" && len(req.Topics) != 1 {
		return nil, errors.New("a new name needs exactly one topic")
	}
	store, err := a.openRestoreBucket(req.Url)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	if err := a.planning.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer a.planning.Release(1)

	img := a.Store.Image()
	p := &plan{archiver: a, req: req, img: img, defaults: a.listTopicDefaults(img), blockers: health.Findings{}, notes: health.Findings{}}
	if err := p.selectTopics(ctx, store); err != nil {
		return nil, fmt.Errorf("node %d: %w", a.Store.Self(), err)
	}
	p.checkExisting(ctx)
	if err := p.checkAccepted(ctx); err != nil {
		return nil, err
	}
	p.checkSpace(ctx)
	p.planSettings()
	if len(req.Topics)+len(p.targets)+len(p.settings) == 0 {
		p.blockers.Add("backup "+p.BackupId, "the checkpoint has no topics: see "+p.formatCommand("list"))
	}

	for _, t := range p.targets {
		p.Topics = append(p.Topics, t.restoredTopic)
	}
	p.Blockers = append(p.Blockers, p.blockers.Lines()...)
	p.Notes = append(p.notes.Lines(), p.Notes...)
	if isDryRun || len(p.Blockers) > 0 {
		return &p.result, nil
	}
	return &p.result, p.execute(ctx)
}

func (p *plan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// formatCommand returns a jocko backup command for a message. The command reads the same bucket as the request.
func (p *plan) formatCommand(subcommand string, flags ...string) string {
	words := []string{"jocko", "backup", subcommand}
	if p.req.Url != "" { // it is quoted for the shell, because its query may contain ? and &
		words = append(words, "'"+strings.ReplaceAll(p.req.Url, "'", `'\''`)+"'")
	}
	return "`" + strings.Join(append(words, flags...), " ") + "`"
}

// formatExportCommand returns the command that prints the settings of the checkpoint that the request restores.
func (p *plan) formatExportCommand() string {
	return p.formatCommand("export", "--backup", p.BackupId, "--at", fmt.Sprint(p.checkpoint.Name.Number))
}

func (p *plan) add(v archive.Version) {
	name := cmp.Or(p.req.NewName, v.Topic.Name)
	t := &target{version: v, local: p.img.Topic(name), restoredTopic: restoredTopic{
		Name: name, SourceName: v.Topic.Name, State: stateNew, Checkpoint: v.Checkpoint.Name.Number, CompleteMs: v.Topic.CompleteMs(),
		PartitionCount: int32(len(v.Topic.Partitions)), GroupCount: int32(len(v.Topic.Groups)),
	}}
	t.Offsets, t.Bytes = v.Topic.Size()
	if metadata.IsInternal(name) || name == registry.Topic && v.Topic.Name != name {
		p.blockers.Add(name, "the brokers own that topic")
	}
	p.chooseConfigs(t)
	p.chooseTiering(t)
	p.chooseReplicas(t)
	p.targets = append(p.targets, t)

	atMs := v.Checkpoint.Name.Time.UnixMilli()
	if t.Checkpoint > p.Checkpoint {
		p.Checkpoint = t.Checkpoint
		p.TimeMs = atMs
	}
	switch t.CompleteMs {
	case atMs:
	case 0:
		p.notes.Add(name, "its first upload had not finished, so it may lack records of any age")
	default:
		p.notes.Add(name, "its upload was behind, so it may lack records from "+formatTime(t.CompleteMs)+" on")
	}
	if v.Checkpoint.OffsetsMs != atMs {
		p.notes.Add(name, "a group coordinator was unavailable, so the offsets of some groups are older, or missing")
	}
}

// chooseConfigs gives the topic the behavior that it had, except that nothing expires before the operator has seen it.
func (p *plan) chooseConfigs(t *target) {
	saved := t.version
	t.configs = make(config.Map)
	for name, value := range saved.Checkpoint.TopicDefaults {
		if value != p.defaults[name] {
			t.configs[name] = value
		}
	}
	maps.Copy(t.configs, saved.Topic.Configs)
	delete(t.configs, config.LeaderReplicationThrottledReplicas.Name) // they name the old brokers
	delete(t.configs, config.FollowerReplicationThrottledReplicas.Name)
	maps.Copy(t.configs, p.listLocalConfigs(t))

	if p.req.OriginalRetention || !strings.Contains(cmp.Or(t.configs[config.CleanupPolicy.Name], p.defaults[config.CleanupPolicy.Name]), "delete") {
		return
	}
	for _, name := range []string{config.RetentionMs.Name, config.RetentionBytes.Name, config.RetentionTopicBytes.Name, config.RetentionPercent.Name} {
		if limit := cmp.Or(t.configs[name], p.defaults[name], "-1"); !strings.HasPrefix(limit, "-") {
			t.Retention = append(t.Retention, name+"="+limit)
			t.configs[name] = "-1"
		}
	}
}

// chooseTiering lets a topic that was tiered evict while it is restored.
func (p *plan) chooseTiering(t *target) {
	if config.RemoteStorageEnable.In(t.configs) && p.archiver.URL == "" {
		delete(t.configs, config.RemoteStorageEnable.Name)
		p.notes.Add(t.Name, "it was tiered, but this cluster has no "+config.RemoteStorageURL.Name+", so all of it goes to the disks")
	}
	configs := config.Inherited{Overrides: t.configs, Broker: p.archiver.Config(p.img)}
	if t.isTiered = config.WantsTier(configs); !t.isTiered {
		return
	}
	p.notes.Add(t.Name, "it is tiered, so it is uploaded again, and need not fit on the disks")
	if config.RemoteLogCopyDisable.In(configs) {
		delete(t.configs, config.RemoteLogCopyDisable.Name)
		p.notes.Add(t.Name, config.RemoteLogCopyDisable.Name+" is not restored")
	}
	config.ResetIneffectiveLocalRetention(configs)
}

// listLocalConfigs returns the overrides of an existing topic, unless they come from a restore.
func (p *plan) listLocalConfigs(t *target) config.Map {
	if t.local == nil || p.img.Restore(t.local.ID) != nil {
		return nil
	}
	return p.img.Config(topicResource(t.Name))
}

// chooseReplicas keeps the replication factor as far as there are brokers. Another cluster's may be lower only because it was smaller.
func (p *plan) chooseReplicas(t *target) {
	original := t.version.Topic.ReplicationFactor
	t.replicas = original
	if p.BackupId != ownBackupID(p.img) {
		t.replicas = max(original, p.defaultReplicas())
	}
	t.replicas = min(t.replicas, p.img.RemainingBrokerCount())
	if t.local != nil {
		t.replicas = t.local.Partitions[0].EstablishedReplicas()
	}
	if t.replicas < original {
		p.notes.Add(t.Name, fmt.Sprintf("the replication factor is %d instead of %d", t.replicas, original))
	}
}

func (p *plan) defaultReplicas() int {
	return config.ReplicationFactor(p.archiver.Config(p.img), p.img.RemainingBrokerCount())
}

// checkExisting decides about the targets whose names are taken.
func (p *plan) checkExisting(ctx context.Context) {
	var existing []*target
	isTaken := make(map[string]bool)
	for _, t := range p.targets {
		if isTaken[t.Name] {
			p.blockers.Add(t.Name, "several of the selected topics have that name: restore each with --as")
		}
		isTaken[t.Name] = true
		if t.local != nil && !p.resume(t) {
			existing = append(existing, t)
		}
	}

	in := p.inspectLocal(ctx, existing)
	for _, t := range existing {
		switch obstacle := findObstacle(in, t); {
		case obstacle == "":
			p.notes.Add(t.Name, "the existing topic never had a record, and is filled")
		case p.req.SkipExisting:
			t.State = stateSkipped
			t.Retention = nil
		default:
			p.blockers.Add(t.Name, obstacle)
		}
	}
}

// resume reports whether an earlier request began to restore the same topic of the same backup into the target's local topic. If
// so, it sets the target's state, and this request continues that restore. An operator can therefore repeat an interrupted command.
func (p *plan) resume(t *target) bool {
	earlier := p.img.Restore(t.local.ID)
	if earlier == nil || earlier.BackupId != p.BackupId || earlier.SourceTopicId != t.version.Topic.ID.UUID {
		return false
	}
	isLoading := p.img.RestoreState(t.local.ID) == metadata.RestoreLoading

	// The backup may have gained checkpoints since the earlier request. The earlier choice stands, unless the operator has now
	// chosen a checkpoint with --at, or names a topic whose restore is done and so expects a newer copy.
	if earlier.Checkpoint != t.Checkpoint {
		expectsNewerCopy := !isLoading && !p.restoresAll()
		if p.hasPointInTime() || expectsNewerCopy {
			return false
		}
		p.notes.Add(t.Name, fmt.Sprintf("an earlier command chose checkpoint %d, so the topic lacks later records", earlier.Checkpoint))
		t.Checkpoint = earlier.Checkpoint
	}

	if isLoading {
		t.State = stateResumed
	} else {
		t.State = stateRestored
		p.notes.Add(t.Name, "an earlier command has restored the topic, so nothing changes; --as makes another copy")
	}
	return true
}

// inspectLocal waits for the leaders of the targets' local topics, which may have just been created.
func (p *plan) inspectLocal(ctx context.Context, targets []*target) (in *inspection) {
	waiting, cancel := context.WithTimeout(ctx, failoverTime)
	defer cancel()
	_ = rpc.Retry(waiting, func() (retry bool, _ error) { // the result shows what is missing
		img := p.archiver.Store.Image()
		var topics []metadata.TopicID
		partitions := 0
		for _, t := range targets {
			if current := img.TopicByID(t.local.ID); current != nil {
				topics = append(topics, current.ID)
				partitions += len(current.Partitions)
			}
		}
		in = p.archiver.inspect(ctx, img, topics)
		return len(in.partitions) < partitions, nil
	})
	return in
}

// findObstacle returns why the local topic cannot take the restored records, or "".
func findObstacle(in *inspection, t *target) string {
	// After the deletion, the name would select the local topic's own backup.
	advice := fmt.Sprintf(": restore under another name with --as, use --skip-existing, or delete it and use --topic %s", t.version.Topic.ID)
	switch local := in.img.TopicByID(t.local.ID); {
	case local == nil:
		return "it has just been deleted: run the command again"
	case in.img.RestoreState(local.ID) == metadata.RestoreLoading:
		return "it is being restored from another checkpoint: use --cancel first"
	case in.img.MirroredTopic(local.ID) != nil:
		return "the topic exists, and belongs to a mirror" + advice
	case !in.all(local.ID, func(protocol.InspectRestoreResponsePartition) bool { return true }):
		return "the topic exists, and a leader of it does not respond" + advice
	case !in.all(local.ID, isUnused) && t.Name == registry.Topic:
		return "this cluster has schemas, whose IDs may differ from those in the restored records: restore into a cluster " +
			"without any (start it without apply.file) or, if they are the same, use --skip-existing"
	case !in.all(local.ID, isUnused):
		return "the topic exists, and has been written to" + advice
	case len(local.Partitions) > int(t.PartitionCount):
		return "the topic exists, and has more partitions" + advice
	}
	return ""
}

func (p *plan) listTargets(state string) []*target {
	return slices.DeleteFunc(slices.Clone(p.targets), func(t *target) bool { return t.State != state })
}

// checkAccepted adds a blocker for each topic that the cluster's limits or policies reject.
func (p *plan) checkAccepted(ctx context.Context) error {
	for chunk := range slices.Chunk(p.listTargets(stateNew), maxTransfers) {
		err := commitEach(ctx, p.archiver, chunk, func(img *metadata.Image, t *target) []metadata.Record {
			_, err := p.decideTopic(img, t)
			if err == nil {
				return nil
			}
			reason := "this cluster rejects the topic: " + protocol.Detail(err)
			if len(t.Retention) > 0 && strings.Contains(reason, "retention") {
				reason += " (a restore lifts the retention limits, unless it has --original-retention)"
			}
			p.blockers.Add(t.Name, reason)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSpace can be overridden, because the sizes are estimates.
func (p *plan) checkSpace(ctx context.Context) {
	var required int64
	for _, t := range p.listTargets(stateNew) {
		if !t.isTiered {
			required += t.Bytes * int64(t.replicas)
		}
	}
	available, err := mirror.MeasureSpace(ctx, p.img, p.archiver.Nodes)
	sizes := fmt.Sprintf("the replicas need about %s, and the brokers have %s", config.HumanBytes(required), config.HumanBytes(max(available, 0)))
	switch {
	case err != nil:
		p.note("%v", err)
	case required > available && !p.req.IgnoreSpace:
		p.Blockers = append(p.Blockers, "the restore does not fit: "+sizes+
			"; with --ignore-space, the disks may fill up, or delete other topics' records early")
	case required > available:
		p.note("the restore may fill the disks: %s", sizes)
	}
}

// decideTopic returns the records that begin a target's restore. It runs on the controller's goroutine.
func (p *plan) decideTopic(img *metadata.Image, t *target) ([]metadata.Record, error) {
	replicas := t.replicas
	if replicas == p.defaultReplicas() { // it then grows with the cluster
		replicas = -1
	}
	id, records, err := p.archiver.Controller.DecideTopicCopy(img, t.Name, int(t.PartitionCount), replicas, t.configs)
	return append(records, beginLoading(id, t.version, p.req)), err
}

// execute can be repeated after a failure.
func (p *plan) execute(ctx context.Context) error {
	if err := p.restoreSettings(ctx); err != nil { // ACLs come before the records that they protect
		return err
	}
	if err := commitEach(ctx, p.archiver, p.listTargets(stateResumed), p.decideResumed); err != nil {
		return err
	}

	// An existing topic is hidden first and inspected afterwards, so that no write can come in between.
	fresh := p.listTargets(stateNew)
	existing := slices.DeleteFunc(slices.Clone(fresh), func(t *target) bool { return t.local == nil })
	err := commitEach(ctx, p.archiver, existing, func(img *metadata.Image, t *target) []metadata.Record {
		if img.TopicByID(t.local.ID) == nil || img.IsBeingCopied(t.local.ID) {
			return nil
		}
		return []metadata.Record{reserveTopic(img, t.local.ID)}
	})
	if err != nil {
		return err
	}
	in := p.inspectLocal(ctx, existing)

	if at := slices.IndexFunc(fresh, func(t *target) bool { return t.Name == registry.Topic }); at > 0 { // the others wait for it
		fresh[0], fresh[at] = fresh[at], fresh[0]
	}
	return forEach(ctx, fresh, func(ctx context.Context, t *target) error {
		return p.archiver.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
			isFree := img.Topic(t.Name) == nil || t.local != nil && findObstacle(in, t) == "" && in.holdsIn(img, t.local.ID) && img.RestoreState(t.local.ID) == metadata.RestoreReserved
			if !isFree {
				return nil, fmt.Errorf("%w: run the command again", newChangedError(t.Name))
			}
			return p.decideTopic(img, t)
		})
	})
}

// decideResumed returns the record that applies the request's options to a restore in progress, unless that restore has just ended.
func (p *plan) decideResumed(img *metadata.Image, t *target) []metadata.Record {
	if img.RestoreState(t.local.ID) != metadata.RestoreLoading {
		return nil
	}
	return []metadata.Record{resumeLoading(*img.Restore(t.local.ID), p.req)}
}
