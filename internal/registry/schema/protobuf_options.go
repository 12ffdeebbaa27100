package schema

import (
	"slices"

	"google.golang.org/protobuf/types/descriptorpb"
)

// simplifyFile removes the services and options that do not affect decoding. Confluent's parser does not resolve them,
// so registered schemas have some that protoc would reject.
func simplifyFile(file *descriptorpb.FileDescriptorProto) {
	file.Service = nil
	if o := file.Options; o != nil {
		o.UninterpretedOption = keepOptions(o.UninterpretedOption)
	}
	simplifyMessages(file.MessageType)
	simplifyEnums(file.EnumType)
	simplifyFields(file.Extension)
}

func simplifyMessages(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		if o := m.Options; o != nil {
			o.UninterpretedOption = keepOptions(o.UninterpretedOption)
		}
		for _, f := range m.Field {
			f.JsonName = f.Name // the compiler requires one, and generated descriptors omit it
		}
		for _, oneof := range m.OneofDecl {
			oneof.Options = nil
		}
		for _, extensions := range m.ExtensionRange {
			extensions.Options = nil
		}
		simplifyFields(m.Field)
		simplifyFields(m.Extension)
		simplifyEnums(m.EnumType)
		simplifyMessages(m.NestedType)
	}
}

func simplifyFields(fields []*descriptorpb.FieldDescriptorProto) {
	for _, f := range fields {
		if o := f.Options; o != nil {
			o.UninterpretedOption = keepOptions(o.UninterpretedOption)
		}
	}
}

func simplifyEnums(enums []*descriptorpb.EnumDescriptorProto) {
	for _, e := range enums {
		if o := e.Options; o != nil {
			o.UninterpretedOption = keepOptions(o.UninterpretedOption)
		}
		for _, v := range e.Value {
			v.Options = nil
		}
	}
}

// decodingOptions lacks packed, because both encodings are always accepted, and default, which is never printed.
var decodingOptions = []string{"allow_alias", "features", "map_entry", "message_set_wire_format"}

func keepOptions(options []*descriptorpb.UninterpretedOption) []*descriptorpb.UninterpretedOption {
	return slices.DeleteFunc(options, func(o *descriptorpb.UninterpretedOption) bool {
		isCustom := slices.ContainsFunc(o.Name, (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension)
		return isCustom || len(o.Name) == 0 || !slices.Contains(decodingOptions, o.Name[0].GetNamePart())
	})
}
