package declared

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// registryTopic holds the state of a registry.
const registryTopic = "_schemas"

// readSchemas reads all versions. Each follows those that it refers to. The topics must have been read.
func (f *File) readSchemas(ctx context.Context, registry *schemaregistry.Client) error {
	subjects, err := registry.Subjects(ctx)
	if errors.Is(err, client.ErrNoRegistry) {
		return nil
	}
	if err != nil {
		return err
	}
	if registry.IsBuiltIn() { // it creates its own topic
		f.Topics = slices.DeleteFunc(f.Topics, func(t Topic) bool { return t.Name == registryTopic })
	}
	e := schemaExport{
		remaining: make(map[string][]schemaregistry.Version), levels: make(map[string]string),
		last: make(map[string]int), positions: make(map[subjectVersion]int),
	}
	subjects = slices.DeleteFunc(subjects, func(subject string) bool { return !f.hasSubject(subject) })
	for unread := subjects; len(unread) > 0; {
		if unread, err = e.read(ctx, registry, unread); err != nil {
			return err
		}
		if f.isWholeCluster() {
			break
		}
	}
	for _, subject := range subjects {
		if versions := e.remaining[subject]; len(versions) > 0 {
			e.addUpTo(subject, versions[len(versions)-1].Version)
		}
	}
	f.Schemas = e.entries
	if !f.isWholeCluster() {
		return nil
	}
	return f.readGlobalLevel(ctx, registry)
}

// read adds the versions and the levels of subjects, and returns the unread subjects that those versions refer to.
func (e *schemaExport) read(ctx context.Context, registry *schemaregistry.Client, subjects []string) (referred []string, _ error) {
	states := registry.ReadSubjects(ctx, subjects, schemaregistry.ReadOptions{WithTexts: true})
	for _, subject := range subjects {
		s := states[subject]
		if s.Err != nil {
			return nil, fmt.Errorf("subject %s: %w", subject, s.Err)
		}
		e.remaining[subject] = s.Versions
		if !s.Compatibility.Inherited {
			e.levels[subject] = strings.ToLower(s.Compatibility.Value)
		}
		for _, v := range s.Versions {
			for _, ref := range v.References {
				referred = append(referred, ref.Subject)
			}
		}
	}
	slices.Sort(referred)
	return slices.DeleteFunc(slices.Compact(referred), func(subject string) bool {
		_, isRead := e.remaining[subject]
		return isRead
	}), nil
}

// schemaExport orders the versions of a registry.
type schemaExport struct {
	remaining map[string][]schemaregistry.Version // by subject, oldest first
	levels    map[string]string                   // the overrides that are not in an entry yet
	last      map[string]int                      // the version of each subject's last entry
	positions map[subjectVersion]int              // in entries
	entries   []Schema
}

// addUpTo adds the remaining versions of a subject up to and including a version.
func (e *schemaExport) addUpTo(subject string, version int) {
	for len(e.remaining[subject]) > 0 && e.remaining[subject][0].Version <= version {
		v := e.remaining[subject][0]
		e.remaining[subject] = e.remaining[subject][1:]
		for _, ref := range v.References {
			e.addUpTo(ref.Subject, ref.Version)
		}
		entry := Schema{Subject: subject, Type: v.Type, Compatibility: e.levels[subject], Text: v.Format()}
		for _, ref := range v.References {
			// Another registry numbers the versions differently if some were deleted, or have the same meaning.
			if ref.Version == e.last[ref.Subject] {
				ref.Version = 0
			} else if i, ok := e.positions[subjectVersion{ref.Subject, ref.Version}]; ok {
				e.entries[i].SourceVersion = ref.Version
			}
			entry.References = append(entry.References, SchemaReference(ref))
		}
		delete(e.levels, subject)
		e.last[subject] = v.Version
		e.positions[subjectVersion{subject, v.Version}] = len(e.entries)
		e.entries = append(e.entries, entry)
	}
}
