package archiver

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/timing"
)

// commitPeriod is the shortest time between two requests of a broker. Each is an entry of the metadata log.
const commitPeriod = 20 * time.Millisecond

// A committer sends the changes of this broker's tiered partitions to the controller, as many at once as are waiting.
type committer struct {
	archiver *Archiver
	queued   timing.Signal

	mu      sync.Mutex
	changes []protocol.CommitTiersRequestChange
	notify  []func(error)
}

// submit calls done, which must not block, once the local image shows whether the change was accepted, or with an error.
func (c *committer) submit(w *chainWriter, change archive.TierChange, done func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes = append(c.changes, protocol.CommitTiersRequestChange{
		BackupId: w.backup, TopicId: w.id.TopicId, Partition: w.id.Partition, LeaderEpoch: int32(w.epoch),
		Action: int8(change.Action), Chain: protocol.CommitTiersRequestChain(change.Chain), Previous: change.Previous,
	})
	c.notify = append(c.notify, done)
	c.queued.Notify()
}

// commit waits for submit.
func (c *committer) commit(ctx context.Context, w *chainWriter, change archive.TierChange) error {
	done := make(chan error, 1)
	c.submit(w, change, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *committer) run(ctx context.Context) {
	for c.queued.Wait(ctx, forever); ctx.Err() == nil; c.queued.Wait(ctx, forever) {
		c.mu.Lock()
		n := min(len(c.changes), recordsPerUpdate)
		changes, notify := c.changes[:n], c.notify[:n]
		c.changes, c.notify = c.changes[n:], c.notify[n:]
		if len(c.changes) > 0 {
			c.queued.Notify()
		}
		c.mu.Unlock()
		if n == 0 {
			continue
		}

		sentAt := time.Now()
		err := c.send(ctx, &protocol.CommitTiersRequest{Changes: changes})
		for _, done := range notify {
			done(err)
		}
		timing.Sleep(ctx, commitPeriod-time.Since(sentAt))
	}
}

func (c *committer) send(ctx context.Context, req *protocol.CommitTiersRequest) error {
	a := c.archiver
	ctx, cancel := context.WithTimeout(ctx, failoverTime)
	defer cancel()
	active := a.ActiveController()
	if active < 0 {
		return protocol.ErrNotController
	}
	resp, err := a.Nodes.Call(ctx, active, req)
	if err != nil {
		return fmt.Errorf("cannot commit the upload: %w", err)
	}
	if a.Store.WaitApplied(ctx, resp.Applied) != nil {
		return protocol.ErrRequestTimedOut
	}
	return nil
}

// handleCommit needs no bucket, so that records can be deleted and tiering disabled without one.
func (a *Archiver) handleCommit(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	changes := request.(*protocol.CommitTiersRequest).Changes
	err := a.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		return decideChanges(img, changes), nil
	})
	if err != nil {
		return nil, err
	}
	return new(protocol.CommitTiersResponse), nil
}

func decideChanges(img *metadata.Image, changes []protocol.CommitTiersRequestChange) (records []metadata.Record) {
	changed := make(map[partitionID]protocol.ArchiveRecord)
	for _, c := range changes {
		id := partitionID{TopicId: c.TopicId, Partition: c.Partition}
		if img.Backup() == nil || c.BackupId != img.Backup().Id || !isInEpoch(img, id, record.LeaderEpoch(c.LeaderEpoch)) {
			continue
		}
		current := cmp.Or(changed[id], img.Archive(c.TopicId, c.Partition))
		change := archive.TierChange{Action: archive.TierAction(c.Action), Chain: archive.Chain(c.Chain), Previous: c.Previous}
		if next := change.Apply(current, int64(img.Index())); next != current {
			next.FirstCheckpoint = cmp.Or(next.FirstCheckpoint, img.Backup().ClaimedNumber+1)
			changed[id] = next
			records = append(records, &next)
		}
	}
	return records
}
