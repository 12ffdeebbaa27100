package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addFlagAliases makes cmd accept other names for an existing flag, and lists them in the flag's help. The aliases
// are the names that Kafka's tools or rpk use. An alias is skipped if cmd already has a flag of that name.
func addFlagAliases(cmd *cobra.Command, flag string, aliases ...string) {
	flags := cmd.Flags()
	aliases = slices.DeleteFunc(aliases, func(alias string) bool { return flags.Lookup(alias) != nil })
	flags.Lookup(flag).Usage += "; also --" + strings.Join(aliases, ", --")
	next := flags.GetNormalizeFunc()
	flags.SetNormalizeFunc(func(f *pflag.FlagSet, name string) pflag.NormalizedName {
		if slices.Contains(aliases, name) {
			name = flag
		}
		return next(f, name)
	})
}

// aliasAnnotation is the key of the annotation that holds the path of the command that an alias stands for.
const aliasAnnotation = "alias-of"

// aliasUnder adapts a new instance of a top-level command for use as a subcommand of parent. Cobra's own aliases
// cannot have a different parent.
func aliasUnder(parent string, cmd *cobra.Command) *cobra.Command {
	original := "jocko " + cmd.Name()
	cmd.Annotations = map[string]string{aliasAnnotation: original}
	cmd.Short += " (same as " + original + ")"
	cmd.Example = strings.ReplaceAll(cmd.Example, original, "jocko "+parent+" "+cmd.Name())
	return cmd
}
