package main

import "slices"

// The cut's model (decision 0082) has one round, and the applications that run beside it. Each application does its work once, so a
// partition holds at most one record or marker of interest. The steps of the controller and of the leaders are restated here.

// A factSet has one bit for each thing that an application has durably done.
type factSet uint16

const (
	// An exactly-once application has an open transaction, which adds a record to an output topic, replaces a value in a compacted
	// changelog, and commits an offset. Its coordinator decides to commit, and then writes the three markers in any order.
	commitDecided factSet = 1 << iota
	outputMarker
	changelogMarker
	offsetsMarker

	// A source connector writes a row to a compacted topic, and then its position to another compacted topic.
	sourceRow
	sourcePosition

	// An at-least-once application processes the one record of its input topic. It registers a schema, writes a result, commits its
	// offset, and deletes the input, as Kafka Streams does with a repartition topic.
	schema
	resultRecord
	groupOffset
	inputDeleted

	// The cleaner removes the changelog's old value, which the transaction has replaced.
	oldValueCompacted

	allMarkers = outputMarker | changelogMarker | offsetsMarker
)

func (s factSet) has(f factSet) bool { return s&f == f }

// An applicationStep adds a fact, once the facts that it depends on hold.
type applicationStep struct {
	description string
	adds, after factSet
}

var (
	transactionSteps = []applicationStep{
		{"the coordinator decides to commit", commitDecided, 0},
		{"the output gets its marker", outputMarker, commitDecided},
		{"the changelog gets its marker", changelogMarker, commitDecided},
		{"the transaction's offset gets its marker", offsetsMarker, commitDecided},
		{"the cleaner removes the old value", oldValueCompacted, changelogMarker},
	}
	connectorSteps = []applicationStep{
		{"the connector writes a row", sourceRow, 0},
		{"the connector stores its position", sourcePosition, sourceRow},
	}
	consumerSteps = []applicationStep{
		{"the consumer registers a schema", schema, 0},
		{"the consumer writes its result", resultRecord, schema},
		{"the consumer commits its offset", groupOffset, resultRecord},
		{"the consumer deletes its input", inputDeleted, groupOffset},
	}
)

// The faults that a budget limits in the cut's model.
const (
	expiredHolds     kind = iota // The controller is slow, so the hold ends by itself.
	stuckMarkers                 // The coordinator responds although a marker is unwritten, because the marker's partition is offline.
	movedCoordinator             // A new coordinator knows nothing of the hold. The deposed one has not noticed, and confirms it.
	movedLeader                  // The result's partition gets a new leader. The deposed one has not noticed, and still responds.
	lostPins                     // The pins expire, or the partitions get new leaders, before the upload.
	lostResults                  // An unclean election replaces the result with a later record.
)

// A cutPhase is the controller's next step. The readings of one phase happen in any order.
type cutPhase uint8

const (
	pinning cutPhase = iota
	surveying
	holding
	draining
	readingOffsets
	readingConnect
	readingCompacted
	readingOthers
	releasing
	readingSchemas
	closing
	uploading
	written
)

type cutState struct {
	facts factSet
	phase cutPhase

	// isHeld and wasInterrupted are the state of the coordinator that the controller addresses.
	isHeld, wasInterrupted bool
	hasCoordinatorMoved    bool
	// hasLeaderMoved is set with deposedFacts, which is what the deposed leader of the result knows.
	hasLeaderMoved bool
	deposedFacts   factSet
	isResultLost   bool
	// While isPinned is set, DeleteRecords waits, and the cleaner sees only the facts in pinnedFacts.
	isPinned    bool
	pinnedFacts factSet

	// read has the facts that the controller has looked up, and cut has those of them that held.
	read, cut factSet
	// factsAtTime has the facts at the checkpoint's time, and restored has those that a restore brings back.
	factsAtTime, restored factSet
	hasLaterRecord        bool
	isExact               bool
}

type cutModel struct {
	cutState
	remaining budget
	// without names the rule that is turned off, or is empty.
	without string
}

func (m *cutModel) follows(rule string) bool { return m.without != rule }

// A cutStep returns false if it is not possible in the current state.
type cutStep struct {
	description string
	do          func() bool
}

func (m *cutModel) listSteps(application []applicationStep) (steps []cutStep) {
	for _, s := range application {
		steps = append(steps, cutStep{s.description, func() bool { return m.runApplication(s) }})
	}
	return slices.Concat(steps, m.listControllerSteps(), m.listFaults())
}

func (m *cutModel) runApplication(s applicationStep) bool {
	waitsForHold := s.adds == commitDecided && m.isHeld && !m.hasCoordinatorMoved
	waitsForUpload := s.adds == inputDeleted && m.isPinned && m.follows("deletions-wait")
	isBeyondPin := s.adds == oldValueCompacted && m.isPinned && !m.pinnedFacts.has(s.after) && m.follows("cleaner-waits")
	if m.facts.has(s.adds) || !m.facts.has(s.after) || waitsForHold || waitsForUpload || isBeyondPin {
		return false
	}
	if s.adds == commitDecided && m.phase > holding && !m.hasCoordinatorMoved {
		m.wasInterrupted = true
	}
	m.facts |= s.adds
	return true
}

// A reading is the lookup of some facts in one partition or group coordinator.
type reading struct {
	description string
	facts       factSet
	phase       cutPhase
	// Without this rule, the reading happens in phaseWithout.
	rule         string
	phaseWithout cutPhase
}

var readings = []reading{
	{"the group offsets", groupOffset | offsetsMarker, readingOffsets, "offsets-first", readingOthers},
	{"the connector's position", sourcePosition, readingConnect, "connect-first", readingCompacted},
	{"the end of the connector's topic", sourceRow, readingCompacted, "", 0},
	{"the end of the changelog", changelogMarker, readingCompacted, "", 0},
	{"the end of the output", outputMarker, readingOthers, "", 0},
	{"the end of the result's topic", resultRecord, readingOthers, "", 0},
	{"the start of the input", inputDeleted, surveying, "starts-first", readingOthers},
	{"the end of the schemas", schema, readingSchemas, "schemas-last", readingOthers},
}

func (m *cutModel) phaseOf(r reading) cutPhase {
	if r.rule != "" && !m.follows(r.rule) {
		return r.phaseWithout
	}
	return r.phase
}

func (m *cutModel) listControllerSteps() (steps []cutStep) {
	for _, r := range readings {
		steps = append(steps, cutStep{"the controller reads " + r.description, func() bool { return m.readFacts(r) }})
	}
	add := func(phase cutPhase, description string, do func() bool) {
		steps = append(steps, cutStep{description, func() bool {
			isUnread := func(r reading) bool { return m.phaseOf(r) == phase && !m.read.has(r.facts) }
			if m.phase != phase || slices.ContainsFunc(readings, isUnread) || !do() {
				return false
			}
			m.phase++
			return true
		}})
	}
	proceed := func() bool { return true }
	add(pinning, "the leaders pin their partitions", m.pin)
	add(surveying, "the survey ends", proceed)
	add(holding, "the coordinator holds the commits", m.hold)
	add(draining, "the coordinator responds", func() bool { return !m.isCommitting() || !m.follows("drain") })
	for _, phase := range []cutPhase{readingOffsets, readingConnect, readingCompacted, readingOthers, readingSchemas} {
		add(phase, "the step ends", proceed)
	}
	add(releasing, "the coordinator releases the commits", m.release)
	add(closing, "the controller compares the leader epochs, and reads its clock", m.closeCut)
	add(uploading, "the leaders upload", m.upload)
	return steps
}

func (m *cutModel) readFacts(r reading) bool {
	if m.phase != m.phaseOf(r) || m.read.has(r.facts) {
		return false
	}
	visible := m.facts
	if r.facts == resultRecord && m.hasLeaderMoved {
		visible = m.deposedFacts
	}
	m.read |= r.facts
	m.cut |= visible & r.facts
	return true
}

func (m *cutModel) pin() bool {
	m.isPinned = true
	m.pinnedFacts = m.facts
	m.factsAtTime = m.facts
	m.isExact = true
	return true
}

func (m *cutModel) isCommitting() bool { return m.facts.has(commitDecided) && !m.facts.has(allMarkers) }

func (m *cutModel) hold() bool {
	m.isHeld = m.follows("hold")
	return true
}

func (m *cutModel) release() bool {
	m.isHeld = false
	if m.wasInterrupted && m.follows("confirm") {
		m.isExact = false
	}
	return true
}

func (m *cutModel) closeCut() bool {
	if (m.hasCoordinatorMoved || m.hasLeaderMoved) && m.follows("same-epochs") {
		m.isExact = false
	}
	if m.follows("time-at-end") {
		m.factsAtTime = m.facts
	}
	return true
}

// upload decides what a restore brings back. The chains may have everything that has happened so far.
func (m *cutModel) upload() bool {
	m.restored = m.cut | m.facts&(inputDeleted|oldValueCompacted)
	if !m.follows("stop-at-cut") {
		m.restored = m.facts&^(groupOffset|offsetsMarker|commitDecided) | m.cut
	}
	m.hasLaterRecord = m.isResultLost && m.cut.has(resultRecord)

	wasTrimmed := m.restored.has(inputDeleted) && !m.cut.has(inputDeleted) && m.follows("check-start")
	wasCompacted := m.restored.has(oldValueCompacted) && !m.cut.has(changelogMarker) && m.follows("check-compaction")
	hasDiverged := m.hasLaterRecord && m.follows("check-history")
	if wasTrimmed || wasCompacted || hasDiverged {
		m.isExact = false
	}
	return true
}

func (m *cutModel) listFaults() (steps []cutStep) {
	add := func(fault kind, description string, isPossible func() bool, do func()) {
		steps = append(steps, cutStep{description, func() bool {
			if !isPossible() || !m.remaining.spend(fault) {
				return false
			}
			do()
			return true
		}})
	}
	isInCut := func() bool { return m.phase > pinning && m.phase <= closing }
	add(expiredHolds, "the hold expires", func() bool { return m.isHeld }, func() { m.isHeld = false })
	add(stuckMarkers, "the coordinator responds without a marker", func() bool { return m.phase == draining && m.isCommitting() }, func() {
		m.phase++
		m.isExact = m.isExact && !m.follows("report-stuck")
	})
	add(movedCoordinator, "the coordinator moves", isInCut, func() { m.hasCoordinatorMoved = true })
	add(movedLeader, "the result's leader moves", isInCut, func() { m.hasLeaderMoved, m.deposedFacts = true, m.facts })
	add(lostPins, "the pins are lost", func() bool { return m.isPinned }, func() { m.isPinned = false })
	add(lostResults, "an unclean election replaces the result", func() bool { return m.phase == uploading }, func() { m.isResultLost = true })
	return steps
}

// checkRestore returns the guarantee that a restore of an exact checkpoint breaks, or "".
func (s *cutState) checkRestore() string {
	r := s.restored
	switch {
	case r&allMarkers != 0 && !r.has(allMarkers):
		return "a transaction is restored in part"
	case r.has(oldValueCompacted) && !r.has(changelogMarker):
		return "a key of the changelog is lost"
	case r.has(sourcePosition) && !r.has(sourceRow):
		return "the connector skips a row"
	case r.has(groupOffset) && !r.has(resultRecord):
		return "the group's offset is ahead of its result"
	case r.has(inputDeleted) && !r.has(groupOffset):
		return "the group's input is lost"
	case r.has(resultRecord) && !r.has(schema):
		return "a record lacks its schema"
	case s.hasLaterRecord, !s.factsAtTime.has(r &^ oldValueCompacted):
		return "an event after the checkpoint's time is restored"
	}
	return ""
}
