package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// newRoot builds the command tree. To add a subcommand, add its constructor to a section.
func newRoot() *cobra.Command {
	root := commandGroup("jocko", "A Kafka broker and its tools in one binary")
	root.Long = `Jocko is a Kafka-compatible broker and its client and admin tools in one binary.

The tools use the Kafka protocol and work against any Kafka cluster. They connect to --bootstrap,
which defaults to $JOCKO_BOOTSTRAP or 127.0.0.1:9092. Exit codes: 0 success, 1 failure, 2 usage
error, 3 the result is incomplete or unknown.`
	root.Example = `  jocko server
  jocko topic create orders --partitions 3
  echo hello | jocko produce orders
  jocko consume orders --exit`
	addSection(root, "Run a broker", newServer(), newDev(), newHealth(), newImport())
	addSection(root, "Produce and consume", newProduce(), newConsume(), newPerf())
	addSection(root, "Manage a cluster", newConsole(), newTopic(), newPartition(), newRecords(), newSchema(), newGroup(), newTxn(),
		newConfig(), newCluster(), newBroker(), newMirror(), newApply(), newExport())
	addSection(root, "Secure a cluster", newSecurity(), newUser(), newACL(), newQuota(), newToken(), newProfile())
	addSection(root, "Back up and restore", newBackup(), newOfflineBackup())
	addSection(root, "Plan disk usage", newLogDirs(), newExplain(), newSimulate())
	addSection(root, "Troubleshoot and repair", newDoctor(), newDebug(), newQuarantine(), newAPIVersions(), newDumpLog(), newDumpMetadata())
	root.AddCommand(newVersion(), newTimes(), newUnits(), newConnectionHelp(), newOutputHelp(), newPartitionsHelp(),
		newDryRunHelp(), newConfirmationHelp(), newFilterHelp(), newMan())
	addColorFlag(root)
	root.Version = buildVersion().Version
	root.SilenceErrors, root.SilenceUsage = true, true
	root.CompletionOptions.HiddenDefaultCmd = false
	markPreviews(root)
	wrapRunErrors(root)
	return root
}

// addSection adds commands to root under a heading of its help.
func addSection(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

// commandGroup returns a command that only holds subcommands. It prints its help if run without arguments and fails
// on an unknown subcommand. Its examples are the first example of each subcommand.
func commandGroup(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return &usageError{unknownCommand(cmd, args[0])}
		},
	}
	cmd.SuggestionsMinimumDistance = 2
	cmd.AddCommand(commands...)
	var examples []string
	for _, child := range commands {
		first, _, _ := strings.Cut(child.Example, "\n")
		examples = append(examples, first)
	}
	cmd.Example = strings.Join(examples, "\n")
	return cmd
}

func unknownCommand(cmd *cobra.Command, name string) error {
	suggestions := cmd.SuggestionsFor(name)
	if len(suggestions) == 0 {
		return fmt.Errorf("unknown command %q for %q", name, cmd.CommandPath())
	}
	slices.Sort(suggestions)
	return fmt.Errorf("unknown command %q for %q: did you mean %s?", name, cmd.CommandPath(),
		strings.Join(suggestions, " or "))
}

// requireArgs requires at least the named arguments: requireArgs("TOPIC") accepts one or more.
func requireArgs(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return fmt.Errorf("%s is missing", names[len(args)])
		}
		return nil
	}
}

// maxArgs rejects more than n arguments.
func maxArgs(n int) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > n {
			return fmt.Errorf("unexpected argument %q", args[n])
		}
		return nil
	}
}

// usageError is a command-line error detected by the command rather than by cobra.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// runError wraps an error returned by a command's RunE. Errors from cobra itself are not wrapped, and so count as
// usage errors.
type runError struct{ err error }

func (e *runError) Error() string { return e.err.Error() }
func (e *runError) Unwrap() error { return e.err }

// wrapRunErrors wraps the errors of every command in the tree in runError.
func wrapRunErrors(cmd *cobra.Command) {
	if runE := cmd.RunE; runE != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := runE(cmd, args); err != nil {
				return &runError{err}
			}
			return nil
		}
	}
	for _, child := range cmd.Commands() {
		wrapRunErrors(child)
	}
}
