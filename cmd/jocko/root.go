package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// A section is a heading of the root's help, with the constructors of its commands by name.
type section struct {
	title    string
	commands map[string]func() *cobra.Command
}

// listSections returns the subcommands of the root, except for the help topics.
func listSections() []section {
	type commands = map[string]func() *cobra.Command
	return []section{
		{"Run a broker", commands{"server": newServer, "dev": newDev, "health": newHealth, "import": newImport}},
		{"Produce and consume", commands{"produce": newProduce, "consume": newConsume, "perf": newPerf}},
		{"Manage a cluster", commands{
			"console": newConsole, "topic": newTopic, "partition": newPartition, "records": newRecords, "schema": newSchema, "group": newGroup,
			"txn": newTxn, "config": newConfig, "cluster": newCluster, "broker": newBroker, "mirror": newMirror, "apply": newApply, "export": newExport,
			"client": newClient, "connector": newConnector,
		}},
		{"Secure a cluster", commands{"security": newSecurity, "user": newUser, "acl": newACL, "quota": newQuota, "token": newToken, "profile": newProfile}},
		{"Back up and restore", commands{"backup": newBackup, "offline-backup": newOfflineBackup}},
		{"Plan disk usage", commands{"log-dirs": newLogDirs, "explain": newExplain, "simulate": newSimulate}},
		{"Troubleshoot and repair", commands{
			"doctor": newDoctor, "debug": newDebug, "quarantine": newQuarantine, "api-versions": newAPIVersions, "dump-log": newDumpLog,
			"dump-metadata": newDumpMetadata,
		}},
	}
}

// selectSections returns only the command with which a command line begins, because the flags of all commands take milliseconds to define.
// If it begins with anything else, the result has all sections.
func selectSections(args []string) []section {
	all := listSections()
	for _, s := range all {
		if len(args) > 0 && s.commands[args[0]] != nil {
			return []section{{s.title, map[string]func() *cobra.Command{args[0]: s.commands[args[0]]}}}
		}
	}
	return all
}

// newRoot builds the part of the command tree that a command line needs, which without arguments is all of it.
func newRoot(args ...string) *cobra.Command {
	root := commandGroup("jocko", "A Kafka broker and its tools in one binary")
	root.Long = `Jocko is a Kafka-compatible broker and its client and admin tools in one binary.

The tools use the Kafka protocol and work against any Kafka cluster. They connect to --bootstrap,
which defaults to $JOCKO_BOOTSTRAP or 127.0.0.1:9092. Exit codes: 0 success, 1 failure, 2 usage
error, 3 the result is incomplete or unknown, 4 apply --check has found drift.`
	root.Example = `  jocko server
  jocko topic create orders --partitions 3
  echo hello | jocko produce orders
  jocko consume orders --exit`
	for _, s := range selectSections(args) {
		s.addTo(root)
	}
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

func (s section) addTo(root *cobra.Command) {
	root.AddGroup(&cobra.Group{ID: s.title, Title: s.title + ":"})
	for _, newCommand := range s.commands {
		cmd := newCommand()
		cmd.GroupID = s.title
		root.AddCommand(cmd)
	}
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
