package schema

import (
	"fmt"
	"strings"

	"github.com/twmb/avro"
)

// AvroSchema is a parsed Avro schema. Callers must not modify it.
type AvroSchema struct {
	// Root is the tree of types, including those of references.
	Root *avro.SchemaNode

	definitions map[*avro.SchemaNode]*avro.SchemaNode
}

// Definition returns the node that defines the named type to which n refers, or nil if n is not a reference.
func (s *AvroSchema) Definition(n *avro.SchemaNode) *avro.SchemaNode { return s.definitions[n] }

func parseAvro(text string, refs []Source) (*AvroSchema, error) {
	var types avro.SchemaCache
	lax := avro.WithLaxNames(nil) // Registries accept names that the specification does not, such as with hyphens.
	parsed := make(map[string]bool)
	for _, ref := range refs {
		if parsed[ref.Text] {
			continue
		}
		parsed[ref.Text] = true
		if _, err := types.Parse(simplifyAvro(ref.Text), lax); err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", ref.Name, err)
		}
	}
	root, err := types.Parse(simplifyAvro(text), lax)
	if err != nil {
		return nil, err
	}
	s := &AvroSchema{Root: root.Root(), definitions: make(map[*avro.SchemaNode]*avro.SchemaNode)}
	s.resolveNames(s.Root, "", make(map[string]*avro.SchemaNode))
	return s, nil
}

// resolveNames fills s.definitions for the tree at n. named holds the types defined so far, by full name.
func (s *AvroSchema) resolveNames(n *avro.SchemaNode, namespace string, named map[string]*avro.SchemaNode) {
	switch n.Type {
	case "record", "error", "enum", "fixed":
		name := qualifyName(n.Namespace, n.Name)
		named[name] = n
		for i := range n.Fields {
			s.resolveNames(&n.Fields[i].Type, name[:strings.LastIndexByte(name, '.')], named)
		}
	case "array":
		s.resolveNames(n.Items, namespace, named)
	case "map":
		s.resolveNames(n.Values, namespace, named)
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
	default:
		for i := range n.Branches {
			s.resolveNames(&n.Branches[i], namespace, named)
		}
		for _, name := range []string{qualifyName("", n.Type), qualifyName(namespace, n.Type)} {
			if definition := named[name]; definition != nil && n.Branches == nil {
				s.definitions[n] = definition
			}
		}
	}
}

// qualifyName returns a full name, which starts with a dot in the null namespace.
func qualifyName(namespace, name string) string {
	if strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}
