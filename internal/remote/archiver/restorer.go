package archiver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// restorePollInterval is how often a node checks the restores in progress.
const restorePollInterval = 200 * time.Millisecond

// A restorer runs a download for each partition that this broker leads and whose topic is in metadata.RestoreLoading.
type restorer struct {
	archiver *Archiver
	pacer    *pacer
	// changed wakes run when a RestoreRecord has changed.
	changed timing.Signal
	// slots limits the downloads that transfer records at the same time.
	slots         *semaphore.Weighted
	restoredBytes atomic.Int64
	// stores maps each RestoreRecord.Url to its bucket.Store while any restore is in progress.
	stores sync.Map
	// downloads has the current downloads. Only run replaces the map, and nothing modifies it, so readers need no lock.
	downloads atomic.Pointer[map[partitionID]*download]
}

// A download restores one partition, for one leader epoch and one version of the topic's RestoreRecord. It stores no
// position. The log end offset shows how far the restore has come, so a new download continues there after a restart or an
// election.
type download struct {
	restorer *restorer
	id       partitionID
	topic    string
	epoch    record.LeaderEpoch
	record   *protocol.RestoreRecord
	stop     context.CancelFunc

	// isComplete is set once all records are appended, flushed and replicated.
	isComplete atomic.Bool
	failure    failure
}

func (r *restorer) listDownloads() map[partitionID]*download {
	if all := r.downloads.Load(); all != nil {
		return *all
	}
	return nil
}

// run keeps the downloads in step with the metadata until ctx ends. While a restore is in progress, it polls the image, because an
// election changes no RestoreRecord and so does not wake the restorer.
func (r *restorer) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer r.closeStores()
	defer wg.Wait()
	for ctx.Err() == nil {
		img := r.archiver.Store.Image()
		restores := listLoading(img)
		r.reconcile(ctx, &wg, img, restores)
		if len(restores) > 0 {
			timing.Sleep(ctx, restorePollInterval)
		} else {
			r.closeStores()
			r.changed.Wait(ctx, forever)
		}
	}
}

// reconcile starts and stops downloads to match the image. It also replaces a download whose RestoreRecord was written
// again, so that a repeated command ends the download's backoff.
func (r *restorer) reconcile(ctx context.Context, wg *sync.WaitGroup, img *metadata.Image, restores []*protocol.RestoreRecord) {
	previous := r.listDownloads()
	current := make(map[partitionID]*download)
	for _, restore := range restores {
		t := img.TopicByID(restore.TopicId)
		for _, id := range listPartitions(t) {
			mp := t.Partitions[id.Partition]
			if d := previous[id]; d.isCurrent(img) {
				current[id] = d
			} else if mp.Leader == r.archiver.Store.Self() {
				ctx, stop := context.WithCancel(ctx)
				d := &download{restorer: r, id: id, topic: t.Name, epoch: mp.LeaderEpoch, record: restore, stop: stop}
				current[id] = d
				wg.Go(func() { d.run(ctx) })
			}
		}
	}
	for id, d := range previous {
		if current[id] != d {
			d.stop()
		}
	}
	r.downloads.Store(&current)
}

// getStore returns the shared store for a RestoreRecord.Url, and opens it on first use. It fails like Archiver.openRestoreBucket.
func (r *restorer) getStore(url string) (bucket.Store, error) {
	store, ok := r.stores.Load(url)
	if !ok {
		opened, err := r.archiver.openRestoreBucket(url)
		if err != nil {
			return nil, err
		}
		store, _ = r.stores.LoadOrStore(url, opened)
	}
	return store.(bucket.Store), nil
}

func (r *restorer) closeStores() {
	for url, store := range r.stores.Range {
		r.stores.Delete(url)
		store.(bucket.Store).Close()
	}
}

// isCurrent reports whether the image still has the download's leader epoch and RestoreRecord. It returns false if d is nil.
func (d *download) isCurrent(img *metadata.Image) bool {
	return d != nil && isInEpoch(img, d.id, d.epoch) && img.LastBegunRestore(d.id.TopicId) == d.record
}

// run repeats attempts until the partition is complete or ctx ends. It retries every error, even a missing object, because
// the operator may put the object back.
func (d *download) run(ctx context.Context) {
	r := d.restorer
	r.archiver.Replicas.Wait(ctx, d.id.TopicId, failoverTime)
	var backoff time.Duration
	for r.slots.Acquire(ctx, 1) == nil {
		l := &loader{download: d}
		err := l.load(ctx)
		r.slots.Release(1)
		if ctx.Err() != nil {
			return
		}
		if d.failure.update(err) {
			r.archiver.Logger.Warn("cannot restore partition; retrying", "topic", d.topic, "partition", d.id.Partition, "error", err)
		}
		if err == nil {
			d.isComplete.Store(true)
			return
		}
		if l.hasAppended {
			backoff = 0
		}
		backoff = retryPolicy.Next(backoff)
		timing.Sleep(ctx, backoff)
	}
}

// findProblem returns the error that an operator should know of, or nil.
func (d *download) findProblem() error {
	if isPersistent, err := d.failure.get(); isPersistent || isCorrupt(err) {
		return err
	}
	return nil
}

// handleInspect serves an InspectRestore request, with the state of the requested partitions that this broker leads.
func (r *restorer) handleInspect(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	a := r.archiver
	req := request.(*protocol.InspectRestoreRequest)
	if a.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, errMetadataBehind
	}
	img := a.Store.Image()
	resp := new(protocol.InspectRestoreResponse)
	if isPersistent, err := a.releaser.failure.get(); isPersistent {
		resp.Problem = err.Error()
	}
	for _, topic := range req.TopicIds {
		t := img.TopicByID(topic)
		if t == nil {
			continue
		}
		for _, id := range listPartitions(t) {
			if p, leads := r.inspectPartition(img, id); leads {
				resp.Partitions = append(resp.Partitions, p)
			}
		}
	}
	return resp, nil
}

// inspectPartition returns the state of a partition, if this broker is acting as its leader. The request has all partitions
// of a topic, so the errors of the others are expected. The health report explains a leader that is offline.
func (r *restorer) inspectPartition(img *metadata.Image, id partitionID) (p protocol.InspectRestoreResponsePartition, leads bool) {
	local, err := r.archiver.Replicas.ByID(id.TopicId, id.Partition)
	if err != nil {
		return p, false
	}
	// The download is read before the log, so that a partition that is reported as complete has its final bounds.
	if d := r.listDownloads()[id]; d.isCurrent(img) {
		problem := d.findProblem()
		p = protocol.InspectRestoreResponsePartition{IsComplete: d.isComplete.Load(), Problem: describeError(problem), IsCorrupt: isCorrupt(problem)}
	}
	start, end, err := local.BoundsAsLeader(findPartition(img, id).LeaderEpoch) // This waits for an append in progress.
	p.TopicId, p.Partition = id.TopicId, id.Partition
	p.Start, p.End = int64(start), int64(end)
	return p, err == nil
}

// An inspection has the responses of the controller and of some topics' leaders to an InspectRestore request.
type inspection struct {
	// img is the image that each node had applied before it responded.
	img *metadata.Image
	// releaseProblem says why the controller cannot complete a restore. It is empty if the controller can.
	releaseProblem string
	// partitions lacks the partitions whose leader has not reported them.
	partitions map[partitionID]protocol.InspectRestoreResponsePartition
	// requestErrs has the error for each node whose request failed.
	requestErrs map[metadata.BrokerID]error
}

// inspect requests the state of topics from their leaders, and returns within a few seconds. The image must have the topics.
func (a *Archiver) inspect(ctx context.Context, img *metadata.Image, topics []metadata.TopicID) *inspection {
	const timeout = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nodes := make(map[metadata.BrokerID]bool)
	for _, id := range topics {
		nodes[a.ActiveController()] = true
		for _, p := range img.TopicByID(id).Partitions {
			nodes[p.Leader] = true
		}
	}
	delete(nodes, metadata.NoLeader)

	in := &inspection{img: img, partitions: make(map[partitionID]protocol.InspectRestoreResponsePartition), requestErrs: make(map[metadata.BrokerID]error)}
	var mu sync.Mutex
	_ = forEach(ctx, slices.Collect(maps.Keys(nodes)), func(ctx context.Context, node metadata.BrokerID) error { // The result has the errors.
		resp, err := a.Nodes.Call(ctx, node, &protocol.InspectRestoreRequest{MetadataOffset: int64(img.Index()), TopicIds: topics})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			in.requestErrs[node] = err
		} else {
			in.add(node, resp.Message.(*protocol.InspectRestoreResponse))
		}
		return nil
	})
	return in
}

func (in *inspection) add(node metadata.BrokerID, resp *protocol.InspectRestoreResponse) {
	in.releaseProblem = cmp.Or(in.releaseProblem, resp.Problem)
	for _, p := range resp.Partitions {
		id := partitionID{TopicId: p.TopicId, Partition: p.Partition}
		if mp := findPartition(in.img, id); mp != nil && mp.Leader == node {
			in.partitions[id] = p
		}
	}
}

// inspectRestores inspects all topics that are being restored.
func (a *Archiver) inspectRestores(ctx context.Context, img *metadata.Image) *inspection {
	var topics []metadata.TopicID
	for _, r := range listLoading(img) {
		topics = append(topics, r.TopicId)
	}
	return a.inspect(ctx, img, topics)
}

// checkInspected returns why the inspection lacks a partition of the topic, or nil if it has all of them.
func (in *inspection) checkInspected(t *metadata.Topic) error {
	for _, p := range t.Partitions {
		if _, isInspected := in.partitions[partitionID{TopicId: t.ID, Partition: p.ID}]; isInspected {
			continue
		}
		if err := in.requestErrs[p.Leader]; err != nil {
			return fmt.Errorf("the request to broker %d, which leads partition %d, failed: %w", p.Leader, p.ID, err)
		}
		return fmt.Errorf("no broker is acting as the leader of partition %d", p.ID)
	}
	return nil
}

// all reports whether every partition of a topic was inspected and satisfies f.
func (in *inspection) all(topic metadata.TopicID, f func(protocol.InspectRestoreResponsePartition) bool) bool {
	return !slices.ContainsFunc(listPartitions(in.img.TopicByID(topic)), func(id partitionID) bool {
		p, ok := in.partitions[id]
		return !ok || !f(p)
	})
}

func isComplete(p protocol.InspectRestoreResponsePartition) bool { return p.IsComplete }

// hasEnded reports whether a partition is complete, or cannot continue without an operator.
func hasEnded(p protocol.InspectRestoreResponsePartition) bool { return p.IsComplete || p.IsCorrupt }

// isUnused reports whether a partition never had a record.
func isUnused(p protocol.InspectRestoreResponsePartition) bool { return p.End == 0 }

// holdsIn reports whether the inspection of a topic is still true in a later image. The topic must still be hidden from
// producers, and have the same leader epochs, because an election may have changed its logs.
func (in *inspection) holdsIn(img *metadata.Image, topic metadata.TopicID) bool {
	return img.IsRestoring(topic) && !slices.ContainsFunc(listPartitions(in.img.TopicByID(topic)), func(id partitionID) bool {
		return !isInEpoch(img, id, findPartition(in.img, id).LeaderEpoch)
	})
}
