package schema

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// protoEncodings maps each kind to the representative of the kinds that can replace it.
var protoEncodings = map[protoreflect.Kind]protoreflect.Kind{
	protoreflect.Int64Kind:    protoreflect.Int32Kind,
	protoreflect.Uint32Kind:   protoreflect.Int32Kind,
	protoreflect.Uint64Kind:   protoreflect.Int32Kind,
	protoreflect.BoolKind:     protoreflect.Int32Kind,
	protoreflect.EnumKind:     protoreflect.Int32Kind,
	protoreflect.Sint64Kind:   protoreflect.Sint32Kind,
	protoreflect.Sfixed32Kind: protoreflect.Fixed32Kind,
	protoreflect.Sfixed64Kind: protoreflect.Fixed64Kind,
	protoreflect.StringKind:   protoreflect.BytesKind,
}

func encodingOf(f protoreflect.FieldDescriptor) protoreflect.Kind {
	if kind, ok := protoEncodings[f.Kind()]; ok {
		return kind
	}
	return f.Kind()
}

// protoComparison matches messages and oneofs by name, and fields by number.
type protoComparison struct {
	*work
	results pairs[protoreflect.MessageDescriptor]
}

func compareProtobuf(w *work, reader, writer *ProtobufSchema) problems {
	if r, w := reader.File.Package(), writer.File.Package(); r != w {
		return problemf("PACKAGE_CHANGED", "the package is %q in the reader schema, but %q in the writer schema", r, w)
	}
	c := protoComparison{w, make(pairs[protoreflect.MessageDescriptor])}
	return c.compareDeclared(reader.File.Messages(), writer.File.Messages(), writer)
}

// compareDeclared compares the messages of a file or message, and those that are nested in them.
func (c protoComparison) compareDeclared(readers, writers protoreflect.MessageDescriptors, writer *ProtobufSchema) (found problems) {
	byName := make(map[protoreflect.Name]protoreflect.MessageDescriptor)
	for i := range readers.Len() {
		byName[readers.Get(i).Name()] = readers.Get(i)
	}
	for i := range writers.Len() {
		w := writers.Get(i)
		name := string(w.Name())
		switch r := byName[w.Name()]; {
		case w.IsMapEntry(): // compared with its field
		case r != nil:
			found.addAt(".", name, c.compareMessages(r, w))
			found.addAt(".", name, c.compareDeclared(r.Messages(), w.Messages(), writer))
		case !writer.implicit[w.FullName()]:
			found.addAt(".", name, problemf("MESSAGE_REMOVED", "the writer schema's message is missing from the reader schema"))
		}
	}
	return found
}

func fieldsByNumber(m protoreflect.MessageDescriptor) map[protoreflect.FieldNumber]protoreflect.FieldDescriptor {
	fields := make(map[protoreflect.FieldNumber]protoreflect.FieldDescriptor)
	for i := range m.Fields().Len() {
		fields[m.Fields().Get(i).Number()] = m.Fields().Get(i)
	}
	return fields
}

// oneofName returns the name of the oneof in which a field is declared, or "".
func oneofName(f protoreflect.FieldDescriptor) protoreflect.Name {
	if oneof := f.ContainingOneof(); oneof != nil && !f.HasOptionalKeyword() {
		return oneof.Name()
	}
	return ""
}

func isRequired(f protoreflect.FieldDescriptor) bool { return f.Cardinality() == protoreflect.Required }

func (c protoComparison) compareMessages(reader, writer protoreflect.MessageDescriptor) problems {
	return c.results.compareOnce(c.work, reader, writer, func() (found problems) {
		readers := fieldsByNumber(reader)
		writers := fieldsByNumber(writer)
		c.spend(len(readers) + len(writers))
		readerOneofs := make(map[protoreflect.Name][]protoreflect.FieldNumber)
		for i := range reader.Fields().Len() {
			r := reader.Fields().Get(i)
			readerOneofs[oneofName(r)] = append(readerOneofs[oneofName(r)], r.Number())
			if w := writers[r.Number()]; isRequired(r) && (w == nil || !isRequired(w)) {
				found.addAt(".", string(r.Name()),
					problemf("REQUIRED_FIELD_ADDED",
						"field %d is required in the reader schema, but the writer schema does not require it", r.Number()))
			}
		}
		for i := range writer.Fields().Len() {
			w := writer.Fields().Get(i)
			var more problems
			switch r, oneof := readers[w.Number()], oneofName(w); {
			case r != nil && oneofName(r) == oneof:
				more = c.compareFields(r, w)
			case oneof != "" && readerOneofs[oneof] != nil:
				more.addf("ONEOF_FIELD_REMOVED",
					"field %d of the writer schema's oneof %s is missing from that oneof in the reader schema", w.Number(), oneof)
			case r == nil && isRequired(w):
				more.addf("REQUIRED_FIELD_REMOVED",
					"field %d is required in the writer schema, but missing from the reader schema", w.Number())
			}
			found.addAt(".", string(w.Name()), more)
		}
		for i := range reader.Oneofs().Len() {
			oneof := reader.Oneofs().Get(i).Name()
			found.addAt(".", string(oneof), checkMovedFields(readerOneofs[oneof], writers))
		}
		return found
	})
}

// checkMovedFields rejects a reader's oneof of which the writer can set two fields, because the reader would keep one.
func checkMovedFields(oneof []protoreflect.FieldNumber, writers map[protoreflect.FieldNumber]protoreflect.FieldDescriptor) problems {
	var moved, other protoreflect.FieldDescriptor
	name := "FIELD_MOVED_TO_EXISTING_ONEOF"
	for _, number := range oneof {
		switch w := writers[number]; {
		case w == nil:
		case moved == nil && oneofName(w) == "":
			moved = w
		case oneofName(w) == "":
			other = w
			name = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
		default:
			other = w
		}
	}
	if moved == nil || other == nil {
		return nil
	}
	return problemf(name, "the reader schema has the fields %s and %s in one oneof, but the writer schema can set both; "+
		"you can safely move only a single field, and only into a new oneof", moved.Name(), other.Name())
}

func (c protoComparison) compareFields(reader, writer protoreflect.FieldDescriptor) problems {
	found, mismatch := c.compareTypes(reader, writer)
	if mismatch != "" {
		return problemf(mismatch, "field %d is %s in the reader schema, which cannot read the writer schema's %s; use a new field number",
			reader.Number(), describeType(reader), describeType(writer))
	}
	// Confluent compares labels only if both are written, so a plain proto3 field may become repeated.
	isLabeled := func(f protoreflect.FieldDescriptor) bool {
		return f.IsList() || f.HasOptionalKeyword() || isRequired(f)
	}
	isNumeric := reader.Message() == nil && encodingOf(reader) != protoreflect.BytesKind
	if isNumeric && reader.IsList() != writer.IsList() && isLabeled(reader) && isLabeled(writer) {
		return problemf("FIELD_NUMERIC_LABEL_CHANGED",
			"the numeric field %d is %s in the reader schema, but %s in the writer schema; use a new field number",
			reader.Number(), reader.Cardinality(), writer.Cardinality())
	}
	return found
}

// compareTypes returns the problems inside an imported message. If the types of the two fields do not match, mismatch is
// Confluent's name for that, and otherwise it is empty.
func (c protoComparison) compareTypes(reader, writer protoreflect.FieldDescriptor) (found problems, mismatch string) {
	r := reader.Message()
	w := writer.Message()
	switch {
	case r == nil && w == nil && encodingOf(reader) != encodingOf(writer):
		return nil, "FIELD_SCALAR_KIND_CHANGED"
	case encodingOf(reader) != encodingOf(writer) || reader.IsMap() != writer.IsMap():
		return nil, "FIELD_KIND_CHANGED"
	case r == nil:
		return nil, ""
	case reader.IsMap() && isValidEntry(r) && isValidEntry(w):
		if encodingOf(reader.MapKey()) != encodingOf(writer.MapKey()) {
			return nil, "FIELD_SCALAR_KIND_CHANGED"
		}
		return c.compareTypes(reader.MapValue(), writer.MapValue())
	case nameInPackage(r) != nameInPackage(w):
		return nil, "FIELD_NAMED_TYPE_CHANGED"
	case r.ParentFile().Path() == rootFile && w.ParentFile().Path() == rootFile: // compareDeclared reports these
		return nil, ""
	}
	return c.compareMessages(r, w).withName("FIELD_NAMED_TYPE_CHANGED"), ""
}

// nameInPackage omits the package, because a message may move to another one.
func nameInPackage(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

// isValidEntry reports whether a map entry has a key and a value that are not maps. Only Validate requires that.
func isValidEntry(entry protoreflect.MessageDescriptor) bool {
	key := entry.Fields().ByNumber(1)
	value := entry.Fields().ByNumber(2)
	return key != nil && !key.IsMap() && value != nil && !value.IsMap()
}

func describeType(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap() && isValidEntry(f.Message()):
		return fmt.Sprintf("map<%s, %s>", describeType(f.MapKey()), describeType(f.MapValue()))
	case f.Message() != nil:
		return fmt.Sprintf("%s %s", f.Kind(), f.Message().FullName())
	case f.Enum() != nil:
		return fmt.Sprintf("enum %s", f.Enum().FullName())
	}
	return f.Kind().String()
}
