package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	// exampleCall captures the arguments of each jocko command in a shell pipeline.
	exampleCall = regexp.MustCompile(`(?m)(?:^ *|\| )jocko ((?:'[^']*'|[^|<>#\n])*)`)
	shellWord   = regexp.MustCompile(`'[^']*'|\S+`)
)

// TestExamples checks that every command has an example of its own, and that all examples are valid command lines.
func TestExamples(t *testing.T) {
	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		if cmd.IsAdditionalHelpTopicCommand() {
			return nil
		}
		found := false
		for _, m := range exampleCall.FindAllStringSubmatch(cmd.Example, -1) {
			called, err := parseCommandLine(m[1])
			if err != nil {
				t.Errorf("%s: example %q: %v", cmd.CommandPath(), m[1], err)
				continue
			}
			found = found || strings.HasPrefix(called.CommandPath()+" ", cmd.CommandPath()+" ")
		}
		if !found {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
		return nil
	})
}

// parseCommandLine parses and validates the arguments of jocko without running the command.
func parseCommandLine(line string) (*cobra.Command, error) {
	args := shellWord.FindAllString(line, -1)
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
	}
	cmd, args, err := newRoot().Find(args)
	if err != nil {
		return nil, err
	}
	if err := cmd.ParseFlags(args); err != nil {
		return nil, err
	}
	if cmd.HasSubCommands() {
		return nil, usagef("%s needs a subcommand", cmd.CommandPath())
	}
	if err := cmd.ValidateFlagGroups(); err != nil {
		return nil, err
	}
	return cmd, cmd.ValidateArgs(cmd.Flags().Args())
}

// TestHelpSections checks that every top-level command is listed under a heading.
func TestHelpSections(t *testing.T) {
	for _, cmd := range newRoot().Commands() {
		if cmd.IsAvailableCommand() && cmd.GroupID == "" && cmd.Name() != "version" {
			t.Errorf("%s is in no section of the help", cmd.CommandPath())
		}
	}
}

// TestFlagAliases checks the aliases on every command that has the flag.
func TestFlagAliases(t *testing.T) {
	for _, c := range []struct{ flag, alias, value string }{
		{"bootstrap", "--bootstrap-server", "h:1"},
		{"bootstrap", "--brokers", "h:1"},
		{"bootstrap", "-b", "h:1"},
		{"replicas", "--replication-factor", "3"},
		{"codec", "--compression", "zstd"},
		{"codec", "--compression-codec", "zstd"},
	} {
		checked := 0
		_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
			f := cmd.Flags().Lookup(c.flag)
			if f == nil {
				return nil
			}
			if c.alias == "--brokers" && cmd.Name() == "log-dirs" {
				if got := cmd.Flags().Lookup("brokers").Name; got != "brokers" {
					t.Errorf("log-dirs --brokers takes broker IDs, but became an alias of --%s", got)
				}
				return nil
			}
			checked++
			if err := cmd.ParseFlags([]string{c.alias, c.value}); err != nil || !f.Changed || f.Value.String() != c.value {
				t.Errorf("%s %s %s: --%s is %q, %v", cmd.CommandPath(), c.alias, c.value, c.flag, f.Value, err)
			}
			return nil
		})
		if checked == 0 {
			t.Errorf("no command has --%s", c.flag)
		}
	}
}

func TestSectionsNameTheirCommands(t *testing.T) {
	for _, s := range listSections() {
		for name, newCommand := range s.commands {
			if got := newCommand().Name(); got != name {
				t.Errorf("the entry %s builds the command %s", name, got)
			}
		}
	}
}
