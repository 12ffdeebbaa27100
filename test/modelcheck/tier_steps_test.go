package main

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// The model of tiered storage (decision 0080) has one partition with two replicas, and sees only committed records. Package archive
// applies the changes, compares logs with the chain, resolves it and selects the garbage. The replicas' steps are restated here.

// transactions is the event that makes the first record a transaction, whose marker is the second. Here, retentions are requests
// to delete records, and latePuts are uploads that are repeated.
const transactions = clusterCopies + 1

type tierRequest struct {
	epoch  int8 // 0 if there is none
	change archive.TierChange
}

type tierReplica struct {
	log     partitionLog     // below its start, epochs has the history that its records continue
	image   archive.Progress // possibly stale
	epoch   int8             // in which it believes that it leads, or 0
	request tierRequest      // it can arrive at any time, and more than once
}

func (r *tierReplica) chain() archive.Chain { return r.image.Chain }

type tierState struct {
	replicas       [2]tierReplica
	leader, epoch  int8
	record         archive.Progress
	delayed        tierRequest
	objects        [12]storedObject // by ID
	lastObject     int8
	oldest         archive.Progress // in the oldest checkpoint
	oldestIndex    int64
	deletedTo      int8 // the highest offset that DeleteRecords has had
	hasTransaction bool
}

// tierModel applies steps to its state, like backupModel.
type tierModel struct {
	tierState
	remaining budget
	without   string // the name of a rule in tierRules
	violation string
}

func (m *tierModel) follows(rule string) bool { return m.without != rule }

func (m *tierModel) listSteps() (steps []backupStep) {
	add := func(event kind, description string, do func() bool) {
		steps = append(steps, backupStep{description: description, event: event, do: do})
	}
	add(transactions, "a transaction begins", m.beginTransaction)
	add(appends, "the leader commits a record", func() bool { return m.replicas[m.leader].log.append(m.epoch) })
	add(unlimited, "the follower catches up", m.replicate)
	add(cleanElections, "the follower is elected", func() bool { return m.elect(true) })
	add(uncleanElections, "the follower is elected uncleanly", func() bool { return m.elect(false) })
	add(unlimited, "the delayed request arrives", func() bool { return m.commit(m.delayed) })
	add(checkpoints, "a new checkpoint is the oldest", m.writeCheckpoint)
	add(unlimited, "a controller collects", m.collect)
	for i := range m.replicas {
		r := &m.replicas[i]
		name := fmt.Sprintf("replica %d ", i)
		add(unlimited, name+"requests tiering", r.enable)
		add(unlimited, name+"uploads", func() bool { return m.upload(r, 1) })
		add(unlimited, name+"uploads two offsets", func() bool { return m.upload(r, 2) })
		add(latePuts, name+"abandons its request", r.abandonRequest)
		add(lateActions, name+"has its request delayed", func() bool { return m.delay(r) })
		add(unlimited, name+"has its request decided", func() bool { return m.commit(r.request) })
		add(unlimited, name+"applies the metadata", func() bool { return m.applyMetadata(r) })
		add(unlimited, name+"evicts a record", func() bool { return m.evict(r) })
		for offset := range int8(len(history{})) {
			add(retentions, fmt.Sprintf("%srequests the deletion of offset %d", name, offset), func() bool { return m.trim(r, offset+1) })
		}
	}
	return steps
}

func (m *tierModel) beginTransaction() bool {
	m.hasTransaction = true
	return m.epoch == 1 && m.replicas[m.leader].log.end == 0
}

func (m *tierModel) replicate() bool {
	leader, follower := &m.replicas[m.leader].log, &m.replicas[1-m.leader]
	if follower.log.end < leader.start {
		follower.log.start = leader.start
	}
	follower.log.epochs = leader.epochs
	follower.log.end = leader.end
	return follower.epoch == 0
}

func (m *tierModel) applyMetadata(r *tierReplica) bool {
	r.image = m.record
	if r.epoch != m.epoch {
		r.epoch = 0
	}
	if m.decide(r.request) == m.record { // the image shows the decision
		r.request = tierRequest{}
	}
	return true
}

func (r *tierReplica) enable() bool {
	r.request = tierRequest{r.epoch, archive.EnableTier{Chain: archive.NewChain(0, int64(r.log.start))}}
	return r.epoch != 0 && !r.image.State.IsTiered()
}

// upload writes an object of count offsets, and requests its commit.
func (m *tierModel) upload(r *tierReplica, count int8) bool {
	chain := r.chain()
	first, end := int8(chain.End), int8(chain.End)+count
	last, isExtension := r.request.change.(archive.ExtendTier)
	isUploaded := r.request.epoch == r.epoch && isExtension && last.Link.First == chain.End
	if r.epoch == 0 || !r.image.State.IsTiered() || isUploaded || first < r.log.start || end > r.log.end {
		return false
	}
	m.lastObject++
	m.objects[m.lastObject] = storedObject{stored, int8(chain.Number), first, end, int8(chain.LastObject), r.log.read(first, end)}
	var index archive.Index
	index.LastEpoch = int32(r.log.epochs[end-1])
	if m.hasTransaction && end == tombstoneOffset {
		index.Open = append(index.Open, archive.Transaction{First: valueOffset})
	}
	object := archive.Object{
		Chain: archive.ChainID{Number: chain.Number}, First: chain.End, End: int64(end), ID: int64(m.lastObject), Previous: chain.LastObject,
	}
	r.request = tierRequest{r.epoch, archive.ExtendTier{Link: archive.NewLink(object, &index)}}
	return true
}

func (m *tierModel) trim(r *tierReplica, offset int8) bool {
	m.deletedTo = max(m.deletedTo, offset)
	r.request = tierRequest{r.epoch, archive.TrimTier{Start: int64(offset)}}
	return r.epoch != 0 && r.image.State.IsTiered() && offset <= r.log.end
}

func (r *tierReplica) abandonRequest() bool {
	r.request = tierRequest{}
	return true
}

func (m *tierModel) delay(r *tierReplica) bool {
	m.delayed = r.request
	return r.abandonRequest()
}

// metadataIndex needs to distinguish only the times before and after the chain has begun.
func (m *tierModel) metadataIndex() int64 { return max(1, m.record.Chain.Number) }

func (m *tierModel) decide(r tierRequest) archive.Progress {
	if r.epoch == 0 || r.epoch != m.epoch && m.follows("current-epoch") {
		return m.record
	}
	if extension, ok := r.change.(archive.ExtendTier); ok && !m.follows("committed-end") {
		extension.Link.First = m.record.Chain.End
		extension.Link.Previous = m.record.Chain.LastObject
		r.change = extension
	}
	next, _ := r.change.Apply(m.record, archive.CommitPoint{MetadataIndex: m.metadataIndex()}) // a rejection returns the record
	return next
}

func (m *tierModel) commit(r tierRequest) bool {
	m.record = m.decide(r)
	return true
}

func (m *tierModel) evict(r *tierReplica) bool {
	ceiling := max(r.chain().Start, r.chain().StableEnd)
	switch {
	case !m.follows("ceiling"):
		ceiling = int64(r.log.end)
	case !m.follows("stable-end"):
		ceiling = r.chain().End
	case !m.follows("committed-upload"):
		if extension, ok := r.request.change.(archive.ExtendTier); ok {
			ceiling = max(ceiling, r.chain().Extend(extension.Link).StableEnd)
		}
	}
	r.log.start++
	return r.image.State.IsTiered() && r.log.start <= min(int8(ceiling), r.log.end)
}

func (m *tierModel) elect(isClean bool) bool {
	deposed, r := &m.replicas[m.leader], &m.replicas[1-m.leader]
	if isInSync := r.log.epochs == deposed.log.epochs && r.log.end == deposed.log.end; isInSync != isClean {
		return false
	}
	m.leader = 1 - m.leader
	m.epoch++
	r.epoch = m.epoch
	r.image = m.record                             // the election follows all commits of the earlier leaders
	m.hasTransaction = m.hasTransaction && isClean // its outcome may be lost
	if !r.image.State.IsTiered() {
		return true
	}

	chain, log := r.chain(), &r.log
	position := archive.LogPosition{Start: int64(log.start), End: int64(log.end), Epoch: -1}
	if offset := max(int8(chain.End)-1, log.start); offset < log.end && m.follows("last-epoch") {
		position.Epoch = int32(log.epochs[offset])
	}
	if chain.Diverges(position) && m.follows("restart") {
		*log = partitionLog{start: int8(chain.End), end: int8(chain.End)}
		if isClean {
			m.violation = "a clean election discards a log"
		}
	}
	if log.start == log.end { // it continues any history
		log.epochs = m.readChain(chain)
	}
	return true
}

func (m *tierModel) writeCheckpoint() bool {
	m.oldestIndex = m.metadataIndex()
	if m.follows("always-in-backup") {
		m.oldest = m.record
	}
	return true
}

func (m *tierModel) collect() bool {
	var oldest *archive.Chain
	if m.oldest.State.IsTiered() {
		oldest = new(m.oldest.Chain)
	}
	number := m.record.Chain.Number
	for _, o := range archive.SelectGarbage(archive.ChainID{Number: number}, listStored(m.objects[:], int8(number)), oldest, m.oldestIndex) {
		m.objects[o.ID] = storedObject{presence: deleted}
	}
	return true
}

// readChain returns the records that follow the last missing object of a chain.
func (m *tierModel) readChain(chain archive.Chain) (h history) {
	objects, _ := chain.Resolve(archive.ChainID{}, listStored(m.objects[:], int8(chain.Number)))
	for _, o := range objects {
		copy(h[o.First:o.End], m.objects[o.ID].records[o.First:o.End])
	}
	return h
}

// check returns what is wrong for the leader's clients, or "".
func (m *tierModel) check() string {
	r := &m.replicas[m.leader]
	log, committed := &r.log, m.record.Chain
	visibleStart := log.start
	if r.image.State.IsTiered() && m.follows("chain-start") {
		visibleStart = int8(r.chain().Start)
	}
	switch {
	case visibleStart > m.deletedTo:
		return "the start moves without a deletion"
	case committed.End > int64(log.end):
		return "the leader will reuse an offset of the chain"
	}

	remote, uploaded := m.readChain(r.chain()), m.readChain(committed)
	for offset := int8(committed.Start); offset < log.end; offset++ {
		switch {
		case offset < log.start && remote[offset] == 0, int64(offset) < committed.End && uploaded[offset] == 0:
			return "a record is unreadable"
		case int64(offset) < committed.End && uploaded[offset] != log.epochs[offset]:
			return "the log and the chain are two histories"
		}
	}
	if m.hasTransaction && committed.Start == valueOffset && log.start > valueOffset && remote[tombstoneOffset] == 0 {
		return "an evicted record lacks its outcome"
	}
	return ""
}
