package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// schemaRegistration is the output of schema register with --format json.
type schemaRegistration struct {
	Subject string `json:"subject"`
	Version int    `json:"version,omitempty"` // absent if planned, like ID
	ID      int    `json:"id,omitempty"`
	Result  string `json:"result"` // registered, exists or planned
}

const resultExists = "exists"

func newSchemaRegister() *cobra.Command {
	var s schemaCommand
	var file schemaFileFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "register SUBJECT FILE",
		Short: "Add a schema to a subject as its next version",
		Long: `Add a schema to a subject as its next version, if the subject's compatibility level allows the
schema. If the subject already has the schema, no new version is added.

` + schemaFileHelp,
		Example: `  jocko schema register orders-value order.avsc
  jocko schema register orders-value order.proto --reference money.proto=money:2`,
		Args: subjectArgs(2, "SUBJECT", "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			subject := args[0]
			d, err := file.read(cmd, args[1])
			if err != nil {
				return err
			}
			register := func(ctx context.Context, registry *schemaregistry.Client) (schemaRegistration, error) {
				existing, err := registry.Lookup(ctx, subject, d)
				switch {
				case err != nil:
					return schemaRegistration{}, err
				case existing != nil:
					return schemaRegistration{subject, existing.Version, existing.ID, resultExists}, nil
				case dryRun:
					return schemaRegistration{Subject: subject, Result: client.ResultPlanned}, registry.CheckRegister(ctx, subject, d)
				}
				v, err := registry.Register(ctx, subject, d)
				return schemaRegistration{subject, v.Version, v.ID, "registered"}, err
			}
			return querySchemas(cmd, &s, register, printRegistration)
		},
	}
	file.addFlags(cmd)
	addDryRunFlag(cmd, &dryRun)
	s.addFlags(cmd)
	return cmd
}

func printRegistration(out io.Writer, r schemaRegistration) (err error) {
	switch r.Result {
	case client.ResultPlanned:
		_, err = fmt.Fprintf(out, "a new version of %s would be registered\n", oneLine(r.Subject))
	case resultExists:
		_, err = fmt.Fprintf(out, "%s already has this schema, with ID %d\n", describeVersion(r.Subject, r.Version), r.ID)
	default:
		_, err = fmt.Fprintf(out, "%s registered with ID %d\n", describeVersion(r.Subject, r.Version), r.ID)
	}
	return err
}

// schemaDeletion is the output of schema delete with --format json.
type schemaDeletion struct {
	Subject   string `json:"subject"`
	Versions  []int  `json:"versions"`
	Permanent bool   `json:"permanent"`
	Result    string `json:"result"` // deleted or planned
}

func newSchemaDelete() *cobra.Command {
	var s schemaCommand
	var version schemaVersion
	var permanent bool
	var consent consent
	cmd := &cobra.Command{
		Use:   "delete SUBJECT",
		Short: "Delete a subject or one of its versions",
		Long: `Delete a subject or one of its versions, unless another schema refers to it.

By default the deletion is soft: consumers can still fetch the schemas by their IDs. With
--permanent, records that were written with the deleted schemas can no longer be decoded.`,
		Example: `  jocko schema delete orders-value --version 2
  jocko schema delete orders-value --permanent --yes`,
		Args: subjectArgs(1, "SUBJECT"),
		RunE: func(cmd *cobra.Command, args []string) error {
			remove := func(ctx context.Context, registry *schemaregistry.Client) (r schemaDeletion, err error) {
				d := schemaregistry.Deletion{Subject: args[0], Version: int(version), Permanent: permanent}
				if cmd.Flags().Changed("version") && version == schemaregistry.Latest {
					latest, err := registry.Get(ctx, d.Subject, schemaregistry.Latest)
					if err != nil {
						return r, err
					}
					d.Version = latest.Version
				}
				r = schemaDeletion{Subject: d.Subject, Permanent: permanent, Result: resultOf(consent.dryRun, "deleted")}
				if consent.dryRun {
					r.Versions, err = registry.CheckDelete(ctx, d)
					return r, err
				}
				describeLoss := func(io.Writer) (_ string, err error) {
					r.Versions, err = registry.CheckDelete(ctx, d)
					return "Permanently delete " + r.describeVersions() + "? Records that use these schemas can then no longer be decoded.", err
				}
				if permanent {
					if err := consent.confirm(cmd, describeLoss); err != nil {
						return r, err
					}
				}
				r.Versions, err = registry.Delete(ctx, d)
				return r, err
			}
			return querySchemas(cmd, &s, remove, printSchemaDeletion)
		},
	}
	cmd.Flags().Var(&version, "version", "delete only this version: a number, or latest")
	cmd.Flags().BoolVar(&permanent, "permanent", false, "delete permanently, including versions that were soft-deleted before")
	consent.addFlags(cmd)
	s.addFlags(cmd)
	return cmd
}

func (d schemaDeletion) describeVersions() string {
	if len(d.Versions) == 1 {
		return describeVersion(d.Subject, d.Versions[0])
	}
	return count(len(d.Versions), "version") + " of " + oneLine(d.Subject)
}

func printSchemaDeletion(out io.Writer, d schemaDeletion) error {
	line := d.describeVersions() + " " + describeResult(d.Result, "deleted")
	if d.Permanent {
		line += " permanently"
	}
	_, err := fmt.Fprintln(out, line)
	return err
}

// schemaSetting is an element of the output of schema config with --format json.
type schemaSetting struct {
	Name string `json:"name"` // compatibility or mode
	schemaregistry.SettingValue
	Result string `json:"result,omitempty"` // altered or planned; absent if it was only read
}

// schemaConfig holds the flags of schema config.
type schemaConfig struct {
	schemaCommand
	dryRun, force bool
}

func newSchemaConfig() *cobra.Command {
	var c schemaConfig
	cmd := &cobra.Command{
		Use:   "config [SUBJECT]",
		Short: "Show or change the compatibility level and the mode",
		Long: `Show or change the compatibility level and the mode of a subject. Without SUBJECT, show or change
the global values, which subjects inherit. To remove an override, set the value to "default".

The compatibility levels are:

  backward   a new schema must read data of the previous version; upgrade consumers first
  forward    the previous version must read data of a new schema; upgrade producers first
  full       both backward and forward
  none       nothing is checked

The levels that end in _transitive compare a new schema with all earlier versions.

The mode readonly rejects new schemas and deletions. The mode import accepts schemas together with
their IDs, as when you copy them from another registry.`,
		Example: `  jocko schema config orders-value
  jocko schema config orders-value --compatibility full_transitive
  jocko schema config --mode readonly`,
		Args: subjectArgs(1),
		RunE: c.run,
	}
	cmd.Flags().String(schemaregistry.Compatibility.Name, "", "set the compatibility `LEVEL`")
	cmd.Flags().String(schemaregistry.Mode.Name, "", "set the `MODE`: readwrite, readonly, readonly_override, import or default")
	for _, setting := range schemaSettings {
		completeValues(cmd, setting.Name, strings.Fields(strings.ToLower(strings.Join(setting.Values, " "))+" default")...)
	}
	// Each is a request of its own, so a command with both could fail halfway.
	cmd.MarkFlagsMutuallyExclusive(schemaregistry.Compatibility.Name, schemaregistry.Mode.Name)
	cmd.Flags().BoolVar(&c.force, "force", false, "set the mode to import even if schemas already exist")
	addDryRunFlag(cmd, &c.dryRun)
	c.addFlags(cmd)
	return cmd
}

var schemaSettings = []*schemaregistry.Setting{schemaregistry.Compatibility, schemaregistry.Mode}

func (c *schemaConfig) run(cmd *cobra.Command, args []string) error {
	subject := ""
	if len(args) > 0 {
		subject = args[0]
	}
	for _, setting := range schemaSettings {
		if flag := cmd.Flags().Lookup(setting.Name); flag.Changed {
			return c.set(cmd, subject, setting, flag.Value.String())
		}
	}
	if c.dryRun || c.force {
		return usagef("--dry-run and --force need --compatibility or --mode")
	}
	read := func(ctx context.Context, registry *schemaregistry.Client) (all []schemaSetting, _ error) {
		for _, setting := range schemaSettings {
			value, err := registry.GetSetting(ctx, setting, subject)
			if err != nil {
				return nil, err
			}
			all = append(all, schemaSetting{Name: setting.Name, SettingValue: value})
		}
		return all, nil
	}
	return querySchemas(cmd, &c.schemaCommand, read, func(out io.Writer, all []schemaSetting) error {
		var rows [][]string
		for _, s := range all {
			source := "subject"
			if s.Inherited || subject == "" {
				source = "global"
			}
			rows = append(rows, []string{s.Name, s.Value, source})
		}
		return writeTable(out, []string{"SETTING", "VALUE", "SOURCE"}, rows)
	})
}

func (c *schemaConfig) set(cmd *cobra.Command, subject string, setting *schemaregistry.Setting, text string) error {
	value, err := setting.Parse(text)
	if err != nil {
		return usagef("--%s: %w", setting.Name, err)
	}
	change := func(ctx context.Context, registry *schemaregistry.Client) ([]schemaSetting, error) {
		set := registry.Set
		if c.dryRun {
			set = registry.CheckSet
		}
		result := schemaSetting{Name: setting.Name, Result: resultOf(c.dryRun, "altered")}
		result.Value = value
		result.Inherited = value == schemaregistry.Default && subject != ""
		return []schemaSetting{result}, set(ctx, setting, subject, value, c.force)
	}
	return querySchemas(cmd, &c.schemaCommand, change, func(out io.Writer, changed []schemaSetting) error {
		scope := "subject " + oneLine(subject)
		if subject == "" {
			scope = "registry"
		}
		_, err := fmt.Fprintf(out, "%s %s: %s=%s\n", scope, describeResult(changed[0].Result, "altered"), setting.Name, value)
		return err
	})
}
