package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// An empty flag or argument usually comes from an unset variable in a script. If it counted as absent, the command would act on
// another cluster, or on everything. It is therefore a usage error, unless its help says what it means.

// emptyAnnotation is the key of the annotation that marks a flag, or a command's arguments, as having a meaning when empty.
const emptyAnnotation = "may-be-empty"

// allowEmptyFlags exempts flags from checkEmptyValues, and appends to their help what an empty value does.
func allowEmptyFlags(cmd *cobra.Command, meaning string, names ...string) {
	for _, name := range names {
		flag := cmd.Flags().Lookup(name)
		flag.Usage += "; '' " + meaning
		if err := cmd.Flags().SetAnnotation(name, emptyAnnotation, []string{meaning}); err != nil {
			panic("BUG: " + err.Error())
		}
	}
}

// allowEmptyGroup exempts a command's arguments from checkEmptyValues. Kafka lets clients commit offsets for the empty group ID.
func allowEmptyGroup(cmd *cobra.Command) {
	cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + "\n\nThe GROUP '' is the group whose ID is empty."
	cmd.Annotations = map[string]string{emptyAnnotation: "group"}
}

// checkEmptyValues fails if the command line, which cmd has parsed, has an empty value without a meaning.
func checkEmptyValues(cmd *cobra.Command, commandLine []string) error {
	if cmd.DisableFlagParsing { // shell completion, whose last word may be empty
		return nil
	}
	// A flag's final value does not show an empty occurrence that precedes another, so parse the line again.
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetNormalizeFunc(cmd.Flags().GetNormalizeFunc())
	flags.AddFlagSet(cmd.Flags())
	if err := flags.ParseAll(commandLine, checkEmptyFlag); err != nil {
		return err
	}
	if position := slices.Index(cmd.Flags().Args(), ""); position >= 0 && cmd.Annotations[emptyAnnotation] == "" {
		return fmt.Errorf("argument %d is empty, as from an unset variable", position+1)
	}
	return nil
}

func checkEmptyFlag(flag *pflag.Flag, value string) error {
	isList := strings.HasSuffix(flag.Value.Type(), "Slice")
	switch {
	case flag.Annotations[emptyAnnotation] != nil:
	case value == "":
		return fmt.Errorf("--%s is empty, as from an unset variable: give it a value, or omit the flag", flag.Name)
	case isList && slices.Contains(strings.Split(value, ","), ""):
		return fmt.Errorf("--%s %q has an empty element, as from an unset variable", flag.Name, value)
	}
	return nil
}
