package schema

import (
	"context"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protoLinker resolves the imports and the names of a schema. Unlike the library's compiler, it starts no goroutine that
// could outlive the context.
type protoLinker struct {
	work    *work // nil once the schema is parsed
	texts   map[string]string
	files   map[string]linker.File // nil while a file's imports are loaded
	missing error                  // about the first import that has no text

	// The library searches these lists linearly, such as for the field or value that an option names.
	widest      int // the most fields of a message or values of an enum, in the files so far
	ranges      int // the most extension ranges of a message
	comparisons int // that the searches for options may have made
}

func newProtoLinker(ctx context.Context, refs []Source) *protoLinker {
	l := &protoLinker{
		work: &work{ctx: ctx}, texts: make(map[string]string),
		files: map[string]linker.File{rootFile: nil},
	}
	for _, ref := range refs {
		l.texts[ref.Name] = ref.Text
	}
	return l
}

// meteredFile is an import that stops the linker when its work is spent.
type meteredFile struct {
	linker.File
	linker                      *protoLinker
	publicImports, declarations int
}

func (f *meteredFile) spend(steps int) {
	if w := f.linker.work; w != nil && !w.spend(steps) {
		panic(w.err)
	}
}

// FindDescriptorByName is called for each name and each path of public imports, of which there can be exponentially many.
func (f *meteredFile) FindDescriptorByName(name protoreflect.FullName) protoreflect.Descriptor {
	f.spend(1 + 16*f.publicImports)
	return f.File.FindDescriptorByName(name)
}

// Messages is called to collect the symbols for each file that imports this one, directly or indirectly.
func (f *meteredFile) Messages() protoreflect.MessageDescriptors {
	f.spend(f.declarations)
	return f.File.Messages()
}

// linkRoot links a copy of the schema's file with as many options as are valid.
func (l *protoLinker) linkRoot(file *descriptorpb.FileDescriptorProto) (linked linker.Result, level optionLevel, err error) {
	for _, level = range []optionLevel{allOptions, standardOptions, encodingOptions} {
		if linked, err = l.link(proto.CloneOf(file), level); err == nil {
			return linked, level, nil
		}
	}
	if l.missing != nil {
		err = fmt.Errorf("%w: %w", l.missing, err)
	}
	return nil, level, err
}

func (l *protoLinker) link(file *descriptorpb.FileDescriptorProto, level optionLevel) (linker.Result, error) {
	simplifyFile(file, level)
	imports, err := l.loadImports(file)
	if err != nil {
		return nil, err
	}
	if err := l.chargeDeclarations(file); err != nil {
		return nil, err
	}
	if err := l.chargeOptions(file); err != nil {
		return nil, err
	}
	handler := reporter.NewHandler(nil)
	linked, err := linker.Link(parser.ResultWithoutAST(file), imports, nil, handler)
	if err != nil {
		return nil, err
	}
	_, err = options.InterpretOptions(linked, handler)
	return linked, err
}

// chargeDeclarations spends the work of linking a file. The library scans a message's fields for each oneof, converts
// their names for each map, and copies its ranges for each extension. The divisors make a step about 300 ns.
func (l *protoLinker) chargeDeclarations(file *descriptorpb.FileDescriptorProto) error {
	extensions := len(file.Extension)
	forEachElement(file, func(_ protoreflect.FullName, element proto.Message) {
		switch e := element.(type) {
		case *descriptorpb.DescriptorProto:
			l.widest = max(l.widest, len(e.Field))
			l.ranges = max(l.ranges, len(e.ExtensionRange))
			extensions += len(e.Extension)
			l.work.spend(len(e.Field) / 16 * len(e.OneofDecl))
			nameBytes := 0
			for _, f := range e.Field {
				nameBytes += len(f.GetName())
			}
			for _, nested := range e.NestedType {
				if nested.GetOptions().GetMapEntry() {
					l.work.spend(len(e.Field)/2 + nameBytes/32)
				}
			}
		case *descriptorpb.EnumDescriptorProto:
			l.widest = max(l.widest, len(e.Value))
		}
	})
	l.work.spend(extensions / 4 * l.ranges)
	return l.work.err
}

// chargeOptions fails if interpreting a file's options could take more than about a second. The linker can still try
// fewer options.
func (l *protoLinker) chargeOptions(file *descriptorpb.FileDescriptorProto) error {
	const maxComparisons = 100_000_000
	var comparisons int64
	forEachOptions(file, func(options optionsMessage) {
		written := options.GetUninterpretedOption()
		names := len(options.ProtoReflect().GetUnknown()) / 2
		for _, o := range written {
			names += len(o.Name) + strings.Count(o.GetAggregateValue(), " ")/2
		}
		comparisons += int64(names) * int64(l.widest+len(written))
	})
	if comparisons > int64(maxComparisons-l.comparisons) {
		return fmt.Errorf("%w: %.200q has too many options for the size of its types", ErrTooComplex, file.GetName())
	}
	l.comparisons += int(comparisons)
	return nil
}

func (l *protoLinker) loadImports(file *descriptorpb.FileDescriptorProto) (imports linker.Files, err error) {
	defer l.work.leave()
	if !l.work.enter() {
		return nil, l.work.err
	}
	removeRepeatedImports(file)
	for _, name := range file.Dependency {
		imported, seen := l.files[name]
		if seen && imported == nil {
			return nil, fmt.Errorf("the imports of %.200q form a cycle", name)
		}
		if !seen {
			l.files[name] = nil
			if imported, err = l.load(name); err != nil {
				delete(l.files, name)
				l.work.err = err // Another attempt with fewer options would fail too.
				return nil, err
			}
			l.files[name] = imported
		}
		imports = append(imports, imported)
	}
	return imports, nil
}

var standardImports = protocompile.WithStandardImports(protocompile.CompositeResolver{})

func (l *protoLinker) load(name string) (linker.File, error) {
	text, ok := l.texts[name]
	if !ok {
		text, ok = builtinImport(name)
	}
	if !ok {
		standard := findStandardImport(name)
		if standard != nil && standard.Imports().Len() == 0 {
			return linker.NewFileRecursive(standard)
		}
		if standard != nil { // A reference may replace one of its imports.
			return l.linkImport(protodesc.ToFileDescriptorProto(standard))
		}
		// It may define only options. If a field needs it, linking fails.
		if l.missing == nil {
			l.missing = fmt.Errorf("import %.200q is not among the schema's references", name)
		}
		text = ""
	}
	file, isDescriptor, err := decodeDescriptor(text)
	if !isDescriptor {
		var parsed parser.Result
		if parsed, err = parseProtoText(name, text); err == nil {
			file = parsed.FileDescriptorProto()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("reference %.200q: %w", name, err)
	}
	file.Name = &name
	return l.linkImport(file)
}

func (l *protoLinker) linkImport(file *descriptorpb.FileDescriptorProto) (linker.File, error) {
	linked, err := l.link(file, encodingOptions)
	if err != nil {
		return nil, err
	}
	f := &meteredFile{File: linked, linker: l, publicImports: len(file.PublicDependency)}
	forEachElement(file, func(protoreflect.FullName, proto.Message) { f.declarations++ })
	return f, nil
}

func findStandardImport(name string) protoreflect.FileDescriptor {
	if found, err := standardImports.FindFileByPath(name); err == nil {
		return found.Desc
	}
	if file, err := protoregistry.GlobalFiles.FindFileByPath(name); err == nil && strings.HasPrefix(name, "google/protobuf/") {
		return file
	}
	return nil
}

// removeRepeatedImports keeps the first import of each file, which is public if any of them is. Weak imports become
// ordinary ones, since few runtimes support them.
func removeRepeatedImports(file *descriptorpb.FileDescriptorProto) {
	public := publicImports(file)
	file.Dependency = distinct(file.Dependency)
	file.PublicDependency = nil
	file.WeakDependency = nil
	for i, name := range file.Dependency {
		if public[name] {
			file.PublicDependency = append(file.PublicDependency, int32(i))
		}
	}
}

func publicImports(file *descriptorpb.FileDescriptorProto) map[string]bool {
	public := make(map[string]bool)
	for _, i := range file.PublicDependency {
		if 0 <= i && int(i) < len(file.Dependency) {
			public[file.Dependency[i]] = true
		}
	}
	return public
}

// printDescriptor converts a descriptor to text. Its custom options are unknown fields until its imports define them.
func (l *protoLinker) printDescriptor(file *descriptorpb.FileDescriptorProto) (string, error) {
	imports, err := l.loadImports(file)
	if err != nil {
		return "", err
	}
	if err := l.chargeOptions(file); err != nil {
		return "", err
	}
	files := new(protoregistry.Files)
	for _, imported := range imports {
		if err := registerFiles(files, imported); err != nil {
			return "", err
		}
	}
	checked, err := loadDescriptor(file, files)
	if err != nil {
		return "", err
	}
	if err := files.RegisterFile(checked); err != nil {
		return "", err
	}
	// Confluent's converter sets the options of this file without importing it.
	meta, err := l.loadImports(&descriptorpb.FileDescriptorProto{Dependency: []string{"confluent/meta.proto"}})
	if err != nil {
		return "", err
	}
	_ = registerFiles(files, meta[0]) // fails only if the schema has its own copy
	raw, err := proto.Marshal(file)
	if err != nil {
		return "", err
	}
	if err := (proto.UnmarshalOptions{Resolver: dynamicpb.NewTypes(files), RecursionLimit: maxDepth}).Unmarshal(raw, file); err != nil {
		return "", fmt.Errorf("invalid option: %w", err)
	}
	return printProto(file, protoPrinter{})
}
