package schema

import "slices"

// avroPromotions lists, for a reader's type, the other types that it can read.
var avroPromotions = map[string][]string{
	"long":   {"int"},
	"float":  {"int", "long"},
	"double": {"int", "long", "float"},
	"string": {"bytes"},
	"bytes":  {"string"},
}

// avroComparison applies the specification's rules of schema resolution.
type avroComparison struct {
	*work
	results pairs[*avroType]
}

func compareAvro(w *work, reader, writer *avroType) problems {
	c := avroComparison{w, make(pairs[*avroType])}
	return c.compare(reader, writer)
}

func (c avroComparison) compare(reader, writer *avroType) (found problems) {
	switch {
	case !c.spend(1):
	case writer.kind == "union":
		for _, branch := range writer.branches {
			found.add(c.compare(reader, branch))
		}
	case reader.kind == "union":
		return c.compareBranches(reader, writer)
	case c.matches(reader, writer):
		return c.compareContents(reader, writer)
	case isSameKind(reader, writer):
		found.addf("NAME_MISMATCH",
			"the reader schema's %s has neither the name of the writer schema's %s nor an alias for it", reader, writer)
	default:
		found.addf("TYPE_MISMATCH", "the reader schema's type %s cannot read the writer schema's type %s", reader, writer)
	}
	return found
}

func isSameKind(a, b *avroType) bool { return a.kind == b.kind || a.isRecord() && b.isRecord() }

// matches compares the kinds and names of two types that are not unions. Namespaces matter only in aliases.
func (c avroComparison) matches(reader, writer *avroType) bool {
	if !isSameKind(reader, writer) {
		return slices.Contains(avroPromotions[reader.kind], writer.kind)
	}
	c.spend(len(reader.aliases))
	return reader.name.simple == writer.name.simple || slices.Contains(reader.aliases, writer.name)
}

func (c avroComparison) compareBranches(union, writer *avroType) (found problems) {
	if !c.spend(len(union.branches) / 8) {
		return nil
	}
	for _, branch := range union.branches {
		if !c.matches(branch, writer) {
			continue
		}
		if found = c.compareContents(branch, writer); found == nil {
			return nil
		}
	}
	if found == nil {
		found.addf("MISSING_UNION_BRANCH", "the reader schema's %s has no branch for the writer schema's type %s", union, writer)
	}
	return found.withName("MISSING_UNION_BRANCH")
}

func (c avroComparison) compareContents(reader, writer *avroType) problems {
	if slices.Contains(avroPrimitives, reader.kind) {
		return nil
	}
	return c.results.compareOnce(c.work, reader, writer, func() (found problems) {
		switch reader.kind {
		case "array":
			found.addAt("", "[]", c.compare(reader.element, writer.element))
		case "map":
			found.addAt("", "{}", c.compare(reader.element, writer.element))
		case "fixed":
			if reader.size != writer.size {
				found.addf("FIXED_SIZE_MISMATCH",
					"%s has %d bytes in the reader schema, but %d in the writer schema", reader, reader.size, writer.size)
			}
		case "enum":
			if reader.hasSymbol(reader.enumDefault) {
				return nil
			}
			for _, symbol := range writer.symbols {
				if c.spend(1+len(symbol)/64) && !reader.hasSymbol(symbol) {
					found.addf("MISSING_ENUM_SYMBOLS",
						"the reader schema's %s lacks the symbol %.100q; add it, or give the enum a default", reader, symbol)
				}
			}
		default:
			for _, f := range reader.fields {
				found.addAt(".", f.name, c.compareField(f, writer))
			}
		}
		return found
	})
}

func (c avroComparison) compareField(f *avroField, writer *avroType) problems {
	var source *avroField
	for _, name := range append([]string{f.name}, f.aliases...) {
		i, ok := writer.positions[name]
		if !c.spend(1+len(name)/64) || !ok {
			continue
		}
		if source != nil && source.name != name {
			return problemf(noName, "with its aliases, the reader schema's field matches both %.100q and %.100q in the writer schema",
				source.name, name)
		}
		source = writer.fields[i]
	}
	if source != nil {
		return c.compare(f.typ, source.typ)
	}
	if !f.hasDefault {
		return problemf("READER_FIELD_MISSING_DEFAULT_VALUE",
			"the field is missing from the writer schema and has no default in the reader schema; "+
				"give it a default, or an alias if it was renamed")
	}
	return nil
}
