package copier

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// schemaTranslator registers the source's schemas in the target's registry, and gives records the IDs that they have there.
type schemaTranslator struct {
	*schemaFinder
	counts         *Counts
	source         *Description
	topic          string // the target
	registry       *schemaregistry.Client
	sharesRegistry bool // with the source, so no ID changes

	sourceDecoder, targetDecoder *schemaregistry.Decoder
	hasCopiedSubjects            bool
	targetIDs                    map[int]int // by the source's ID
	// addedTo has the subjects to which this run has added a version, or would have. The value is true if the run has created the subject.
	addedTo map[string]bool
}

// translate returns data with the target's ID for its schema, and whether that differs. The result may be in buffer. It fails if the
// target's consumers could not read the data, or would misread it.
func (t *schemaTranslator) translate(ctx context.Context, p *part, data []byte, buffer *[]byte) (_ []byte, isChanged bool, _ error) {
	if t.sharesRegistry || !p.mayBeEncoded(data) {
		return data, false, nil
	}
	schema, err := t.find(ctx, p, data)
	switch {
	case err != nil:
		return nil, false, err
	case schema == nil:
		return data, false, t.checkUnknown(ctx, p, data)
	case p.use == DetectSchemas && schema.Subject != p.subject:
		if _, err := t.sourceDecoder.Decode(ctx, data); errors.Is(err, schemaregistry.ErrUnavailable) {
			return nil, false, err
		} else if err != nil {
			return data, false, nil
		}
		if len(data) == longBytes {
			return nil, false, fmt.Errorf("the %[1]s may be a 64-bit integer, or be encoded with schema %[2]d of the subject %[3]s: "+
				"add --%[1]s-format integer or --%[1]s-format schema", p.name, schema.ID, schema.Subject)
		}
	}
	id, err := t.findTargetID(ctx, p, schema)
	if err != nil || id == schema.ID {
		return data, false, err
	}
	*buffer = append((*buffer)[:0], data...)
	binary.BigEndian.PutUint32((*buffer)[1:], uint32(id))
	return *buffer, true, nil
}

// maxLikelyID is above the IDs that registries assign, and below nearly all that binary data has by chance.
const maxLikelyID = 1 << 20

// checkUnknown fails if the target's registry would decode data whose schema the source does not know, now or once it has assigned the ID.
func (t *schemaTranslator) checkUnknown(ctx context.Context, p *part, data []byte) error {
	id := readSchemaID(data)
	if _, wasRequested := p.known[id]; !wasRequested || len(data) == longBytes {
		return nil
	}
	_, err := t.targetDecoder.Decode(ctx, data)
	hasRegistry := errors.Is(err, schemaregistry.ErrUnknownSchema) || !errors.Is(err, schemaregistry.ErrNotEncoded)
	mayLackRegistry := len(t.source.Subjects) == 0 && len(t.targetIDs) == 0 && id > 0 && id <= maxLikelyID
	if err != nil && (!hasRegistry || !mayLackRegistry) {
		return nil
	}
	return fmt.Errorf("the source has no schema %d, so the target's registry would decode the %s with its own schema of that ID: "+
		"name the source's registry with --schema-registry, or add --%[2]s-format none to copy the bytes regardless", id, p.name)
}

func (t *schemaTranslator) findTargetID(ctx context.Context, p *part, schema *schemaregistry.Version) (int, error) {
	if err := t.copySubjects(ctx); err != nil {
		return 0, err
	}
	if _, isKnown := t.targetIDs[schema.ID]; !isKnown {
		withSubject := *schema
		withSubject.Subject = cmp.Or(schema.Subject, p.subject)
		if err := t.registerForRecords(ctx, withSubject, withSubject.Subject == p.subject); err != nil {
			return 0, explainRegistration(err)
		}
	}
	return t.targetIDs[schema.ID], nil
}

// registerForRecords gives an ID to a schema that only records need. It must not become the latest version of a subject that has a history,
// because producers would then use it. The version is therefore soft-deleted, which leaves the ID readable.
func (t *schemaTranslator) registerForRecords(ctx context.Context, v schemaregistry.Version, isOfTopic bool) error {
	subject := t.renameSubject(v.Subject)
	if found, _ := t.lookUp(schemaregistry.IncludeDeleted(ctx), v, 0); found != nil { // register reports any error.
		t.targetIDs[v.ID] = found.ID
		return nil
	}
	exists, err := t.registry.HasSubject(ctx, subject)
	if err != nil {
		return fmt.Errorf("subject %s: %w", subject, err)
	}
	hasHistory := exists && (!t.addedTo[subject] || isOfTopic && len(t.source.Subjects) > 0)
	added, err := t.register(ctx, v, 0)
	if err != nil || !hasHistory || t.IsDryRun {
		return err
	}
	if _, err := t.registry.Delete(ctx, schemaregistry.Deletion{Subject: subject, Version: added.Version}); err != nil {
		t.warn("version %d of the subject %s is only for the copied records, but is now its latest one, because it cannot be soft-deleted: %v",
			added.Version, subject, err)
	} else {
		t.note("soft-deleted that version, so that the subject keeps its latest one; the records stay readable")
	}
	return nil
}

func explainRegistration(err error) error {
	if errors.Is(err, client.ErrNoRegistry) {
		return errors.New("the records have schemas, but the target has no registry: name an external one with --to-schema-registry, " +
			"or add --key-format none --value-format none to copy the bytes regardless")
	}
	return err
}

// renameSubject returns the target's name for a subject. That differs only if the name is derived from the source topic's.
func (t *schemaTranslator) renameSubject(subject string) string {
	suffix, hasPrefix := strings.CutPrefix(subject, t.source.Topic+"-")
	isOfOtherTopic := strings.HasSuffix(suffix, "-key") || strings.HasSuffix(suffix, "-value")
	if !hasPrefix || isOfOtherTopic {
		return subject
	}
	return t.topic + "-" + suffix
}

// copySubjects copies the histories of the topic's own subjects. Only its first call does anything.
func (t *schemaTranslator) copySubjects(ctx context.Context) error {
	if t.hasCopiedSubjects {
		return nil
	}
	t.hasCopiedSubjects = true
	for _, history := range t.source.Subjects {
		err := explainRegistration(t.copyHistory(ctx, history))
		if err != nil && !t.sharesRegistry {
			return err
		}
		if err != nil {
			t.warn("the records keep their schemas, but the subject %s is incomplete: %v", t.renameSubject(history.Subject), err)
		}
	}
	return nil
}

// copyHistory registers versions in their order, so that the latest one is the same in both subjects. If the target's subject has a
// history of its own, it later receives only the schemas that records need.
func (t *schemaTranslator) copyHistory(ctx context.Context, history schemaregistry.History) error {
	subject := t.renameSubject(history.Subject)
	versions := make([]schemaregistry.Version, len(history.Versions))
	for i, number := range history.Versions {
		var err error
		if versions[i], err = t.catalog.Get(history.Subject, number); err != nil {
			return err
		}
	}
	exists, err := t.registry.HasSubject(ctx, subject)
	if err != nil {
		return fmt.Errorf("subject %s: %w", subject, err)
	}
	if exists {
		versions, err = t.listNewer(ctx, subject, versions)
	}
	for i := 0; i < len(versions) && err == nil; i++ {
		if _, err = t.register(ctx, versions[i], 0); err != nil && !exists && i > 0 {
			// The source may have had a weaker compatibility level when it accepted that version.
			if t.registry.Set(ctx, schemaregistry.Compatibility, subject, "NONE", false) == nil {
				_, err = t.register(ctx, versions[i], 0)
			}
		}
	}
	if !exists && err == nil && !t.IsDryRun {
		t.copyCompatibility(ctx, subject, history.Compatibility)
	}
	return err
}

// listNewer returns the versions that follow the target's latest one, or none if that is not among them.
func (t *schemaTranslator) listNewer(ctx context.Context, subject string, versions []schemaregistry.Version) ([]schemaregistry.Version, error) {
	latest, err := t.registry.Get(ctx, subject, schemaregistry.Latest)
	if err != nil {
		return nil, fmt.Errorf("subject %s: %w", subject, err)
	}
	for i, v := range slices.Backward(versions) {
		if found, _ := t.lookUp(ctx, v, 0); found != nil && found.Version == latest.Version { // It fails for a missing reference.
			return versions[i+1:], nil
		}
	}
	return nil, nil
}

func (t *schemaTranslator) copyCompatibility(ctx context.Context, subject, level string) {
	current, err := t.registry.GetSetting(ctx, schemaregistry.Compatibility, subject)
	if level == "" || err == nil && current.Value == level {
		return
	}
	if err := t.registry.Set(ctx, schemaregistry.Compatibility, subject, level, false); err != nil {
		t.warn("cannot give the subject %s the source's compatibility level, %s: %v", subject, level, err)
	}
}

// maxReferenceDepth bounds the recursion for a file whose schemas refer to each other.
const maxReferenceDepth = 200

// A resolver returns the target's version for one of the source's, or nil.
type resolver func(ctx context.Context, v schemaregistry.Version, depth int) (*schemaregistry.Version, error)

// convert returns a definition whose references name the target's versions, or nil if resolve finds none for a reference.
func (t *schemaTranslator) convert(ctx context.Context, d schemaregistry.Definition, depth int, resolve resolver) (*schemaregistry.Definition, error) {
	if depth > maxReferenceDepth {
		return nil, errors.New("the references of the schema form a cycle")
	}
	d.References = slices.Clone(d.References)
	for i, ref := range d.References {
		referenced, err := t.catalog.Get(ref.Subject, ref.Version)
		if err != nil {
			return nil, err
		}
		resolved, err := resolve(ctx, referenced, depth+1)
		if resolved == nil || resolved.Version == 0 {
			return nil, err
		}
		d.References[i].Subject, d.References[i].Version = t.renameSubject(ref.Subject), resolved.Version
	}
	return &d, nil
}

// lookUp is a resolver that changes nothing.
func (t *schemaTranslator) lookUp(ctx context.Context, v schemaregistry.Version, depth int) (*schemaregistry.Version, error) {
	d, err := t.convert(ctx, v.Definition, depth, t.lookUp)
	if d == nil {
		return nil, err
	}
	return t.registry.Lookup(ctx, t.renameSubject(v.Subject), *d)
}

// register is a resolver that adds what the target lacks. In a dry run, the result of that has the source's ID and no version.
func (t *schemaTranslator) register(ctx context.Context, v schemaregistry.Version, depth int) (found *schemaregistry.Version, err error) {
	subject := t.renameSubject(v.Subject)
	d, err := t.convert(ctx, v.Definition, depth, t.register)
	if d != nil {
		found, err = t.registry.Lookup(ctx, subject, *d)
	}
	if err == nil && found == nil {
		found, err = t.add(ctx, subject, v.ID, d)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot register the source's schema %d under the subject %s: %w", v.ID, subject, err)
	}
	t.targetIDs[v.ID] = found.ID
	return found, nil
}

// add registers a definition, which is nil in a dry run if the target lacks one of its references.
func (t *schemaTranslator) add(ctx context.Context, subject string, sourceID int, d *schemaregistry.Definition) (*schemaregistry.Version, error) {
	_, isLaterVersion := t.addedTo[subject]
	if t.IsDryRun {
		if _, wasCounted := t.targetIDs[sourceID]; !wasCounted {
			t.counts.Schemas.Add(1)
			t.note("the source's schema %d would be registered under the subject %s", sourceID, subject)
		}
		t.addedTo[subject] = false
		if d == nil || isLaterVersion { // Its compatibility depends on what was not registered.
			return &schemaregistry.Version{ID: sourceID}, t.registry.CheckWritable(ctx, subject)
		}
		return &schemaregistry.Version{ID: sourceID}, t.registry.CheckRegister(ctx, subject, *d)
	}
	added, err := t.registry.Register(ctx, subject, *d)
	if err == nil {
		t.addedTo[subject] = t.addedTo[subject] || added.Version == 1
		t.counts.Schemas.Add(1)
		t.note("registered the source's schema %d as version %d of the subject %s, with the ID %d", sourceID, added.Version, subject, added.ID)
	}
	return &added, err
}
