package upload

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// commitPeriod is the shortest time between two requests of a broker. Each request becomes an entry of the metadata log.
const commitPeriod = 20 * time.Millisecond

// A committer sends the changes of this broker's tiered partitions to the active controller. One request has all changes that are
// waiting, so that thousands of partitions do not flood the metadata log.
type committer struct {
	opts   *Options
	queued timing.Signal

	mu sync.Mutex
	// changes has the waiting changes, oldest first. notify has the channel for the result of each change at the same index.
	changes []protocol.CommitTiersRequestChange
	notify  []chan<- error
}

// commit queues a change of a partition, and waits for the result or until ctx ends. A nil error means that the controller has decided,
// and that this node's image shows whether the change was accepted. After an error, the change may or may not be committed.
func (c *committer) commit(ctx context.Context, of leadership, change archive.TierChange) error {
	return c.commitAll(ctx, []partitionChange{{of, change}})
}

// A partitionChange is a change with the partition to which it applies.
type partitionChange struct {
	leadership
	change archive.TierChange
}

// commitAll is commit for several changes, which share requests. It returns the first error.
func (c *committer) commitAll(ctx context.Context, changes []partitionChange) error {
	done := make(chan error, len(changes))
	c.mu.Lock()
	for _, p := range changes {
		encoded := encodeChange(p.change)
		encoded.BackupId = p.backup
		encoded.TopicId, encoded.Partition = p.id.TopicId, p.id.Partition
		encoded.LeaderEpoch = int32(p.epoch)
		c.changes = append(c.changes, encoded)
		c.notify = append(c.notify, done)
	}
	c.mu.Unlock()
	c.queued.Notify()

	var firstErr error
	for range changes {
		select {
		case err := <-done:
			firstErr = cmp.Or(firstErr, err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return firstErr
}

// run sends one request at a time until ctx ends.
func (c *committer) run(ctx context.Context) {
	for {
		c.queued.Wait(ctx, timing.Forever)
		if ctx.Err() != nil {
			return
		}
		c.mu.Lock()
		n := min(len(c.changes), remotemeta.RecordsPerUpdate)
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
			done <- err
		}
		timing.Sleep(ctx, commitPeriod-time.Since(sentAt))
	}
}

// send returns when this node has applied the controller's decisions.
func (c *committer) send(ctx context.Context, req *protocol.CommitTiersRequest) error {
	ctx, cancel := context.WithTimeout(ctx, remotemeta.FailoverTime)
	defer cancel()
	active := c.opts.ActiveController()
	if active < 0 {
		return protocol.Reject(protocol.ErrNotController, "the cluster has no controller to commit a change to tiered storage; the broker retries")
	}
	resp, err := c.opts.Nodes.Call(ctx, active, req)
	if err != nil {
		return fmt.Errorf("the controller, node %d, did not confirm a change to tiered storage, so the broker retries: %w", active, err)
	}
	if c.opts.Store.WaitApplied(ctx, resp.Applied) != nil {
		return remotemeta.ErrMetadataBehind
	}
	return nil
}

// handleCommit serves a CommitTiers request on the active controller's node. It does not use the bucket, so that records can
// be deleted and tiering can be disabled while the bucket is unavailable.
func (c *committer) handleCommit(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	changes := request.(*protocol.CommitTiersRequest).Changes
	err := c.opts.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		return c.decideChanges(img, changes), nil
	})
	if err != nil {
		return nil, err
	}
	return new(protocol.CommitTiersResponse), nil
}

// decideChanges returns the records for the changes that apply, and logs why the others do not. A rejection is routine, because leaders
// repeat their requests after a timeout.
func (c *committer) decideChanges(img *metadata.Image, changes []protocol.CommitTiersRequestChange) (records []metadata.Record) {
	// A request can have several changes of one partition, and the image does not show the earlier ones yet.
	decided := make(map[partitionID]archive.Progress)
	for _, change := range changes {
		id := partitionID{TopicId: change.TopicId, Partition: change.Partition}
		current, isDecided := decided[id]
		if !isDecided {
			current = remotemeta.FindProgress(img, id)
		}
		next, err := decideChange(img, id, current, &change)
		if err != nil {
			c.opts.Logger.Debug("change of a tiered partition ignored",
				"topic_id", change.TopicId, "partition", change.Partition, "state", current.State.String(), "error", err)
			continue
		}
		decided[id] = next
		records = append(records, remotemeta.RecordProgress(id, next)...)
	}
	return records
}

// decideChange returns the state after a change, or the reason why the change is not committed.
func decideChange(img *metadata.Image, id partitionID, current archive.Progress, c *protocol.CommitTiersRequestChange) (archive.Progress, error) {
	if img.Backup() == nil || c.BackupId != img.Backup().Id {
		return current, remotemeta.ErrBackupReset
	}
	if !remotemeta.IsInEpoch(img, id, record.LeaderEpoch(c.LeaderEpoch)) {
		return current, remotemeta.ErrOtherLeaderEpoch
	}
	change, err := decodeChange(c)
	if err != nil {
		return current, err
	}
	return change.Apply(current, remotemeta.NewCommitPoint(img))
}

// encodeChange returns the wire form of a change, without the fields that identify the partition and its leader.
func encodeChange(change archive.TierChange) protocol.CommitTiersRequestChange {
	type encoded = protocol.CommitTiersRequestChange
	switch c := change.(type) {
	case archive.EnableTier:
		return encoded{Action: protocol.TierEnable, Chain: protocol.CommitTiersRequestChain(c.Chain.Record())}
	case archive.ExtendTier:
		l := c.Link
		return encoded{Action: protocol.TierExtend, Link: protocol.CommitTiersRequestLink{
			ChainNumber: l.ChainNumber, Object: l.Object, Previous: l.Previous, First: l.First, End: l.End, Bytes: l.Bytes,
			LastEpoch: l.LastEpoch, Open: []byte(l.Open), MaxTimestamp: l.MaxTimestamp, FirstTimestamp: l.FirstTimestamp,
		}}
	case archive.TrimTier:
		return encoded{Action: protocol.TierTrim, Start: c.Start}
	case archive.MeasureTier:
		return encoded{
			Action: protocol.TierMeasure, Start: c.Measured.First, MeasuredEnd: c.Measured.End, MeasuredBytes: c.Bytes, MeasuredTimestamp: c.FirstTimestamp,
		}
	case archive.ReportEviction:
		return encoded{Action: protocol.TierReportEviction, Eviction: protocol.CommitTiersRequestEviction(c.Eviction)}
	case archive.ReportMissing:
		return encoded{Action: protocol.TierReportMissing, ChainNumber: c.ChainNumber, Found: []byte(c.Found), Lost: []byte(c.Lost)}
	case archive.DisableTier:
		return encoded{Action: protocol.TierDisable, Start: c.Start}
	}
	panic(fmt.Sprintf("BUG: %T has no wire form", change))
}

// decodeChange is the inverse of encodeChange. It fails for an action of a later version.
func decodeChange(c *protocol.CommitTiersRequestChange) (archive.TierChange, error) {
	switch c.Action {
	case protocol.TierEnable:
		return archive.EnableTier{Chain: archive.ChainOf(protocol.ArchiveRecordChain(c.Chain))}, nil
	case protocol.TierExtend:
		l := c.Link
		return archive.ExtendTier{Link: archive.Link{
			ChainNumber: l.ChainNumber, Object: l.Object, Previous: l.Previous, First: l.First, End: l.End, Bytes: l.Bytes,
			LastEpoch: l.LastEpoch, Open: archive.List[archive.Transaction](l.Open), MaxTimestamp: l.MaxTimestamp, FirstTimestamp: l.FirstTimestamp,
		}}, nil
	case protocol.TierTrim:
		return archive.TrimTier{Start: c.Start}, nil
	case protocol.TierMeasure:
		return archive.MeasureTier{Measured: archive.Range{First: c.Start, End: c.MeasuredEnd}, Bytes: c.MeasuredBytes, FirstTimestamp: c.MeasuredTimestamp}, nil
	case protocol.TierReportEviction:
		return archive.ReportEviction{Eviction: archive.Eviction(c.Eviction)}, nil
	case protocol.TierReportMissing:
		return archive.ReportMissing{ChainNumber: c.ChainNumber, Found: archive.List[archive.Range](c.Found), Lost: archive.List[archive.Range](c.Lost)}, nil
	case protocol.TierDisable:
		return archive.DisableTier{Start: c.Start}, nil
	}
	return nil, fmt.Errorf("the controller's version does not know action %d", c.Action)
}
