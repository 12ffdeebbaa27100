package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/upload"
)

// roundPollPeriod is the shortest time between two requests of a round to the same leader or group coordinator.
const roundPollPeriod = upload.ResponseWait / 2

type partitionID = remotemeta.PartitionID

// A round is one attempt of the active controller to write a checkpoint. It takes a cut, has the leaders upload their partitions up to
// that cut, commits the positions that they report, and writes those positions to the bucket (decision 0082, and rule 2 of decision
// 0079). A partition that fails to upload does not fail the round: the checkpoint then has the partition's earlier position, and marks
// the topic as inexact.
type round struct {
	opts *Options
	// collector knows what the bucket no longer needs.
	collector *collector
	// holding and waitingOperators are the Checkpointer's fields of the same names.
	holding          *semaphore.Weighted
	waitingOperators *atomic.Int32

	// id is random. It lets a leader distinguish the pins of two rounds.
	id    int64
	began time.Time
	// deletions has the topics of a final round, and is nil in an ordinary one.
	deletions map[metadata.TopicID]*deletion
	store     bucket.Store
	// backup is the BackupRecord as this round last read or committed it.
	backup protocol.BackupRecord
	// previous is the newest checkpoint in the bucket. It supplies whatever this round cannot obtain.
	previous *archive.Checkpoint

	cut *cut
	// checkpoint is the checkpoint that the round is building.
	checkpoint *archive.Checkpoint
	// lateProblems says which partitions lack records in the checkpoint, and flaws says why other topics are inexact.
	lateProblems, flaws health.Findings
	// isSaved has the partitions that the checkpoint has up to the cut.
	isSaved map[partitionID]bool
	// untrimmedNumber is the checkpoint that the round has written for the trimmed records of trimmedTopics, or 0.
	untrimmedNumber int64
	trimmedTopics   []string

	// mu guards the following fields and checkpoint.TopicDefaults during pollLeaders, which has a goroutine for each leader.
	mu sync.Mutex
	// outcomes has an entry for each partition that the round has requested.
	outcomes map[partitionID]outcome
	// pending has the partitions for which the round is still polling. Only the round's own goroutine replaces it.
	pending []partitionID
	// objectCount is the number of objects that the leaders have written since the previous round.
	objectCount int64
}

func (c *Checkpointer) newRound() *round {
	return &round{
		opts: c.opts, collector: c.collector, holding: c.holding, waitingOperators: &c.waitingOperators,
		id: c.opts.NewNonce(), began: time.Now(), outcomes: make(map[partitionID]outcome),
		lateProblems: health.Findings{}, flaws: health.Findings{}, isSaved: make(map[partitionID]bool),
	}
}

// An outcome is the last known state of a partition's upload in a round.
type outcome struct {
	// position is the last position that the round has seen committed, or the zero value.
	position archive.Chain
	// isComplete means that position has reached the cut.
	isComplete bool
	// hasDiverged means that an unclean election has replaced records of the cut, so no position will reach it.
	hasDiverged bool
	// compactedTo is the highest CompactedTo that a leader has reported.
	compactedTo int64
	// problem says why the last attempt failed. It is empty while the upload makes progress.
	problem string
}

// isLastClaim reports whether the BackupRecord still has the ClaimedNonce that a round has read. Otherwise another
// controller has claimed a checkpoint meanwhile, or the backup was reset, and the round must commit nothing more.
func isLastClaim(img *metadata.Image, nonce int64) bool { return img.Backup().ClaimedNonce == nonce }

// commit replaces the BackupRecord. It returns NOT_CONTROLLER if the round is outdated; see isLastClaim.
func (r *round) commit(ctx context.Context, next protocol.BackupRecord) error {
	nonce := r.backup.ClaimedNonce
	err := r.opts.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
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

// open reads the BackupRecord, which must exist, and opens the bucket. It fails if this cluster must not write to the backup.
func (r *round) open() (err error) {
	img := r.opts.Store.Image()
	r.backup = *img.Backup()
	if r.backup.Generation != img.Generation().ID {
		return access.ErrOtherGeneration
	}
	r.store, err = r.opts.Buckets.Own()
	return err
}

// markBucket writes the backup's archive.MarkerCheckpoint. Until that has succeeded, the operator can correct the URL
// without a reset. A repeated attempt writes the same key.
func (r *round) markBucket(ctx context.Context) error {
	store, err := r.opts.Buckets.CreateOwn()
	if err != nil {
		return err
	}
	defer store.Close()
	// A listing comes first. If the name of the bucket is misspelled, some servers create the bucket at a write, and others
	// reject the write with a misleading error.
	if _, err := archive.ListCheckpoints(ctx, store, r.backup.Id, archive.MarkerCheckpoint); err != nil {
		return err
	}
	if !bucket.IsDir(r.opts.Buckets.URL()) { // Jocko itself sorts the listing of a directory.
		if err := bucket.CheckListing(ctx, r.store, archive.CheckpointsDir(r.backup.Id)); err != nil {
			return err
		}
	}
	empty := archive.Checkpoint{Name: archive.Name{
		Backup: r.backup.Id, Number: archive.MarkerCheckpoint, Time: time.UnixMilli(r.backup.OldestMs).UTC(), Nonce: r.backup.ClaimedNonce,
	}}
	if err := empty.Write(ctx, store); err != nil {
		return err
	}
	r.opts.Logger.Info("backup started", "url", r.opts.Buckets.URL(), "backup", r.backup.Id)
	next := r.backup
	next.WrittenNumber = archive.MarkerCheckpoint
	return r.commit(ctx, next)
}

// run builds and writes the checkpoint. docs/internals/backup-and-tiering.md has a worked example.
func (r *round) run(ctx context.Context) error {
	if err := r.cutAndUpload(ctx, remotemeta.FailoverTime); err != nil {
		return err
	}
	if err := r.excludeOmitted(ctx, r.cut.img); err != nil {
		return err
	}
	r.addTopics()
	r.addOmitted()
	r.addPredecessors()
	r.addSettings(r.cut.img)
	if err := r.saveTrims(ctx); err != nil {
		return err
	}
	r.checkpoint.Name = r.chooseName()
	if err := r.claimAndWrite(ctx, r.checkpoint); err != nil {
		return err
	}

	summary := r.summarize()
	if len(r.listProblems()) > 0 && r.backup.Problem == "" {
		r.opts.Logger.Warn("checkpoint of the backup is incomplete", "checkpoint", summary.WrittenNumber, "problem", summary.Problem)
	} else if summary.Problem == "" && r.backup.Problem != "" {
		r.opts.Logger.Info("backup is complete again", "checkpoint", summary.WrittenNumber)
	}
	return r.commit(ctx, summary)
}

// claimAndWrite writes an ordinary checkpoint. A write can succeed long after its timeout. The name is therefore committed first, or a later
// round could mistake this checkpoint for that of another cluster.
func (r *round) claimAndWrite(ctx context.Context, c *archive.Checkpoint) error {
	claim := r.backup
	claim.ClaimedNumber, claim.ClaimedNonce = c.Name.Number, c.Name.Nonce
	if err := r.commit(ctx, claim); err != nil {
		return err
	}
	if err := c.Write(ctx, r.store); err != nil {
		return fmt.Errorf("cannot write the checkpoint, and will retry: %w", err)
	}
	return nil
}

// cutAndUpload takes the round's cut, for which it waits up to patience, and has the leaders upload up to that cut.
func (r *round) cutAndUpload(ctx context.Context, patience time.Duration) (err error) {
	if r.cut, err = r.takeCut(ctx, patience); err != nil {
		return err
	}
	r.checkpoint = &archive.Checkpoint{
		ClusterID: r.cut.img.ClusterID(), MetadataIndex: int64(r.cut.img.Index()), CutMs: r.cut.began.UnixMilli(), TopicDefaults: r.previous.TopicDefaults,
	}
	return r.uploadTopics(ctx)
}

// listProblems returns what the checkpoint lacks because of faults.
func (r *round) listProblems() []string {
	return slices.Concat(r.lateProblems.Lines(), r.flaws.Lines())
}

// chooseName returns the name of the round's checkpoint, which must have its topics.
func (r *round) chooseName() archive.Name {
	now := r.cut.time()
	elapsed := min(max(now.Sub(r.previous.Name.Time), 0), r.opts.interval()) // See archive.Name.ClockMs.
	return archive.Name{
		Backup: r.backup.Id, Number: r.backup.ClaimedNumber + 1, Time: now,
		ClockMs: r.previous.Name.ClockMs + elapsed.Milliseconds(), Nonce: r.opts.NewNonce(),
		IsInexact: slices.ContainsFunc(r.checkpoint.Topics, func(t *archive.Topic) bool { return t.Inexact != "" }),
	}
}

// selects reports whether the round backs a topic up.
func (r *round) selects(img *metadata.Image, t *metadata.Topic) bool {
	if r.isFinal() {
		return r.deletions[t.ID] != nil
	}
	return r.opts.isIncluded(img, t)
}

func (r *round) isFinal() bool { return r.deletions != nil }

// listTopics returns the topics that the round backs up, in name order.
func (r *round) listTopics(img *metadata.Image) (topics []*metadata.Topic) {
	for t := range img.Topics() {
		if r.selects(img, t) {
			topics = append(topics, t)
		}
	}
	return topics
}

// uploadTopics has the leaders upload the partitions that the cut has read, and commits their positions. It returns when all partitions
// are complete or shouldGiveUp holds, and r.outcomes then has the results. It fails only if a commit fails or ctx ends.
func (r *round) uploadTopics(ctx context.Context) error {
	var pending []partitionID
	for _, t := range r.listTopics(r.cut.img) {
		pending = append(pending, remotemeta.ListPartitions(t)...)
	}
	pending = slices.DeleteFunc(pending, func(id partitionID) bool {
		_, isRead := r.cut.readings[id]
		return !isRead
	})
	defer r.setPending(nil)

	for began := time.Now(); len(pending) > 0; {
		r.setPending(pending)
		polledAt := time.Now()
		if err := r.pollLeaders(ctx, pending); err != nil {
			return err
		}
		img := r.opts.Store.Image()
		pending = slices.DeleteFunc(pending, func(id partitionID) bool {
			hasLeftBackup := remotemeta.FindPartition(img, id) == nil || img.IsRestoring(id.TopicId)
			return r.outcomes[id].isComplete || r.outcomes[id].hasDiverged || hasLeftBackup
		})
		if len(pending) == 0 || r.shouldGiveUp(pending, time.Since(began)) {
			break
		}
		timing.Sleep(ctx, roundPollPeriod-time.Since(polledAt))
	}
	return nil
}

func (r *round) setPending(pending []partitionID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = slices.Clone(pending)
}

// isWaitingFor reports whether the round is still polling a partition of a topic that matches. Any goroutine may call it.
func (r *round) isWaitingFor(matches func(metadata.TopicID) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.pending, func(id partitionID) bool { return matches(id.TopicId) })
}

// shouldGiveUp reports whether the round should write its checkpoint without the pending partitions, after it has polled them for the
// given time. One bad partition must not stop the backup of all others.
func (r *round) shouldGiveUp(pending []partitionID, polledFor time.Duration) bool {
	if r.isFinal() {
		return polledFor > finalPollTime
	}
	if polledFor <= remotemeta.FailoverTime { // A leader election may still end the problems.
		return false
	}
	isAnyUploading := slices.ContainsFunc(pending, func(id partitionID) bool { return r.outcomes[id].problem == "" })
	return !isAnyUploading || polledFor > r.timeout()
}

// timeout returns how long the round waits for uploads that make progress. Longer uploads continue, and a later round commits them.
func (r *round) timeout() time.Duration {
	if r.waitingOperators.Load() > 0 {
		return upload.MinRoundTimeout
	}
	return max(r.opts.interval(), upload.MinRoundTimeout)
}

// pollLeaders sends one request to each leader of the pending partitions, concurrently.
func (r *round) pollLeaders(ctx context.Context, pending []partitionID) error {
	img := r.opts.Store.Image()
	byLeader := make(map[metadata.BrokerID][]partitionID)
	for _, id := range pending {
		o := r.outcomes[id]
		o.problem = failure.NoLeader
		r.outcomes[id] = o
		if p := remotemeta.FindPartition(img, id); p != nil && p.Leader != metadata.NoLeader {
			byLeader[p.Leader] = append(byLeader[p.Leader], id)
		}
	}
	var g errgroup.Group
	for leader, ids := range byLeader {
		req := &protocol.UploadPartitionsRequest{
			MetadataOffset: int64(r.cut.img.Index()), Round: r.id, CheckpointKey: r.previous.Name.Key(), Partitions: ids,
		}
		for _, id := range ids {
			at := r.cut.readings[id]
			req.Positions = append(req.Positions, protocol.UploadPartitionsRequestPosition{Start: at.Start, End: at.End, LastEpoch: at.LastEpoch, Stable: at.Stable})
		}
		g.Go(func() error { return r.pollLeader(ctx, leader, req) })
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// A report is what a leader has returned for one partition.
type report struct {
	id partitionID
	protocol.UploadPartitionsResponsePartition
	// rejection says why decidePosition has rejected the position, and is nil otherwise.
	rejection error
	// isTierCommitted means that the position is part of the partition's committed chain. If the partition has just become tiered, its
	// leader may have reported a position in another chain.
	isTierCommitted bool
}

// update returns the state of the upload after the report, once the controller has decided about the position.
func (p *report) update(o outcome, leader metadata.BrokerID) outcome {
	o.isComplete, o.hasDiverged, o.problem = p.IsComplete, p.HasDiverged, p.Problem
	o.compactedTo = max(o.compactedTo, p.CompactedTo)
	// An earlier poll or the leader of a tiered partition may have committed the position.
	wasCommittedBefore := errors.Is(p.rejection, archive.ErrNotNewer) || errors.Is(p.rejection, archive.ErrAlreadyTiered) && p.isTierCommitted
	switch {
	case p.rejection == nil, wasCommittedBefore:
		o.position = archive.ChainOf(protocol.ArchiveRecordChain(p.Chain))
	case errors.Is(p.rejection, archive.ErrChainBroken), errors.Is(p.rejection, archive.ErrChainExcluded):
		// A leader that is still uploading begins a new chain in its next turn. One that is done takes no more turns in this round.
		if p.IsComplete {
			o.problem = p.rejection.Error() + ", so the next checkpoint uploads the partition again"
		}
		o.isComplete = false
	default: // The report has no position, or is from a deposed leader. The next poll goes to the current leader.
		o.isComplete = false
	}
	if o.problem != "" {
		o.problem = fmt.Sprintf("broker %d: %s", leader, o.problem)
	}
	return o
}

// pollLeader sends one request to a leader, and commits the positions in the response. It fails only if that commit fails.
// An error of the leader or of the request becomes the problem of the leader's partitions.
func (r *round) pollLeader(ctx context.Context, leader metadata.BrokerID, req *protocol.UploadPartitionsRequest) error {
	resp := r.callLeader(ctx, leader, req)
	reports := make([]*report, len(req.Partitions))
	for i, id := range req.Partitions {
		reports[i] = &report{id: id, UploadPartitionsResponsePartition: upload.NewFailedResponse(resp.Problem)}
		if i < len(resp.Partitions) {
			reports[i].UploadPartitionsResponsePartition = resp.Partitions[i]
		}
	}
	err := remotemeta.CommitEach(ctx, r.opts.Controller, reports, func(img *metadata.Image, p *report) []metadata.Record {
		if img.Backup().Id != r.backup.Id {
			p.rejection = remotemeta.ErrBackupReset
			return nil
		}
		committed := remotemeta.FindProgress(img, p.id).Chain
		p.isTierCommitted = p.Chain.Number == committed.Number && p.Chain.End <= committed.End
		records, rejection := decidePosition(img, p)
		p.rejection = rejection
		return records
	})
	if err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range reports {
		r.outcomes[p.id] = p.update(r.outcomes[p.id], leader)
	}
	r.objectCount += resp.ObjectCount
	if len(resp.TopicDefaults) > 0 { // A broker's defaults replace those that came from the previous checkpoint.
		r.checkpoint.TopicDefaults = make(map[string]string)
	}
	for _, d := range resp.TopicDefaults {
		r.checkpoint.TopicDefaults[d.Name] = d.Value
	}
	return nil
}

// callLeader returns the leader's response or, if the request fails, a response whose Problem has the error.
func (r *round) callLeader(ctx context.Context, leader metadata.BrokerID, req *protocol.UploadPartitionsRequest) *protocol.UploadPartitionsResponse {
	// The timeout exceeds the leader's own waits, so that a slow bucket is reported as such.
	ctx, cancel := context.WithTimeout(ctx, upload.ProbeTimeout+3*upload.ResponseWait)
	defer cancel()
	resp, err := r.opts.Nodes.Call(ctx, leader, req)
	if err != nil {
		return &protocol.UploadPartitionsResponse{Problem: "the controller's upload request failed, and is repeated: " + err.Error()}
	}
	return resp.Message.(*protocol.UploadPartitionsResponse)
}

// decidePosition returns the record that commits a reported position, or the reason why the position is not committed.
func decidePosition(img *metadata.Image, p *report) ([]metadata.Record, error) {
	if record.LeaderEpoch(p.LeaderEpoch) == record.NoLeaderEpoch { // See upload.NewFailedResponse.
		return nil, errors.New("the broker did not report how far it has uploaded the partition")
	}
	if !remotemeta.IsInEpoch(img, p.id, record.LeaderEpoch(p.LeaderEpoch)) {
		return nil, remotemeta.ErrOtherLeaderEpoch
	}
	next, err := remotemeta.FindProgress(img, p.id).Advance(archive.ChainOf(protocol.ArchiveRecordChain(p.Chain)), remotemeta.NewCommitPoint(img))
	if err != nil {
		return nil, err
	}
	return remotemeta.RecordProgress(p.id, next), nil
}

// excludeOmitted moves the partitions that the checkpoint omits to archive.StateExcluded. That must be committed before the checkpoint
// is written, because the checkpoint allows the collector to delete their objects. snapshot is the checkpoint's image.
//
// Every round does this, even for a partition that is already excluded. The topic may have returned for a moment, in a round that
// failed, and its leader then has a chain of which the controller knows nothing.
func (r *round) excludeOmitted(ctx context.Context, snapshot *metadata.Image) error {
	var omitted []partitionID
	for t := range snapshot.Topics() {
		if !metadata.IsInternal(t.Name) && !r.opts.isIncluded(snapshot, t) && !snapshot.IsDeleted(t.ID) {
			omitted = append(omitted, remotemeta.ListPartitions(t)...)
		}
	}
	nonce := r.backup.ClaimedNonce
	return remotemeta.CommitEach(ctx, r.opts.Controller, omitted, func(img *metadata.Image, id partitionID) []metadata.Record {
		if remotemeta.FindPartition(img, id) == nil || !isLastClaim(img, nonce) {
			return nil
		}
		next, err := remotemeta.FindProgress(img, id).Exclude(int64(snapshot.Index()))
		if err != nil { // The partition is tiered, so addOmitted lists its topic as spared instead.
			return nil
		}
		return remotemeta.RecordProgress(id, next)
	})
}
