package declared

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Schema declares that a subject has a schema. Several entries for one subject are its versions, oldest first.
type Schema struct {
	Subject string `yaml:"subject"`
	// SourceVersion is the number by which references in the file name this entry. The registry may give it another.
	SourceVersion int               `yaml:"source_version,omitempty"`
	Type          string            `yaml:"type,omitempty"` // the default follows from the name of File
	Compatibility string            `yaml:"compatibility,omitempty"`
	References    []SchemaReference `yaml:"references,omitempty"`
	File          string            `yaml:"file,omitempty"`   // relative to the YAML file
	Text          string            `yaml:"schema,omitempty"` // in Resources, also the contents of File

	digest string // of the schema, and of the entries that it refers to
}

// SchemaReference is a reference of a schema. Without a version, it refers to the subject's last entry above it or, if there
// is none, to the subject's latest version.
type SchemaReference struct {
	Name    string `yaml:"name"`
	Subject string `yaml:"subject"`
	Version int    `yaml:"version,omitempty"`
}

type subjectVersion struct {
	subject string
	version int
}

// addSchemas adds the entries of a file in dir, and returns their mistakes.
func (r *Resources) addSchemas(entries []Schema, dir string) error {
	levels := make(map[string]string)
	lastDigests := make(map[string]string)
	numbered := make(map[subjectVersion]string) // digests by source version
	return addAll("schema", entries, nil, func(s Schema) error {
		if s.Subject == "" {
			return errors.New("subject is missing")
		}
		if err := s.load(dir); err != nil {
			return fmt.Errorf("subject %s: %w", s.Subject, err)
		}
		levels[s.Subject] = cmp.Or(levels[s.Subject], s.Compatibility)
		if s.Compatibility != "" && s.Compatibility != levels[s.Subject] {
			return fmt.Errorf("subject %s has two compatibility levels", s.Subject)
		}
		s.digest = digest(s.Type, s.Text)
		for _, ref := range s.References {
			target := lastDigests[ref.Subject]
			if ref.Version != 0 {
				target = cmp.Or(numbered[subjectVersion{ref.Subject, ref.Version}], fmt.Sprint(ref.Version))
			}
			s.digest = digest(s.digest, ref.Name, ref.Subject, target)
		}
		lastDigests[s.Subject] = s.digest
		numbered[subjectVersion{s.Subject, s.SourceVersion}] = s.digest
		r.Schemas = append(r.Schemas, s)
		return nil
	})
}

// load validates an entry, and completes its type and its text.
func (s *Schema) load(dir string) (err error) {
	if (s.File == "") == (s.Text == "") {
		return errors.New("give either file or schema")
	}
	if s.Type, err = schemaregistry.ParseType(s.Type, s.File); err != nil {
		return fmt.Errorf("type: %w", err)
	}
	if s.Compatibility != "" {
		if s.Compatibility, err = schemaregistry.Compatibility.Parse(s.Compatibility); err != nil {
			return fmt.Errorf("compatibility: %w", err)
		}
	}
	for _, ref := range s.References {
		if ref.Name == "" || ref.Subject == "" || ref.Version < 0 {
			return errors.New("a reference needs a name and a subject, and its version must be at least 1")
		}
	}
	if s.File == "" {
		return nil
	}
	if !filepath.IsAbs(s.File) {
		s.File = filepath.Join(dir, s.File)
	}
	text, err := textfile.Read(s.File)
	s.Text = string(text)
	return err
}

// plannedSchema is an entry together with its state in the registry.
type plannedSchema struct {
	Schema
	version  int              // 0 until it is registered
	previous *plannedSchema   // the entry before it for the same subject, or nil
	targets  []*plannedSchema // for each reference, the entry with its source version, or its subject's last one above it, or nil
}

// definition returns the schema, and whether all entries that it may refer to are registered.
func (s *plannedSchema) definition() (d schemaregistry.Definition, isResolved bool) {
	d = schemaregistry.Definition{Type: s.Type, Text: s.Text}
	isResolved = true
	for i, ref := range s.References {
		if target := s.targets[i]; target != nil {
			if ref.Version == 0 || ref.Version == target.SourceVersion {
				ref.Version = target.version
			}
			isResolved = isResolved && target.version != 0
		}
		d.References = append(d.References, schemaregistry.Reference(ref))
	}
	return d, isResolved
}

// addSchemas plans the compatibility levels first, so that they apply to the new versions. followsGlobalLevel says that
// the plan has changed the global level before.
func (p *Plan) addSchemas(ctx context.Context, registry *schemaregistry.Client, entries []Schema, followsGlobalLevel bool) error {
	stored := readStoredSchemas(ctx, registry, entries)
	changesLevel, err := p.addLevels(ctx, stored, entries)
	if err != nil {
		return err
	}
	last := make(map[string]*plannedSchema)
	numbered := make(map[subjectVersion]*plannedSchema) // by source version
	for _, entry := range entries {
		s := &plannedSchema{Schema: entry, previous: last[entry.Subject]}
		for _, ref := range s.References {
			target := last[ref.Subject]
			if named := numbered[subjectVersion{ref.Subject, ref.Version}]; named != nil && ref.Version != 0 {
				target = named
			} else if target != nil && ref.Version != 0 {
				if stored.hasVersion(ctx, ref.Subject, ref.Version) {
					target = nil // it needs no entry
				}
			}
			s.targets = append(s.targets, target)
		}
		last[s.Subject] = s
		numbered[subjectVersion{s.Subject, s.SourceVersion}] = s
		if d, isResolved := s.definition(); isResolved {
			existing, err := stored.lookUp(ctx, s.Subject, d)
			if err != nil && !isRejection(err) { // a rejection is reported with the change
				return fmt.Errorf("subject %s: %w", s.Subject, err)
			}
			if existing != nil {
				s.version = existing.Version
				continue
			}
		}
		if !p.includes(s.setting(s.digest)) { // it has been deleted since it was applied
			last[s.Subject] = s.previous
			continue
		}
		change := Change{Action: Create, Kind: "schema", Name: s.Subject, Detail: "new " + s.Type + " version", fields: []string{s.digest}}
		p.addSchemaChange(change, func(ctx context.Context, validateOnly bool) error {
			if validateOnly {
				return s.validate(ctx, registry, changesLevel[s.Subject] || followsGlobalLevel)
			}
			return s.register(ctx, registry)
		})
	}
	return nil
}

// addLevels plans the compatibility levels, and returns the subjects whose level changes.
func (p *Plan) addLevels(ctx context.Context, stored storedSchemas, entries []Schema) (map[string]bool, error) {
	registry := stored.registry
	changesLevel := make(map[string]bool)
	for _, s := range entries {
		if s.Compatibility == "" || changesLevel[s.Subject] || !p.includes(s.setting(compatibilityField)) {
			continue
		}
		current, err := stored.getLevel(ctx, s.Subject)
		if err != nil {
			return nil, fmt.Errorf("subject %s: %w", s.Subject, err)
		}
		if current.Inherited {
			current.Value = schemaregistry.Default
		}
		if current.Value == s.Compatibility {
			continue
		}
		changesLevel[s.Subject] = true
		change := Change{
			Action: Alter, Kind: "schema", Name: s.Subject, Detail: "compatibility=" + current.Value + " -> " + s.Compatibility,
			fields: []string{compatibilityField},
		}
		p.addSchemaChange(change, func(ctx context.Context, validateOnly bool) error {
			if validateOnly {
				return registry.CheckSet(ctx, schemaregistry.Compatibility, s.Subject, s.Compatibility, false)
			}
			return registry.Set(ctx, schemaregistry.Compatibility, s.Subject, s.Compatibility, false)
		})
	}
	return changesLevel, nil
}

// addSchemaChange adds a batch of one change, because a registry has no requests for several.
func (p *Plan) addSchemaChange(c Change, send func(ctx context.Context, validateOnly bool) error) {
	p.batches = append(p.batches, batch{[]Change{c}, func(ctx context.Context, validateOnly bool) (map[string]error, error) {
		err := send(ctx, validateOnly)
		if err == nil || isRejection(err) {
			return map[string]error{c.Name: err}, nil
		}
		return nil, fmt.Errorf("schema %s: %w", c.Name, err)
	}})
}

// isRejection reports whether an error is about one subject or schema, so that others may still succeed.
func isRejection(err error) bool {
	r, ok := errors.AsType[*sr.ResponseError](err)
	return ok && r.StatusCode < 500 || errors.Is(err, schemaregistry.ErrIncompatible)
}

// validate checks as much as the registry can before the plan's earlier changes are made.
func (s *plannedSchema) validate(ctx context.Context, registry *schemaregistry.Client, changesLevel bool) error {
	d, isResolved := s.definition()
	if !isResolved {
		return registry.CheckWritable(ctx, s.Subject)
	}
	err := registry.CheckRegister(ctx, s.Subject, d)
	if errors.Is(err, schemaregistry.ErrIncompatible) && (changesLevel || s.followsUnregistered()) {
		return nil
	}
	return err
}

func (s *plannedSchema) followsUnregistered() bool {
	return s.previous != nil && s.previous.version == 0
}

func (s *plannedSchema) register(ctx context.Context, registry *schemaregistry.Client) error {
	d, isResolved := s.definition()
	if !isResolved || s.followsUnregistered() {
		return errors.New("the schema depends on another schema in the file, which was rejected")
	}
	registered, err := registry.Register(ctx, s.Subject, d)
	s.version = registered.Version
	return err
}
