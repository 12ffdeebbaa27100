package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/timing"
)

const (
	// uploadWait is how long a response waits for the partitions to become complete.
	uploadWait = time.Second
	// probeTimeout bounds the search for the newest checkpoint.
	probeTimeout = 10 * time.Second
)

// An uploader schedules the uploads of the partitions that this broker leads. They take turns, one object at a time.
type uploader struct {
	archiver      *Archiver
	pacer         *pacer
	queued        timing.Signal
	hasBackup     timing.Signal
	probeFailure  failure
	ownership     atomic.Pointer[ownership]
	probedKey     atomic.Pointer[string]
	objectCount   atomic.Int64 // since the last response
	uploadedBytes atomic.Int64

	mu      sync.Mutex
	uploads map[partitionID]*upload
	queue   []*upload
}

// An upload is the state of a partition during one leader epoch.
type upload struct {
	writer *chainWriter // used by one worker at a time

	// These are guarded by uploader.mu.
	progress
	round          int64 // the last that was requested
	requestedAt    time.Time
	requestedIndex int64 // of the metadata log
	isScheduled    bool
	err            error
	failedAt       time.Time // when the attempts began to fail
	isTrimming     bool      // a requested start is being committed
	retryAt        time.Time
	backoff        time.Duration
	seenBytes      int64 // the log's AppendedBytes at the last scan
}

// handleUpload sets the goals of a round, and reports the positions.
func (u *uploader) handleUpload(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	a := u.archiver
	req := request.(*protocol.UploadPartitionsRequest)
	if a.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, protocol.ErrRequestTimedOut
	}
	err := u.probe(ctx, req.CheckpointKey)
	if u.probeFailure.update(err) {
		a.Logger.Warn("cannot use the backup's bucket; retrying", "error", err)
	}
	if err != nil {
		return &protocol.UploadPartitionsResponse{Problem: err.Error()}, nil
	}

	resp := new(protocol.UploadPartitionsResponse)
	ctx, cancel := context.WithTimeout(ctx, uploadWait)
	defer cancel()
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { // the response shows what is incomplete
		resp.Partitions = resp.Partitions[:0]
		for _, id := range req.Partitions {
			result := u.request(id, req.Round, req.MetadataOffset)
			resp.Partitions = append(resp.Partitions, result)
			retry = retry || !result.IsComplete
		}
		return retry, nil
	})
	resp.ObjectCount = u.objectCount.Swap(0)
	for name, value := range a.listTopicDefaults(a.Store.Image()) {
		resp.TopicDefaults = append(resp.TopicDefaults, protocol.UploadPartitionsResponseTopicDefault{Name: name, Value: value})
	}
	return resp, nil
}

// probe checks that this broker's bucket is the controller's. It would otherwise write objects that no other node can read.
func (u *uploader) probe(ctx context.Context, key string) error {
	if probed := u.probedKey.Load(); probed != nil && *probed == key {
		return nil
	}
	store, err := u.archiver.OwnBucket()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errors.New("it does not respond"))
	defer cancel()
	body, err := store.Get(ctx, key)
	if errors.Is(err, bucket.ErrNotFound) {
		return u.archiver.newOtherBucketError()
	}
	if err != nil {
		return err
	}
	body.Close()
	u.probedKey.Store(&key)
	return nil
}

func (a *Archiver) newOtherBucketError() error {
	return bucket.SettingsError{Err: fmt.Errorf(
		"%s lacks the controller's checkpoint: all nodes need the same URL, and a directory must be shared", a.URL)}
}

// request schedules a partition unless it is complete in the round, and returns its state.
func (u *uploader) request(id partitionID, round, index int64) protocol.UploadPartitionsResponsePartition {
	u.mu.Lock()
	defer u.mu.Unlock()
	p, err := u.findLocked(id)
	if err != nil {
		return protocol.UploadPartitionsResponsePartition{LeaderEpoch: -1, Problem: err.Error()}
	}

	p.requestedAt = time.Now()
	p.requestedIndex = index
	if p.round != round {
		p.round = round
		p.err = nil
		p.backoff = 0
	}
	isComplete := p.completedRound == round
	if !isComplete && (p.err == nil || time.Now().After(p.retryAt)) {
		u.scheduleLocked(p)
	}
	return protocol.UploadPartitionsResponsePartition{
		LeaderEpoch: int32(p.writer.epoch), Chain: protocol.UploadPartitionsResponseChain(p.published), IsComplete: isComplete, Problem: describeError(p.err),
	}
}

// findLocked never replaces an upload within its epoch, because the positions that it has reported may still be committed.
func (u *uploader) findLocked(id partitionID) (*upload, error) {
	a := u.archiver
	img := a.Store.Image()
	if p := u.uploads[id]; p != nil && p.writer.isCurrent(img) {
		return p, nil
	}
	mp := findPartition(img, id)
	if mp == nil || mp.Leader != a.Store.Self() {
		return nil, protocol.ErrNotLeaderOrFollower
	}
	local, err := a.Replicas.ByID(id.TopicId, id.Partition)
	if err != nil {
		return nil, err
	}

	committed := archive.Chain(img.Archive(id.TopicId, id.Partition).Chain)
	w := &chainWriter{uploader: u, backup: img.Backup().Id, id: id, epoch: mp.LeaderEpoch, replica: local, chain: committed}
	w.published = committed
	u.uploads[id] = &upload{writer: w, progress: w.progress, seenBytes: math.MaxInt64}
	return u.uploads[id], nil
}

func (u *uploader) scheduleLocked(p *upload) {
	if !p.isScheduled {
		p.isScheduled = true
		p.writer.replica.IsUploading.Store(true)
		u.queue = append(u.queue, p)
		u.queued.Notify()
	}
}

func (u *uploader) dispatch(ctx context.Context) {
	var workers errgroup.Group
	workers.SetLimit(maxTransfers)
	for ctx.Err() == nil {
		u.mu.Lock()
		due := u.queue
		u.queue = nil
		u.mu.Unlock()
		for _, p := range due {
			workers.Go(func() error {
				u.takeTurn(ctx, p)
				return nil
			})
		}
		u.queued.Wait(ctx, forever)
	}
	_ = workers.Wait() // each upload has its error
}

const forever = time.Duration(math.MaxInt64)

func (u *uploader) takeTurn(ctx context.Context, p *upload) {
	u.mu.Lock()
	round := p.round
	index := p.requestedIndex
	u.mu.Unlock()
	err := p.writer.advance(ctx, round, index)

	u.mu.Lock()
	defer u.mu.Unlock()
	hasAdvanced := p.published.End < p.writer.published.End
	p.progress = p.writer.progress
	p.isScheduled = false
	p.err = nil
	if err == nil {
		p.failedAt = time.Time{}
		p.backoff = 0
	}
	switch {
	case errors.Is(err, errTransactionsOpen): // the next request schedules it
	case err != nil:
		p.err = err
		p.failedAt = cmp.Or(p.failedAt, time.Now())
		p.backoff = retryPolicy.Next(p.backoff)
		p.retryAt = time.Now().Add(p.backoff)
	case p.completedRound != p.round, p.hasFullObject(), hasAdvanced && p.needsTierTurn(u.archiver.Store.Image()):
		u.scheduleLocked(p)
	}
	p.writer.replica.IsUploading.Store(p.isScheduled)
}

func (p *upload) hasFullObject() bool { return p.progress.hasFullObject(p.writer.replica.Log()) }

func (p *progress) hasFullObject(log *commitlog.Log) bool {
	return log != nil && log.AppendedBytes()-p.coveredBytes >= objectBytes
}

// watch uploads busy partitions between rounds, which spreads the load, and finds their records in the page cache.
func (u *uploader) watch(ctx context.Context) {
	const period = 250 * time.Millisecond
	for ctx.Err() == nil && u.archiver.Store.Image().Backup() == nil {
		u.hasBackup.Wait(ctx, forever)
	}
	for ctx.Err() == nil {
		timing.Sleep(ctx, period)
		u.pacer.recordAppends(u.scan(), period)
	}
}

// scan returns the bytes that were appended since the last one.
func (u *uploader) scan() (appended int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	img := u.archiver.Store.Image()
	u.addTieredLocked(img)
	for id, p := range u.uploads {
		if !p.writer.isCurrent(img) {
			delete(u.uploads, id)
			continue
		}
		if log := p.writer.replica.Log(); log != nil {
			total := log.AppendedBytes()
			appended += max(total-p.seenBytes, 0)
			p.seenBytes = total
		}
		u.scheduleTierLocked(img, p)
		// Without rounds, the bucket is down, the topic is excluded, or the backup belongs to another cluster.
		activeTime := 2*time.Duration(img.Backup().IntervalMs)*time.Millisecond + minRoundTimeout
		if p.err == nil && p.hasFullObject() && time.Since(p.requestedAt) < activeTime {
			u.scheduleLocked(p)
		}
	}
	return appended
}
