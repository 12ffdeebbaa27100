package main

// The undo's model (decision 0086) has one partition, which an operator trims, deletes and replaces beside a producer. The steps of the
// controller, the leader and the collector are restated here.

// The events that a budget limits in the undo's model.
const (
	undoWrites kind = iota
	undoTransactions
	undoTrims
	undoDeletions
	undoReplacements
	undoLostObjects
	undoElections // The new controller knows only the metadata.
)

// An offsetSet has one bit for each offset.
type offsetSet uint8

func offsetsBelow(end int8) offsetSet { return 1<<end - 1 }

type topicState uint8

const (
	topicLive topicState = iota
	topicHidden
	topicRemoved
)

// A roundPhase is the next step of the controller's round.
type roundPhase uint8

const (
	roundIdle roundPhase = iota
	roundChecking
	roundWriting
	roundDestroying
)

// An undoRound is a final round if it began after the deletion, and otherwise an ordinary one.
type undoRound struct {
	phase   roundPhase
	isFinal bool
	// These are the readings of the cut. pending has the offsets of the transaction that was open then.
	end, trimmedTo int8
	pending        offsetSet
}

type replacementState uint8

const (
	replacementNone replacementState = iota
	replacementLoading
	replacementComplete
	replacementShown
)

type undoState struct {
	// These are in the metadata. Clients see no record below trimmedTo, and the leader deletes those below releasedTo.
	topic                 topicState
	trimmedTo, releasedTo int8
	replacement           replacementState
	wasReplaced           bool

	// isLeaderClosed is set once the leader has applied the deletion. Until then it accepts records.
	isLeaderClosed bool
	end            int8
	// acknowledged has the plain records and those of committed transactions, and pending has those of the open transaction.
	acknowledged, pending offsetSet

	// uploadedTo is the committed end of the uploads, and stored has the offsets whose objects the bucket really has.
	uploadedTo int8
	stored     offsetSet
	// checkpointed has the offsets that a restore of some checkpoint would show, if the bucket had their objects.
	checkpointed offsetSet

	round undoRound
}

type undoModel struct {
	undoState
	remaining budget
	// without names the rule that is turned off, or is empty.
	without string
}

func (m *undoModel) follows(rule string) bool { return m.without != rule }

// onDisk returns the offsets that the log has.
func (m *undoModel) onDisk() offsetSet {
	if m.topic == topicRemoved {
		return 0
	}
	return offsetsBelow(m.end) &^ offsetsBelow(m.releasedTo)
}

// An undoStep is possible while its condition holds, and its event has a budget.
type undoStep struct {
	description string
	event       kind
	isPossible  func() bool
	do          func()
}

func (m *undoModel) listSteps() []undoStep {
	isAccepting := func() bool { return m.topic != topicRemoved && !m.isLeaderClosed }
	isIn := func(phase roundPhase) func() bool { return func() bool { return m.round.phase == phase } }
	return []undoStep{
		{"a producer writes a record", undoWrites, isAccepting, func() { m.acknowledged |= m.appendRecord() }},
		{"a transaction writes a record", undoTransactions, isAccepting, func() { m.pending |= m.appendRecord() }},
		{"the transaction commits", unlimited, func() bool { return m.pending != 0 }, func() { m.acknowledged, m.pending = m.acknowledged|m.pending, 0 }},

		{"the operator trims all records", undoTrims, func() bool { return m.topic == topicLive }, m.trim},
		{"the operator deletes the topic", undoDeletions, func() bool { return m.topic == topicLive }, m.hide},
		{"the leader applies the deletion", unlimited, func() bool { return m.topic == topicHidden }, func() { m.isLeaderClosed = true }},

		{"the operator begins a replacement", undoReplacements, func() bool { return m.topic == topicLive && m.replacement == replacementNone }, m.beginReplacement},
		{"the replacement is complete", unlimited, m.canCompleteReplacement, func() { m.replacement = replacementComplete }},
		{"the replacement fails or is canceled", unlimited, func() bool { return m.replacement == replacementLoading }, func() { m.replacement = replacementNone }},
		{"the controller exchanges the topics", unlimited, func() bool { return m.replacement == replacementComplete }, m.exchange},

		{"the leader uploads a record", unlimited, func() bool { return m.topic != topicRemoved && m.uploadedTo < m.end }, m.upload},
		{"the bucket loses an object", undoLostObjects, m.canLoseObject, func() { m.stored &^= offsetsBelow(m.releasedTo+1) &^ offsetsBelow(m.releasedTo) }},
		{"the collector deletes the objects of a topic that the checkpoints omit", unlimited, m.canCollect, func() { m.stored = 0 }},

		{"a round takes its cut", unlimited, m.canTakeCut, m.takeCut},
		{"the round checks the uploads", unlimited, isIn(roundChecking), m.checkUploads},
		{"the round writes its checkpoint", unlimited, isIn(roundWriting), m.writeCheckpoint},
		{"the round lets the records go", unlimited, m.canDestroy, m.destroy},
		{"another controller takes over", undoElections, func() bool { return m.round.phase != roundIdle }, func() { m.round = undoRound{} }},
	}
}

func (m *undoModel) appendRecord() offsetSet {
	m.end++
	return 1 << (m.end - 1)
}

func (m *undoModel) trim() {
	m.trimmedTo = m.end
	if !m.follows("trim-hides") {
		m.releasedTo = m.end
	}
}

func (m *undoModel) hide() {
	m.topic = topicHidden
	if !m.follows("deletion-hides") {
		m.topic = topicRemoved
	}
}

func (m *undoModel) beginReplacement() {
	m.replacement = replacementLoading
	if !m.follows("restore-first") {
		m.hideReplaced()
	}
}

func (m *undoModel) canCompleteReplacement() bool {
	return m.replacement == replacementLoading && m.checkpointed&^m.stored == 0
}

func (m *undoModel) hideReplaced() {
	if m.topic == topicLive {
		m.wasReplaced = true
		m.hide()
	}
}

func (m *undoModel) exchange() {
	m.hideReplaced()
	m.replacement = replacementShown
}

func (m *undoModel) upload() {
	m.stored |= m.onDisk() & (1 << m.uploadedTo)
	m.uploadedTo++
}

// canLoseObject admits a loss only before the operator's request. Nothing can protect an object that is lost just after its check.
func (m *undoModel) canLoseObject() bool {
	return m.topic == topicLive && m.trimmedTo == m.releasedTo && m.round.phase == roundIdle
}

// canCollect is true only without the rule, because every ordinary checkpoint spares a deleted topic that still waits.
func (m *undoModel) canCollect() bool { return m.topic == topicHidden && !m.follows("spare") }

func (m *undoModel) canTakeCut() bool {
	isLeaderBehind := m.topic == topicHidden && !m.isLeaderClosed && m.follows("new-epoch")
	return m.round.phase == roundIdle && m.topic != topicRemoved && !isLeaderBehind
}

func (m *undoModel) takeCut() {
	m.round = undoRound{phase: roundChecking, isFinal: m.topic == topicHidden, end: m.end, trimmedTo: m.trimmedTo, pending: m.pending}
}

// checkUploads ends a round that would let records go which its checkpoint cannot restore. A later round tries again.
func (m *undoModel) checkUploads() {
	r := &m.round
	hidden := m.onDisk() & offsetsBelow(r.trimmedTo)
	if r.isFinal {
		hidden = m.onDisk() & offsetsBelow(r.end)
	}
	missing := hidden & offsetsBelow(m.uploadedTo) &^ m.stored
	switch {
	case m.uploadedTo < r.end && m.follows("wait-for-uploads"), hidden&r.pending != 0 && m.follows("wait-for-transactions"):
		*r = undoRound{}
	case missing != 0 && m.follows("check-objects"):
		m.uploadedTo = m.releasedTo // The leader uploads its log again.
		*r = undoRound{}
	default:
		r.phase = roundWriting
	}
}

func (m *undoModel) writeCheckpoint() {
	r := &m.round
	saved := offsetsBelow(min(r.end, m.uploadedTo)) &^ r.pending // A restore aborts the transaction that was open at the cut.
	if !m.follows("untrimmed-first") {
		saved &^= offsetsBelow(r.trimmedTo)
	}
	m.checkpointed |= saved
	r.phase = roundDestroying
}

func (m *undoModel) canDestroy() bool {
	return m.round.phase == roundDestroying || m.round.phase == roundWriting && !m.follows("write-first")
}

// destroy removes a deleted topic, or releases a trim.
func (m *undoModel) destroy() {
	switch {
	case m.round.isFinal:
		m.topic = topicRemoved
	case m.follows("release-to-cut"):
		m.releasedTo = max(m.releasedTo, m.round.trimmedTo)
	default:
		m.releasedTo = m.trimmedTo
	}
	m.round = undoRound{}
}

// findViolation returns the guarantee that a state breaks, or "".
func (m *undoModel) findViolation() string {
	switch {
	case m.acknowledged&^m.onDisk()&^(m.checkpointed&m.stored) != 0:
		return "an acknowledged record is neither on the disk nor restorable"
	case m.wasReplaced && m.replacement == replacementNone:
		return "a failed replacement leaves no topic"
	}
	return ""
}

// checkSettled returns a violation unless the hidden records leave the disk once the operator and the faults have stopped.
func (m undoModel) checkSettled() string {
	m.acknowledged, m.pending = m.acknowledged|m.pending, 0
	m.isLeaderClosed = m.topic != topicLive
	m.round = undoRound{}
	for range 2 { // The first round may find a lost object.
		if !m.canTakeCut() {
			break
		}
		for m.uploadedTo < m.end {
			m.upload()
		}
		m.takeCut()
		m.checkUploads()
		if m.round.phase == roundWriting {
			m.writeCheckpoint()
			m.destroy()
		}
	}
	if m.topic == topicHidden || m.topic == topicLive && m.releasedTo < m.trimmedTo {
		return "hidden records stay for ever"
	}
	return ""
}
