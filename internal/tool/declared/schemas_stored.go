package declared

import (
	"context"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// storedSchemas answers a plan's questions about a registry. It sends a request only if the subjects that it has read together
// do not have the answer.
type storedSchemas struct {
	registry *schemaregistry.Client
	subjects map[string]*schemaregistry.SubjectState // without errors
}

func readStoredSchemas(ctx context.Context, registry *schemaregistry.Client, entries []Schema) storedSchemas {
	var names []string
	for _, s := range entries {
		names = append(names, s.Subject)
	}
	slices.Sort(names)
	subjects := registry.ReadSubjectsTogether(ctx, slices.Compact(names), true)
	for name, s := range subjects {
		if s.Err != nil { // The first question about it reports the error.
			delete(subjects, name)
		}
	}
	return storedSchemas{registry, subjects}
}

func (s storedSchemas) getLevel(ctx context.Context, subject string) (schemaregistry.SettingValue, error) {
	if state := s.subjects[subject]; state != nil {
		return state.Compatibility, nil
	}
	return s.registry.GetSetting(ctx, schemaregistry.Compatibility, subject)
}

func (s storedSchemas) hasVersion(ctx context.Context, subject string, version int) bool {
	if state := s.subjects[subject]; state != nil {
		return slices.ContainsFunc(state.Versions, func(v schemaregistry.Version) bool { return v.Version == version })
	}
	_, err := s.registry.Get(ctx, subject, version)
	return err == nil
}

// lookUp is like schemaregistry.Client.Lookup. Only the registry can tell whether another spelling has the same meaning.
func (s storedSchemas) lookUp(ctx context.Context, subject string, d schemaregistry.Definition) (*schemaregistry.Version, error) {
	state := s.subjects[subject]
	if state == nil {
		return s.registry.Lookup(ctx, subject, d)
	}
	if len(state.Versions) == 0 {
		return nil, nil
	}
	text := d.Compact()
	for _, v := range slices.Backward(state.Versions) {
		if v.Type == d.Type && strings.TrimSpace(v.Text) == text && slices.Equal(v.References, d.References) {
			return &v, nil
		}
	}
	return s.registry.Lookup(ctx, subject, d)
}
