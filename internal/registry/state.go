package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// state is the content of _schemas. It implements coordinator.StateMachine.
type state struct {
	shard  *coordinator.Shard
	logger *slog.Logger

	// The lists include soft-deleted versions, and are never empty.
	subjects  map[string][]*version // ascending
	byID      map[int32][]*version
	referrers map[recordKey][]*version // by the version that they refer to
	guids     guidIndex

	configs map[string]config // by subject, or "" for the global one
	modes   map[string]mode   // likewise

	// highestID is the highest ID that was ever assigned, and recordedID the value of highestIDKey.
	highestID, recordedID int32
	// spellings has the other encodings of a key that other registries wrote. Each needs its own tombstone.
	spellings map[recordKey][]string
	skipped   int // records that could not be applied
	// isTakenOver is set if Confluent's registry or Karapace has written a record; see takeover.go.
	isTakenOver bool

	lastSeq int64 // of the last record that Redpanda wrote and that was applied
	// outOfSequence has the IDs in the records that were skipped because of their seq.
	outOfSequence map[int32]bool
}

func newState(shard *coordinator.Shard, logger *slog.Logger) *state {
	return &state{
		shard: shard, logger: logger,
		subjects: make(map[string][]*version), byID: make(map[int32][]*version),
		guids:     guidIndex{first: make(map[guid]int32), others: make(map[guid][]int32)},
		referrers: make(map[recordKey][]*version), configs: make(map[string]config), modes: make(map[string]mode),
		spellings: make(map[recordKey][]string), lastSeq: noSeq, outOfSequence: make(map[int32]bool),
	}
}

// RecordFor implements coordinator.StateMachine. It is not called, because the records are raw.
func (s *state) RecordFor(int16) (key, value protocol.Record) { return nil, nil }

// EndTxn implements coordinator.StateMachine. Like Confluent's registry, the state includes uncommitted records.
func (s *state) EndTxn(coordinator.Position, bool) {}

// Unloaded implements coordinator.StateMachine.
func (s *state) Unloaded() {}

// Loaded implements coordinator.StateMachine. It saves the highest ID if another registry deleted that schema, because
// compaction is about to remove the last trace of it.
func (s *state) Loaded() {
	if s.byID[s.highestID] == nil {
		s.shard.Submit(func() ([]coordinator.Record, error) { return s.recordHighestID(), nil })
	}
}

// recordHighestID returns the record, if any, that must precede the tombstone of a schema.
func (s *state) recordHighestID() []coordinator.Record {
	if s.recordedID == s.highestID {
		return nil
	}
	return []coordinator.Record{newRecord(highestIDKey, highestIDValue{s.highestID})}
}

// Replay implements coordinator.StateMachine. A record that it cannot apply stays in the log.
func (s *state) Replay(at coordinator.Position, key, value protocol.Record) {
	rawValue, _ := value.(coordinator.Raw)
	if len(rawValue) == 0 { // Karapace deletes a key with an empty value
		rawValue = nil
	}
	err := s.apply(int64(at.Offset), key.(coordinator.Raw), rawValue)
	if err == nil {
		return
	}
	s.skipped++
	if s.skipped <= maxSkippedLogged {
		s.logger.Warn("skipping schema registry record", "offset", at.Offset, "error", err)
	}
}

const maxSkippedLogged = 10

// contextPrefix begins the subjects of a context other than the default one. Each context numbers its schemas separately.
const contextPrefix = ":."

func (s *state) apply(offset int64, rawKey, value []byte) error {
	key, seq, err := decodeKey(rawKey)
	if err != nil {
		return err
	}
	if versions := s.subjects[key.Subject]; versions != nil {
		key.Subject = versions[0].subject // the versions share one string
	}
	if strings.HasPrefix(key.Subject, contextPrefix) {
		return errors.New("contexts are not supported")
	}
	if key.Type == schemaKey || key.Type == configKey || key.Type == modeKey {
		s.trackSpelling(key, rawKey, value)
	}
	if seq != noSeq && value != nil { // a tombstone repeats the key, and thus the seq, of the record that it deletes
		if s.isOutOfSequence(seq, offset) {
			s.reserveID(value)
			return fmt.Errorf("its seq is %d: %s", seq, outOfSequenceCauses)
		}
		s.lastSeq = seq
	}
	switch key.Type {
	case schemaKey:
		isJockos := value == nil || bytes.Contains(value, []byte(`"guid":`))
		s.isTakenOver = s.isTakenOver || !isJockos && seq == noSeq
		return s.applySchema(key, value)
	case configKey:
		return s.applyConfig(key.Subject, value)
	case modeKey:
		return s.applyMode(key.Subject, value)
	case deleteSubjectKey:
		return s.applyDeleteSubject(key.Subject, value)
	case clearSubjectKey:
		s.applyClearSubject(key.Subject, value)
	case noopKey:
		s.isTakenOver = s.isTakenOver || key != highestIDKey && seq == noSeq // Confluent's registry writes one at every start.
		return s.applyNoop(key, value)
	}
	return nil
}

const outOfSequenceCauses = "either Redpanda discarded the record after concurrent writes, or the topic was copied without its offsets"

// isOutOfSequence reports whether a record lost a race between Redpanda's nodes. Redpanda requires that seq is the offset,
// which would discard most of a copy that has closed the gaps of compaction. A record that lost has a higher offset than
// its seq or, in such a copy, a seq that does not increase.
func (s *state) isOutOfSequence(seq, offset int64) bool {
	return seq < offset || seq <= s.lastSeq
}

// reserveID keeps the ID in a skipped record from being assigned. If a copy has moved the record, that ID is in use.
func (s *state) reserveID(text []byte) {
	if value, err := decodeSchemaValue(text); err == nil && value.ID > 0 {
		s.highestID = max(s.highestID, value.ID)
		s.outOfSequence[value.ID] = true
	}
}

func (s *state) trackSpelling(key recordKey, rawKey, value []byte) {
	if value != nil && !bytes.Equal(rawKey, key.encode()) && !slices.Contains(s.spellings[key], string(rawKey)) {
		s.spellings[key] = append(s.spellings[key], string(rawKey))
	}
}

// tombstones returns the records that delete a key.
func (s *state) tombstones(key recordKey) []coordinator.Record {
	records := []coordinator.Record{coordinator.Tombstone(coordinator.Raw(key.encode()))}
	for _, spelling := range s.spellings[key] {
		records = append(records, coordinator.Tombstone(coordinator.Raw(spelling)))
	}
	return records
}

func (s *state) applySchema(key recordKey, text []byte) error {
	if text == nil {
		s.remove(s.find(key.Subject, key.Version))
		return nil
	}
	value, err := decodeSchemaValue(text)
	if err != nil {
		return err
	}
	s.highestID = max(s.highestID, value.ID)
	s.put(&version{subject: key.Subject, number: key.Version, deleted: value.Deleted, entry: s.entryOf(&value)})
	return nil
}

// entryOf returns the entry for a record, which is an existing one if possible.
func (s *state) entryOf(value *schemaValue) *entry {
	former := value.computeFormerGUID()
	g, isStored := parseGUID(value.GUID)
	if !isStored {
		g = former
	}
	if g == former && len(value.Metadata)+len(value.RuleSet) > 0 {
		g = value.computeGUID() // even empty metadata changes it, so that is dropped only afterwards
	}
	value.RuleSet = omitEmpty(value.RuleSet)
	if metadata, err := canonicalizeMetadata(value.Metadata); err == nil { // Java escapes other characters
		value.Metadata = metadata
	}
	e := newEntry(value.ID, g, &value.definition)
	e.formerGUID = former
	if existing := s.entry(value.ID); existing != nil && existing.hasSameDefinition(e) {
		return existing
	}
	return e
}

func (s *state) applyDeleteSubject(subject string, text []byte) error {
	if text == nil {
		return nil
	}
	value := deleteSubjectValue{Version: math.MaxInt32} // Redpanda omits it
	if err := json.Unmarshal(text, &value); err != nil {
		return err
	}
	for _, v := range slices.Clone(s.subjects[subject]) {
		if v.number <= value.Version && !v.deleted {
			s.put(&version{subject: v.subject, number: v.number, deleted: true, entry: v.entry})
		}
	}
	return nil
}

// applyClearSubject drops the soft-deleted versions of one subject or of all. Confluent's registry does that when it
// enters IMPORT mode.
func (s *state) applyClearSubject(subject string, text []byte) {
	if text == nil {
		return
	}
	for name, versions := range s.subjects {
		if subject != "" && name != subject {
			continue
		}
		for _, v := range slices.Clone(versions) {
			if v.deleted {
				s.remove(v)
			}
		}
	}
}

func (s *state) applyConfig(subject string, text []byte) error {
	if text == nil {
		delete(s.configs, subject)
		return nil
	}
	var c config
	if err := json.Unmarshal(text, &c); err != nil {
		return err
	}
	delete(c, "subject")
	s.configs[subject] = config{}.merge(c)
	return nil
}

func (s *state) applyMode(subject string, text []byte) error {
	if text == nil {
		delete(s.modes, subject)
		return nil
	}
	var value modeValue
	if err := json.Unmarshal(text, &value); err != nil {
		return err
	}
	s.modes[subject] = value.Mode
	return nil
}

func (s *state) applyNoop(key recordKey, text []byte) error {
	if key != highestIDKey || text == nil {
		return nil
	}
	var value highestIDValue
	if err := json.Unmarshal(text, &value); err != nil {
		return err
	}
	s.recordedID = value.ID
	s.highestID = max(s.highestID, value.ID)
	return nil
}

// put adds a version, or replaces the one with its number.
func (s *state) put(v *version) {
	versions := s.subjects[v.subject]
	i, found := searchVersions(versions, v.number)
	if found {
		s.unindex(versions[i])
		versions[i] = v
	} else {
		s.subjects[v.subject] = slices.Insert(versions, i, v)
	}
	s.byID[v.id] = append(s.byID[v.id], v)
	s.guids.add(v.guid, v.id)
	if v.formerGUID != v.guid {
		s.guids.add(v.formerGUID, v.id)
	}
	for _, r := range v.References {
		s.referrers[keyOf(r)] = append(s.referrers[keyOf(r)], v)
	}
}

// remove deletes a version, which may be nil.
func (s *state) remove(v *version) {
	if v != nil {
		removeFrom(s.subjects, v.subject, v)
		s.unindex(v)
	}
}

func (s *state) unindex(v *version) {
	removeFrom(s.byID, v.id, v)
	for _, g := range []guid{v.guid, v.formerGUID} {
		if !slices.ContainsFunc(s.byID[v.id], func(other *version) bool { return other.hasGUID(g) }) {
			s.guids.remove(g, v.id)
		}
	}
	for _, r := range v.References {
		removeFrom(s.referrers, keyOf(r), v)
	}
}

func removeFrom[K comparable](index map[K][]*version, key K, v *version) {
	index[key] = slices.DeleteFunc(index[key], func(other *version) bool { return other == v })
	if len(index[key]) == 0 {
		delete(index, key)
	}
}

func keyOf(r schema.Reference) recordKey {
	return recordKey{Type: schemaKey, Subject: r.Subject, Version: r.Version}
}

func searchVersions(versions []*version, number int32) (index int, found bool) {
	return slices.BinarySearchFunc(versions, number, func(v *version, number int32) int { return cmp.Compare(v.number, number) })
}

// find returns a version, even if it is soft-deleted, or nil.
func (s *state) find(subject string, number int32) *version {
	if i, found := searchVersions(s.subjects[subject], number); found {
		return s.subjects[subject][i]
	}
	return nil
}

// entry returns the schema with an ID, or nil.
func (s *state) entry(id int32) *entry {
	if versions := s.byID[id]; versions != nil {
		return versions[len(versions)-1].entry
	}
	return nil
}

// findByGUID returns the versions that have a GUID or, if there are none, those that had it, or nil.
func (s *state) findByGUID(g guid) (found []*version) {
	for _, id := range s.guids.list(g) {
		for _, v := range s.byID[id] {
			if v.hasGUID(g) {
				found = append(found, v)
			}
		}
	}
	if slices.ContainsFunc(found, func(v *version) bool { return v.guid == g }) {
		return slices.DeleteFunc(found, func(v *version) bool { return v.guid != g })
	}
	return found
}

// A visibility selects versions by whether they are soft-deleted.
type visibility struct{ live, deleted bool }

var (
	liveOnly    = visibility{live: true}
	withDeleted = visibility{live: true, deleted: true}
)

func (w visibility) includes(v *version) bool { return v.deleted && w.deleted || !v.deleted && w.live }

// filter returns the selected versions in a new slice.
func (w visibility) filter(versions []*version) []*version {
	return slices.DeleteFunc(slices.Clone(versions), func(v *version) bool { return !w.includes(v) })
}

// latest is the version number that stands for a subject's highest one.
const latest = -1

// lookUp returns a version of a subject. It fails with subjectNotFound or versionNotFound.
func (s *state) lookUp(subject string, number int32, w visibility) (*version, error) {
	versions := s.subjects[subject]
	if !slices.ContainsFunc(versions, w.includes) {
		return nil, newSubjectNotFound(subject)
	}
	for _, v := range slices.Backward(versions) {
		if w.includes(v) && (number == latest || number == v.number) {
			return v, nil
		}
	}
	return nil, newVersionNotFound(number)
}

// resolve returns the texts that references stand for. It fails with invalidSchema.
func (s *state) resolve(references []schema.Reference) ([]schema.Source, error) {
	sources, err := schema.Resolve(references, func(r schema.Reference) (string, []schema.Reference, error) {
		v := s.find(r.Subject, r.Version)
		if v == nil {
			return "", nil, newUnknownReference(r)
		}
		return v.packed.unpack(), v.References, nil
	})
	if errors.Is(err, schema.ErrTooManyReferences) {
		return nil, errTooManyReferences
	}
	return sources, err
}
