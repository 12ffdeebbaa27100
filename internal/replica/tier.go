package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/remotelog"
)

// A tiered partition begins at the start of its chain in the metadata, and its log has only the newer records (decision 0080).
// Replication deals only with the log. Read the log's start before the chain, because an eviction follows its commit.

// remoteTimeout bounds a lookup in tiered storage. A retry finds its downloads in the cache.
const remoteTimeout = 10 * time.Second

// TierConfig is what a topic's configs require of tiered storage. A partition is tiered only once the metadata says so.
type TierConfig struct {
	IsEnabled   bool // see config.WantsTier
	IsDiscarded bool // see config.DiscardsTier
	// These are retention.bytes, retention.ms and local.retention.ms. A negative one is no limit.
	RetentionBytes         int64
	RetentionAge, LocalAge time.Duration

	keepsLocal bool // remote.log.copy.disable
}

func newTierConfig(l config.Inherited, log *commitlog.LogConfig, topic string) TierConfig {
	c := TierConfig{
		IsEnabled: config.WantsTier(l) && !metadata.IsInternal(topic), IsDiscarded: config.DiscardsTier(l.Overrides),
		RetentionBytes: commitlog.Unlimited, RetentionAge: commitlog.Unlimited, LocalAge: log.LocalRetentionAge,
		keepsLocal: config.RemoteLogCopyDisable.In(l),
	}
	if log.Delete {
		c.RetentionBytes, c.RetentionAge = log.RetentionBytes, log.RetentionAge
	}
	return c
}

// TierConfig does not block.
func (p *Partition) TierConfig() TierConfig { return p.config.Load().tier }

func (p *Partition) tier() *protocol.ArchiveRecordChain {
	return p.replicas.store.Image().Tier(p.TopicID, p.Index)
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
		Chain: archive.Chain(*chain), Predecessors: img.Backup().Predecessors,
	}
}

// Start returns the log start offset that clients see, which includes tiered storage, or 0 if there is no log. It does not block.
func (p *Partition) Start() record.Offset {
	local, _ := p.Bounds()
	return p.visibleStart(local)
}

func (p *Partition) visibleStart(local record.Offset) record.Offset {
	if chain := p.tier(); chain != nil {
		return record.Offset(chain.Start)
	}
	return local
}

func (p *Partition) isEvicted(log *commitlog.Log, offset record.Offset) bool {
	local := log.Start()
	return offset < local && offset >= p.visibleStart(local)
}

// describeTier implements commitlog.Owner.Tier.
func (p *Partition) describeTier() (_ commitlog.Tier, isTiered bool) {
	chain := p.tier()
	if chain == nil {
		return commitlog.Tier{}, false
	}
	tier := commitlog.Tier{Start: record.Offset(chain.Start), End: record.Offset(chain.StableEnd)}
	switch c := p.config.Load(); {
	case c.tier.keepsLocal, c.tier.IsDiscarded:
		tier.End = tier.Start
	case c.copyErr != nil: // a mirror compares the last batch with its source
		_, end := p.Bounds()
		tier.End = min(tier.End, end-1)
	}
	return tier, true
}

// followTierStart removes what was deleted from a tiered partition from its log too, ahead of the next retention pass.
func (p *Partition) followTierStart(log *commitlog.Log) error {
	if chain := p.tier(); chain != nil {
		return log.SetStart(min(record.Offset(chain.Start), log.HighWatermark()))
	}
	return nil
}

// A requestedStart is the highest log start offset that a leader was told to have.
type requestedStart struct {
	epoch  record.LeaderEpoch
	offset record.Offset
}

// advanceStartLocked deletes the records below an offset or, if the partition is tiered, requests it.
func (p *Partition) advanceStartLocked(offset record.Offset) error {
	if offset > p.RequestedStart(p.state.Epoch) { // tiering may be about to begin
		p.requestedStart.Store(&requestedStart{p.state.Epoch, offset})
	}
	if p.tier() != nil {
		return nil
	}
	return p.log.SetStart(offset)
}

// RequestedStart returns the log start offset that the leader of an epoch has to commit if the partition is tiered, or 0. The caller
// must call Wake after the commit. It does not block.
func (p *Partition) RequestedStart(epoch record.LeaderEpoch) record.Offset {
	if s := p.requestedStart.Load(); s != nil && s.epoch == epoch {
		return s.offset
	}
	return 0
}

// Wake marks the partition's watches. It does not block.
func (p *Partition) Wake() { p.markWatches() }

var errGapPending = errors.New("the log lacks records that were not uploaded")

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
	case remote == nil, int64(offset) < remote.Chain.Start: // it was just deleted
		return nil, 0, protocol.ErrOffsetOutOfRange
	case int64(offset) >= remote.Chain.End:
		return nil, 0, remoteError(errGapPending)
	}
	return remote, min(local, remote.Chain.End), nil
}

// readRemote completes the result of a read at an evicted offset.
func (p *Partition) readRemote(res ReadResult, log *commitlog.Log, r ReadParams, isLeader bool) (ReadResult, error) {
	if !isLeader {
		return ReadResult{}, protocol.ErrNotLeaderOrFollower
	}
	remote, until, err := p.planRemoteRead(log, r.Offset)
	if err != nil {
		res.LogStart = p.Start()
		return res, err
	}
	q := remotelog.Query{Offset: int64(r.Offset), Until: until, MaxBytes: r.MaxBytes, MinOne: r.MinOne, ReadCommitted: r.ReadCommitted}
	found, err := p.replicas.remote.Read(res.Records, remote, q, p)
	res.Records, res.Bytes, res.More, res.RemoteErr = found.Records, found.Bytes, true, remoteError(err)
	res.IsDownloading = err == nil && found.Bytes == 0 && r.MinOne
	for _, t := range found.Aborted {
		res.Aborted = append(res.Aborted, commitlog.AbortedTxn{
			ProducerID: record.ProducerID(t.ProducerID), FirstOffset: record.Offset(t.First), LastOffset: record.Offset(t.Last),
		})
	}
	return res, nil
}

// awaitRemote is commitlog.Log.Read for an evicted offset.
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
	return (timestamp >= 0 || timestamp == -3) && p.visibleStart(local) < local
}

// findOffset is visibleRange.find for both tiers.
func (p *Partition) findOffset(log *commitlog.Log, v visibleRange, timestamp int64) (OffsetAt, error) {
	if timestamp == -1 {
		return v.latest()
	}
	for {
		if err := p.followTierStart(log); err != nil {
			return OffsetAt{}, err
		}
		found, err := v.find(log, timestamp)
		local := log.Start() // afterwards, so that the searches overlap
		remote := p.Remote()
		if remote == nil || err != nil && !errors.Is(err, protocol.ErrOffsetNotAvailable) {
			return found, err
		}
		chain := &remote.Chain
		if record.Offset(chain.Start) > local && local < log.HighWatermark() { // just committed
			continue
		}

		at := func(offset int64) (OffsetAt, error) { // the epoch of an evicted offset is unknown
			return OffsetAt{Found: true, Offset: record.Offset(offset), Timestamp: -1, Epoch: log.EpochFor(record.Offset(offset))}, nil
		}
		switch {
		case timestamp == -2:
			return at(chain.Start)
		case timestamp == -5 && chain.Start < chain.End:
			return OffsetAt{Found: true, Offset: record.Offset(chain.End - 1), Timestamp: -1, Epoch: record.LeaderEpoch(chain.LastEpoch)}, nil
		case timestamp == -6 && log.End() > 0: // as in Kafka
			return at(chain.End)
		case timestamp < -3, record.Offset(chain.Start) >= local:
			return found, err
		}
		if older, remoteErr := p.searchRemote(remote, min(int64(local), chain.End), timestamp, found); older.Found || remoteErr != nil {
			return older, remoteErr
		}
		return found, err
	}
}

// searchRemote returns the evicted record that takes precedence over the result of the same lookup in the log.
func (p *Partition) searchRemote(remote *remotelog.Partition, until, timestamp int64, local OffsetAt) (OffsetAt, error) {
	ctx, cancel := context.WithTimeout(context.Background(), remoteTimeout)
	defer cancel()
	search := p.replicas.remote.FindTimestamp
	if timestamp == -3 {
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
		if log.Start() == start {
			return chain.Diverges(archive.LogPosition{Start: int64(start), End: int64(log.End()), Epoch: int32(epoch)})
		}
	}
}

// divergesFromTier reports whether a replica is about to lead with a log that lacks, or contradicts, what tiered storage has. That
// takes an unclean election. The image has all commits of the earlier leaders.
func (r *Replicas) divergesFromTier(p *Partition, log *commitlog.Log, mp *metadata.Partition) bool {
	chain := p.tier()
	if chain == nil || mp.Leader != r.store.Self() || log.Err() != nil {
		return false
	}
	img := r.store.Image()
	if t := img.TopicByID(p.TopicID); t == nil || t.Partitions[p.Index].LeaderEpoch != mp.LeaderEpoch { // a later leader may have extended it
		return false
	}
	p.lockAfterTruncation()
	defer p.mu.Unlock()
	l, leads := p.role.(*leader)
	return (!leads || l.Epoch != mp.LeaderEpoch) && DivergesFromChain(log, archive.Chain(*chain))
}

// restartAtTier takes one step towards an empty log at the end of the partition's chain, and reports whether it has succeeded. A log
// with records is quarantined, so that the caller has to create another.
func (r *Replicas) restartAtTier(p *Partition, log *commitlog.Log) bool {
	p.lockAfterTruncation()
	p.setRoleLocked(p.state.Epoch, newOffline(opening))
	p.log = nil
	p.sharedLog.Store(nil)
	p.mu.Unlock()

	var err error
	switch chain := p.tier(); {
	case chain == nil:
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
