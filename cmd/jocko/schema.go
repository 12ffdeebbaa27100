package main

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

func newSchema() *cobra.Command {
	cmd := commandGroup("schema", "Register, compare and delete Avro, Protobuf and JSON schemas",
		newSchemaRegister(), newSchemaGet(), newSchemaList(), newSchemaDiff(), newSchemaCheck(), newSchemaDelete(), newSchemaConfig())
	cmd.Long = `Manage the schemas of the cluster's own registry, or of the one that --schema-registry names.

A subject holds the versions of one schema. Serializers use the subjects TOPIC-key and TOPIC-value,
and the cluster's registry applies the ACLs of TOPIC to them.`
	return cmd
}

// schemaCommand holds the flags that all schema commands have.
type schemaCommand struct {
	conn     connection
	registry schemaRegistryFlags
	format   outputFormat
}

// addFlags adds the flags, and completes the first argument as a subject.
func (s *schemaCommand) addFlags(cmd *cobra.Command) {
	s.conn.addFlags(cmd)
	s.registry.register(cmd)
	s.format.addFlag(cmd)
	cmd.ValidArgsFunction = s.complete
}

func (s *schemaCommand) complete(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	var subjects []string
	quick := s.registry
	quick.user = "" // its password might be prompted for
	_ = quick.use(cmd.Context(), s.conn.forCompletion(), func(registry *schemaregistry.Client) (err error) {
		subjects, err = registry.Subjects(cmd.Context())
		return err
	})
	return filterByPrefix(prefix, nil, subjects), cobra.ShellCompDirectiveNoFileComp
}

// querySchemas connects to the registry, runs call, and prints its result as JSON or with printText.
func querySchemas[T any](cmd *cobra.Command, s *schemaCommand,
	call func(context.Context, *schemaregistry.Client) (T, error), printText func(io.Writer, T) error,
) error {
	return s.registry.use(cmd.Context(), &s.conn, func(registry *schemaregistry.Client) error {
		result, err := call(cmd.Context(), registry)
		if err != nil {
			return err
		}
		return printResult(cmd.OutOrStdout(), s.format, result, printText)
	})
}

// rejectEmptySubject keeps an unset shell variable from selecting the whole registry.
func rejectEmptySubject(_ *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "" {
		return usagef("SUBJECT is empty")
	}
	return nil
}

// subjectArgs requires the named arguments, allows at most limit, and rejects an empty subject as the first.
func subjectArgs(limit int, required ...string) cobra.PositionalArgs {
	return cobra.MatchAll(requireArgs(required...), maxArgs(limit), rejectEmptySubject)
}

// schemaVersion is the value of a flag that selects a version.
type schemaVersion int

func (v *schemaVersion) String() string { return strconv.Itoa(int(*v)) }
func (v *schemaVersion) Type() string   { return "N" }

// Set implements pflag.Value. It fails unless s is a positive number or latest.
func (v *schemaVersion) Set(s string) error {
	version, err := schemaregistry.ParseVersion(s)
	*v = schemaVersion(version)
	return err
}

// schemaFileFlags holds the flags that describe a schema in a file.
type schemaFileFlags struct {
	kind       string
	references []string
	normalize  bool
}

const schemaFileHelp = `The extension of FILE selects the schema's type: .avsc is Avro, .proto is Protobuf and .json is JSON
Schema. For any other extension, or if FILE is - (standard input), add --type. Add a --reference for
each Avro type, Protobuf import or $ref that is defined in another subject.`

func (f *schemaFileFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.kind, "type", "", "`TYPE` of the schema: avro, protobuf or json (default: by the file's name)")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil,
		"resolve a name in the schema with `NAME=SUBJECT[:VERSION]`; may be repeated")
	cmd.Flags().BoolVar(&f.normalize, "normalize", false, "sort parts whose order has no meaning, "+
		"such as Protobuf fields and JSON keys, before storing or comparing")
	completeValues(cmd, "type", schemaregistry.Types...)
}

// read returns the schema in a file, or in stdin if path is "-". It applies --normalize to the command's context.
func (f *schemaFileFlags) read(cmd *cobra.Command, path string) (d schemaregistry.Definition, err error) {
	if d.Type, err = schemaregistry.ParseType(f.kind, path); err != nil {
		return d, usagef("--type: %w", err)
	}
	if d.References, err = schemaregistry.ParseReferences(f.references); err != nil {
		return d, usagef("--reference: %w", err)
	}
	if f.normalize {
		cmd.SetContext(schemaregistry.Normalize(cmd.Context()))
	}
	text, err := readFileOrStdin(path, cmd.InOrStdin())
	d.Text = string(text)
	return d, err
}

// readFileOrStdin returns the text of a file, or of stdin if path is "-".
func readFileOrStdin(path string, stdin io.Reader) ([]byte, error) {
	if path == "-" {
		return textfile.Decode(io.ReadAll(stdin))
	}
	return textfile.Read(path)
}

// describeVersion names a version of a subject.
func describeVersion(subject string, version int) string {
	return fmt.Sprintf("%s version %d", oneLine(subject), version)
}
