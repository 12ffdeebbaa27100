package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

func newSchemaGet() *cobra.Command {
	var s schemaCommand
	var version schemaVersion
	var id int32
	var deleted bool
	cmd := &cobra.Command{
		Use:   "get [SUBJECT]",
		Short: "Print a version of a subject, or the schema with an ID",
		Long:  `Print the text of a schema. With --json, also print its version, ID, type and references.`,
		Example: `  jocko schema get orders-value
  jocko schema get orders-value --version 1 > order.avsc
  jocko schema get --id 7 --json`,
		Args: subjectArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("id") == (len(args) > 0) {
				return usagef("give either SUBJECT or --id")
			}
			useExactOutput(cmd)
			get := func(ctx context.Context, registry *schemaregistry.Client) (schemaregistry.Version, error) {
				if len(args) == 0 {
					return registry.GetByID(ctx, int(id))
				}
				if deleted {
					ctx = schemaregistry.IncludeDeleted(ctx)
				}
				return registry.Get(ctx, args[0], int(version))
			}
			return querySchemas(cmd, &s, get, func(out io.Writer, v schemaregistry.Version) error {
				_, err := io.WriteString(out, strings.ReplaceAll(v.Format(), "\r\n", "\n"))
				return err
			})
		},
	}
	cmd.Flags().Var(&version, "version", "the version to print (default: the latest)")
	cmd.Flags().Int32Var(&id, "id", 0, "print the schema with this `ID`, which a serializer writes into each record")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "also find a soft-deleted version")
	cmd.MarkFlagsMutuallyExclusive("id", "version")
	s.addFlags(cmd)
	return cmd
}

// subjectListing is an element of the output of schema list with --format json.
type subjectListing struct {
	Subject       string `json:"subject"`
	Versions      []int  `json:"versions"`
	ID            int    `json:"id"` // of the last version, like Type
	Type          string `json:"type"`
	Compatibility string `json:"compatibility"`
}

func newSchemaList() *cobra.Command {
	var s schemaCommand
	var long, deleted bool
	cmd := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "List subjects, one per line",
		Example: `  jocko schema list
  jocko schema list --long 'orders-*'`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			pattern := "*"
			if len(args) > 0 {
				pattern = args[0]
			}
			if err := client.CheckPattern(pattern); err != nil {
				return usagef("PATTERN %q: %w", pattern, err)
			}
			list := func(ctx context.Context, registry *schemaregistry.Client) ([]subjectListing, error) {
				if deleted {
					ctx = schemaregistry.IncludeDeleted(ctx)
				}
				subjects, err := listSubjects(ctx, registry, pattern)
				if err == nil && (long || s.format.json()) {
					err = describeSubjects(ctx, registry, subjects)
				}
				return subjects, err
			}
			if long {
				return querySchemas(cmd, &s, list, printSubjects)
			}
			return querySchemas(cmd, &s, list, printSubjectNames)
		},
	}
	cmd.Flags().BoolVarP(&long, "long", "l", false, "print a table with type, versions, latest ID and compatibility level")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "include soft-deleted subjects and versions")
	s.addFlags(cmd)
	return cmd
}

// listSubjects returns the names of the subjects that match a valid pattern.
func listSubjects(ctx context.Context, registry *schemaregistry.Client, pattern string) ([]subjectListing, error) {
	names, err := registry.Subjects(ctx)
	subjects := []subjectListing{}
	for _, name := range names {
		if client.MatchName(pattern, name) {
			subjects = append(subjects, subjectListing{Subject: name})
		}
	}
	return subjects, err
}

// describeSubjects completes listings that have only names.
func describeSubjects(ctx context.Context, registry *schemaregistry.Client, subjects []subjectListing) error {
	names := make([]string, len(subjects))
	for i, s := range subjects {
		names[i] = s.Subject
	}
	states := registry.ReadSubjects(ctx, names, schemaregistry.ReadOptions{})
	for i := range subjects {
		s, state := &subjects[i], states[subjects[i].Subject]
		if state.Err != nil {
			return state.Err
		}
		for _, v := range state.Versions {
			s.Versions = append(s.Versions, v.Version)
			s.ID, s.Type = v.ID, v.Type
		}
		s.Compatibility = state.Compatibility.Value
	}
	return nil
}

func printSubjectNames(out io.Writer, subjects []subjectListing) error {
	var text strings.Builder
	for _, s := range subjects {
		fmt.Fprintln(&text, oneLine(s.Subject))
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func printSubjects(out io.Writer, subjects []subjectListing) error {
	var rows [][]string
	versions := 0
	for _, s := range subjects {
		rows = append(rows, []string{
			s.Subject, s.Type, strconv.Itoa(len(s.Versions)), strconv.Itoa(slices.Max(s.Versions)), strconv.Itoa(s.ID), s.Compatibility,
		})
		versions += len(s.Versions)
	}
	return writeTotals(out, []string{"SUBJECT", "TYPE", "VERSIONS", "LATEST", "ID", "COMPATIBILITY"}, rows,
		count(len(subjects), "subject"), count(versions, "version"))
}

// schemaDiff is the output of schema diff with --format json.
type schemaDiff struct {
	Subject string `json:"subject"`
	From    int    `json:"from"`
	To      int    `json:"to,omitempty"` // absent for a file
	Diff    string `json:"diff"`         // unified; empty if there is no difference
}

func newSchemaDiff() *cobra.Command {
	var s schemaCommand
	var file schemaFileFlags
	var from, to schemaVersion
	cmd := &cobra.Command{
		Use:   "diff SUBJECT [FILE]",
		Short: "Show the differences between two versions, or between a version and a file",
		Long: `Show what the latest version of a subject changed. With FILE, show how that file differs from the
latest version. Without --reference, the command assumes that FILE has the same references as the
version to which it is compared.

` + schemaFileHelp,
		Example: `  jocko schema diff orders-value
  jocko schema diff orders-value --from 1 --to 3
  jocko schema diff orders-value order.avsc`,
		Args: subjectArgs(2, "SUBJECT"),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags := cmd.Flags()
			if len(args) == 1 {
				if flags.Changed("type") || flags.Changed("reference") || flags.Changed("normalize") {
					return usagef("--type, --reference and --normalize need FILE")
				}
				return querySchemas(cmd, &s, func(ctx context.Context, registry *schemaregistry.Client) (schemaDiff, error) {
					return diffVersions(ctx, registry, args[0], int(from), int(to), flags.Changed("from"))
				}, printDiff)
			}
			if flags.Changed("to") {
				return usagef("--to cannot be combined with FILE")
			}
			d, err := file.read(cmd, args[1])
			if err != nil {
				return err
			}
			return querySchemas(cmd, &s, func(ctx context.Context, registry *schemaregistry.Client) (schemaDiff, error) {
				old, err := registry.Get(ctx, args[0], int(from))
				if err != nil {
					return schemaDiff{}, err
				}
				if !flags.Changed("reference") && d.Type == old.Type {
					d.References = old.References
				}
				stored, err := registry.Canonicalize(ctx, args[0], d)
				diff := schemaregistry.Diff(describeVersion(args[0], old.Version), old.Definition, oneLine(args[1]), stored)
				return schemaDiff{Subject: args[0], From: old.Version, Diff: diff}, err
			}, printDiff)
		},
	}
	cmd.Flags().Var(&from, "from", "the old version (default: the one before --to, or the latest for FILE)")
	cmd.Flags().Var(&to, "to", "the new version (default: the latest)")
	file.addFlags(cmd)
	s.addFlags(cmd)
	return cmd
}

// diffVersions compares two versions. Unless hasFrom is set, the old one is the predecessor of the new one.
func diffVersions(ctx context.Context, registry *schemaregistry.Client, subject string, from, to int, hasFrom bool) (schemaDiff, error) {
	next, err := registry.Get(ctx, subject, to)
	if err != nil {
		return schemaDiff{}, err
	}
	if !hasFrom {
		versions, err := registry.Versions(ctx, subject)
		if err != nil {
			return schemaDiff{}, err
		}
		at, _ := slices.BinarySearch(versions, next.Version)
		if at == 0 {
			return schemaDiff{}, fmt.Errorf("%s has no earlier version", describeVersion(subject, next.Version))
		}
		from = versions[at-1]
	}
	old, err := registry.Get(ctx, subject, from)
	diff := schemaregistry.Diff(describeVersion(subject, old.Version), old.Definition, describeVersion(subject, next.Version), next.Definition)
	return schemaDiff{subject, old.Version, next.Version, diff}, err
}

func printDiff(out io.Writer, d schemaDiff) error {
	styles := map[byte]style{'-': styleBad, '+': styleGood, '@': styleHeading}
	var text strings.Builder
	for line := range strings.Lines(d.Diff) {
		fmt.Fprintln(&text, paint(out, styles[line[0]], strings.TrimRight(line, "\r\n")))
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// schemaVerdict is the output of schema check with --format json.
type schemaVerdict struct {
	Subject string `json:"subject"`
	IsNew   bool   `json:"new_subject"`
	schemaregistry.Verdict
}

func newSchemaCheck() *cobra.Command {
	var s schemaCommand
	var file schemaFileFlags
	cmd := &cobra.Command{
		Use:   "check SUBJECT FILE",
		Short: "Check that a schema is compatible with a subject",
		Long: `Check that the subject's compatibility level allows a schema as the next version. If it does not,
print the reasons and exit with 1. Any valid schema is compatible with a new subject.

` + schemaFileHelp,
		Example: `  jocko schema check orders-value order.avsc`,
		Args:    subjectArgs(2, "SUBJECT", "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := file.read(cmd, args[1])
			if err != nil {
				return err
			}
			result := schemaVerdict{Subject: args[0]}
			check := func(ctx context.Context, registry *schemaregistry.Client) (_ schemaVerdict, err error) {
				if result.Verdict, err = registry.Check(ctx, result.Subject, d); err != nil {
					return result, err
				}
				_, err = registry.Versions(ctx, result.Subject)
				if r, ok := errors.AsType[*sr.ResponseError](err); ok && r.SchemaError() == sr.ErrSubjectNotFound {
					result.IsNew = true
					return result, nil
				}
				return result, err
			}
			if err := querySchemas(cmd, &s, check, printVerdict); err != nil || result.Compatible {
				return err
			}
			return errors.New("the schema is not compatible with " + result.Subject)
		},
	}
	file.addFlags(cmd)
	s.addFlags(cmd)
	return cmd
}

func printVerdict(out io.Writer, v schemaVerdict) error {
	var text strings.Builder
	if v.IsNew {
		fmt.Fprintln(&text, "the schema is valid, and", oneLine(v.Subject), "is a new subject")
	} else if v.Compatible {
		fmt.Fprintln(&text, "the schema is compatible with", oneLine(v.Subject))
	}
	for _, reason := range v.Reasons {
		fmt.Fprintln(&text, escapeLine(reason))
	}
	_, err := io.WriteString(out, text.String())
	return err
}
