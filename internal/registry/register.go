package registry

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// A subjectState is what a registration depends on, apart from its references.
type subjectState struct {
	versions []*version // including soft-deleted ones
	config   config     // in effect
	mode     mode       // in effect
	level    checkedLevel
}

func (s *state) describeSubject(subject string) subjectState {
	return subjectState{slices.Clone(s.subjects[subject]), s.effectiveConfig(subject), s.effectiveMode(subject), s.findCheckedLevel(subject)}
}

func (a *subjectState) equal(b subjectState) bool {
	return slices.Equal(a.versions, b.versions) && a.config.equal(b.config) && a.mode == b.mode && a.level == b.level
}

// readSubject also returns the versions that the request may find. A client that lacks op may find those that it may
// read, because serializers register or look up every import. If there are none, it fails with forbidden.
func (c *call) readSubject(op auth.Operation) (_ subjectState, readable []*version, _ error) {
	type result struct {
		subject  subjectState
		readable []*version
	}
	r, err := view(c, func(s *state) (result, error) {
		subject := s.describeSubject(c.subject)
		if c.decide(op, c.subject).Allowed {
			return result{subject, subject.versions}, nil
		}
		readable := slices.DeleteFunc(slices.Clone(subject.versions), func(v *version) bool { return !c.mayRead(s, v) })
		return result{subject, readable}, nil
	})
	if err != nil || len(r.readable) > 0 {
		return r.subject, r.readable, err
	}
	err = c.authorize(op, c.subject)
	if err != nil && op == auth.Write { // WRITE on a shared import would let every producer change it
		err = forbidden.errorf("%v DESCRIBE is enough to use a schema that is already registered.", err)
	}
	return r.subject, nil, err
}

func (c *call) normalizes(subject *subjectState) bool {
	return c.flag("normalize") || subject.config.normalizes()
}

// errSubjectChanged means that a registration was checked against versions, settings or ACLs that are no longer current.
var errSubjectChanged = errors.New("the subject has changed")

// register adds the schema in the request as the next version of a subject, unless the subject has it already.
func (c *call) register() (any, error) {
	for {
		v, err := c.tryRegister()
		if err == nil {
			return c.formatVersion(v)
		}
		if !errors.Is(err, errSubjectChanged) {
			return nil, err
		}
	}
}

func (c *call) tryRegister() (*version, error) {
	subject, readable, err := c.readSubject(auth.Write)
	if err != nil {
		return nil, err
	}
	n, err := c.decodeCandidate()
	if err != nil {
		return nil, err
	}
	// Serializers register their schema whenever they start, so an existing one is returned in every mode.
	requested := slices.DeleteFunc(liveOnly.filter(readable), func(v *version) bool {
		return n.ID > 0 && n.ID != v.id || n.Version > 0 && n.Version != v.number
	})
	existing, err := c.findMatch(n, requested, c.normalizes(&subject))
	if existing != nil || err != nil {
		return existing, err
	}
	if err := c.authorizeAfterMiss(auth.Write); err != nil {
		return nil, err
	}
	var d definition
	err = c.withParser(func(ctx context.Context) (err error) {
		d, err = c.checkNewVersion(ctx, n, &subject)
		return err
	})
	if err != nil {
		return nil, err
	}
	v, err := update(c, func(s *state) (*version, []coordinator.Record, error) {
		wasGranted := len(readable) < len(subject.versions)
		wasRevoked := !c.decide(auth.Write, c.subject).Allowed
		if wasGranted || wasRevoked || !subject.equal(s.describeSubject(c.subject)) {
			return nil, nil, errSubjectChanged
		}
		v, err := s.planVersion(c.subject, n, &d)
		if err != nil {
			return nil, nil, err
		}
		return v, []coordinator.Record{newRecord(v.key(), v.value())}, nil
	})
	if err == nil {
		c.logChange("schema registered", "version", v.number, "id", v.id, "type", string(v.Type))
	}
	return v, err
}

// checkNewVersion returns what to store for a parsed candidate, or the reason why the subject cannot take it.
func (c *call) checkNewVersion(ctx context.Context, n *candidate, subject *subjectState) (definition, error) {
	d := n.definition
	switch {
	case subject.mode == importMode && n.ID <= 0:
		return d, notPermitted.errorf("Subject %s is in IMPORT mode, so the request must give the schema's id.", c.subject)
	case subject.mode == importMode:
		return d, nil // the other registry has checked it, and the unchanged text keeps its GUID
	case subject.mode != readWrite:
		return d, newReadOnly(c.subject)
	case n.ID > 0:
		return d, notPermitted.errorf("Subject %s is not in IMPORT mode, so the request must not give an id.", c.subject)
	case n.Version > 0 && n.Version != nextNumber(subject.versions):
		return d, invalidSchema.errorf("Version %d is not the subject's next version, %d.", n.Version, nextNumber(subject.versions))
	}
	if name := subject.config.findUnsupported(); name != "" {
		return d, notPermitted.errorf("The config of subject %s, or the global one, sets %s, which is not supported. "+
			"Delete that config to register schemas without it.", c.subject, name)
	}
	if err := n.parsed.Validate(); err != nil {
		return d, newInvalidSchema(n.Type, err)
	}
	live := liveOnly.filter(subject.versions)
	level := subject.level.level
	reasons, err := c.findIncompatibilities(ctx, n, level, level.selectVersions(live))
	if err != nil {
		return d, err
	}
	if len(reasons) > 0 {
		return d, newIncompatible(c.subject, level, subject.level.explain(reasons))
	}
	d.Text = n.parsed.Text()
	if c.normalizes(subject) {
		d.Text = n.parsed.Normalized()
		d.References = sortReferences(d.References)
	}
	if len(live) > 0 { // as in Confluent's registry; dropping a rule set could stop the encryption of a field
		previous := live[len(live)-1]
		d.RuleSet = previous.RuleSet
		if d.Metadata == nil {
			d.Metadata = previous.Metadata
		}
	}
	return d, nil
}

// nextNumber returns the number after those of the versions. It is negative if there is none.
func nextNumber(versions []*version) int32 {
	if len(versions) == 0 {
		return 1
	}
	return versions[len(versions)-1].number + 1
}

// planVersion assigns a number and an ID to a definition, unless the candidate requests them.
func (s *state) planVersion(subject string, n *candidate, d *definition) (*version, error) {
	for _, r := range d.References {
		if v := s.find(r.Subject, r.Version); v == nil || v.deleted {
			return nil, newUnknownReference(r)
		}
	}
	e, err := s.assignID(n.ID, d)
	if err != nil {
		return nil, err
	}
	number := n.Version
	if number <= 0 {
		number = nextNumber(s.subjects[subject])
	}
	if number < 0 {
		return nil, notPermitted.errorf("Subject %s has reached the highest version number.", subject)
	}
	if taken := s.find(subject, number); taken != nil && taken.id != e.id {
		return nil, notPermitted.errorf("Version %d of subject %s already has the schema with id %d.", number, subject, taken.id)
	}
	return &version{subject: subject, number: number, entry: e}, nil
}

// assignID returns the entry for a definition. requested is the ID that it must have, if positive.
func (s *state) assignID(requested int32, d *definition) (*entry, error) {
	e := newEntry(requested, d.computeGUID(), d)
	if requested > 0 {
		if taken := s.entry(requested); taken != nil && !taken.hasSameDefinition(e) {
			return nil, notPermitted.errorf("Overwrite new schema with id %d is not permitted: another schema has it.", requested)
		}
		return e, nil
	}
	for _, v := range s.findByGUID(e.guid) {
		if v.hasSameDefinition(e) {
			return v.entry, nil
		}
	}
	if s.highestID == math.MaxInt32 {
		return nil, notPermitted.errorf("No schema id is left, because a schema was imported with the highest possible id, %d.", s.highestID)
	}
	e.id = s.highestID + 1
	return e, nil
}
