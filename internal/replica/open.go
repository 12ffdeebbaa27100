package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

var errNoLog = fmt.Errorf("%w: the partition's log is not available",
	protocol.ErrKafkaStorageError)

// carry brings a partition to its target, see queue.carry. It waits for the disk.
func (r *Replicas) carry(p *Partition, t *target, dir protocol.UUID) (protocol.UUID, bool) {
	if t.end != stays {
		r.end(p, t.end)
		return dir, false
	}
	if r.quarantineIfStale(p, t.partition) { // the log is not in a missing directory, so a new one may be created
		t, p.had = &target{partition: t.partition, config: t.config}, false
	}
	log := p.Log()
	_, epoch := p.Leader()
	fresh := log == nil || t.partition.LeaderEpoch > epoch
	if log == nil && p.openable() {
		var again bool
		if log, dir, again = r.open(p, t, dir); again {
			return dir, true
		}
	}
	// What the leader was told of a log counts for the rest of its epoch, so the log may go only with it.
	if log != nil && fresh && log.Damage() != nil && r.mayBegin(t.partition) && r.giveUp(p, log) {
		return r.carry(p, t, dir)
	}
	if log != nil {
		log.SetConfig(t.config.log)
		dir = log.DirID()
	}
	p.settleCut()
	p.log = log
	p.sharedLog.Store(log)
	p.adoptLocked(t.partition)
	p.mu.Unlock()
	r.trimLeaderCompaction(p)
	r.releaseQuarantined(p, t.partition)
	return dir, false
}

// giveUp takes a damaged log out of use, and tells whether it could: the partition begins anew. What is left
// is set aside: nobody has read all of the other copies by now, and one of them may be damaged elsewhere.
func (r *Replicas) giveUp(p *Partition, log *commitlog.Log) bool {
	p.settleCut()
	p.turnLocked(p.state.Epoch, &offline{why: opening})
	p.log = nil
	p.sharedLog.Store(nil)
	p.mu.Unlock()
	r.logger.Warn("a damaged replica begins anew with what the partition's leader has; its old folder is set aside",
		"topic", p.Topic, "partition", p.Index, "dir", log.Dir(), "damage", log.Damage())
	if err := r.dirs.SetAside(log); err != nil {
		r.logger.Error("setting a damaged log aside failed", "topic", p.Topic, "partition", p.Index,
			"error", err)
		return false
	}
	return true
}

// openable reports whether the partition's log may still be opened, or made.
func (p *Partition) openable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offlineLocked(opening) || p.offlineLocked(uncreated) || p.offlineLocked(lost)
}

// end ends a partition's role. Whoever waits on it looks again and finds it gone. The log dirs may
// wait for a sync in hand, so they are called without the lock.
func (r *Replicas) end(p *Partition, e ending) {
	why := deleted
	if e == stop {
		why = stopped
	}
	p.mu.Lock()
	p.turnLocked(p.state.Epoch, &offline{why: why})
	log := p.log
	p.mu.Unlock()
	if e == stop {
		return
	}
	if log == nil { // it was never opened
		if log = r.dirs.Get(p.tp()); log == nil || log.TopicID() != p.TopicID {
			return
		}
		defer r.end(p, e) // another log directory may hold a second copy
	}
	give := r.dirs.Delete
	if e == keep {
		give = r.dirs.SetAside
	}
	if err := give(log); err != nil {
		r.logger.Error("giving up a partition's log failed", "topic", p.Topic, "partition", p.Index,
			"error", err)
	}
}

// open finds the partition's log among those recovered at start, or creates it in the log dir. A
// log that can't be had leaves the partition offline: it is in nobody's way but that of its own
// clients. again says that the log is to be created in another dir, which is returned.
func (r *Replicas) open(p *Partition, t *target, dir protocol.UUID) (log *commitlog.Log,
	in protocol.UUID, again bool,
) {
	if log := r.find(p, t.partition); log != nil {
		r.ready(p, log, t.config)
		return log, dir, false
	}
	gone := t.missing || p.had || p.Fault() == Lost
	if gone && !r.mayBegin(t.partition) {
		r.fail(p, lost, "a partition's log is gone: somebody removed it, or it is in a log dir that is offline or "+
			"missing", nil)
		return nil, dir, false
	}
	if room, ok := r.room(t.tried); ok && !r.usable(dir) && room.ID != dir {
		return nil, room.ID, true
	}
	log, err := r.dirs.CreateIn(dir, p.tp(), p.TopicID, t.config.log)
	if err == nil {
		log.SetOwner(owner(p))
		return log, dir, false
	}
	if room, ok := r.room(append(t.tried, dir)); ok && !r.usable(dir) { // it is for the disk
		return nil, room.ID, true
	}
	r.fail(p, uncreated, "creating a partition's log failed", err)
	return nil, dir, false
}

// fail leaves a partition without a log offline, and says so once.
func (r *Replicas) fail(p *Partition, why reason, text string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.offlineLocked(why) {
		return
	}
	p.turnLocked(p.state.Epoch, &offline{why: why})
	r.logger.Error(text, "topic", p.Topic, "partition", p.Index, "error", err)
}

// ready prepares a log of an earlier run. In durable mode its end may not be on disk, after an
// unclean stop: the high watermark would wait for it until a producer comes, below what was
// acknowledged and read before.
func (r *Replicas) ready(p *Partition, log *commitlog.Log, cfg *topicConfig) {
	log.SetOwner(owner(p))
	log.SetConfig(cfg.log)
	if !cfg.log.Durable() || log.FlushedOffset() >= log.End() {
		return
	}
	if err := log.Flush(); err != nil { // the log dir is offline
		r.logger.Error("flushing what was recovered failed", "topic", p.Topic,
			"partition", p.Index, "error", err)
	}
}

// place returns the log dir where the partition's log is, or, with placed set, where it is to be
// made: in the one that the metadata assigns, if it can be, as after a power cut that took the folder
// of an empty log. It waits for nothing: a log of the name that is on its way out isn't looked at.
func (r *Replicas) place(tp commitlog.TP, mp *metadata.Partition) (dir protocol.UUID, placed bool) {
	if dir, ok := r.queue.leaver(tp); ok {
		return dir, true
	}
	if log := r.dirs.Get(tp); log != nil {
		return log.DirID(), false
	}
	if dir, _ := mp.DirOf(r.store.Self()); r.usable(dir) {
		return dir, true
	}
	room, _ := r.room(nil)
	return room.ID, true
}

// room returns the online log dir with the fewest logs, of those with space that aren't cordoned if there are
// any, and of those that weren't tried.
func (r *Replicas) room(tried []protocol.UUID) (best commitlog.Room, ok bool) {
	self := r.store.Image().Broker(r.store.Self())
	for _, room := range r.dirs.Rooms() {
		if room.Err != nil || slices.Contains(tried, room.ID) {
			continue
		}
		room.Full = room.Full || room.Health.Stall() != 0 || self != nil && slices.Contains(self.Cordoned, room.ID)
		room.Logs += r.queue.placed(room.ID)
		if !ok || compareRooms(room, best) < 0 {
			best, ok = room, true
		}
	}
	return best, ok
}

func compareRooms(a, b commitlog.Room) int {
	if a.Full != b.Full {
		if a.Full {
			return 1
		}
		return -1
	}
	return cmp.Compare(a.Logs, b.Logs)
}

// usable reports whether new logs can be made in a log dir, as far as is known.
func (r *Replicas) usable(dir protocol.UUID) bool {
	return slices.ContainsFunc(r.dirs.Rooms(), func(room commitlog.Room) bool {
		return room.ID == dir && room.Err == nil && !room.Full && room.Health.Stall() == 0
	})
}

// find returns the partition's log, or nil. Folders of other topics of the same name are set aside,
// and so are other logs of the partition than the one in the log dir that the metadata assigns.
func (r *Replicas) find(p *Partition, mp *metadata.Partition) *commitlog.Log {
	for {
		log := r.dirs.Get(p.tp())
		if log == nil {
			return nil
		}
		if log.TopicID() == p.TopicID {
			kept, err := r.dirs.Settle(p.tp(), assignedDir(mp, r.store.Self()))
			if err != nil {
				r.logger.Error("setting another log of a partition aside failed",
					"topic", p.Topic, "partition", p.Index, "error", err)
			}
			return kept
		}
		if log.TopicID() == (metadata.TopicID{}) {
			r.identify(log, p)
			return log
		}
		r.disown(log)
	}
}

// disown gives up a log that belongs to none of the topics that there are. It is deleted if its topic is known to
// have been, and else set aside.
func (r *Replicas) disown(log *commitlog.Log) {
	text, giveUp := "a folder belongs to another topic of the same name: set aside", r.dirs.SetAside
	if r.deleted[log.TopicID()] {
		text, giveUp = "a topic was deleted while this broker was down: its folder is deleted", r.dirs.Delete
	}
	r.logger.Warn(text, "partition", log.TP(), "dir", log.Dir(), "id", log.TopicID())
	if err := giveUp(log); err != nil {
		r.logger.Error("giving up a folder failed", "partition", log.TP(), "dir", log.Dir(), "error", err)
	}
}

// assignedDir is the log dir that decides which of two logs of a partition counts, zero: the longer
// one does. That is so for a partition with a single replica. It is never truncated, so the log
// that goes on is the longer one, also where a version that assigned nothing has moved it.
func assignedDir(mp *metadata.Partition, broker metadata.BrokerID) protocol.UUID {
	if len(mp.Replicas) < 2 {
		return protocol.UUID{}
	}
	dir, _ := mp.DirOf(broker)
	return dir
}

// identify gives a log whose partition.metadata was lost or damaged its topic's id: what its folder
// holds is all there is of the partition. Where the id can't be written the log is used without it,
// or is offline already.
func (r *Replicas) identify(log *commitlog.Log, p *Partition) {
	r.logger.Warn("a folder does not say which topic it belongs to: it is taken for the one of "+
		"that name", "partition", log.TP(), "id", p.TopicID)
	if err := log.SetTopicID(p.TopicID); err != nil {
		r.logger.Error("writing a folder's topic id failed", "partition", log.TP(), "error", err)
	}
}

// mayBegin reports whether a replica whose log is gone or damaged can begin with an empty one. Either others
// are in sync and this one can't lead, so it fetches all that it had. A log dir that can't be looked into now
// may be there again after the next start, with the log. Or no replica has a log any more, and a person has
// asked for an election all the same: only then is a replica elected that the metadata calls lost.
func (r *Replicas) mayBegin(p *metadata.Partition) bool {
	self := r.store.Self()
	if dir, _ := p.DirOf(self); p.Leader == self && p.Recovering && dir == metadata.LostDir {
		return true
	}
	return len(p.ISR) > 0 && !slices.Contains(p.ISR, self) && !slices.Contains(p.ELR, self) && p.Leader != self &&
		!slices.ContainsFunc(r.dirs.Rooms(), func(d commitlog.Room) bool { return d.Err != nil })
}

// vanished reports whether a partition of an earlier run had records here, and its folder is gone: somebody
// removed it by hand, or this start is without the log dir that it is in. If this was the only replica, nothing
// is left of the partition: it begins anew, as in Kafka.
//
// A folder of another topic may be the partition's, too: no checksum covers the id in partition.metadata.
func (r *Replicas) vanished(p *Partition, mp *metadata.Partition) bool {
	if _, leaving := r.queue.leaver(p.tp()); leaving || len(mp.Replicas) < 2 {
		return false
	}
	if log := r.dirs.Get(p.tp()); log != nil {
		id := log.TopicID()
		return id != p.TopicID && id != metadata.TopicID{} && log.End() > 0
	}
	dir, _ := mp.DirOf(r.store.Self())
	return r.dirs.HadRecords(p.tp()) || dir != protocol.UUID{} &&
		!slices.ContainsFunc(r.dirs.Rooms(), func(d commitlog.Room) bool { return d.ID == dir })
}

// dirMissing tells whether a log dir can't be looked into, or isn't there though this broker was
// registered with it: a disk that isn't mounted, or a key that was changed.
func (r *Replicas) dirMissing(img *metadata.Image) bool {
	var there []metadata.TopicID
	for _, d := range r.dirs.Rooms() {
		if d.Err != nil {
			return true
		}
		there = append(there, d.ID)
	}
	b := img.Broker(r.store.Self())
	return b != nil && slices.ContainsFunc(b.Dirs,
		func(id metadata.TopicID) bool { return !slices.Contains(there, id) })
}
