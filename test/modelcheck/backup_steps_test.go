package main

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// backupModel applies steps to its state. A step returns false if it is not enabled, and the state is then discarded.
type backupModel struct {
	backupState
	remaining budget
	without   string // the name of a rule in backupRules
	violation string
}

func (m *backupModel) follows(rule string) bool { return m.without != rule }

type backupStep struct {
	description string
	cluster     *backupCluster
	event       kind
	do          func() bool
}

const unlimited kind = -1

func (m *backupModel) listSteps(name string, c *backupCluster) (steps []backupStep) {
	add := func(event kind, description string, do func() bool) {
		steps = append(steps, backupStep{name + description, c, event, do})
	}
	log := &c.leader.log
	add(appends, "the leader commits a record", func() bool { return log.append(c.leader.epoch) })
	add(cleanings, "the cleaner runs", log.clean)
	add(retentions, "retention deletes a record", log.deleteOldest)
	add(rewrites, "the chain has twice the log's size", c.leader.abandonChain)
	add(unlimited, "the leader uploads", func() bool { return m.upload(c, &c.leader, 1, stored) })
	add(unlimited, "the leader uploads two offsets", func() bool { return m.upload(c, &c.leader, 2, stored) })
	add(latePuts, "the leader's upload times out", func() bool { return m.upload(c, &c.leader, 1, inFlight) })
	add(unlimited, "the leader responds", func() bool { return m.commit(c, c.leader.respond()) })
	add(lateActions, "the leader's response is delayed", c.delayResponse)
	add(unlimited, "the delayed response arrives", func() bool { return m.commit(c, c.delayed) })
	add(unlimited, "the deposed leader uploads", func() bool { return m.upload(c, &c.deposed, 1, stored) })
	add(unlimited, "the deposed leader responds", func() bool { return m.commit(c, c.deposed.respond()) })
	add(cleanElections, "a replica with the same log is elected", func() bool { return m.elect(c, *log) })
	add(cleanElections, "a replica that has deleted nothing is elected", func() bool {
		return m.elect(c, partitionLog{epochs: log.epochs, end: log.end})
	})
	for end := range int8(len(history{})) {
		add(uncleanElections, fmt.Sprintf("a replica with %d records is elected", end), func() bool { return m.electUncleanly(c, end) })
	}
	add(powerLosses, "the only replica loses power", func() bool { return m.losePower(c) })
	add(exclusions, "the topic leaves the backup", func() bool { return m.exclude(c) })
	add(unlimited, "the topic returns to the backup", c.include)
	add(checkpoints, "a checkpoint is written", func() bool { return m.writeCheckpoint(c, stored) })
	add(checkpoints, "the write of a checkpoint times out", func() bool { return m.remaining.spend(latePuts) && m.writeCheckpoint(c, inFlight) })
	add(unlimited, "the oldest checkpoint expires", func() bool { return m.expire(c) })
	add(unlimited, "the controller collects", func() bool { return m.collect(c) })
	add(lateActions, "a deposed controller collects", m.collectByExpired)
	add(unlimited, "the late objects arrive", m.storeLateObjects)
	add(unlimited, "the late checkpoints arrive", m.storeLateCheckpoints)
	add(lostObjects, "the bucket loses an object", func() bool { return m.loseObject(c) })
	add(clusterCopies, "the cluster is copied", m.copyCluster)
	return steps
}

func (l *partitionLog) append(epoch int8) bool {
	if int(l.end) == len(l.epochs) {
		return false
	}
	l.epochs[l.end] = epoch
	l.end++
	return true
}

func (l *partitionLog) clean() bool {
	l.purgedTo = l.compactedTo
	l.compactedTo = tombstoneOffset + 1
	l.flushed = max(l.flushed, l.compactedTo)
	return l.compactedTo <= l.end
}

func (l *partitionLog) deleteOldest() bool {
	l.start++
	l.flushed = max(l.flushed, l.start)
	return l.start <= l.end
}

func (u *uploader) abandonChain() bool {
	u.mustBegin = true
	return true
}

func (u *uploader) respond() uploadResponse { return uploadResponse{u.epoch, u.reported} }

func (c *backupCluster) delayResponse() bool {
	c.delayed = c.leader.respond()
	return true
}

func (m *backupModel) needsNewChain(u *uploader) bool {
	p, log := u.uploaded, &u.log
	diverges := p.end > log.start && p.end <= log.end && log.epochs[p.end-1] != p.source[p.end-1]
	return p.number == 0 || u.mustBegin ||
		diverges && m.follows("last-epoch") ||
		log.end < p.end && m.follows("log-end") ||
		log.start > p.end && m.follows("log-start") ||
		log.purgedTo > max(p.end, u.purgedAtStart) && m.follows("purged-to")
}

func (m *backupModel) beginChain(u *uploader) {
	var number int8
	if m.follows("chain-index") {
		number = u.index
	}
	if m.follows("chain-order") {
		number = max(number, u.uploaded.number+1)
	}
	u.uploaded = position{number: number, start: u.log.start, end: u.log.start}
	u.purgedAtStart = u.log.purgedTo
	u.mustBegin = false
}

// upload writes one object of up to count offsets.
func (m *backupModel) upload(c *backupCluster, u *uploader, count int8, outcome presence) bool {
	if u.epoch == 0 || u == &c.leader && c.isExcluded {
		return false
	}
	p, log := &u.uploaded, &u.log
	if m.follows("flush") {
		log.flushed = log.end
	}
	if m.needsNewChain(u) {
		m.beginChain(u)
	}
	if log.start > p.end {
		return false // the read is out of range
	}
	if log.start > p.start || !m.follows("chain-start") {
		p.start = log.start
	}

	if end := min(p.end+count, log.end); end > p.end {
		m.lastObject++
		m.objects[m.lastObject] = storedObject{outcome, p.number, p.end, end, p.lastObject, log.read(p.end, end)}
		if outcome != stored {
			return true
		}
		p.end = end
		p.lastObject = m.lastObject
		copy(p.source[:end], log.epochs[:])
	}

	isWhole := p.end >= log.compactedTo || !m.follows("compacted-to")
	hasCaughtUp := p.end >= min(u.reported.end, log.end) || !m.follows("old-end")
	if isWhole && hasCaughtUp {
		u.reported = *p
	}
	return true
}

func (m *backupModel) commit(c *backupCluster, r uploadResponse) bool {
	switch {
	case r.epoch == 0, c.isExcluded, c.isBroken && r.position.number == c.record.number,
		r.epoch != c.leader.epoch && m.follows("current-epoch"),
		!r.position.chain().Supersedes(c.record.chain()) && m.follows("not-behind"):
		return false
	case r.position.end < c.record.end && !c.hasLostRecords:
		m.violation = "the backup loses records"
	}
	c.record = r.position
	c.isBroken = false
	return true
}

func (c *backupCluster) startFromRecord() {
	u := &c.leader
	*u = uploader{epoch: u.epoch, index: u.index, log: u.log, uploaded: c.record, reported: c.record, mustBegin: c.isBroken}
}

func (m *backupModel) restartLeader(c *backupCluster) {
	if m.follows("new-epoch") {
		m.lastEpoch++
		c.leader.epoch = m.lastEpoch
	}
	c.startFromRecord()
}

func (m *backupModel) elect(c *backupCluster, log partitionLog) bool {
	log.flushed = log.end // losing what another replica has uploaded amounts to an unclean election
	c.deposed = c.leader
	c.leader.log = log
	m.restartLeader(c)
	return true
}

func (m *backupModel) electUncleanly(c *backupCluster, end int8) bool {
	log := partitionLog{epochs: c.leader.log.epochs}
	log.truncate(end)
	c.hasLostRecords = true
	return end < c.leader.log.end && m.elect(c, log)
}

func (m *backupModel) losePower(c *backupCluster) bool {
	c.leader.log.truncate(c.leader.log.flushed)
	m.restartLeader(c)
	return true
}

func (m *backupModel) copyCluster() bool {
	m.clusters[1] = m.clusters[0]
	m.restartLeader(&m.clusters[1])
	return true
}

func (c *backupCluster) markBroken() {
	c.isBroken = true
	if c.leader.uploaded.number == c.record.number {
		c.leader.abandonChain()
	}
}

func (m *backupModel) exclude(c *backupCluster) bool {
	c.isExcluded = true
	c.delayed = uploadResponse{} // its round ends before one without the topic begins
	c.markBroken()
	if m.follows("excluded-record") {
		c.record = position{number: c.record.number}
	}
	if m.follows("excluded-leader") {
		c.startFromRecord()
	}
	return true
}

func (c *backupCluster) include() bool {
	c.isExcluded = false
	return true
}

func (m *backupModel) isOnlyWriter(c *backupCluster) bool {
	for nonce, other := range m.checkpoints {
		if other.presence == stored && other.number >= c.claimed && nonce != int(c.nonce) && m.follows("one-writer") {
			return false
		}
	}
	return true
}

func (m *backupModel) writeCheckpoint(c *backupCluster, outcome presence) bool {
	if !m.isOnlyWriter(c) {
		return false
	}
	written := storedCheckpoint{presence: outcome, number: c.claimed + 1, index: c.leader.index, hasPartition: !c.isExcluded}
	if written.hasPartition {
		written.position = c.record
	}
	m.lastNonce++
	m.checkpoints[m.lastNonce] = written
	if outcome == stored || m.follows("claim") {
		c.claimed = written.number
		c.nonce = m.lastNonce
	}
	c.leader.index++
	return true
}

func (m *backupModel) storeLateObjects() bool {
	for id, o := range m.objects {
		if o.presence == inFlight {
			m.objects[id].presence = stored
		}
	}
	return true
}

func (m *backupModel) storeLateCheckpoints() bool {
	for nonce := range m.checkpoints {
		late := &m.checkpoints[nonce]
		if late.presence != inFlight {
			continue
		}
		late.isVoid = late.number < m.expiredTo
		for _, other := range m.listCheckpoints() {
			late.isVoid = late.isVoid || other.number == late.number
		}
		late.presence = stored
	}
	return true
}

// listForDeletion returns the checkpoints, or none if the cluster must not delete.
func (m *backupModel) listForDeletion(c *backupCluster) []*storedCheckpoint {
	if !m.isOnlyWriter(c) {
		return nil
	}
	listed := m.listCheckpoints()
	for i, next := range listed[1:] {
		if next.number == listed[i].number && m.follows("unique-numbers") {
			return nil
		}
	}
	return listed
}

func (m *backupModel) expire(c *backupCluster) bool {
	listed := m.listForDeletion(c)
	if len(listed) < 2 {
		return false
	}
	listed[0].presence = deleted
	m.expiredTo = max(m.expiredTo, listed[1].number)
	return true
}

func (m *backupModel) collect(c *backupCluster) bool {
	listed := m.listForDeletion(c)
	if len(listed) > 0 && !m.follows("expire-first") {
		listed = listed[1:]
	}
	if len(listed) == 0 || listed[0].number < m.expiredTo { // that one expires first
		return false
	}
	m.deleteGarbage(listed[0])
	if _, err := m.resolve(c.record); err != nil && m.follows("broken") {
		c.markBroken()
	}
	return true
}

func (m *backupModel) collectByExpired() bool {
	for nonce, c := range m.checkpoints {
		if c.presence == deleted {
			m.deleteGarbage(&m.checkpoints[nonce])
		}
	}
	return true
}

func (m *backupModel) deleteGarbage(by *storedCheckpoint) {
	var oldest *archive.Chain
	if by.hasPartition {
		oldest = new(by.position.chain())
	}
	var lastChain int8
	for _, o := range m.objects {
		lastChain = max(lastChain, o.chain)
	}
	for chain := range lastChain + 1 {
		rule := "orphans"
		switch {
		case !by.hasPartition:
			rule = "deleted-topics"
		case chain < by.position.number:
			rule = "older-chains"
		}
		if !m.follows(rule) {
			continue
		}
		for _, o := range archive.SelectGarbage(archive.ChainID{Number: int64(chain)}, m.listObjects(chain), oldest, int64(by.index)) {
			m.objects[o.ID] = storedObject{presence: deleted}
		}
	}
}

func (m *backupModel) loseObject(c *backupCluster) bool {
	m.objects[c.record.lastObject] = storedObject{presence: deleted}
	m.brokenChain = c.record.number
	return c.record.lastObject != 0
}

// settle runs two rounds without faults, each a retention period after the last, and returns what is then wrong, or "".
func (m *backupModel) settle() string {
	if m.clusters[1].leader.epoch != 0 {
		return "" // a copy needs an operator
	}
	c := &m.clusters[0]
	m.storeLateObjects()
	m.storeLateCheckpoints()
	for range 2 {
		c.leader.index += 2
		m.upload(c, &c.leader, int8(len(history{})), stored)
		m.commit(c, c.leader.respond())
		if !m.writeCheckpoint(c, stored) {
			return "the only writer stops"
		}
		for m.expire(c) {
		}
		m.collect(c)
	}
	return m.checkSettled(c)
}
