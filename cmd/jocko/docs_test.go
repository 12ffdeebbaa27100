package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files")

const docsFile = "../../docs/reference/cli.md"

const docsPreface = "# The command line\n\n<!-- Generated from the --help text by go test ./cmd/jocko -run TestDocs " +
	"-rewrite. Do not edit. -->\n" +
	"\nThis page lists every `jocko` command and its flags. The same text is available with `--help`:\n\n   " +
	" jocko topic create --help\n" +
	"\nAll commands except `server`, `health`, `dump-log`, `dump-metadata`, `cluster recover`, `offline-backup`,\n" +
	"`quarantine metadata` and `version` use the Kafka " +
	"protocol to connect to\n" +
	"`--bootstrap` (default `$JOCKO_BOOTSTRAP` or 127.0.0.1:9092), so they work against any\n" +
	"Kafka cluster. Results go to standard output and diagnostics to standard error. Exit codes: 0\n" +
	"success, 1 failure, 2 usage error, 3 a check could not examine everything. `--json` is short for `--format json`.\n" +
	"See [output](#jocko-help-output) for errors as JSON, `--watch` and `--color`, and [partitions](#jocko-help-partitions)\n" +
	"for how to name a partition. Every command that changes something takes [`--dry-run`](#jocko-help-dry-run).\n" +
	"A command that can lose data [prompts first, or needs `--yes`](#jocko-help-confirmation). An empty flag or argument, as from\n" +
	"an unset variable, is a usage error, unless its help says what `''` means.\n" +
	"\nThe spellings of Kafka's tools and rpk also work: `--bootstrap-server`, `--brokers`, `-b`, `--replication-factor`,\n" +
	"`--from-beginning`, `--compression`, `consume -n`, `topic produce`, `topic consume`, `cluster info` and `group seek`.\n" +
	"In `jocko log-dirs`, `--brokers` takes broker IDs instead.\n" +
	"Config values may have [units](#jocko-help-units), such as `64MB` or `7d`.\n" +
	"\nA command that is marked *Preview* [may change in a minor release](compatibility.md#previews).\n" +
	"\nTo enable tab completion, including topic names, run `source <(jocko completion bash)`. zsh, fish " +
	"and powershell are also supported.\nCompletion omits the names that would need quotes in a shell.\n"

const commonFlagsIntro = "Many commands share these flags, so the sections below only name them. The first five are the *connection flags*.\n" +
	"`jocko help connection` lists the further flags for TLS and SASL."

var connectionFlagNames = []string{"bootstrap", "command-config", "command-property", "profile", "timeout"}

// TestDocs checks that the CLI reference matches the commands' help text.
func TestDocs(t *testing.T) {
	var b bytes.Buffer
	b.WriteString(docsPreface)
	common := commonFlags(t)
	fmt.Fprintf(&b, "\n## Common flags\n\n%s\n\n```\n%s```\n", commonFlagsIntro, common.FlagUsagesWrapped(120))
	fmt.Fprintf(&b, "\n## jocko help times\n\n%s\n", helpToMarkdown(timesHelp))
	fmt.Fprintf(&b, "\n## jocko help units\n\n%s\n", helpToMarkdown(unitsHelp))
	fmt.Fprintf(&b, "\n## jocko help output\n\n%s\n", helpToMarkdown(outputHelp))
	fmt.Fprintf(&b, "\n## jocko help partitions\n\n%s\n", helpToMarkdown(partitionsHelp))
	fmt.Fprintf(&b, "\n## jocko help dry-run\n\n%s\n", helpToMarkdown(dryRunHelp))
	fmt.Fprintf(&b, "\n## jocko help confirmation\n\n%s\n", helpToMarkdown(confirmationHelp))
	fmt.Fprintf(&b, "\n## jocko help filter\n\n%s\n", helpToMarkdown(filterHelp))
	documentCommand(&b, newRoot(), common)
	if *rewrite {
		if err := os.WriteFile(docsFile, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(docsFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(have, b.Bytes()) {
		t.Errorf("%s is out of date: run go test ./cmd/jocko -run TestDocs -rewrite", docsFile)
	}
}

// helpToMarkdown indents the tables and examples of a help text far enough to make them code blocks.
func helpToMarkdown(text string) string {
	return strings.ReplaceAll(strings.TrimSpace(text), "\n  ", "\n    ")
}

// commonFlags returns the flags that the reference describes only once.
func commonFlags(t *testing.T) *pflag.FlagSet {
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	common.SortFlags = false
	add := func(command string, names ...string) {
		cmd, _, err := newRoot().Find(strings.Fields(command))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			common.AddFlag(cmd.Flags().Lookup(name))
		}
	}
	add("topic delete", connectionFlagNames...)
	add("topic delete", "format", "json", "dry-run", "yes")
	add("broker list", "watch", "interval")
	return common
}

// documentFlags describes a command's own flags, and names those that have the usage and the default of a common flag.
func documentFlags(b *bytes.Buffer, cmd *cobra.Command, common *pflag.FlagSet) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	var connection, others []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		c := common.Lookup(f.Name)
		isCommon := c != nil && !f.Hidden && c.Usage == f.Usage && c.DefValue == f.DefValue && c.Shorthand == f.Shorthand
		switch {
		case !isCommon:
			own.AddFlag(f)
		case slices.Contains(connectionFlagNames, f.Name):
			connection = append(connection, "`--"+f.Name+"`")
		default:
			others = append(others, "`--"+f.Name+"`")
		}
	})
	if own.HasAvailableFlags() {
		fmt.Fprintf(b, "\n```\n%s```\n", own.FlagUsagesWrapped(120))
	}
	if len(connection) == len(connectionFlagNames) {
		connection = []string{"the connection flags"}
	}
	if names := slices.Concat(connection, others); len(names) > 0 {
		fmt.Fprintf(b, "\n[Common flags](#common-flags): %s.\n", strings.Join(names, ", "))
	}
}

func documentCommand(b *bytes.Buffer, cmd *cobra.Command, common *pflag.FlagSet) {
	if !cmd.HasSubCommands() {
		fmt.Fprintf(b, "\n## %s\n\n", cmd.CommandPath())
		if original := cmd.Annotations[aliasAnnotation]; original != "" {
			fmt.Fprintf(b, "Same as [`%s`](#%s).\n", original, strings.ReplaceAll(original, " ", "-"))
			return
		}
		about := cmd.Long
		if about == "" {
			about = cmd.Short + "."
		}
		fmt.Fprintf(b, "    %s\n\n%s\n", cmd.UseLine(), helpToMarkdown(about))
		for _, alias := range cmd.Aliases {
			fmt.Fprintf(b, "\nAlias: `%s %s`.\n", cmd.Parent().CommandPath(), alias)
		}
		if cmd.Example != "" {
			fmt.Fprintf(b, "\n```\n%s\n```\n", cmd.Example)
		}
		documentFlags(b, cmd, common)
		return
	}
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() && child.Name() != "help" && child.Name() != "completion" {
			documentCommand(b, child, common)
		}
	}
}
