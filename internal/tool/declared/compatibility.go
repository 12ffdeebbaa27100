package declared

import (
	"context"
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// globalLevelName stands for the registry as a whole where a Change names a subject. No subject can have this name.
const globalLevelName = "__GLOBAL"

// builtInLevel is the global compatibility level of a registry on which nobody has set one.
const builtInLevel = "BACKWARD"

var globalLevelSetting = setting{"schema", globalLevelName, compatibilityField}

// addRegistry plans the global compatibility level and the schemas.
func (p *Plan) addRegistry(ctx context.Context, registry *schemaregistry.Client, r *Resources) error {
	if !r.UsesRegistry() {
		return nil
	}
	if registry.IsBuiltIn() && p.isCopy(registryTopic) {
		if !p.skipRestoring(registryTopic) {
			p.Notes = append(p.Notes, "skipped the schemas, because they are copied from the source of mirror "+p.copies.Mirrored[registryTopic])
		}
		return nil
	}
	if r.Compatibility == "" || !p.includes(globalLevelSetting) {
		return p.addSchemas(ctx, registry, r.Schemas, false)
	}
	current, err := registry.GetSetting(ctx, schemaregistry.Compatibility, "")
	if err != nil {
		return err
	}
	if current.Value == r.Compatibility {
		return p.addSchemas(ctx, registry, r.Schemas, false)
	}
	if isAtLeastAsStrict(r.Compatibility, current.Value) { // The old versions in an export may predate the level.
		defer p.addGlobalLevel(registry, current.Value, r.Compatibility)
		return p.addSchemas(ctx, registry, r.Schemas, false)
	}
	p.addGlobalLevel(registry, current.Value, r.Compatibility)
	return p.addSchemas(ctx, registry, r.Schemas, true)
}

// isAtLeastAsStrict reports whether a compatibility level rejects every schema that another one rejects.
func isAtLeastAsStrict(level, other string) bool {
	direction, isTransitive := strings.CutSuffix(level, "_TRANSITIVE")
	otherDirection, isOtherTransitive := strings.CutSuffix(other, "_TRANSITIVE")
	checksDirection := direction == otherDirection || direction == "FULL" || otherDirection == "NONE"
	return checksDirection && (isTransitive || !isOtherTransitive)
}

func (p *Plan) addGlobalLevel(registry *schemaregistry.Client, from, to string) {
	change := Change{
		Action: Alter, Kind: "schema", Name: globalLevelName, Detail: "compatibility=" + from + " -> " + to, fields: []string{compatibilityField},
	}
	p.addSchemaChange(change, func(ctx context.Context, validateOnly bool) error {
		if validateOnly {
			return registry.CheckSet(ctx, schemaregistry.Compatibility, "", to, false)
		}
		return registry.Set(ctx, schemaregistry.Compatibility, "", to, false)
	})
}

// UsesRegistry reports whether r declares anything in a schema registry.
func (r *Resources) UsesRegistry() bool { return len(r.Schemas) > 0 || r.Compatibility != "" }

func (r *Resources) setGlobalLevel(text string) (err error) {
	if text == "" {
		return nil
	}
	if r.Compatibility, err = schemaregistry.Compatibility.Parse(text); err != nil {
		return fmt.Errorf("schema_compatibility: %w", err)
	}
	if r.Compatibility == schemaregistry.Default {
		r.Compatibility = builtInLevel
	}
	return nil
}

func (f *File) readGlobalLevel(ctx context.Context, registry *schemaregistry.Client) error {
	level, err := registry.GetSetting(ctx, schemaregistry.Compatibility, "")
	if err != nil {
		return fmt.Errorf("the global compatibility level: %w", err)
	}
	if level.Value != builtInLevel {
		f.Compatibility = strings.ToLower(level.Value)
	}
	return nil
}
