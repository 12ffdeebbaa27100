package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

type restoredTopic = protocol.UpdateFeaturesResponseRestoredTopic

// These are the states that responses show an operator for a topic. Unlike metadata.RestoreState, they are never stored.
const (
	// The response to a request says what the request does with the topic.
	stateNew      = "new"      // The request begins a restore.
	stateResumed  = "resumed"  // An earlier request has begun the same restore, which continues.
	stateSkipped  = "skipped"  // The name is taken, and the request has --skip-existing.
	stateCanceled = "canceled" // The request has --cancel, and deletes the partial topic.

	stateDeleted = "deleted" // A listing has the topic, which no longer exists in the cluster.

	// The status says how far the restore has come.
	stateRestoring = "restoring" // The topic is loading.
	stateFailed    = "failed"    // The topic is loading, but every unfinished partition waits at a missing or corrupt object.
	stateRestored  = "restored"  // The restore is done. A repeated request also returns this state.
)

// maxListed bounds the names in one note or log line. It is high, because the operator has to act on each name.
const maxListed = 50

// A plan is what the controller decides for one request to restore. The whole request is checked first, without changing anything.
// The plan is executed only if it has no blockers and is not a dry run.
type plan struct {
	archiver *Archiver
	req      *request
	// img is the metadata at the start of the planning. execute checks its assumptions again in the latest image.
	img *metadata.Image
	// defaults has this cluster's defaults of topic configs.
	defaults config.Map
	// backupID names the chosen backup.
	backupID string
	// checkpoint is the chosen checkpoint. A topic that was deleted before it comes from an earlier one; see target.version.
	checkpoint *archive.Checkpoint
	// checkpoints has all checkpoints of the chosen backup, oldest first.
	checkpoints []archive.Name
	targets     []*target
	// settings has the records of the ACLs, quotas and group configs to create.
	settings []metadata.Record

	// response is what the operator receives. Blockers and notes about the whole request go directly into it.
	response result
	// A blocker prevents the restore, and a note only informs the operator. These two collect the ones about single topics, groups
	// and ACLs, so that subjects with the same text share one line of the response.
	blockers, notes health.Findings
}

// A target is one topic of a plan.
type target struct {
	// restoredTopic is the target's entry in the response. Its Name is the name in this cluster.
	restoredTopic
	// version is the topic in the backup.
	version archive.TopicVersion
	// local is the topic that already has the name in this cluster, or nil.
	local *metadata.Topic
	// mayReplace means that the request has --replace, and that local can be replaced.
	mayReplace bool

	// The restored topic gets these overrides and this replication factor. isTiered follows from the overrides.
	configs  config.Map
	replicas int
	isTiered bool
}

// restore plans a request and, unless it is a dry run, begins the restore. It does not wait for the records. If the
// execution fails halfway, restore returns the plan's result together with the error, and the request can be repeated.
func (a *Archiver) restore(ctx context.Context, req *request, isDryRun bool) (*result, error) {
	if req.NewName != "" && len(req.Topics) != 1 {
		return nil, errors.New("a restore under a new name (--as) requires exactly one topic")
	}
	if req.Replace && len(req.Topics) == 0 {
		return nil, errors.New("a restore can replace only the topics that you name: use --replace with --topic")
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
	p := &plan{archiver: a, req: req, img: img, defaults: topiccopy.ListDefaults(a.Config(img)), blockers: health.Findings{}, notes: health.Findings{}}
	if err := p.selectTopics(ctx, store); err != nil {
		return nil, fmt.Errorf("node %d: %w", a.Store.Self(), err)
	}
	p.checkExisting(ctx)
	if err := p.checkAccepted(ctx); err != nil {
		return nil, err
	}
	p.checkSpace(ctx)
	p.planSettings()
	p.planApplications(ctx)
	p.suggestExactCheckpoint()
	if p.restoresAll() && len(p.targets) == 0 && len(p.settings) == 0 {
		p.blockers.Add("backup "+p.backupID, "the checkpoint has no topics: see "+p.formatCommand("list"))
	}

	p.response.BackupId = p.backupID
	for _, t := range p.targets {
		p.response.Topics = append(p.response.Topics, t.restoredTopic)
	}
	p.response.Blockers = append(p.response.Blockers, p.blockers.Lines()...)
	p.response.Notes = append(p.notes.Lines(), p.response.Notes...)
	if isDryRun || len(p.response.Blockers) > 0 {
		return &p.response, nil
	}
	return &p.response, p.execute(ctx)
}

// note adds a note about the whole request.
func (p *plan) note(format string, args ...any) {
	p.response.Notes = append(p.response.Notes, fmt.Sprintf(format, args...))
}

// formatCommand returns a jocko backup command for a message. The command reads the same bucket as the request.
func (p *plan) formatCommand(subcommand string, flags ...string) string {
	words := []string{"jocko", "backup", subcommand}
	if p.req.Url != "" { // The URL is quoted for the shell, because its query may contain ? and &.
		words = append(words, "'"+strings.ReplaceAll(p.req.Url, "'", `'\''`)+"'")
	}
	return "`" + strings.Join(append(words, flags...), " ") + "`"
}

// formatCancelCommand returns the command that ends the restore of one topic.
func formatCancelCommand(topic string) string {
	return "`jocko backup restore --cancel --topic " + topic + "`"
}

// formatExportCommand returns the command that prints the settings of the checkpoint that the request restores.
func (p *plan) formatExportCommand() string {
	return p.formatCommand("export", "--backup", p.backupID, "--at", fmt.Sprint(p.checkpoint.Name.Number))
}

// add adds a target for a topic of the backup, and notes what the backup lacks of that topic.
func (p *plan) add(v archive.TopicVersion) {
	name := cmp.Or(p.req.NewName, v.Topic.Name)
	t := &target{version: v, local: p.img.Topic(name), restoredTopic: describeVersion(v, name, stateNew)}
	t.mayReplace = p.req.Replace && t.local != nil && p.findReplacementObstacle(t) == ""
	replacesSchemas := name == registry.Topic && v.Topic.Name != registry.Topic
	if metadata.IsInternal(name) || replacesSchemas {
		p.blockers.Add(name, "that name is reserved for an internal topic: choose another name with --as")
	}
	p.chooseConfigs(t)
	p.chooseTiering(t)
	p.chooseReplicas(t)
	p.targets = append(p.targets, t)

	if atMs := v.Checkpoint.Name.Time.UnixMilli(); atMs > p.response.TimeMs { // The response names the newest checkpoint of any target.
		p.response.Checkpoint = t.Checkpoint
		p.response.TimeMs = atMs
	}
	switch t.CompleteMs {
	case v.Checkpoint.CutMs: // The topic is complete.
	case 0:
		t.Inexact = "the topic's first upload had not finished, so the topic may lack records of any age"
	default:
		t.Inexact = "a partition was unavailable or its upload was behind, so the topic may lack records from " + formatTime(t.CompleteMs) + " on"
	}

	// An operator who names a deleted topic without --at expects all of its records.
	hasLeftBackup := v.Checkpoint != p.checkpoint || p.isOwnBackup() && !p.hasTopic(v.Topic.ID)
	if hasLeftBackup && !p.restoresAll() && !p.hasPointInTime() {
		t.Inexact = cmp.Or(t.Inexact, describeMissingFinal(v))
	}
}

// suggestExactCheckpoint notes the last exact checkpoint, if the request restores an inexact topic from the chosen one.
func (p *plan) suggestExactCheckpoint() {
	isAffected := func(t *target) bool {
		return t.State == stateNew && t.Inexact != "" && t.version.Checkpoint == p.checkpoint
	}
	if !slices.ContainsFunc(p.targets, isAffected) {
		return
	}
	for _, n := range slices.Backward(p.checkpoints) {
		if n.Number < p.checkpoint.Name.Number && !n.IsInexact {
			p.note("the last exact checkpoint is from %s; --at %d selects it", n.FormatTime(), n.Number)
			return
		}
	}
}

// chooseConfigs gives the topic the configs that it had, including the old cluster's defaults where this cluster has other
// ones. It lifts the retention limits unless the request has --original-retention, because old records would otherwise
// expire before the operator has seen them.
func (p *plan) chooseConfigs(t *target) {
	saved := t.version
	t.configs = make(config.Map)
	for name, value := range saved.Checkpoint.TopicDefaults {
		if value != p.defaults[name] {
			t.configs[name] = value
		}
	}
	maps.Copy(t.configs, saved.Topic.Configs)
	delete(t.configs, config.LeaderReplicationThrottledReplicas.Name) // Both throttles name the old cluster's brokers.
	delete(t.configs, config.FollowerReplicationThrottledReplicas.Name)
	maps.Copy(t.configs, p.listLocalConfigs(t))

	cleanupPolicy := cmp.Or(t.configs[config.CleanupPolicy.Name], p.defaults[config.CleanupPolicy.Name])
	if p.req.OriginalRetention || !strings.Contains(cleanupPolicy, "delete") {
		return
	}
	for _, name := range []string{config.RetentionMs.Name, config.RetentionBytes.Name, config.RetentionTopicBytes.Name, config.RetentionPercent.Name} {
		limit := cmp.Or(t.configs[name], p.defaults[name], "-1")
		if isUnlimited := strings.HasPrefix(limit, "-"); !isUnlimited {
			t.Retention = append(t.Retention, name+"="+limit)
			t.configs[name] = "-1"
		}
	}
}

// chooseTiering adapts the configs of a tiered topic, so that the topic can evict while it is restored, and need not fit on
// the disks.
func (p *plan) chooseTiering(t *target) {
	if config.RemoteStorageEnable.In(t.configs) && p.archiver.URL == "" {
		delete(t.configs, config.RemoteStorageEnable.Name)
		p.notes.Add(t.Name, "the topic was tiered, but this cluster has no "+config.RemoteStorageURL.Name+
			", so all of the topic's records are restored to the brokers' disks")
	}
	configs := config.Inherited{Overrides: t.configs, Broker: p.archiver.Config(p.img)}
	t.isTiered = config.WantsTier(configs)
	if !t.isTiered {
		return
	}
	p.notes.Add(t.Name, "the topic is tiered, so its restored records are uploaded to this cluster's bucket, and need not all fit on the disks")
	if config.RemoteLogCopyDisable.In(configs) {
		delete(t.configs, config.RemoteLogCopyDisable.Name)
		p.notes.Add(t.Name, config.RemoteLogCopyDisable.Name+" is not restored")
	}
	config.ResetIneffectiveLocalRetention(configs)
}

// listLocalConfigs returns the overrides that an operator has given the existing topic, which take precedence over the
// backup's. The overrides of a topic that was restored before do not count, because that restore chose them.
func (p *plan) listLocalConfigs(t *target) config.Map {
	if t.local == nil || t.mayReplace || p.img.LastBegunRestore(t.local.ID) != nil {
		return nil
	}
	return p.img.Config(topicResource(t.Name))
}

// chooseReplicas keeps the topic's replication factor, as far as this cluster has enough brokers. A topic from another
// cluster gets at least this cluster's default, because its factor may have been low only for lack of brokers. An existing
// topic keeps its replicas.
func (p *plan) chooseReplicas(t *target) {
	original := t.version.Topic.ReplicationFactor
	t.replicas = original
	if !p.isOwnBackup() {
		t.replicas = max(original, p.defaultReplicas())
	}
	t.replicas = min(t.replicas, p.img.RemainingBrokerCount())
	if t.local != nil && !t.mayReplace {
		t.replicas = t.local.Partitions[0].EstablishedReplicas()
	}
	if t.replicas < original {
		p.notes.Add(t.Name, fmt.Sprintf("the topic is restored with replication factor %d instead of its original %d", t.replicas, original))
	}
}

func (p *plan) defaultReplicas() int {
	return config.ReplicationFactor(p.archiver.Config(p.img), p.img.RemainingBrokerCount())
}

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
		if t.local != nil && !p.resume(t) {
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
	earlier := p.img.LastBegunRestore(t.local.ID)
	if earlier == nil || earlier.BackupId != p.backupID || earlier.SourceTopicId != t.version.Topic.ID.UUID {
		return false
	}
	isLoading := p.img.RestoreState(t.local.ID) == metadata.RestoreLoading

	if !isLoading && t.mayReplace && p.hasPointInTime() { // The topic may have had another bad write since.
		return false
	}

	// The backup may have gained checkpoints since the earlier request. The earlier choice stands, unless the operator has now
	// chosen a checkpoint with --at, or names a topic whose restore is done and so expects a newer copy.
	if earlier.Checkpoint != t.Checkpoint || earlier.FinalKey != findFinalKey(t.version.Checkpoint.Name) {
		expectsNewerCopy := !isLoading && !p.restoresAll()
		if p.hasPointInTime() || expectsNewerCopy {
			return false
		}
		p.notes.Add(t.Name, fmt.Sprintf("an earlier `jocko backup restore` of this topic chose checkpoint %d, "+
			"so the topic lacks the records after that checkpoint", earlier.Checkpoint))
		t.Checkpoint = earlier.Checkpoint
	}

	if isLoading {
		t.State = stateResumed
	} else {
		t.State = stateRestored
		p.notes.Add(t.Name, "an earlier command has already restored the topic, so nothing changes; to restore another copy, add --as NAME")
	}
	return true
}

// inspectLocal inspects the targets' existing topics. It waits up to failoverTime for their leaders, because a client may
// have just created the topics.
func (p *plan) inspectLocal(ctx context.Context, targets []*target) (in *inspection) {
	waiting, cancel := context.WithTimeout(ctx, failoverTime)
	defer cancel()
	_ = rpc.Retry(waiting, func() (retry bool, _ error) { // After a timeout, the result shows which leaders are missing.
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

// listTargets returns a new slice with the targets that are in a state, such as stateNew.
func (p *plan) listTargets(state string) []*target {
	return slices.DeleteFunc(slices.Clone(p.targets), func(t *target) bool { return t.State != state })
}

// checkAccepted adds a blocker for each topic that the cluster's limits or policies reject. It commits nothing, but must run
// on the controller's goroutine. Small chunks keep that goroutine available for elections.
func (p *plan) checkAccepted(ctx context.Context) error {
	for chunk := range slices.Chunk(p.listTargets(stateNew), maxTransfers) {
		err := commitEach(ctx, p.archiver, chunk, func(img *metadata.Image, t *target) []metadata.Record {
			_, err := p.decideTopic(img, t)
			if err == nil {
				return nil
			}
			reason := "this cluster rejects the topic: " + protocol.Detail(err)
			if len(t.Retention) > 0 && strings.Contains(reason, "retention") {
				reason += " (a restore makes the retention unlimited, unless you add --original-retention)"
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

// checkSpace adds a blocker if the topics that are not tiered would not fit on the disks. The sizes are estimates, so
// --ignore-space turns the blocker into a note.
func (p *plan) checkSpace(ctx context.Context) {
	var required int64
	for _, t := range p.listTargets(stateNew) {
		if !t.isTiered {
			required += t.Bytes * int64(t.replicas)
		}
	}
	available, err := topiccopy.MeasureSpace(ctx, p.img, p.archiver.Nodes)
	sizes := fmt.Sprintf("the replicas need about %s, and the brokers can accept %s", config.HumanBytes(required), config.HumanBytes(max(available, 0)))
	switch {
	case err != nil:
		p.note("%v", err)
	case required > available && !p.req.IgnoreSpace:
		p.response.Blockers = append(p.response.Blockers, "the restore does not fit: "+sizes+
			"; --ignore-space restores anyway, but the disks may then fill up, or the brokers may delete other topics' records early")
	case required > available:
		p.note("the restore may fill the disks: %s", sizes)
	}
}

// decideTopic returns the records that begin a target's restore. It runs on the controller's goroutine.
func (p *plan) decideTopic(img *metadata.Image, t *target) ([]metadata.Record, error) {
	replicas := t.replicas
	if replicas == p.defaultReplicas() {
		replicas = -1 // As in CreateTopics, -1 selects the default, which grows when the cluster gets more brokers.
	}
	var removal []metadata.Record
	if img.TopicByID(t.ReplacedId) != nil {
		removal = []metadata.Record{&protocol.RemoveTopicRecord{TopicId: t.ReplacedId}}
		var err error
		if img, _, err = img.Apply(removal); err != nil {
			return nil, err
		}
	}
	id, records, err := p.archiver.Controller.DecideTopicCopy(img, t.Name, int(t.PartitionCount), replicas, t.configs)
	return slices.Concat(removal, records, []metadata.Record{beginLoading(id, t.version, p.req)}), err
}

// execute commits the plan's settings, and moves its new targets to metadata.RestoreLoading. The leaders do the rest. After
// a failure, a repeated request resumes the targets that have begun, and the releaser cancels the remaining reservations.
func (p *plan) execute(ctx context.Context) error {
	if err := p.restoreSettings(ctx); err != nil { // The ACLs must exist before the records that they protect.
		return err
	}
	if err := commitEach(ctx, p.archiver, p.listTargets(stateResumed), p.decideResumed); err != nil {
		return err
	}

	// An existing topic is hidden first and inspected afterwards, so that no write can come in between.
	fresh := p.listTargets(stateNew)
	existing := slices.DeleteFunc(slices.Clone(fresh), func(t *target) bool { return t.local == nil || t.isReplacing() })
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
	final, err := p.saveReplaced(ctx, fresh)
	if err != nil {
		return err
	}

	// The schemas are submitted first, because the releaser holds the other topics back only while the schemas are loading.
	schemasIndex := slices.IndexFunc(fresh, func(t *target) bool { return t.Name == registry.Topic })
	if schemasIndex > 0 {
		fresh[0], fresh[schemasIndex] = fresh[schemasIndex], fresh[0]
	}
	return forEach(ctx, fresh, func(ctx context.Context, t *target) error {
		return p.archiver.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
			if obstacle := findLateObstacle(img, in, final, t); obstacle != "" {
				return nil, fmt.Errorf("topic %s has changed since the restore was planned, and is not restored: %s", t.Name, obstacle)
			}
			return p.decideTopic(img, t)
		})
	})
}

// findLateObstacle returns why a target cannot begin loading in the latest image, or "" if it can. Its name must be free, or belong to
// a reserved topic that the inspection has found to be unused, or to a replaced topic whose records the final round has saved.
func findLateObstacle(img *metadata.Image, in *inspection, final *round, t *target) string {
	switch {
	case img.Topic(t.Name) == nil:
		return ""
	case t.local == nil, img.TopicByID(t.local.ID) == nil:
		return "a client has just created the topic: run the command again"
	case t.isReplacing() && final.hasAllRecords(img, img.Topic(t.Name)):
		return ""
	case t.isReplacing():
		return "the existing topic may have received records since it was backed up: run the command again"
	case findObstacle(in, t) != "":
		return findObstacle(in, t)
	case img.RestoreState(t.local.ID) != metadata.RestoreReserved:
		return "the active controller changed while it was preparing the existing topic for the restore: run the command again"
	case !in.holdsIn(img, t.local.ID):
		return "a partition of the existing topic has a new leader: run the command again"
	}
	return ""
}

// decideResumed returns the record that applies the request's options to a restore in progress, unless that restore has just ended.
func (p *plan) decideResumed(img *metadata.Image, t *target) []metadata.Record {
	if img.RestoreState(t.local.ID) != metadata.RestoreLoading {
		return nil
	}
	return []metadata.Record{resumeLoading(*img.LastBegunRestore(t.local.ID), p.req)}
}
