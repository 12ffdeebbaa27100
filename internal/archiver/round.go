package archiver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/timing"
)

// A round waits for uploads for one interval, but at least this long.
const minRoundTimeout = 25 * time.Second

// A round makes one checkpoint. It implements rules 2 and 5 of decision 0079.
type round struct {
	archiver *Archiver
	id       int64
	began    time.Time
	store    bucket.Store
	backup   protocol.BackupRecord // as last committed
	previous *archive.Checkpoint

	checkpoint *archive.Checkpoint
	problems   health.Findings

	mu          sync.Mutex // guards these and the checkpoint while leaders respond
	outcomes    map[partitionID]outcome
	objectCount int64
}

// An outcome is the last known state of a partition's upload.
type outcome struct {
	isComplete bool
	problem    string
}

// isLastClaim reports whether no other controller has claimed a checkpoint, or reset the backup, since a round has read the nonce.
func isLastClaim(img *metadata.Image, nonce int64) bool { return img.Backup().ClaimedNonce == nonce }

func (r *round) commit(ctx context.Context, next protocol.BackupRecord) error {
	nonce := r.backup.ClaimedNonce
	err := r.archiver.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		if !isLastClaim(img, nonce) {
			return nil, protocol.ErrNotController
		}
		return []metadata.Record{&next}, nil
	})
	if err == nil {
		r.backup = next
	}
	return err
}

// isForeign reports whether another cluster has written a checkpoint of a backup.
func isForeign(b *protocol.BackupRecord, n archive.Name) bool {
	return n.Number > b.ClaimedNumber || n.Number == b.ClaimedNumber && n.Nonce != b.ClaimedNonce
}

// markBucket writes checkpoint 0, by which the leaders recognize the bucket. Until then, the URL may change.
func (r *round) markBucket(ctx context.Context) error {
	store, err := r.archiver.openBucket("", true)
	if err != nil {
		return err
	}
	defer store.Close()
	// Some servers create a misspelled bucket when it is written to, or do not report the true cause.
	if _, err := archive.ListCheckpoints(ctx, store, r.backup.Id, 0); err != nil {
		return err
	}
	empty := archive.Checkpoint{Name: archive.Name{Backup: r.backup.Id, Time: time.UnixMilli(r.backup.OldestMs).UTC(), Nonce: r.backup.ClaimedNonce}}
	if err := empty.Write(ctx, store); err != nil {
		return err
	}
	r.archiver.Logger.Info("backup started", "url", r.archiver.URL, "backup", r.backup.Id)
	next := r.backup
	next.Number = 0
	return r.commit(ctx, next)
}

func (r *round) run(ctx context.Context) error {
	a := r.archiver
	now := time.UnixMilli(a.Now().UnixMilli()).UTC()
	elapsed := min(max(now.Sub(r.previous.Name.Time), 0), a.interval())
	r.problems = health.Findings{}
	r.checkpoint = &archive.Checkpoint{TopicDefaults: r.previous.TopicDefaults, Name: archive.Name{
		Backup: r.backup.Id, Number: r.backup.ClaimedNumber + 1, Time: now, ClockMs: r.previous.Name.ClockMs + elapsed.Milliseconds(), Nonce: a.newNonce(),
	}}

	offsets := r.readOffsets(ctx)
	if err := r.uploadTopics(ctx, func(name string) bool { return name != registry.Topic }); err != nil {
		return err
	}
	if err := r.uploadTopics(ctx, func(name string) bool { return name == registry.Topic }); err != nil {
		return err
	}
	img := a.Store.Image()
	if err := r.retireExcluded(ctx, img); err != nil {
		return err
	}
	r.addTopics(img, offsets)
	r.addSettings(img)

	claim := r.backup
	claim.ClaimedNumber = r.checkpoint.Name.Number
	claim.ClaimedNonce = r.checkpoint.Name.Nonce
	if err := r.commit(ctx, claim); err != nil {
		return err
	}
	if err := r.checkpoint.Write(ctx, r.store); err != nil {
		return err
	}

	summary := r.summarize()
	if summary.Problem != "" && claim.Problem == "" {
		a.Logger.Warn("checkpoint of the backup is incomplete", "checkpoint", summary.Number, "problem", summary.Problem)
	} else if summary.Problem == "" && claim.Problem != "" {
		a.Logger.Info("backup is complete again", "checkpoint", summary.Number)
	}
	return r.commit(ctx, summary)
}

// isIncluded reports whether a topic is backed up. A partial restore would hide the complete topic in earlier checkpoints.
func (a *Archiver) isIncluded(img *metadata.Image, t *metadata.Topic) bool {
	overrides := config.Map(img.Config(topicResource(t.Name)))
	isEnabled := config.BackupEnable.In(config.Inherited{Overrides: overrides, Broker: a.Config(img)})
	if t.Name == registry.Topic { // any other topic may need it, so it ignores the brokers' default
		isEnabled = config.BackupEnable.In(overrides)
	}
	return (isEnabled || img.HasTier(t.ID)) && !metadata.IsInternal(t.Name) && !img.IsRestoring(t.ID)
}

// uploadTopics has the leaders upload the selected topics, and commits their positions. It gives up on those that fail for longer
// than a failover, or are still uploading at the round's timeout.
func (r *round) uploadTopics(ctx context.Context, selects func(name string) bool) error {
	a := r.archiver
	img := a.Store.Image()
	var pending []partitionID
	for t := range img.Topics() {
		if selects(t.Name) && a.isIncluded(img, t) {
			pending = append(pending, listPartitions(t)...)
		}
	}

	for began := time.Now(); len(pending) > 0; {
		polledAt := time.Now()
		if err := r.pollLeaders(ctx, pending); err != nil {
			return err
		}
		img = a.Store.Image()
		pending = slices.DeleteFunc(pending, func(id partitionID) bool {
			return r.outcomes[id].isComplete || findPartition(img, id) == nil || img.IsRestoring(id.TopicId)
		})
		isUploading := slices.ContainsFunc(pending, func(id partitionID) bool { return r.outcomes[id].problem == "" })
		if len(pending) == 0 || time.Since(began) > failoverTime && (!isUploading || time.Since(r.began) > r.timeout()) {
			break
		}
		timing.Sleep(ctx, uploadWait/2-time.Since(polledAt))
	}
	return nil
}

func (r *round) timeout() time.Duration {
	if r.archiver.checkpointer.requests.Load() > 0 {
		return minRoundTimeout
	}
	return max(r.archiver.interval(), minRoundTimeout)
}

func (r *round) pollLeaders(ctx context.Context, pending []partitionID) error {
	img := r.archiver.Store.Image()
	byLeader := make(map[metadata.BrokerID][]partitionID)
	for _, id := range pending {
		r.outcomes[id] = outcome{problem: "it has no leader"}
		if p := findPartition(img, id); p != nil && p.Leader != metadata.NoLeader {
			byLeader[p.Leader] = append(byLeader[p.Leader], id)
		}
	}
	var g errgroup.Group
	for leader, ids := range byLeader {
		g.Go(func() error {
			return r.pollLeader(ctx, leader, &protocol.UploadPartitionsRequest{
				MetadataOffset: int64(img.Index()), Round: r.id, CheckpointKey: r.previous.Name.Key(), Partitions: ids,
			})
		})
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// A report is a leader's position in a partition.
type report struct {
	id partitionID
	protocol.UploadPartitionsResponsePartition
}

// pollLeader fails only if it cannot commit. Other errors become outcomes.
func (r *round) pollLeader(ctx context.Context, leader metadata.BrokerID, req *protocol.UploadPartitionsRequest) error {
	resp := r.callLeader(ctx, leader, req)
	reports := make([]*report, len(req.Partitions))
	for i, id := range req.Partitions {
		reports[i] = &report{id, protocol.UploadPartitionsResponsePartition{LeaderEpoch: -1, Problem: resp.Problem}}
		if i < len(resp.Partitions) {
			reports[i].UploadPartitionsResponsePartition = resp.Partitions[i]
		}
	}
	nonce := r.backup.ClaimedNonce
	err := commitEach(ctx, r.archiver, reports, func(img *metadata.Image, p *report) []metadata.Record {
		if !isLastClaim(img, nonce) { // the round fails when it claims its checkpoint
			return nil
		}
		return decidePosition(img, p)
	})
	if err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range reports {
		if p.Problem != "" {
			p.Problem = fmt.Sprintf("broker %d: %s", leader, p.Problem)
		}
		r.outcomes[p.id] = outcome{p.IsComplete, p.Problem}
	}
	r.objectCount += resp.ObjectCount
	if len(resp.TopicDefaults) > 0 {
		r.checkpoint.TopicDefaults = make(map[string]string)
	}
	for _, d := range resp.TopicDefaults {
		r.checkpoint.TopicDefaults[d.Name] = d.Value
	}
	return nil
}

func (r *round) callLeader(ctx context.Context, leader metadata.BrokerID, req *protocol.UploadPartitionsRequest) *protocol.UploadPartitionsResponse {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout+3*uploadWait)
	defer cancel()
	resp, err := r.archiver.Nodes.Call(ctx, leader, req)
	if err != nil {
		return &protocol.UploadPartitionsResponse{Problem: "it does not respond"}
	}
	return resp.Message.(*protocol.UploadPartitionsResponse)
}

// decidePosition returns the record for a report that is new. It marks one that it rejects as incomplete.
func decidePosition(img *metadata.Image, p *report) []metadata.Record {
	next := img.Archive(p.id.TopicId, p.id.Partition)
	switch {
	case !isInEpoch(img, p.id, record.LeaderEpoch(p.LeaderEpoch)):
		p.IsComplete = false
		return nil
	case next.IsTiered: // its leader has committed it
		return nil
	case next.IsBroken && p.Chain.Number <= next.Chain.Number:
		if p.IsComplete {
			p.Problem = "the bucket lacks an object, so the next checkpoint uploads the partition again"
		}
		p.IsComplete = false
		return nil
	case !archive.Chain(p.Chain).Supersedes(archive.Chain(next.Chain)):
		return nil
	}
	next.Chain = protocol.ArchiveRecordChain(p.Chain)
	next.IsBroken = false
	next.FirstCheckpoint = cmp.Or(next.FirstCheckpoint, img.Backup().ClaimedNumber+1)
	return []metadata.Record{&next}
}

// retireExcluded breaks the chains of the topics that the checkpoint omits, whose objects are going to be deleted. That includes
// the chains that only a leader knows.
func (r *round) retireExcluded(ctx context.Context, snapshot *metadata.Image) error {
	var excluded []partitionID
	for t := range snapshot.Topics() {
		if !metadata.IsInternal(t.Name) && !r.archiver.isIncluded(snapshot, t) {
			r.checkpoint.Excluded = append(r.checkpoint.Excluded, t.Name)
			excluded = append(excluded, listPartitions(t)...)
		}
	}
	nonce := r.backup.ClaimedNonce
	requested := r.outcomes
	previous := r.previous.TopicsByID()
	return commitEach(ctx, r.archiver, excluded, func(img *metadata.Image, id partitionID) []metadata.Record {
		current := img.Archive(id.TopicId, id.Partition)
		_, wasRequested := requested[id]
		if findPartition(img, id) == nil || !isLastClaim(img, nonce) || current.IsTiered ||
			isRetired(current) && !wasRequested && previous[id.TopicId] == nil {
			return nil
		}
		chain := protocol.ArchiveRecordChain{Number: max(current.Chain.Number, int64(snapshot.Index()))}
		return []metadata.Record{&protocol.ArchiveRecord{TopicId: id.TopicId, Partition: id.Partition, Chain: chain, IsBroken: true}}
	})
}

func isRetired(r protocol.ArchiveRecord) bool { return r.IsBroken && r.FirstCheckpoint == 0 }
