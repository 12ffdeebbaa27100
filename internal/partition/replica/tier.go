package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file joins the two tiers of a tiered partition (docs/internals/backup-and-tiering.md). Clients see the partition begin at the
// start of its chain in the metadata. The local log has only the newer records, and the offsets between the two starts are evicted.
// Replication deals only with the local log.
//
// Code that needs both must read the log's start first and the chain second. An eviction follows the commit that allows it, so the
// chain then covers every offset below that start.

// remoteTimeout bounds a lookup in tiered storage. The downloads continue after a timeout, so a retry finds them in the cache.
const remoteTimeout = 10 * time.Second

// TierConfig is what a topic's configs require of tiered storage. The configs alone change nothing: the leader reads them, and has the
// controller commit the change of state (see archive.State).
type TierConfig struct {
	// WantsTier means that the partition should become tiered; see config.WantsTier.
	WantsTier bool
	// WantsDiscard means that tiering should end, which deletes the evicted records; see config.DiscardsTier. If neither field is set,
	// the partition stays as it is.
	WantsDiscard bool
	// These are retention.bytes, retention.ms and local.retention.ms. A negative value is no limit.
	RetentionBytes         int64
	RetentionAge, LocalAge time.Duration

	// keepsLocal is remote.log.copy.disable, which stops eviction.
	keepsLocal bool
}

func newTierConfig(l config.Inherited, log *commitlog.LogConfig, topic string) TierConfig {
	c := TierConfig{
		WantsTier: config.WantsTier(l) && !metadata.IsInternal(topic), WantsDiscard: config.DiscardsTier(l.Overrides),
		RetentionBytes: commitlog.Unlimited, RetentionAge: commitlog.Unlimited, LocalAge: log.LocalRetentionAge,
		keepsLocal: config.RemoteLogCopyDisable.In(l),
	}
	if log.Delete {
		c.RetentionBytes, c.RetentionAge = log.RetentionBytes, log.RetentionAge
	}
	return c
}

// TierConfig returns what the topic's current configs require. It does not block.
func (p *Partition) TierConfig() TierConfig { return p.config.Load().tier }

// tier returns the committed chain in this node's image, or nil if the partition is not tiered.
func (p *Partition) tier() *protocol.ArchiveRecordChain {
	return p.replicas.store.Image().Tier(p.TopicID, p.Index)
}

// progress returns the committed state in this node's image. Unlike tier, it decodes the whole record.
func (p *Partition) progress() archive.Progress {
	return archive.ProgressOf(p.replicas.store.Image().Archive(p.TopicID, p.Index))
}

// Remote returns the partition's committed state in tiered storage, or nil. It does not block.
func (p *Partition) Remote() *remotelog.Partition {
	img := p.replicas.store.Image()
	chain := img.Tier(p.TopicID, p.Index)
	if chain == nil {
		return nil
	}
	return &remotelog.Partition{
		Topic: p.Topic, ID: archive.ChainID{Backup: img.Backup().Id, Topic: p.TopicID, Partition: p.Index, Number: chain.Number},
		Chain: archive.ChainOf(*chain), Predecessors: img.Backup().Predecessors,
	}
}

// Start returns the log start offset that clients see, which includes tiered storage, or 0 if there is no log. It does not block
// unless a trim hides records.
func (p *Partition) Start() record.Offset {
	local, _ := p.Bounds()
	return p.visibleStart(local)
}

// visibleStart returns the log start offset that clients see, given the start of the local log.
func (p *Partition) visibleStart(local record.Offset) record.Offset {
	return max(p.keptStart(local), p.trimmedStart())
}

// keptStart is like visibleStart, but includes the records that a trim hides.
func (p *Partition) keptStart(local record.Offset) record.Offset {
	if chain := p.tier(); chain != nil {
		return record.Offset(chain.Start)
	}
	return local
}

// isEvicted reports whether the partition still has an offset, but the local log does not.
func (p *Partition) isEvicted(log *commitlog.Log, offset record.Offset) bool {
	local := log.Start()
	return offset < local && offset >= p.visibleStart(local)
}

// describeTier tells the log what it may evict, and implements commitlog.Owner.Tier. Leaders and followers both use the
// chain in their own image. An outdated chain is safe, because everything in it was committed.
func (p *Partition) describeTier() (_ commitlog.Tier, isTiered bool) {
	chain := p.tier()
	if chain == nil {
		return commitlog.Tier{}, false
	}
	tier := commitlog.Tier{Start: record.Offset(chain.Start), EvictBelow: record.Offset(chain.StableEnd)}
	c := p.config.Load()
	isMirrored := c.copyErr != nil && !c.isRestoring && !c.isDeleted
	switch {
	case c.tier.keepsLocal, c.tier.WantsDiscard: // Nothing may be evicted.
		tier.EvictBelow = tier.Start
	case isMirrored: // The last batch stays, because the mirror compares it with the source.
		_, end := p.Bounds()
		tier.EvictBelow = min(tier.EvictBelow, end-1)
	}
	tier.EvictBelow = p.limitEviction(tier.EvictBelow)
	return tier, true
}

// FindLackingInTier returns the first offsets that the bucket is known to lack, and that this replica can upload again. The result is empty if
// there are none. The replica keeps those offsets until an upload has been reported.
func (p *Partition) FindLackingInTier() archive.Range {
	committed := p.progress()
	if committed.Missing == "" {
		return archive.Range{}
	}
	return committed.FindMissing(p.FindUploadable())
}

// FindUploadable returns the offsets in which the local log is known to equal the chain.
func (p *Partition) FindUploadable() archive.Range {
	log, mp := p.Log(), p.applied.Load()
	if log == nil || mp == nil {
		return archive.Range{}
	}
	// A leader has compared its log with the chain. A follower may have missed an unclean election, and have other records.
	start := log.Start()
	if mp.Leader != p.replicas.store.Self() && predatesUncleanElection(log, start, mp) {
		return archive.Range{}
	}
	return archive.Range{First: int64(start), End: int64(log.HighWatermark())}
}

// limitEviction lowers a new start of the local log, so that the log keeps the records that the bucket lacks.
func (p *Partition) limitEviction(start record.Offset) record.Offset {
	if p.tier() == nil {
		return start
	}
	isOpening := p.applied.Load() == nil || p.Log() == nil
	if isOpening { // FindLackingInTier does not see the log yet.
		local, _ := p.Bounds()
		return min(start, p.keptStart(local))
	}
	if lacking := p.FindLackingInTier(); !lacking.IsEmpty() {
		return min(start, record.Offset(lacking.First))
	}
	return start
}

// DescribeEviction returns what the leader reports to the controller about its local log. It may read an index of the log.
func (p *Partition) DescribeEviction(log *commitlog.Log) archive.Eviction {
	local := log.BoundEvictedTimestamps()
	committed := p.progress()
	// There are two upper bounds for the evicted timestamps. The metadata has one for all evicted records, which is tight only if their
	// eviction was reported. The other combines the log's own evictions, from local.From on, with the metadata's bound for the earlier ones.
	fromMetadata := committed.MaxTimestampBelow(int64(local.To))
	combined := max(committed.MaxTimestampBelow(int64(local.From)), local.Max)
	return archive.Eviction{LeaderStart: int64(local.To), MaxTimestamp: min(fromMetadata, combined), HighestStart: int64(local.To)}
}

// followTierStart raises the log's start to the chain's start without waiting for the next pass of retention, so that a
// search in the log finds no deleted record.
func (p *Partition) followTierStart(log *commitlog.Log) error {
	if chain := p.tier(); chain != nil {
		return log.SetStart(min(record.Offset(chain.Start), log.HighWatermark()))
	}
	return nil
}

// A requestedStart is the highest log start offset that DeleteRecords, a mirror or a restore has requested from the leader
// of an epoch.
type requestedStart struct {
	epoch  record.LeaderEpoch
	offset record.Offset
}

// advanceStartLocked deletes the records below an offset. For a tiered partition, it only records the request. Package
// upload.Uploader finds the request with RequestedStart, and has the controller commit it.
func (p *Partition) advanceStartLocked(offset record.Offset) error {
	// The request is also recorded if the partition is not tiered, because a chain with the old start may be just about to be committed.
	if offset > p.RequestedStart(p.state.Epoch) {
		p.requestedStart.Store(&requestedStart{p.state.Epoch, offset})
	}
	if p.tier() != nil {
		return nil
	}
	return p.log.SetStart(offset)
}

// RequestedStart returns the highest log start offset that was requested in a leader epoch, or 0. If the partition is
// tiered, the caller must have that start committed, and then call Wake. RequestedStart does not block.
func (p *Partition) RequestedStart(epoch record.LeaderEpoch) record.Offset {
	if s := p.requestedStart.Load(); s != nil && s.epoch == epoch {
		return s.offset
	}
	return 0
}

// Wake makes the requests that wait on the partition check it again, after a download or a change of the chain's start. It
// implements remotelog.Waker, and does not block.
func (p *Partition) Wake() { p.markWatches() }

var errGapPending = errors.New("the offset is neither in the local log nor in the committed uploads; reads succeed again after the leader's next upload")

// remoteError turns an error into KAFKA_STORAGE_ERROR, which clients retry without moving their position. It returns nil for
// nil.
func remoteError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: tiered storage: %v", protocol.ErrKafkaStorageError, err)
}

// planRemoteRead returns the chain for a read at an evicted offset, and where the read must end.
func (p *Partition) planRemoteRead(log *commitlog.Log, offset record.Offset) (_ *remotelog.Partition, until int64, _ error) {
	local := int64(log.Start())
	remote := p.Remote()
	switch {
	case remote == nil, int64(offset) < remote.Chain.Start: // The offset has been deleted since the caller checked it.
		return nil, 0, protocol.ErrOffsetOutOfRange
	case int64(offset) >= remote.Chain.End:
		return nil, 0, remoteError(errGapPending)
	}
	return remote, min(local, remote.Chain.End), nil
}

// readRemote completes the result of a fetch at an evicted offset with what the cache has, and does not wait. If the records
// are still being downloaded, the fetch waits in its long poll until remotelog calls Wake.
func (p *Partition) readRemote(res ReadResult, log *commitlog.Log, r ReadParams) (ReadResult, error) {
	remote, until, err := p.planRemoteRead(log, r.Offset)
	if err != nil {
		res.LogStart = p.Start()
		return res, err
	}
	if r.ReadCommitted { // This matters only after the loss of a log, until the abort markers are uploaded.
		until = min(until, remote.Chain.StableEnd)
	}
	if int64(r.Offset) >= until {
		return res, nil
	}
	q := remotelog.Query{
		Offset: int64(r.Offset), Until: until, MaxBytes: r.MaxBytes, MinOne: r.MinOne, ReadCommitted: r.ReadCommitted, Allowance: r.Downloads,
	}
	found, err := p.replicas.remote.Read(res.Records, remote, q, p)
	res.Records, res.Bytes = found.Records, found.Bytes
	res.More = true // Later records exist, so a fetch that has any records need not wait for fetch.min.bytes.
	res.RemoteErr = remoteError(err)
	// Without MinOne, an empty result can also mean that the response is full.
	res.IsDownloading = err == nil && found.Bytes == 0 && r.MinOne
	for _, t := range found.Aborted {
		res.Aborted = append(res.Aborted, commitlog.AbortedTxn{
			ProducerID: record.ProducerID(t.ProducerID), FirstOffset: record.Offset(t.First), LastOffset: record.Offset(t.Last),
		})
	}
	return res, nil
}

// awaitRemote is commitlog.Log.Read for an evicted offset. Unlike readRemote, it waits for the downloads, for up to
// remoteTimeout. It serves ReadInternal, and never a fetch.
func (p *Partition) awaitRemote(log *commitlog.Log, offset record.Offset, maxBytes int) (commitlog.Fetched, error) {
	remote, until, err := p.planRemoteRead(log, offset)
	if err != nil {
		return commitlog.Fetched{}, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), remoteTimeout)
	defer cancel()
	found, err := p.replicas.remote.Await(ctx, remote, remotelog.Query{Offset: int64(offset), Until: until, MaxBytes: maxBytes, MinOne: true})
	return commitlog.Fetched{Records: found.Records, Bytes: int(found.Bytes), Next: record.Offset(found.Next)}, remoteError(err)
}

// IsRemoteLookup reports whether ListOffset may have to wait for tiered storage. It does not block.
func (p *Partition) IsRemoteLookup(timestamp int64) bool {
	local, _ := p.Bounds()
	return protocol.IsRecordLookup(timestamp) && p.visibleStart(local) < local
}

// findOffset serves a ListOffsets lookup from the local log and, if the partition is tiered, from its chain.
func (p *Partition) findOffset(log *commitlog.Log, v visibleRange, timestamp int64) (OffsetAt, error) {
	if timestamp == protocol.LatestTimestamp {
		return v.latest()
	}
	for {
		v.start = p.trimmedStart()
		if err := p.followTierStart(log); err != nil {
			return OffsetAt{}, err
		}
		local, localErr := v.find(log, timestamp)
		// The start is read after the local search. If records are evicted meanwhile, the two searches overlap instead of leaving a gap.
		localStart := log.Start()
		remote := p.Remote()
		// OFFSET_NOT_AVAILABLE only concerns the end of the log, so an evicted record can still be the result.
		hasLocalFailed := localErr != nil && !errors.Is(localErr, protocol.ErrOffsetNotAvailable)
		if remote == nil || hasLocalFailed {
			return local, localErr
		}
		// If a deletion was committed during the search, the local result may be a deleted record.
		hasDeletedRecords := localStart < min(record.Offset(remote.Chain.Start), log.HighWatermark())
		if hasDeletedRecords {
			continue
		}

		remote.Chain.Start = max(remote.Chain.Start, int64(v.start))
		if tiered, err := p.findInTier(log, remote, localStart, timestamp, local, v.estimatesEvicted); tiered.Found || err != nil {
			return tiered, err
		}
		return local, localErr
	}
}

// findInTier returns the result of a lookup in the chain, if that takes precedence over the local log's result. Otherwise it finds nothing.
func (p *Partition) findInTier(log *commitlog.Log, remote *remotelog.Partition, localStart record.Offset, timestamp int64, local OffsetAt,
	estimates bool,
) (OffsetAt, error) {
	chain := remote.Chain
	start, end := record.Offset(chain.Start), record.Offset(chain.End)
	switch {
	case timestamp == protocol.EarliestTimestamp: // The log reports the epoch of an evicted offset as unknown.
		return OffsetAt{Found: true, Offset: start, Timestamp: record.NoTimestamp, Epoch: log.EpochFor(start)}, nil
	case timestamp == protocol.LatestTieredTimestamp && !chain.IsEmpty():
		return OffsetAt{Found: true, Offset: end - 1, Timestamp: record.NoTimestamp, Epoch: record.LeaderEpoch(chain.LastEpoch)}, nil
	case timestamp == protocol.EarliestPendingUploadTimestamp && log.End() > 0: // Kafka finds nothing in a log that never had a record.
		return OffsetAt{Found: true, Offset: end, Timestamp: record.NoTimestamp, Epoch: log.EpochFor(end)}, nil
	case protocol.IsRecordLookup(timestamp) && start < localStart:
		until := int64(min(localStart, end))
		wanted := timestamp
		if timestamp == protocol.MaxTimestamp {
			wanted = local.Timestamp
		}
		switch newestEvicted := p.DescribeEviction(log).MaxTimestamp; {
		case newestEvicted < wanted:
		case estimates && timestamp >= 0:
			return estimateEvicted(chain, until, newestEvicted, timestamp), nil
		default:
			return p.searchRemote(remote, until, timestamp, local)
		}
	}
	return OffsetAt{}, nil
}

// estimateEvicted returns the offset that a timestamp would have if the evicted records, which end at the offset until, had been
// written at a steady rate up to the time newest.
func estimateEvicted(chain archive.Chain, until, newest, timestamp int64) OffsetAt {
	found := OffsetAt{Found: until > chain.Start, Offset: record.Offset(chain.Start), Timestamp: chain.FirstTimestamp, Epoch: record.NoLeaderEpoch}
	if timestamp > chain.FirstTimestamp {
		share := float64(timestamp-chain.FirstTimestamp) / float64(newest-chain.FirstTimestamp)
		found.Offset += record.Offset(share * float64(until-1-chain.Start))
		found.Timestamp = timestamp
	}
	return found
}

// searchRemote searches the evicted records, which end at the offset until. A match has a lower offset than the local
// result, and so takes precedence. For protocol.MaxTimestamp, a match must also be at least as new as the local result.
func (p *Partition) searchRemote(remote *remotelog.Partition, until, timestamp int64, local OffsetAt) (OffsetAt, error) {
	ctx, cancel := context.WithTimeout(context.Background(), remoteTimeout)
	defer cancel()
	search := p.replicas.remote.FindTimestamp
	if timestamp == protocol.MaxTimestamp {
		search = p.replicas.remote.FindMaxTimestamp
		timestamp = local.Timestamp
	}
	m, isFound, err := search(ctx, remote, until, timestamp)
	if err != nil || !isFound {
		return OffsetAt{}, remoteError(err)
	}
	return OffsetAt{Found: true, Offset: record.Offset(m.Offset), Timestamp: m.Timestamp, Epoch: m.Epoch}, nil
}

// DivergesFromChain reports whether a log cannot continue a chain; see archive.Chain.Diverges.
func DivergesFromChain(log *commitlog.Log, chain archive.Chain) bool {
	for {
		start := log.Start()
		epoch := log.EpochFor(max(record.Offset(chain.End-1), start))
		if log.Start() == start { // Otherwise a concurrent eviction may have made the log forget the epoch.
			return chain.Diverges(archive.LogPosition{Start: int64(start), End: int64(log.End()), Epoch: int32(epoch)})
		}
	}
}

// divergesFromTier reports whether this replica is about to become the leader with a log that lacks or contradicts records
// of the chain, as after an unclean election. The chain may be the only copy of the older records, so the log has to give
// way: see restartAtTier. The chain in the image is final, because the controller accepts no commit from an earlier leader
// after the election.
func (r *Replicas) divergesFromTier(p *Partition, log *commitlog.Log, mp *metadata.Partition) bool {
	chain := p.tier()
	if chain == nil || mp.Leader != r.store.Self() || log.Err() != nil {
		return false
	}
	img := r.store.Image()
	if t := img.TopicByID(p.TopicID); t == nil || t.Partitions[p.Index].LeaderEpoch != mp.LeaderEpoch { // A later leader may have extended the chain.
		return false
	}
	p.lockAfterTruncation()
	defer p.mu.Unlock()
	l, leads := p.role.(*leader)
	alreadyLeads := leads && l.Epoch == mp.LeaderEpoch
	return !alreadyLeads && DivergesFromChain(log, archive.ChainOf(*chain))
}

// restartAtTier replaces a log for which divergesFromTier holds with an empty log at the chain's end. That takes two calls
// if the log has records: the first quarantines the log, the caller creates a new one, and the second moves the new log's
// offsets. restartAtTier reports whether its step has succeeded, and otherwise marks the replica offline.
func (r *Replicas) restartAtTier(p *Partition, log *commitlog.Log) bool {
	p.lockAfterTruncation()
	p.setRoleLocked(p.state.Epoch, newOffline(opening))
	p.log = nil
	p.sharedLog.Store(nil)
	p.mu.Unlock()

	var err error
	switch chain := p.tier(); {
	case chain == nil: // Tiering has just been disabled, so the log can stay.
	case isEmpty(log):
		err = log.TruncateFully(record.Offset(chain.End))
	default:
		r.logger.Error("new leader lacks records of tiered storage; quarantining its log and continuing after them", "topic", p.Topic,
			"partition", p.Index, "dir", log.Dir(), "end", log.End(), "tiered_end", chain.End)
		err = r.dirs.QuarantineDiverged(log)
	}
	if err != nil {
		r.markOffline(p, failed, "failed to restart the log at the end of tiered storage", err)
	}
	return err == nil
}

// listLostTransactions returns the transactions that are open in the committed chain, but that the log would never end. There are two
// kinds of evidence for that:
//
//   - The log does not know the transaction's producer, as after a restart at the chain's end.
//   - The transaction began below settledBelow, an offset below which every transaction of the log is known to have a marker that is
//     uploaded. A caller that knows no such offset passes 0.
func (p *Partition) listLostTransactions(log *commitlog.Log, settledBelow int64) (lost []commitlog.ProducerState) {
	chain := p.tier()
	if chain == nil || len(chain.Open) == 0 {
		return nil
	}
	known := make(map[record.ProducerID]commitlog.ProducerState)
	for _, s := range log.Producers() {
		known[s.ID] = s
	}
	for _, t := range archive.ChainOf(*chain).Open.Items() {
		s, isKnown := known[record.ProducerID(t.ProducerID)]
		isOpenInLog := isKnown && s.TxnStart >= 0
		isLost := !isKnown || t.First < settledBelow
		if isOpenInLog || !isLost {
			continue
		}
		s.ID, s.Epoch, s.TxnStart = record.ProducerID(t.ProducerID), max(s.Epoch, record.ProducerEpoch(t.ProducerEpoch)), record.Offset(t.First)
		lost = append(lost, s)
	}
	return lost
}

// abortLostTransactionsLocked appends an abort marker for each result of listLostTransactions. A leader accepts no records until that has
// succeeded, because the marker of a producer's next transaction would otherwise decide the lost one too.
//
// A mirror or a restore must keep the offsets of its source, and copies the markers from there instead.
func (p *Partition) abortLostTransactionsLocked(l *leader, settledBelow int64) error {
	if p.CheckNotBeingCopied() == nil {
		for _, s := range p.listLostTransactions(p.log, settledBelow) {
			a, err := p.log.AppendLeader(buildAbortMarker(s, time.Now()), l.Epoch, commitlog.AppendOptions{Origin: commitlog.OriginCoordinator})
			if err != nil {
				return err
			}
			l.recordAppend(p, a.First)
			p.replicas.logger.Warn("aborted a transaction in tiered storage, because the log has lost its outcome",
				"topic", p.Topic, "partition", p.Index, "producer_id", s.ID, "first_offset", s.TxnStart)
		}
	}
	l.hasAbortedLost = true
	return nil
}

// AbortLostTransactions ends the transactions that the chain has, and that the log has lost in a way that was not evident at the election,
// as in a salvage. The log's last stable offset must have been settledBelow before an upload that has since reached the high watermark.
// It fails if this replica does not lead in the epoch (see Partition), and like commitlog.Log.AppendLeader.
func (p *Partition) AbortLostTransactions(epoch record.LeaderEpoch, settledBelow int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.localLeaderLocked(epoch)
	if err != nil {
		return err
	}
	defer p.advanceHighWatermarkLocked(l)
	return p.abortLostTransactionsLocked(l, settledBelow)
}
